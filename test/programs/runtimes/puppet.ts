/**
 * Runs on each runtime (run.ts): a broker with a dataDir that obeys orders. They come as lines of
 * JSON through the port that its argument names, since Node under wine cannot read a pipe.
 */
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { Broker, type BrokerOptions } from 'waymark/broker'

type RestoreOptions = Parameters<typeof Broker.restore>[0]

const END_MS = 60_000

let broker: Broker

/** The I/O threads ask this thread for the credentials. */
function withProvider(options: RestoreOptions): RestoreOptions {
  const { s3 } = options.metastore as { s3: { credentials: unknown } }
  const { credentials } = s3
  s3.credentials = async () => credentials
  return options
}

const ORDERS = {
  async start(metastore: BrokerOptions['metastore']): Promise<string> {
    broker = await Broker.start({ metastore } as BrokerOptions)
    return broker.store.clusterId
  },
  async restore(options: RestoreOptions): Promise<void> {
    broker = await Broker.restore(withProvider(options))
  },
  async produce(value: string): Promise<void> {
    await broker.produce('orders', [{ value }])
  },
  async values(): Promise<unknown[]> {
    return (await broker.records('orders', { encoding: 'utf8' })).map(({ value }) => value)
  },
  close: (): Promise<void> => broker.close(),
}

export type Order = keyof typeof ORDERS

const socket = connect(Number(process.argv[2]), '127.0.0.1')
for await (const line of createInterface({ input: socket })) {
  const [order, argument] = JSON.parse(line) as [Order, never]
  const answer = await ORDERS[order](argument).then(
    (value: unknown) => ({ value }),
    ({ code, message }: NodeJS.ErrnoException) => ({ failure: `${code}: ${message}` }),
  )
  socket.write(`${JSON.stringify(answer)}\n`)
}
// If run.ts was killed, this process must not stay.
setTimeout(() => process.exit(1), END_MS).unref()
