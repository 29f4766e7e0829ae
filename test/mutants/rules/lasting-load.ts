/** While the bucket is the bottleneck, every client and maintenance still make progress. */
import type { Mutant } from '../mutant.ts'

const PRODUCERS_TEST = 'broker/test/lasting/producers.test.ts'
const OVERLOAD_TEST = 'broker/test/leaderless/overload.test.ts'
const REPLAYS_TEST = 'broker/test/lasting/replays.test.ts'
const RANKS_TEST = 'broker/test/log/read-ranks.test.ts'
const SHEDDING_TEST = 'broker/test/log/shedding.test.ts'
const UPKEEP_TEST = 'broker/test/upkeep/readers.test.ts'

export const LASTING_LOAD_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a broker refuses the batches that a thin link cannot carry in time',
    file: 'broker/src/log/upload/shedder.ts',
    find: 'if (this.#backlog.isOverloaded) return !this.#isClosed',
    replacement: '',
    test: [PRODUCERS_TEST, 'the log keeps the rate of a thin link'],
  },
  {
    rule: 'the log uploads no more than its link is proven to carry',
    file: 'broker/src/leaderless/produce/upload-gate.ts',
    find: 'this.#sides.hasRoom()',
    replacement: 'this.sizeBytes >= 0',
    test: [PRODUCERS_TEST, 'no request of a sudden overload times out'],
  },
  {
    rule: 'a batch that has passed a full gate is uploaded at once',
    file: 'broker/src/leaderless/produce/uploader.ts',
    find: ' && this.#gate.sizeBytes === 0',
    replacement: '',
    test: [PRODUCERS_TEST, 'a batch that has waited at the gate'],
  },
  {
    rule: 'no batch passes one that waits at the gate',
    file: 'broker/src/leaderless/produce/upload-gate.ts',
    find: 'this.#queue.length === 0 && ',
    replacement: '',
    test: [OVERLOAD_TEST, 'batches beyond the window wait in their order'],
  },
  {
    rule: 'a batch without a timeout does not expire at the gate',
    file: 'broker/src/leaderless/produce/upload-gate.ts',
    find: 'hasExpired && Number.isFinite(entry.expiresAt)',
    replacement: 'hasExpired',
    test: [OVERLOAD_TEST, 'batches that have waited too long are refused'],
  },
  {
    rule: 'a batch that is being checked does not overtake an expired one',
    file: 'broker/src/leaderless/produce/intake.ts',
    find: "if (entry.state === 'shed') throw SHED",
    replacement: '',
    test: [OVERLOAD_TEST, 'batches that have waited too long are refused'],
  },
  {
    rule: 'replays leave a thin link no more GETs than it soon carries',
    file: 'broker/src/log/read/read-queue.ts',
    find: 'this.#sent.sizeBytes >= this.#waveBytes',
    replacement: 'this.#waveBytes < 0',
    test: [RANKS_TEST, 'a thin link gets the GETs of twelve seconds'],
  },
  {
    rule: 'a small transfer proves little about large ones beside it',
    file: 'broker/src/base/link-load.ts',
    find: 'Math.min(loadBytes, count * sizeBytes)',
    replacement: 'Math.max(loadBytes, count)',
    test: [RANKS_TEST, 'a small GET beside large ones'],
  },
  {
    rule: 'a fetch that asks again makes no further pieces urgent',
    file: 'broker/src/log/read/extent-loader.ts',
    find: "if (piece.rank === 'new') attempt.holdUrgent(piece.sizeBytes)",
    replacement: '',
    test: [RANKS_TEST, 'a fetch that asks again'],
  },
  {
    rule: 'a piece that is read ahead is not urgent',
    file: 'broker/src/log/read/extent-loader.ts',
    find: 'isNew && !isAhead, isFirst',
    replacement: 'isNew, isFirst',
    test: [RANKS_TEST, 'a fetch that asks again'],
  },
  {
    rule: 'small pieces pass a large one on a thin link',
    file: 'broker/src/log/read/read-queue.ts',
    find: 'indexOfDue(line, this.urgentBytes)',
    replacement: 'indexOfDue(line, Infinity)',
    test: [RANKS_TEST, 'small pieces pass a large one'],
  },
  {
    rule: 'a position among backlogs does not count among new records',
    file: 'broker/src/log/read/reservations.ts',
    find: "piece.rank !== 'new' || rank === 'new'",
    replacement: 'rank !== undefined',
    test: ['broker/test/log/read-progress.test.ts', 'a position among backlogs'],
  },
  {
    rule: "a producer's first partitions do not keep its last one waiting",
    file: 'broker/src/log/upload/shedder.ts',
    find: 'madeAt < producer.servedUpTo',
    replacement: 'madeAt < 0',
    test: [SHEDDING_TEST, 'the later ones that have overtaken it'],
  },
  {
    rule: 'no producer fills a short backlog alone',
    file: 'broker/src/log/upload/upload-backlog.ts',
    find: 'rate === 0 && pressure === 0',
    replacement: 'pressure === 0',
    test: [SHEDDING_TEST, 'whoever asks first'],
  },
  {
    rule: 'the broker uploads no more than its link is proven to carry',
    file: 'broker/src/log/upload/uploads.ts',
    find: 'this.window.bytesMax = this.#backlog.windowBytes',
    replacement: '',
    test: [SHEDDING_TEST, 'fit the proven rate'],
  },
  {
    rule: 'small batches do not keep a small window full',
    file: 'broker/src/log/upload/uploads.ts',
    find: 'slotBytesMax * PASSING_SHARE',
    replacement: 'Infinity',
    test: [SHEDDING_TEST, 'fit the proven rate'],
  },
  {
    rule: 'a shard has one small object on a busy link',
    file: 'broker/src/log/upload/shard-log.ts',
    find: 'this.#uploads.isBusy ? 1 : ',
    replacement: '',
    test: ['broker/test/log/fair-uploads.test.ts', 'on a busy link'],
  },
  {
    rule: "upkeep's objects are small on a thin link",
    file: 'broker/src/upkeep/job.ts',
    find: 'layOut(extents, upkeepBytesMax)',
    replacement: 'layOut(extents)',
    test: [UPKEEP_TEST, 'on a thin link'],
  },
  {
    rule: 'upkeep leaves a thin link free between its PUTs',
    file: 'broker/src/upkeep/job.ts',
    find: 'await sleep(tookMs, { signal })',
    replacement: 'await sleep(0 * tookMs, { signal })',
    test: [UPKEEP_TEST, 'on a thin link'],
  },
  {
    rule: 'upkeep does not rest for the pauses of a throttled transfer',
    file: 'src/main/storage/upkeep-pace.ts',
    find: 'isThrottled && this.#strain.isThrottling',
    replacement: 'isThrottled && !isThrottled',
    test: ['test/main/storage/upkeep-pace.test.ts', 'the pauses of a throttled transfer'],
  },
  {
    rule: 'the interval of uploads grows while the bucket throttles',
    file: 'broker/src/log/upload/upload-interval.ts',
    find: 'throttledPuts === this.#throttledPuts && ',
    replacement: '',
    test: [PRODUCERS_TEST, 'a bucket that throttles gets larger objects'],
  },
  {
    rule: "the log's interval lasts while all places of uploads are taken",
    file: 'broker/src/leaderless/produce/uploader.ts',
    find: 'uploads.isFull || ',
    replacement: '',
    test: [PRODUCERS_TEST, 'no queue grows behind slow uploads'],
  },
  {
    rule: 'a consumer that pauses keeps its position behind replays',
    file: 'broker/src/log/read/reservations.ts',
    find: 'askedAtMs - atMs > PAUSE_MS_MAX',
    replacement: 'askedAtMs >= atMs',
    test: [REPLAYS_TEST, 'a consumer that pauses gets records beside replays'],
  },
  {
    rule: 'maintenance reads while replays want all places',
    file: 'broker/src/log/read/read-queue.ts',
    find: ' || this.#places.upkeep < UPKEEP_PLACES_MIN',
    replacement: '',
    test: [REPLAYS_TEST, 'maintenance merges beside replays'],
  },
]
