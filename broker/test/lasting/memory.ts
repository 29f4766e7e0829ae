/** Two views of a broker's memory: what its metrics say, and what the process holds. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void
setFlagsFromString('--no-expose-gc')

/** The second collection waits until the first has freed its buffers. */
export function heldBufferBytes(): number {
  collect()
  collect()
  return process.memoryUsage().arrayBuffers
}

/** The greatest ratio of a share's bytes to its limit. @param text the broker's metrics */
export function fullestShare(text: string): number {
  const valuesOf = (name: string): Map<string, number> => {
    const lines = text.matchAll(new RegExp(`^waymark_broker_${name}({.*}) (.*)$`, 'gm'))
    return new Map(Array.from(lines, ([, labels, value]) => [labels, Number(value)]))
  }
  const limits = valuesOf('memory_max_bytes')
  const ratios = [...valuesOf('memory_bytes')].map(([share, bytes]) =>
    bytes === 0 ? 0 : bytes / (limits.get(share) as number),
  )
  if (ratios.length === 0) throw new Error('the metrics have no shares of memory')
  return Math.max(...ratios)
}
