/** The broker's figures in the manual. */
import { AS_IT_COMES, KAFKA } from '../../broker/bench/brokers/subjects.ts'
import { CPU_MS, WIRE_BYTES } from '../../broker/bench/size/follow.ts'
import { type Blocks, command, latenciesOf, msOf, rough, table } from './markdown.ts'
import { rateRatio } from './ratios.ts'
import { detailOf, type Kept } from './results.ts'

const PARTITIONS = [1000, 10_000]

const mbOf = ({ medianMbPerSecond = Number.NaN }: Kept): number => medianMbPerSecond
const rateOf = ({ median }: Kept): number => median

export const BROKER_BLOCKS: Blocks = {
  kafka({ kafka }) {
    const row = (name: string, workload: string, ending: string, measureOf = mbOf) => {
      const [own, peer] = [kafka.of(workload, ending), kafka.of(workload, AS_IT_COMES, KAFKA)]
      return [name, measureOf(own), measureOf(peer), rateRatio(own, peer)]
    }
    const lone = 'consume a backlog of single messages'
    const rates = table(
      ['throughput', 'Waymark', 'Kafka', 'ratio'],
      [
        row('produce messages of 1 KiB, MB/s', 'produce', 'directory'),
        row('produce messages of 100 bytes, per second', 'produce-small', 'directory', rateOf),
        row('consume the newest records, MB/s', 'consume', 'cache'),
        row('consume a backlog of large batches, MB/s', 'backlog', 'directory'),
        row(`${lone} before levelling, per second`, 'small-backlog', 'directory', rateOf),
        row(`${lone} after levelling, per second`, 'small-backlog', 'levelled', rateOf),
      ],
    )
    const times = table(
      ['produce latency at 1000 requests a second', 'p50, ms', 'p99, ms'],
      [
        ['Waymark', ...latenciesOf(kafka.of('latency', 'directory'))],
        ['Kafka', ...latenciesOf(kafka.of('latency', AS_IT_COMES, KAFKA))],
        ['Waymark on simulated S3', ...latenciesOf(kafka.of('latency', 'S3'))],
      ],
    )
    return [command(kafka), rates, times].join('\n\n')
  },

  quiet({ quiet }) {
    const row = (count: number, session: string): string[] => {
      const name = `${count} partitions, ${session} a session`
      const figures = [quiet.of('follow', name), quiet.of('follow', name, KAFKA)]
      const cells = (detail: string): string[] => figures.map(one => rough(detailOf(one, detail)))
      return [
        `${rough(count)} partitions, ${session} a session`,
        ...[WIRE_BYTES, CPU_MS].flatMap(cells),
      ]
    }
    const costs = table(
      ['for one record', 'bytes on the wire', 'with Kafka', 'ms of CPU time', 'with Kafka'],
      ['with', 'without'].flatMap(session => PARTITIONS.map(count => row(count, session))),
    )
    return `${command(quiet)}\n\n${costs}`
  },

  kfake({ kfake }) {
    const row = (name: string, workload: string, ending: string): string[] => [
      name,
      ...[undefined, 'kfake'].map(store => rough(msOf(kfake.of(workload, ending, store)), 'ms')),
    ]
    const times = table(
      ['case', 'Waymark', 'kfake'],
      [
        row('time from the start of the process to the first response', 'start', ''),
        row('a test with 100 awaited sends, on a new broker', 'sends', 'a new broker'),
        row('a test with 100 awaited sends, on a warm broker', 'sends', 'a warm broker'),
      ],
    )
    return `${command(kfake)}\n\n${times}`
  },

  features({ features }) {
    const row = (name: string, workload: string, ending: string): string[] => [
      name,
      ...[features.of(workload, ending), features.of(workload, '', KAFKA)].map(one =>
        rough(msOf(one) / 1000, 's'),
      ),
    ]
    const compared = table(
      ['case', 'Waymark', 'Kafka'],
      [row('longest pause of a producer when one of three brokers is killed', 'killed', '')],
    )
    const restore = features.of('restore')
    const megabytes = rough(detailOf(restore, 'MB of records'), 'MB')
    const [p50, p99] = latenciesOf(features.of('fast-latency', 'directory'))
    const withTls = (load: string): string[] => [
      `${load} throughput with TLS, relative to plaintext`,
      rough(detailOf(features.of('tls', `${load}*`), 'of that rate')),
    ]
    const starts = msOf(features.of('start', '', KAFKA)) / msOf(features.of('start', 'directory'))
    const own = table(
      ['case', 'result'],
      [
        [
          "Kafka's time from its start until kafkajs has a message, relative to Waymark's",
          rough(starts),
        ],
        [
          `time of a restore that recovers ${megabytes} of records from objects, on simulated S3`,
          rough(msOf(restore) / 1000, 's'),
        ],
        [
          'p50 and p99 latency of awaited messages to a log-acknowledged topic',
          `${p50} and ${p99} ms`,
        ],
        ['throughput of log compaction', rough(mbOf(features.of('compaction')), 'MB/s')],
        ...['produce', 'consume'].map(withTls),
      ],
    )
    return [command(features), compared, own].join('\n\n')
  },
}
