/** A thread whose WebAssembly refuses the loops, as it does on a processor without SIMD. */
import { parentPort, workerData } from 'node:worker_threads'

const { WebAssembly: api } = globalThis as unknown as { WebAssembly: Record<string, object> }
let refusals = 0
api.Module = new Proxy(api.Module as new (bytes: Uint8Array) => object, {
  construct(Module, [bytes]) {
    if (!Buffer.from(bytes).includes('snappy')) return new Module(bytes)
    refusals++
    throw new Error('Wasm SIMD unsupported')
  },
})

const { sampleOf, verdictOf } = await import('./mutated-batches.ts')
const verdicts = (workerData as number[]).map(seed => verdictOf(sampleOf(seed)))
parentPort?.postMessage({ verdicts, refusals })
