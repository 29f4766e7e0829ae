/** The long work of tests that have no broker to close its thread. */
import { LongWork } from '../../src/base/long-work.ts'
import { CHECK_THREAD } from '../../src/log/check-pool.ts'
import { NO_LOGGER } from '../../src/options/broker-options.ts'
import { newBuffers } from './buffers.ts'

/** It is closed, so it does all jobs on the main thread. */
export const IN_PLACE = new LongWork(CHECK_THREAD, newBuffers().loans, NO_LOGGER)
void IN_PLACE.close()
