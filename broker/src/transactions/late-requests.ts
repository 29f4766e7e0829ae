/**
 * Keeps delayed requests out of their producer's next transaction. Before KIP-890 all transactions
 * of a producer have one epoch, so nothing in a request tells which one it is about. But a delayed
 * request is on a connection that its client has given up.
 *
 * A connection that may be such a one is closed. A client that still uses it connects and asks
 * again, and a delayed request is never repeated. Connections are known by the time at which the
 * broker has accepted them.
 *
 * These delayed requests still get through:
 *  - A batch, past an abort, joins the next transaction if that has added the partition and not
 *    written to it yet. Java from 2.5 on and librdkafka prevent this by a new epoch.
 *  - TxnOffsetCommit joins it if the group's coordinator has seen no newer connection.
 *  - EndTxn ends it if a proxy connects only after its client has given up, and the client does not
 *    begin its connections with ApiVersions.
 *  - AddPartitionsToTxn begins an empty transaction, whose timeout fences an idle producer.
 */
import { clock } from 'waymark/internal'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { isSame } from './changes.ts'
import { type ProducerEpoch, STATE, type TransactionRow } from './rows.ts'

/** The producers whose last connection for offsets is remembered. */
const PRODUCERS_MAX = 10_000

/** It gets no answer: its connection is closed. */
export class LateRequest extends KafkaError {
  constructor(api: string) {
    const message = `${api} has come on an old connection, and may be of an earlier transaction`
    super(ERROR.INVALID_TXN_STATE, message)
  }
}

/** An ongoing transaction, as this broker has met it. */
interface Sighting {
  readonly producerId: number
  readonly number: number
  readonly seenAt: number
  /** The newest connection that has added to it. */
  adder: number
}

export class LateRequests {
  /** By transactional id. */
  readonly #sightings = new Map<string, Sighting>()
  /** By producer id and epoch: the newest connection that has brought offsets. Oldest first. */
  readonly #committers = new Map<string, number>()

  /** A connection has added partitions or a group to the row's transaction. */
  noteAdd(id: string, row: TransactionRow, connectedAt = Number.NEGATIVE_INFINITY): void {
    if (!sharesEpoch(row)) return
    const sighting = this.#sightingOf(id, row)
    sighting.adder = Math.max(sighting.adder, connectedAt)
  }

  /** @throws LateRequest if this EndTxn may be about an earlier transaction than the row's */
  checkEnd(id: string, row: TransactionRow, connectedAt: number | undefined): void {
    if (connectedAt === undefined || !sharesEpoch(row)) return
    const { seenAt, adder } = this.#sightingOf(id, row)
    if (connectedAt !== adder && connectedAt <= seenAt) throw new LateRequest('EndTxn')
  }

  #sightingOf(id: string, { producerId, number }: TransactionRow): Sighting {
    const known = this.#sightings.get(id)
    if (known?.producerId === producerId && known.number === number) return known
    const seenAt = clock.monotonicMs()
    const sighting = { producerId, number, seenAt, adder: Number.NEGATIVE_INFINITY }
    this.#sightings.set(id, sighting)
    return sighting
  }

  /** The row's transaction has its outcome. */
  forget(id: string, { number }: TransactionRow): void {
    if (this.#sightings.get(id)?.number === number) this.#sightings.delete(id)
  }

  /** Forgets the transactions that other brokers will end. */
  forgetAll(isElsewhere: (id: string) => boolean): void {
    for (const id of this.#sightings.keys()) if (isElsewhere(id)) this.#sightings.delete(id)
  }

  /** @throws LateRequest if the producer has brought offsets on a newer connection */
  checkOffsets(producer: ProducerEpoch, connectedAt: number | undefined): void {
    if (connectedAt === undefined) return
    const committers = this.#committers
    const key = `${producer.producerId} ${producer.producerEpoch}`
    if ((committers.get(key) ?? connectedAt) > connectedAt) throw new LateRequest('TxnOffsetCommit')
    committers.delete(key)
    committers.set(key, connectedAt)
    if (committers.size > PRODUCERS_MAX) committers.delete(committers.keys().next().value ?? key)
  }
}

/** Whether a transaction is ongoing, and an earlier one has had its epoch. */
function sharesEpoch(row: TransactionRow): boolean {
  return row.state === STATE.Ongoing && isSame(row, row.ended)
}
