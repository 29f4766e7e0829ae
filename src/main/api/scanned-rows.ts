/**
 * The iterator of RecordStore.scan(). It behaves as an async generator of the rows, but needs one
 * promise for a row instead of four.
 *
 * Invariant: calls of next(), return() and throw() take effect in their order, also when the caller
 * awaits none of them. After an error or return(), each next() is done.
 */
import type { RecordPage } from '../../shared/reads/record-reads.ts'
import { nextRow, type RecordScan } from './record-scan.ts'

type Row = { key: Uint8Array; value: Uint8Array }
type Step = IteratorResult<Row>

export class ScannedRows implements AsyncIterableIterator<Row> {
  readonly #scan: RecordScan
  readonly #read: (rowsLeft: number) => Promise<RecordPage>
  #rowsLeft: number
  #page: RecordPage | undefined = undefined
  /** How many calls have not taken effect, and the last of them. */
  #waiting = 0
  #last: Promise<unknown> | undefined = undefined

  static {
    // The iterator inherits all that the runtime gives generators, such as Symbol.asyncDispose.
    const ofGenerators = Object.getPrototypeOf(async function* () {}).prototype
    Object.setPrototypeOf(ScannedRows.prototype, Object.getPrototypeOf(ofGenerators))
  }

  constructor(scan: RecordScan, limit: number, read: (rowsLeft: number) => Promise<RecordPage>) {
    this.#scan = scan
    this.#rowsLeft = limit
    this.#read = read
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  next(): Promise<Step> {
    const step = this.#waiting === 0 ? this.#stepInPage() : undefined
    return step === undefined ? this.#inTurn(() => this.#stepAfterRead()) : Promise.resolve(step)
  }

  return(value?: unknown): Promise<Step> {
    return this.#inTurn(async () => {
      this.#end()
      return { done: true, value: await value }
    })
  }

  throw(error: unknown): Promise<Step> {
    return this.#inTurn(() => Promise.reject(error))
  }

  /** Undefined if that needs the next page. */
  #stepInPage(): Step | undefined {
    const page = this.#page
    if (page !== undefined && this.#rowsLeft > 0 && nextRow(page, this.#scan, this.#rowsLeft)) {
      this.#rowsLeft--
      return { done: false, value: { key: page.key(), value: page.value() } }
    }
    if (this.#rowsLeft > 0 && !page?.isEnd) return undefined
    this.#end()
    return { done: true, value: undefined }
  }

  async #stepAfterRead(): Promise<Step> {
    for (;;) {
      const step = this.#stepInPage()
      if (step !== undefined) return step
      this.#page = await this.#read(this.#rowsLeft)
    }
  }

  #end(): void {
    this.#rowsLeft = 0
    this.#page = undefined
  }

  #inTurn(call: () => Promise<Step>): Promise<Step> {
    const run = async (): Promise<Step> => {
      try {
        return await call()
      } catch (error) {
        this.#end()
        throw error
      } finally {
        this.#waiting--
      }
    }
    const before = this.#waiting++ === 0 ? undefined : this.#last
    const step = before?.then(run, run) ?? run()
    this.#last = step
    return step
  }
}
