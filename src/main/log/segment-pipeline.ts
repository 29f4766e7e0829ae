/**
 * SegmentPipeline: makes the files of new segments, each before it is needed. A segment gets its
 * file in two steps:
 *
 *   1. `{name}.new` is filled with zeros up to the segment's size, and synced. This happens in the
 *      background when the newest segment is half full. A spare file is only scrubbed instead
 *      (spare-segments.ts).
 *   2. When the first round of the segment is due, its start is written and synced, and the file
 *      gets the segment's name.
 *
 * So a file with a segment's name has its full size on disk, and records only overwrite it: they
 * need no more room. Only these two steps can find the disk full. Nothing is lost by that, so a
 * step that finds no room is repeated until it succeeds, and so is one that finds no descriptor or
 * no memory. Any other error ends the log.
 *
 * A failed step 1 keeps no bytes. It tries smaller files if the log could not go on otherwise: when
 * it has no older segment to remove, or has used half of its reserve (segment-sizes.ts). When all
 * of the reserve is used, the waiting records may be the truncations that free the disk. Their
 * segment then borrows the space that the dataDir keeps for emergencies.
 */
import { markLeftovers, segmentName } from '../../codec/log/segment-header.ts'
import { backoffMs } from '../../shared/backoff.ts'
import { isShortage } from '../../shared/shortage.ts'
import { type LogFile, type LogFiles, type LogLogger, settled, writeZeros } from './log-files.ts'
import type { Segment, SegmentTable } from './segment.ts'
import type { SegmentSizes } from './segment-sizes.ts'
import { Scrub, SPARE_SUFFIX, type SpareSegments } from './spare-segments.ts'

const RETRY_MS_MIN = 100
const RETRY_MS_MAX = 2000

/** Runs the task once, after a delay; returns what cancels it. Must not keep the process alive. */
export type Schedule = (task: () => void, delayMs: number) => () => void

/** Space on the log's disk that is kept for emergencies. */
export interface SpareSpace {
  /** Runs `work`, and gives it that space if the disk is full. */
  borrow<T>(work: () => Promise<T>): Promise<T>
  /** Takes the space back, as far as it is free. Never rejects. */
  refill(): Promise<void>
}

export interface SegmentPipelineOptions {
  readonly files: LogFiles
  readonly segments: SegmentTable
  readonly spares: SpareSegments
  readonly durability: 'fsync' | 'os'
  readonly sizes: SegmentSizes
  readonly schedule: Schedule
  readonly logger: LogLogger | undefined
  readonly spareSpace?: SpareSpace | undefined
  /** Called each time that the disk has no room for a file of this size. */
  readonly onDiskFull: (sizeBytes: number) => void
}

/** A file that is to become a segment. */
interface BlankFile {
  readonly file: LogFile
  /** The segment's own, if the step has failed after the rename. */
  name: string
  readonly sizeBytes: number
  /** false: it has only zeros. */
  readonly hasLeftovers: boolean
}

export class SegmentPipeline {
  readonly #options: SegmentPipelineOptions
  readonly #onStep: () => void
  readonly #onFailure: (file: string, error: Error) => void
  #blank: BlankFile | null = null
  /** The segment whose first round is due. */
  #due: Segment | null = null
  /** The size of the blank file that isNextReady() has missed; 0 if there is none. */
  #wantedBytes = 0
  /** The size of the blank file that waiting rows need; 0 if none wait. */
  #neededBytes = 0
  #isBusy = false
  #isStopped = false
  #isFull = false
  #hasBorrowed = false
  #failures = 0
  #cancelRetry: (() => void) | null = null

  /**
   * @param onStep called when a step has ended, well or not
   * @param onFailure called when the pipeline has stopped because of an error
   */
  constructor(
    options: SegmentPipelineOptions,
    onStep: () => void,
    onFailure: (file: string, error: Error) => void,
  ) {
    this.#options = options
    this.#onStep = onStep
    this.#onFailure = onFailure
  }

  /** Whether a step is under way. */
  get isBusy(): boolean {
    return this.#isBusy
  }

  /** Whether a step lacks room, a descriptor or memory: from then until no step is left to do. */
  get isFull(): boolean {
    return this.#isFull
  }

  /** Whether the disk is full and the next attempt has not begun. */
  get isWaiting(): boolean {
    return this.#cancelRetry !== null
  }

  /** The size of the file that is ready for the next segment without one; 0 if there is none. */
  get blankBytes(): number {
    return this.#blank?.sizeBytes ?? 0
  }

  /** The size of a segment that begins now, so that it needs as little new space as possible. */
  get nextBytes(): number {
    const { segments, sizes } = this.#options
    const { newest } = segments
    if (this.#blank !== null && newest.file !== null) return this.#blank.sizeBytes
    return this.#isFull ? sizes.min : sizes.after(newest.sizeBytes)
  }

  /** Has a blank file of at least this size made. 0 withdraws the request. */
  need(sizeBytes: number): void {
    this.#neededBytes = sizeBytes
    this.advance()
  }

  /** Space was freed: ends the pause before the next attempt. */
  retry(): void {
    if (this.#cancelRetry === null) return
    this.#cancelRetry()
    this.#cancelRetry = null
    this.advance()
  }

  /** Makes the file of a segment whose first round is due. Then calls onStep. */
  create(segment: Segment): void {
    this.#due = segment
    this.advance()
  }

  /** Whether a segment of this size could begin without waiting; if not, its file is made now. */
  isNextReady(sizeBytes: number): boolean {
    if (this.#options.segments.newest.file === null) return false
    if (this.blankBytes >= sizeBytes) return !this.#isFull
    this.#wantedBytes = sizeBytes
    this.advance()
    return false
  }

  /** Creates the only segment of a new log. @throws the errors of LogFiles, also on a full disk */
  async createFirst(): Promise<void> {
    const { newest } = this.#options.segments
    await this.#makeBlank(newest.sequence, newest.sizeBytes)
    await this.#nameBlank(newest)
  }

  /** Begins no other step. One that is under way goes on: see isBusy. */
  stop(): void {
    this.#isStopped = true
    this.#cancelRetry?.()
    this.#cancelRetry = null
  }

  /** Call it after stop(), when no step is under way. */
  async close(): Promise<void> {
    const blank = this.#blank
    this.#blank = null
    await blank?.file.close()
  }

  /** Begins the next step if there is one. Call it whenever a segment has grown. */
  advance(): void {
    if (this.#isBusy || this.#isStopped || this.isWaiting) return
    const step = this.#nextStep() ?? this.#giveBack()
    if (step === null) {
      this.#endFull()
      return
    }
    this.#isBusy = true
    step.then(
      () => this.#ended(null),
      error => this.#ended(error),
    )
  }

  #nextStep(): Promise<void> | null {
    const { segments, sizes } = this.#options
    const { newest } = segments
    const blank = this.#blank
    if (blank !== null && this.#due !== null) return this.#nameBlank(this.#due)
    if (newest.file === null) {
      const next = segments.all().find(({ file }) => file === null) ?? newest
      return blank === null ? this.#makeAwaitedBlank(next) : null
    }
    const isDue = newest.end > newest.sizeBytes / 2 || newest.sizeBytes < sizes.first
    const askedBytes = Math.max(this.#neededBytes, this.#wantedBytes)
    if (!isDue && askedBytes === 0) return null
    const neededBytes = Math.max(askedBytes, sizes.first)
    return this.blankBytes < neededBytes ? this.#makeNextBlank(neededBytes) : null
  }

  /** Makes the file of a segment that has records already. */
  #makeAwaitedBlank({ sequence, sizeBytes }: Segment): Promise<void> {
    const { spareSpace, sizes } = this.#options
    const make = (): Promise<void> => this.#makeBlank(sequence, sizeBytes)
    if (spareSpace === undefined || !this.#isFull || sizeBytes > sizes.first) return make()
    this.#hasBorrowed = true
    return spareSpace.borrow(make)
  }

  /** Returns borrowed space, once the log has all the files that it needs. */
  #giveBack(): Promise<void> | null {
    if (!this.#hasBorrowed || this.#options.segments.newest.file === null) return null
    this.#hasBorrowed = false
    return this.#options.spareSpace?.refill() ?? null
  }

  /** @throws the error of a full disk, also when it has made a file below `neededBytes` */
  async #makeNextBlank(neededBytes: number): Promise<void> {
    const { files, segments, sizes } = this.#options
    const { newest } = segments
    const blank = this.#blank
    const freeBytes = files.freeBytes?.() ?? Number.POSITIVE_INFINITY
    // No rows rely on such a small file, and its space may be the part that is missing.
    if (blank && blank.sizeBytes < sizes.first && freeBytes + blank.sizeBytes >= neededBytes) {
      this.#blank = null
      await this.#discard(blank)
    }
    let sizeBytes = Math.max(neededBytes, sizes.after(newest.sizeBytes))
    // The first failure lets the cache make room for a file of the usual size.
    let bytesMin = segments.count === 1 && this.#isFull ? neededBytes : sizeBytes
    if (sizes.isNearlyUsedUp(newest)) bytesMin = this.#blank === null ? sizes.min : neededBytes
    for (let failure: unknown; ; sizeBytes = sizes.halved(sizeBytes, bytesMin)) {
      try {
        await this.#makeBlank(newest.sequence + 1, sizeBytes)
      } catch (error) {
        if (!isDiskFull(error) || sizeBytes <= bytesMin || this.#isStopped) throw error
        failure = error
        continue
      }
      if (sizeBytes < neededBytes) throw failure
      return
    }
  }

  /** Replaces a blank file that is too small, but only when the larger one exists. */
  async #makeBlank(sequence: number, sizeBytes: number): Promise<void> {
    const { spares } = this.#options
    const smaller = this.#blank
    const spare = spares.has(sizeBytes) ? await spares.take() : undefined
    const suffix = smaller === null ? '.new' : `.${sizeBytes}${SPARE_SUFFIX}`
    const name = spare?.name ?? segmentName(sequence) + suffix
    const file = spare?.file ?? (await this.#preallocate(name, sizeBytes))
    this.#blank = { file, name, sizeBytes, hasLeftovers: spare !== undefined }
    this.#wantedBytes = 0
    if (smaller !== null) await this.#discard(smaller)
  }

  async #discard({ file, name }: BlankFile): Promise<void> {
    await file.close()
    await this.#options.files.remove(name)
  }

  async #preallocate(name: string, sizeBytes: number): Promise<LogFile> {
    const { files, segments, spares } = this.#options
    const filling = segments.all().findLast(({ file }) => file !== null)
    try {
      return await openZeros(files, name, sizeBytes, filling?.roundBytes ?? Infinity)
    } catch (error) {
      if (isDiskFull(error)) {
        // The file may not exist.
        await files.remove(name).catch(() => undefined)
        await spares.drop()
      }
      throw error
    }
  }

  async #nameBlank(segment: Segment): Promise<void> {
    const { files, segments, spares, durability } = this.#options
    const { start, sequence } = segment
    if (this.#blank === null || start === null) throw new Error(`${segment.name} has no start`)
    const { file, name, sizeBytes, hasLeftovers } = this.#blank
    if (hasLeftovers) markLeftovers(start)
    const previous = segment === segments.oldest ? undefined : segments.get(sequence - 1)
    // With 'os' no round is synced, but recovery relies on all of a segment that has a successor.
    const previousFile = previous?.file
    if (previousFile && durability === 'os') {
      await neverRepeated(settled(done => previousFile.sync(done)))
    }
    // A segment that begins with a large record is longer than its blank file.
    await settled(done => writeZeros(file, sizeBytes, segment.sizeBytes, done))
    await settled(done => file.write(start, start.length, 0, done))
    await neverRepeated(settled(done => file.sync(done)))
    if (name !== segment.name) await files.rename(name, segment.name)
    this.#blank.name = segment.name
    await files.syncDirectory().catch(error => {
      throw mayRepeatSync(error) ? error : failedSync(error)
    })
    if (previous !== undefined) await endSegment(files, previous)
    if (spares.suits(segment.sizeBytes)) segment.scrub = new Scrub(start.length, segment.sizeBytes)
    segment.start = null
    segment.file = file
    this.#blank = null
    this.#due = null
  }

  #ended(error: Error | null): void {
    this.#isBusy = false
    if (error === null) this.#failures = 0
    else if (!this.#isStopped) this.#failed(error)
    this.#onStep()
    this.advance()
  }

  #failed(error: Error): void {
    const { segments, sizes, logger, schedule, onDiskFull } = this.#options
    const { name: file, sizeBytes } = this.#due ?? segments.newest
    if (!isDiskFull(error) && !isShortage(error)) {
      this.stop()
      this.#onFailure(file, error)
      return
    }
    if (!this.#isFull) {
      const message = isDiskFull(error)
        ? 'the disk of the log is full: waiting for free space'
        : 'the process lacks descriptors or memory for the next file of the log: waiting'
      logger?.warn({ file, err: error }, message)
    }
    this.#isFull = true
    // On a full disk, copies need no new segment.
    this.#wantedBytes = 0
    const pauseMs = backoffMs(++this.#failures, RETRY_MS_MIN, RETRY_MS_MAX)
    this.#cancelRetry = schedule(() => {
      this.#cancelRetry = null
      this.advance()
    }, pauseMs)
    if (isDiskFull(error)) onDiskFull(Math.max(this.#neededBytes, sizes.after(sizeBytes)))
  }

  #endFull(): void {
    if (!this.#isFull) return
    this.#isFull = false
    const { newest } = this.#options.segments
    this.#options.logger?.info({ file: newest.name }, 'the disk of the log has free space again')
  }
}

/** Makes a synced file of at least `sizeBytes` zeros, for rounds of about `roundBytes`. */
async function openZeros(
  files: LogFiles,
  name: string,
  sizeBytes: number,
  roundBytes: number,
): Promise<LogFile> {
  if (files.createZeros !== undefined) {
    await files.createZeros(name, sizeBytes, roundBytes)
    return await files.open(name)
  }
  const file = await files.open(name)
  try {
    // An attempt before a crash, or on a full disk, may have left a longer file.
    await settled(done => writeZeros(file, 0, Math.max(file.sizeBytes, sizeBytes), done))
    await neverRepeated(settled(done => file.sync(done)))
    return file
  } catch (error) {
    await file.close().catch(() => undefined)
    throw error
  }
}

/**
 * Notes in the segment's name that the next segment exists, so that recovery misses it if it is
 * lost. The next sync of the directory makes the name durable.
 */
export async function endSegment(files: LogFiles, segment: Segment): Promise<void> {
  try {
    await files.rename(segment.name, segmentName(segment.sequence, true))
    segment.isEnded = true
  } catch {
    // Then recovery would not notice the loss of the next segment. Nothing else depends on this.
  }
}

/** Whether the disk, or this user's quota of it, has no room left. */
function isDiskFull(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException
  return code === 'ENOSPC' || code === 'EDQUOT'
}

/** Whether the sync of a directory has not begun, because the directory could not be opened. */
export function mayRepeatSync(error: unknown): boolean {
  return isShortage(error) && (error as NodeJS.ErrnoException).syscall === 'open'
}

async function neverRepeated(sync: Promise<void>): Promise<void> {
  try {
    await sync
  } catch (cause) {
    throw failedSync(cause)
  }
}

/**
 * Has a code of its own, so that no step repeats a failed sync, not even after ENOSPC: the kernel
 * may have dropped the data, and the next sync would report success.
 */
function failedSync(cause: unknown): Error {
  return Object.assign(new Error(`a sync failed: ${String(cause)}`, { cause }), { code: 'EIO' })
}
