/**
 * Goal: replays that keep the link full starve neither each other, nor a consumer that pauses, nor
 * maintenance.
 * Method: the rig in virtual time (README.md). Six consumers replay over a link of 2 MB/s.
 * @slow
 * @release
 */
import test from 'node:test'
import { expectCase } from './verdict.ts'

test('a consumer that pauses gets records beside replays', () => expectCase('pauses', 'log', 'own'))

test('maintenance merges beside replays', () => expectCase('round-behind-replays', 'log', 'own'))
