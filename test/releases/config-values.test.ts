/**
 * Goal: each value that a config of an earlier release could have keeps its meaning.
 * Method: both readers get each field of that release with values of all kinds.
 * older-programs.test.ts has the releases before 0.9.0.
 * @slow
 */
import { testConfigValues } from './config-value-cases.ts'
import { RECENT } from './release-builds.ts'

testConfigValues(RECENT)
