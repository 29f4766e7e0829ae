/**
 * Limits the memory of GETs. A piece takes room before it is sent, and keeps it until its readers
 * are done, because they hold it also after an eviction.
 *
 * Invariants
 *  1. New records have a share that backlogs cannot take. They may also use that of backlogs.
 *  2. A share is exceeded by at most one piece, so a piece of any size gets through.
 *  3. Backlogs get their room in order. So the oldest reader gets all its pieces, and readers do
 *     not wait for each other in a ring.
 */
import { PIECE_BYTES, type Piece } from './piece.ts'

class Share {
  readonly bytesMax: number
  readonly waiting: Map<Piece, () => void> = new Map()
  takenBytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get isFull(): boolean {
    return this.takenBytes >= this.bytesMax
  }

  readonly usedBytes = (): number => this.takenBytes
}

export class ReadRoom {
  readonly newRecords: Share
  readonly backlogs: Share
  readonly #taken = new Map<Piece, Share>()

  constructor(newBytesMax: number, backlogBytesMax: number) {
    this.newRecords = new Share(newBytesMax)
    this.backlogs = new Share(backlogBytesMax)
  }

  /** Calls `begin` when the piece has its room, which may be at once. */
  enter(piece: Piece, begin: () => void): void {
    const { waiting } = piece.rank === 'new' ? this.newRecords : this.backlogs
    waiting.set(piece, begin)
    this.#admit()
  }

  /** Moves a piece that still waits to the share of new records. */
  raise(piece: Piece): void {
    const begin = this.backlogs.waiting.get(piece)
    if (begin === undefined) return
    this.backlogs.waiting.delete(piece)
    piece.rank = 'new'
    this.enter(piece, begin)
  }

  /** Frees the piece's room, or ends its wait. */
  leave(piece: Piece): void {
    const share = this.#taken.get(piece)
    if (share === undefined) {
      this.newRecords.waiting.delete(piece)
      this.backlogs.waiting.delete(piece)
      return
    }
    this.#taken.delete(piece)
    share.takenBytes -= piece.sizeBytes + PIECE_BYTES
    this.#admit()
  }

  #admit(): void {
    this.#fill(this.newRecords, this.newRecords)
    this.#fill(this.backlogs, this.backlogs)
    this.#fill(this.backlogs, this.newRecords)
  }

  #fill(share: Share, { waiting }: Share): void {
    while (waiting.size > 0 && !share.isFull) {
      const [[piece, begin]] = waiting
      waiting.delete(piece)
      this.#taken.set(piece, share)
      share.takenBytes += piece.sizeBytes + PIECE_BYTES
      begin()
    }
  }
}
