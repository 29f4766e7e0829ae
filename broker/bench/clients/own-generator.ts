/** The bench's own load generator: for machines without rdkafka_performance, and for latencies. */
import { Child } from '../../../bench/harness/child.ts'
import {
  type ConsumeLoad,
  LOAD_MS_MAX,
  type LoadGenerator,
  type LoadResult,
  type ProduceLoad,
} from './load.ts'

const PROGRAM = new URL('./run-generator.js', import.meta.url)

export const ownGenerator: LoadGenerator = {
  name: 'own generator',
  version: `a process of Node ${process.version}`,
  produce: run,
  consume: run,
}

function run(load: ProduceLoad | ConsumeLoad): Promise<LoadResult> {
  return Child.run(PROGRAM, load, LOAD_MS_MAX)
}
