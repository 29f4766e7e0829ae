/** The fields that a release's record has for a broker's config, and configs that set one. */
import assert from 'node:assert/strict'
import { readRecords } from './records.ts'

/** Without the sections. As in the record, `0` stands for a list's element or a topic's name. */
export function brokerFields(version: string): string[] {
  const record = readRecords().get(version) ?? assert.fail(`${version} has no record`)
  const all = record.flatMap(line => /^config waymark-broker (\S+)$/.exec(line)?.[1] ?? [])
  return all.filter(field => !all.some(other => other.startsWith(`${field}.`)))
}

/** @param value is pasted into the YAML as it is */
export function configWith(field: string, value: string): string {
  const steps = field.replace(/^topics\.0/, 'topics.orders').split('.')
  const lines = steps.map((step, depth) => {
    const name = step.replaceAll('/', '.')
    return ' '.repeat(2 * depth) + (step === '0' ? '-' : `${name}:`)
  })
  const token = /^admin\.(host|port)$/.test(field) ? '  token: the token of this test\n' : ''
  return `${lines.join('\n')} ${value}\n${token}`
}
