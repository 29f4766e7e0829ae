/**
 * The transactions in a restored broker. Each is whole or absent, offsets included, and none is
 * open. Former producers are refused, and each loop can go on where its offsets say.
 */
import { now } from '../history/events.ts'
import { checkTransactions, type TransactionVerdict } from '../history/transaction-check.ts'
import { type TransactionEvent, transactionsUntil } from '../history/transaction-events.ts'
import {
  TRANSACTION_PARTITIONS,
  TransactionClients,
  type TransactionHistory,
} from '../history/transaction-topics.ts'
import { Transactor, type TransactorSettings } from '../history/transactor.ts'
import { WireLoop } from '../history/wire-loop.ts'

export interface RestoredTransactions extends Pick<TransactionVerdict, 'inDoubt'> {
  readonly breaches: readonly string[]
  /** The history, with the writes and reads of this check. */
  readonly history: TransactionHistory
}

/** @param time at which all disks were lost @param stuckMs no request may take longer */
export async function checkRestoredTransactions(
  address: string,
  before: TransactionHistory,
  time: number,
  stuckMs: number,
): Promise<RestoredTransactions> {
  const events = transactionsUntil(before.events, time)
  using clients = new TransactionClients([address], before, stuckMs)
  const check = async (): Promise<TransactionVerdict> => {
    // No deadline is waited for: the restore itself must have ended all transactions.
    const last = await clients.readLast(before.groups, stuckMs, 0)
    const verdict = checkTransactions([...events, ...last], before.outputs, true)
    // The records that this broker has shown must outlast the next restore too.
    const group = `reader at ${now()}`
    for (const log of last.filter(event => event.type === 'log')) {
      events.push({ ...log, type: 'poll', group })
    }
    return verdict
  }
  const first = await check()
  if (first.findings.length === 0) await goOn(clients, before.groups, events, stuckMs)
  const { findings } = first.findings.length === 0 ? await check() : first
  return {
    breaches: findings.map(({ kind, message }) => `${kind}: ${message}`),
    inDoubt: first.inDoubt,
    history: { ...before, events },
  }
}

async function goOn(
  clients: TransactionClients,
  groups: readonly string[],
  events: TransactionEvent[],
  stuckMs: number,
): Promise<void> {
  const onEvent = (event: TransactionEvent): void => void events.push(event)
  const signal = AbortSignal.timeout(stuckMs)
  const settingsOf = (client: string): TransactorSettings => {
    return { client, protocol: 'old', timeoutMs: 10 * stuckMs, via: clients.input, onEvent, signal }
  }
  const begun = events.filter(event => event.type === 'begun')
  const newest = [...new Map(begun.map(({ client, identity }) => [client, identity]))]
  await Promise.all(
    newest.map(([client, identity], i) =>
      new Transactor(settingsOf(client), identity).haunt(clients.input, i % TRANSACTION_PARTITIONS),
    ),
  )
  const partitions = [...new Array(TRANSACTION_PARTITIONS).keys()]
  const finishLoop = async (group: string, i: number): Promise<void> => {
    const id = newest.at(i)?.[1].transactionalId ?? group
    const transactor = await Transactor.start(settingsOf(`successor in ${group}`), id)
    const offsets = await new WireLoop(clients, onEvent, group).transform(transactor, partitions)
    if (offsets.length === 0) return
    await transactor.consume(group, offsets)
    await transactor.end('committed')
  }
  await Promise.all(groups.map(finishLoop))
}
