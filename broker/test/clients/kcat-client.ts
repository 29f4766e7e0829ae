/** kcat: librdkafka as a command. */
import { LOGINS, rdkafkaSettingsOf } from '../support/login.ts'
import {
  ALL_CODECS,
  type Client,
  FETCH_WAIT_MS,
  GROUP_TIMES,
  type Message,
  type ReceivedMessage,
  UNCOMPRESSED,
} from './client.ts'
import { runProgram } from './programs.ts'

/** Between key and value. */
const KEY_END = '\t'

/** The arguments for settings of librdkafka. */
function withSettings(...settings: readonly string[]): string[] {
  return settings.flatMap(setting => ['-X', setting])
}

function loginTo(broker: string): string[] {
  return Object.entries(rdkafkaSettingsOf(LOGINS.get(broker))).map(setting => setting.join('='))
}

/** What `kcat -J` prints for a message. */
interface JsonMessage {
  readonly partition: number
  readonly offset: number
  readonly ts: number
  readonly key: string | null
  readonly payload: string | null
  /** Names and values in turns. */
  readonly headers?: readonly string[]
}

export const kcatClient: Client = {
  name: 'kcat',
  codecs: ALL_CODECS,
  canBeIdempotent: true,

  async produce(broker, topic, messages, { codecs = UNCOMPRESSED, isIdempotent = false } = {}) {
    const settings = withSettings(
      // Else it waits up to 10 s when connections fail again and again.
      'reconnect.backoff.max.ms=100',
      ...loginTo(broker),
      ...(isIdempotent ? ['enable.idempotence=true', 'batch.num.messages=1'] : []),
    )
    // -E: it goes on after the loss of a connection.
    const command = ['kcat', '-P', '-E', '-b', broker, '-t', topic, '-K', KEY_END, ...settings]
    for (const codec of codecs) {
      for (const alike of groupAlike(messages)) {
        const [{ headers, value }] = alike
        const texts = Object.entries(headers).map(([name, text]) => `${name}=${text}`)
        const options = [
          ...withSettings(`compression.codec=${codec}`),
          ...texts.flatMap(text => ['-H', text]),
          // Empty values are sent as null.
          ...(value === null ? ['-Z'] : []),
        ]
        await runProgram([...command, ...options], { input: alike.map(lineOf).join('') })
      }
    }
  },

  async consume(broker, topic, count, start = 'beginning', onReady) {
    const offset =
      typeof start === 'string' ? start : 'time' in start ? `s@${start.time}` : `${start.offset}`
    const place = ['-b', broker, '-t', topic, '-o', offset, '-c', String(count)]
    const settings = withSettings(`fetch.wait.max.ms=${FETCH_WAIT_MS}`, ...loginTo(broker))
    const command = ['kcat', '-C', '-J', ...place, ...settings]
    const output = await runProgram(command, { onEnd: onReady })
    return output.trimEnd().split('\n').map(parseMessage)
  },

  memberCommand: (broker, topic, group) => {
    const settings = withSettings(
      'auto.offset.reset=earliest',
      `session.timeout.ms=${GROUP_TIMES.session}`,
      `heartbeat.interval.ms=${GROUP_TIMES.heartbeat}`,
      `fetch.wait.max.ms=${FETCH_WAIT_MS}`,
    )
    // -u: each message is printed at once.
    const output = ['-u', '-f', '%p %o %s\n']
    return ['kcat', '-b', broker, ...settings, ...output, '-G', group, topic]
  },

  async countPartitions(broker, topic) {
    const output = await runProgram(['kcat', '-L', '-J', '-b', broker, '-t', topic])
    return (JSON.parse(output) as { topics: { partitions: unknown[] }[] }).topics[0].partitions
      .length
  },
}

function lineOf({ key, value }: Message): string {
  return `${key === null ? '' : key + KEY_END}${value ?? ''}\n`
}

/** Messages that follow each other and can be sent by one command. */
function groupAlike(messages: readonly Message[]): Message[][] {
  const groups: Message[][] = []
  let last = ''
  for (const message of messages) {
    const options = JSON.stringify([message.headers, message.value === null])
    if (options === last) groups.at(-1)?.push(message)
    else groups.push([message])
    last = options
  }
  return groups
}

function parseMessage(line: string): ReceivedMessage {
  const message = JSON.parse(line) as JsonMessage
  const { partition, offset, ts: timestamp, key, payload: value, headers = [] } = message
  const texts = headers.flatMap((name, i) => (i % 2 === 0 ? [[name, headers[i + 1]]] : []))
  return { partition, offset, timestamp, key, value, headers: Object.fromEntries(texts) }
}
