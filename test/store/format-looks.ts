/** A node looks for holders of the data format every 5 seconds, which is too slow for tests. */
import { mock } from 'node:test'
import { Loop } from '../../src/main/base/loop.ts'
import { DataFormat } from '../../src/main/node/data-format.ts'

/** Wakes that loop far more often, in every node that this process opens from now on. */
export function lookOften(): void {
  const { start } = DataFormat.prototype
  mock.method(DataFormat.prototype, 'start', function (this: DataFormat) {
    const starts = mock.method(Loop.prototype, 'start').mock
    start.call(this)
    for (const call of starts.calls) setInterval(() => (call.this as Loop).wake(), 30).unref()
    starts.restore()
  })
}
