/** The time by which producers and groups expire. It is the real one until a test moves it. */
import { clock } from 'waymark/internal'

export class MovableClock {
  /** How far it was moved. */
  aheadMs = 0
  /** Milliseconds since 1970. */
  readonly now = (): number => clock.wallMs() + this.aheadMs
}
