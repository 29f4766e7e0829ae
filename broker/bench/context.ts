/** The context in which a workload of the broker runs, and the workload's type. */
import type { Case } from '../../bench/harness/measure.ts'
import type { Launch } from './brokers/broker-process.ts'
import type { KafkaPeer } from './brokers/subjects.ts'
import type { LoadGenerator } from './clients/load.ts'

export interface BenchContext extends Launch {
  /** Sizes for the tests. */
  readonly isSmall: boolean
  readonly generator: LoadGenerator
  /** undefined: Apache Kafka is left out. */
  readonly kafka: KafkaPeer | undefined
}

/** A case of a workload, which gives it its name. */
export type Variant = Omit<Case, 'workload'>
