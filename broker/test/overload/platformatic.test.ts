/**
 * Goal: on a bad link, @platformatic/kafka loses no acknowledged record and makes progress.
 * Method: the matrix in virtual time (README.md).
 * @slow
 * @release
 */
import test from 'node:test'
import { casesOf } from './matrix.ts'
import { PLATFORMATIC } from './platformatic-client.ts'
import { expectRules } from './rules.ts'
import { inVirtualTime } from './worlds.ts'

for (const [name, given] of casesOf(PLATFORMATIC))
  test(name, t => expectRules(t, inVirtualTime, given))
