/**
 * Makes scrypt() remember its keys. It is slow on purpose, and each member of a cluster in one
 * process would derive the same key from the cluster's secret, again at each restart.
 */
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { promisify } from 'node:util'

type Done = (error: Error | null, key?: Buffer) => void

const derive = promisify(crypto.scrypt)
const keys = new Map<string, Promise<unknown>>()

function scrypt(secret: string, salt: string, length: number, done: Done): void {
  const name = JSON.stringify([secret, salt, length])
  const key = keys.get(name) ?? derive(secret, salt, length)
  keys.set(name, key)
  key.then(bytes => done(null, Buffer.from(bytes as Buffer)), done)
}

export function rememberKeys(): void {
  Object.assign(crypto, { scrypt })
  // Earlier releases run as ES modules.
  syncBuiltinESMExports()
}
