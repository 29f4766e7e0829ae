/**
 * Runs on each runtime (run.ts): a broker with a dataDir that obeys orders. They come as lines of
 * JSON through the port that its argument names, since Node under wine cannot read a pipe.
 */
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { Broker, type BrokerOptions } from 'waymark/broker'

let broker: Broker

const ORDERS = {
  async start(metastore: BrokerOptions['metastore']): Promise<string> {
    broker = await Broker.start({ metastore } as BrokerOptions)
    return broker.store.clusterId
  },
  async restore(options: Parameters<typeof Broker.restore>[0]): Promise<void> {
    broker = await Broker.restore(options)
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
