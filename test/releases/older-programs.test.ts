/**
 * Goal: the programs, configs and commands of the releases before 0.9.0 work with this one.
 * Method: the same cases that CI runs for the later releases.
 * @slow
 * @release
 */
import { testAdminPorts } from './admin-port-cases.ts'
import { testConfigValues } from './config-value-cases.ts'
import { testManuals } from './manual-cases.ts'
import { testReadWaits } from './read-wait-cases.ts'
import { isBefore, OLDER } from './release-builds.ts'
import { testTypedPrograms } from './typed-program-cases.ts'

const FROM_050 = OLDER.filter(version => !isBefore(version, '0.5.0'))

testAdminPorts([...OLDER, '0.2.0'])
testConfigValues(FROM_050)
testManuals(FROM_050)
testReadWaits(OLDER)
testTypedPrograms(OLDER)
