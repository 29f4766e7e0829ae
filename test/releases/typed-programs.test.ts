/**
 * Goal: TypeScript programs that compiled with a release compile with this one. The records of the
 * surface compare members, and cannot see what the compiler infers or narrows.
 * Method: typed-programs/ has a file for each release, which never changes after that release. It
 * is compiled against the declarations of its own release, and against those of this one.
 * older-programs.test.ts does the former for the releases before 0.9.0.
 * @slow
 */
import { test } from 'node:test'
import { VERSION } from '../../src/codec/versions.ts'
import { projectRoot } from '../support/project-root.ts'
import { COMMITS, RECENT } from './release-builds.ts'
import { compile, testTypedPrograms } from './typed-program-cases.ts'

test('the programs of all releases compile with this one', t =>
  compile(t, projectRoot, [VERSION, ...Object.keys(COMMITS)]))

testTypedPrograms(RECENT)
