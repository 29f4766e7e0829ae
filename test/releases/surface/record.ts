/**
 * Records the public surface of this checkout under its version. With a folder and a version, it
 * records the built checkout of another release. Nothing that a record has can be left out of it.
 */
import { resolve } from 'node:path'
import { lossesOf } from './losses.ts'
import { readRecords, writeRecords } from './records.ts'
import { Release } from './release.ts'
import { surfaceOf } from './surface.ts'

const [checkout, version] = process.argv.slice(2)
const release = new Release(checkout && resolve(checkout), version)
const name = `The record of ${release.version}`
const lines = await surfaceOf(release)
const records = readRecords()
const losses = lossesOf(records.get(release.version) ?? [], lines)
if (losses.length > 0) {
  console.error(`${name} is unchanged, because these are gone:\n${losses.join('\n')}`)
  process.exitCode = 1
} else {
  writeRecords(records.set(release.version, lines))
  console.log(`${name} has ${lines.length} lines`)
}
