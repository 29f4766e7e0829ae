/**
 * Goal: a read waits for the same earlier writes as in each earlier release. A program may rely on
 * a read to await its write, or on a read to be fast during a commit.
 * Method: each release fills a table of all pairs of a read and a write (read-waits.ts). The tables
 * may differ only by the changes that the upgrade page names.
 * older-programs.test.ts has the releases before 0.9.0.
 * @slow
 */
import { testReadWaits } from './read-wait-cases.ts'
import { RECENT } from './release-builds.ts'

testReadWaits(RECENT)
