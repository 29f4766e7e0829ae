/**
 * Goal: the benches of a bucket keep working on S3. Method: the compiled program runs in its small
 * mode against a real server; it checks its answers itself.
 * @slow
 * @release
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serverEndpoint, withoutServer } from '../s3/s3-server.ts'
import { benchSmall } from './bench-program.ts'

test('what is measured on a directory is measured on S3 as well', {
  skip: withoutServer,
}, async () => {
  const { setUp, figures } = await benchSmall(['store', '--peers', 'none', '--only', 'restore'])
  assert.ok(setUp.stores.some(({ version }) => version === serverEndpoint()))
  const [onS3, onDirectory] = ['S3, ', 'directory, '].map(name =>
    figures.filter(({ variant }) => variant.startsWith(name)),
  )
  assert.ok(onS3.length > 0 && onS3.length === onDirectory.length)
  for (const { checked, variant } of onS3) assert.ok(checked > 0, variant)
})
