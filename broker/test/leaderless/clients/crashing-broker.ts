/** A broker's process for crashes.ts. It sends its events to the parent. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore, type MetastoreOptions } from 'waymark'
import { createBroker } from '../../../../examples/leaderless/broker.ts'
import type { Address } from '../../../../examples/leaderless/messages.ts'
import { Topics } from '../../../../examples/leaderless/topics.ts'
import { type Fault, faultyLog } from '../rig/faulty-log.ts'
import type { Event } from '../rig/history.ts'
import { storedRecords } from '../rig/records.ts'

export interface Settings {
  readonly options: MetastoreOptions
  readonly own: Address
  readonly brokers: readonly Address[]
  readonly topic: string
  readonly partitions: number
}

/** `crash` takes effect between the next commit and its response. */
export type Command = 'crash' | 'maintain' | 'read'

const MOVE_INTERVAL_MS = 1000
const UPLOAD_MS_MAX = 60

process.on('disconnect', () => process.exit())
const { options, own, brokers, topic, partitions }: Settings = JSON.parse(process.argv[2])
const note = (event: Event, onSent?: () => void) =>
  void process.send?.(event, undefined, {}, onSent)
const store = await Metastore.open(options)
const fault: Fault = { beforeUpload: () => sleep(Math.random() * UPLOAD_MS_MAX) }
const log = faultyLog(store, () => fault, note)
const topics = new Topics(store, partitions)
const topicId = topics.idOf(topic)

const server = createBroker(store, log, topics, () => {
  const live = store.members().flatMap(one => (one.isConnected ? brokers[one.nodeId - 1] : []))
  const moves = Math.floor(Date.now() / MOVE_INTERVAL_MS)
  return live.map((_, i) => live[(i + moves) % live.length])
})
server.on('clientError', error => note({ type: 'disconnect', error: `${error}` }))
await once(server.listen(own.port, own.host), 'listening')

const COMMANDS: Record<Command, () => unknown> = {
  crash() {
    fault.afterCommit = () =>
      new Promise(() => note({ type: 'kill' }, () => process.kill(process.pid, 'SIGKILL')))
  },
  maintain: () => log.maintain([{ topicId }]),
  read: () => storedRecords(store, topicId, partitions),
}
process.on('message', async (type: Command) => note({ type, result: await COMMANDS[type]() }))
note({ type: 'start' })
