/**
 * Goal: the command of each release works with a node of this one, and the reverse.
 * Method: a release is built from its commit. Its command is a process, and its node is embedded.
 * older-programs.test.ts has the releases before 0.9.0.
 * @slow
 */
import { testAdminPorts } from './admin-port-cases.ts'
import { RECENT } from './release-builds.ts'

testAdminPorts(RECENT)
