/**
 * Goal: producers keep most of the bucket's rate when it is thin, throttles or is slow. No request
 * times out, no partition starves, and the goodput recovers when the load falls.
 * Method: the rig in virtual time (README.md), with producers that retry as Java's do.
 * @slow
 */
import test from 'node:test'
import { expectCase } from './verdict.ts'

test('the log keeps the rate of a thin link', () => expectCase('thin-link', 'log'))

test('the broker keeps the rate of a thin link', () => expectCase('thin-link-plain', 'own'))

test('no request of a sudden overload times out', () => expectCase('flood', 'log', 'own'))

test('a bucket that throttles gets larger objects', () => expectCase('slow-down', 'log', 'own'))

test('no queue grows behind slow uploads', () => expectCase('slow-puts', 'log'))

test('close() commits all that a thin link still carries', () => expectCase('close', 'log'))
