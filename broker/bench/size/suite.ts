/** The suite `size`: the broker among many quiet partitions, and with thousands of clients. */
import { AGAINST_FLAG } from '../../../bench/harness/against.ts'
import { toggle } from '../../../bench/harness/flags.ts'
import { defineSuite } from '../../../bench/harness/suite.ts'
import { findKafka } from '../brokers/subjects.ts'
import { follow } from './follow.ts'
import { storms } from './storm.ts'
import { trickle } from './trickle.ts'

const TOPIC_PARTITIONS = 10

export const suite = defineSuite({
  workloads: {
    follow: 'A consumer of quiet partitions gets one small record at a time',
    merge: "The bucket's requests to level a trickle of records",
    compact: "The bucket's requests to compact a trickle of records",
    storm: 'TLS clients that connect at once to one of three brokers',
  },
  rounds: 1,
  flags: {
    alone: toggle('leaves out Apache Kafka, even if it is installed'),
    against: AGAINST_FLAG,
  },
  notes: 'broker/test/kafka/install.sh installs Apache Kafka, which only follow uses.',

  async run(run, flags) {
    const shapes = (run.isSmall ? [2, 4] : [100, 1000]).map(topics => {
      return { topics, partitions: TOPIC_PARTITIONS }
    })
    if (run.wants('follow')) {
      const kafka = flags.alone || !run.hasPeers ? undefined : findKafka(run)
      await follow(run, shapes, kafka)
    }
    for (const workload of (['merge', 'compact'] as const).filter(run.wants)) {
      await run.measure(...shapes.map(shape => trickle(run, workload, shape)))
    }
    if (run.wants('storm')) await run.measure(...storms(run))
  },
})
