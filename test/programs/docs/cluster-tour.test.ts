/**
 * Goal: a new operator gets from one broker through three and a killed one to a restored cluster
 * with all its records, by the commands of docs/run/tour.md alone.
 * Method: runs the page's `bash` blocks. Each line of an `output` block must have been printed.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { skipFor } from '../../../broker/test/peers.ts'
import { Shell, without } from '../../main/cli/shell.ts'
import { freeBasePort } from '../../support/free-ports.ts'
import { partOfTour, runTour } from './tours.ts'

/** The tour's ports are these, followed by the id of a broker. */
const PORT_STARTS = ['909', '410', '420', '430']

/** A multiple of ten, behind which the ports of all kinds and brokers are free. */
async function freeTens(): Promise<number> {
  for (;;) {
    const port = await freeBasePort(PORT_STARTS.flatMap((_, i) => [1, 2, 3].map(n => 10 * i + n)))
    if (port % 10 === 0) return port / 10
  }
}

test('the tour of a cluster of brokers does what it says', {
  skip: skipFor(without('kcat') || undefined),
}, async () => {
  await using shell = await Shell.open()
  const tens = await freeTens()
  const tour = partOfTour('brokers').replace(
    new RegExp(`(?<=port: |127\\.0\\.0\\.1:)(${PORT_STARTS.join('|')})`, 'g'),
    start => String(tens + PORT_STARTS.indexOf(start)),
  )
  await runTour(tour, code => shell.out(code))
  const clusters = await shell.out('waymark clusters -c broker-1.yaml')
  assert.match(clusters, /22222222-/)
  assert.doesNotMatch(clusters, /^11111111-/m)
})
