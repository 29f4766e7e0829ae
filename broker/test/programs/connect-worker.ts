/** A worker of Kafka Connect in distributed mode. It reads `worker.properties` in its directory. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { eventually } from '../history/topic-client.ts'
import { JvmProgram } from './jvm-program.ts'

const STRINGS = 'org.apache.kafka.connect.storage.StringConverter'

export function propertiesOf(brokerPort: number, url: string, more: object = {}): string {
  const properties = {
    'bootstrap.servers': `127.0.0.1:${brokerPort}`,
    listeners: url,
    'group.id': 'connect',
    ...{ 'key.converter': STRINGS, 'value.converter': STRINGS },
    'config.storage.topic': 'connect-configs',
    'offset.storage.topic': 'connect-offsets',
    'status.storage.topic': 'connect-status',
    'config.storage.replication.factor': -1,
    'offset.storage.replication.factor': -1,
    'status.storage.replication.factor': -1,
    'exactly.once.source.support': 'enabled',
    // The rest saves time: at the start, until the sink commits, and after the kill.
    'plugin.discovery': 'service_load',
    'offset.flush.interval.ms': 500,
    'scheduled.rebalance.max.delay.ms': 0,
    ...{ 'session.timeout.ms': 6000, 'heartbeat.interval.ms': 500 },
    ...{ 'consumer.session.timeout.ms': 6000, 'consumer.heartbeat.interval.ms': 500 },
    ...more,
  }
  return Object.entries(properties)
    .map(([name, value]) => `${name}=${value}\n`)
    .join('')
}

export class Worker extends JvmProgram {
  readonly #url: string

  constructor(directory: string, url: string) {
    const properties = join(directory, 'worker.properties')
    super(directory, ['org.apache.kafka.connect.cli.ConnectDistributed', properties])
    this.#url = url
  }

  async until(what: string, isSo: () => Promise<boolean>): Promise<void> {
    await eventually(
      () => `${what}: ${this.log}`,
      () => {
        this.checkAlive()
        return isSo()
      },
    )
  }

  /** @returns undefined: the worker is starting or rebalancing */
  async #ask(path: string, request?: RequestInit): Promise<unknown> {
    // The worker does not listen at first.
    const answer = await fetch(`${this.#url}${path}`, request).catch(() => undefined)
    const text = await answer?.text()
    const isFinal =
      answer?.status === 400 || (answer?.status === 500 && !/timed out/.test(`${text}`))
    assert.ok(!isFinal, `${text} ${this.log}`)
    return answer?.ok ? JSON.parse(`${text}`) : undefined
  }

  async create(name: string, config: Readonly<Record<string, string>>): Promise<void> {
    const headers = { 'content-type': 'application/json' }
    const request = { method: 'PUT', headers, body: JSON.stringify(config) }
    await this.until(
      `the connector ${name}`,
      async () => (await this.#ask(`/connectors/${name}/config`, request)) !== undefined,
    )
  }

  async awaitRunning(name: string): Promise<void> {
    await this.until(`the task of ${name}`, async () => {
      const status = (await this.#ask(`/connectors/${name}/status`)) as
        | { tasks: { state: string; trace?: string }[] }
        | undefined
      const task = status?.tasks[0]
      assert.notEqual(task?.state, 'FAILED', task?.trace)
      return task?.state === 'RUNNING'
    })
  }
}
