/** Judges the figures of a run by the bounds of its case. */
import assert from 'node:assert/strict'
import type { BrokerKind } from './brokers.ts'
import { type Case, type CaseName, caseOf } from './cases.ts'
import { play } from './play.ts'
import type { Figures } from './scenario.ts'

/** A share of memory may be overdrawn by one request or one GET. */
const ALWAYS: Figures = { excessMiB: 4 }

/** The figures that are beyond their bounds, in words. */
export function breachesOf(figures: Figures, { least = {}, most = {} }: Case): string[] {
  const beyond = (limits: Figures, word: string, holds: (a: number, b: number) => boolean) =>
    Object.entries(limits).flatMap(([name, limit]) => {
      const value = figures[name as keyof Figures] ?? Number.NaN
      if (holds(value, limit)) return []
      return `${name} is ${shown(value)}, not at ${word} ${shown(limit)}`
    })
  return [
    ...beyond(least, 'least', (a, b) => a >= b),
    ...beyond({ ...ALWAYS, ...most }, 'most', (a, b) => a <= b),
  ]
}

/** @param words the arguments with which the command repeats the run */
export async function expectBounds(chosen: Case, words: string): Promise<Figures> {
  const command = `npm run dev -- sim:load ${words}`
  const figures = await play(chosen.scenario).catch(cause => {
    throw new Error(`${command}: ${cause.message}`, { cause })
  })
  const breaches = breachesOf(figures, chosen)
  assert.ok(breaches.length === 0, [command, ...breaches, inWords(figures)].join('\n'))
  return figures
}

export async function expectCase(name: CaseName, ...brokers: BrokerKind[]): Promise<void> {
  for (const broker of brokers) await expectBounds(caseOf(name, broker), `${name} broker=${broker}`)
}

/** In the form that the command takes. */
export function inWords(fields: object): string {
  const words = Object.entries(fields).map(
    ([name, value]) => `${name}=${typeof value === 'number' ? shown(value) : value}`,
  )
  return words.join(' ')
}

function shown(value: number): number {
  return Number(value.toFixed(value < 100 ? 2 : 0))
}
