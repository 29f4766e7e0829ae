/** Makes each walk of a broker pause as soon as it may, and lets a test act during the pauses. */
import type { TestContext } from 'node:test'
import { nextTurn } from 'waymark/internal'
import { TURNS } from '../../src/base/turns.ts'

export class Pauses {
  /** The pauses that have begun. */
  count = 0
  /** The work goes on when this is done. It gets the number of the pause, from 0. */
  during: (index: number) => unknown = () => {}

  constructor(t: TestContext) {
    // Own properties hide the methods. A mock would remember each of the calls.
    TURNS.hasTime = () => false
    TURNS.admits = () => true
    TURNS.run = step => step()
    TURNS.later = async () => {
      await this.during(this.count++)
      await nextTurn()
    }
    t.after(() => {
      for (const name of ['hasTime', 'admits', 'run', 'later']) Reflect.deleteProperty(TURNS, name)
    })
  }
}
