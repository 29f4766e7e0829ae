/** No reader of the bucket starves, in the log or in the broker. */
import type { Mutant } from '../mutant.ts'

const QUEUE = 'broker/src/log/read/read-queue.ts'
const RESERVATIONS = 'broker/src/log/read/reservations.ts'
const PROGRESS = 'broker/test/log/read-progress.test.ts'

export const READ_PROGRESS_MUTANTS: readonly Mutant[] = [
  {
    rule: 'upkeep has places of its own',
    file: QUEUE,
    find: 'this.#places.upkeep < UPKEEP_PLACES_MIN',
    replacement: 'this.#places.upkeep === 0',
    test: [PROGRESS, 'upkeep has a third'],
  },
  {
    rule: 'fetches do not wait for each other in a ring',
    file: QUEUE,
    find: ' && this.#bytes.first < this.backlogs.bytesMax / 2',
    replacement: '',
    test: ['broker/test/log/read-ranks.test.ts', 'leave half of the bytes'],
  },
  {
    rule: 'a consumer that pauses keeps its position',
    file: RESERVATIONS,
    find: 'Math.min(sinceMs, askedAtMs)',
    replacement: 'askedAtMs',
    test: [PROGRESS, 'keeps its position'],
  },
  {
    rule: 'a position in the queue is good for one GET',
    file: RESERVATIONS,
    find: 'piece.sinceMs : Infinity',
    replacement: 'piece.sinceMs : piece.sinceMs',
    test: [PROGRESS, 'a GET that was sent is kept'],
  },
  {
    rule: "a reservation outlasts its consumer's pauses",
    file: RESERVATIONS,
    find: 'overMs >= 2 * piece.pauseMs',
    replacement: 'true',
    test: [PROGRESS, 'pauses of any length'],
  },
  {
    rule: 'long pauses do not take all pins',
    file: RESERVATIONS,
    find: ' || isInTheWay',
    replacement: '',
    test: [PROGRESS, 'leave room for the pins'],
  },
]
