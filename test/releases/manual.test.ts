/**
 * Goal: the programs and configs of earlier releases mean the same to this release.
 * Method: the programs of a release's manual run with this package, and must print what their
 * pages say. Both releases read its configs, and every value that it found must be found again.
 * older-programs.test.ts has the releases before 0.9.0.
 * @slow
 */
import { testManuals } from './manual-cases.ts'
import { RECENT } from './release-builds.ts'

testManuals(RECENT)
