/**
 * Goal: both commands hold the data format by a flag or by their config, and the status says so.
 * Method: the compiled commands. A flag overrides the config.
 * @slow
 */
import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { test } from 'node:test'
import { DATA_FORMAT_DEFAULT, VERSION } from '../../src/codec/versions.ts'
import { Shell, TOKEN } from '../main/cli/shell.ts'
import { freePorts } from '../support/free-ports.ts'
import { until } from '../support/until.ts'

const OLD = DATA_FORMAT_DEFAULT - 1

for (const command of ['waymark serve', 'waymark-broker --port 0']) {
  for (const flag of ['', `--data-format-max ${OLD}`]) {
    test(`${command} holds the format by ${flag || 'its config'}`, async () => {
      await using shell = await Shell.open()
      const [port] = await freePorts(1)
      const dataFormatMax = flag === '' ? OLD : DATA_FORMAT_DEFAULT
      const store = { dataDir: 'data', objectStore: 'file:bucket', shards: 1, dataFormatMax }
      const options = command === 'waymark serve' ? store : { metastore: store }
      const config = { ...options, admin: { port, token: TOKEN } }
      await writeFile(shell.path('waymark.yaml'), JSON.stringify(config))
      await shell.out(`${command} -c waymark.yaml ${flag} > log 2>&1 &`)
      const note = `Data format ${OLD} is held by node 1 (dataFormatMax ${OLD}).`
      await until('the status names the holder', async () => {
        return (await shell.out('waymark status --wait 100s')).includes(note)
      })
      const { dataFormatHolders } = await shell.json('waymark status')
      assert.deepEqual(dataFormatHolders, [
        { name: 'node 1', version: VERSION, dataFormatMax: OLD },
      ])
    })
  }

  test(`${command} rejects a flag that is no data format`, async () => {
    await using shell = await Shell.open()
    const { code, err } = await shell.run(`${command} --check --data-format-max 0.6.0`)
    assert.equal(code, 2)
    assert.match(err, /--data-format-max.*whole number/)
  })
}
