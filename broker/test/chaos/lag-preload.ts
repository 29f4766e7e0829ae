/** Is imported first by each broker of a chaos run, whose coordinator then reads outdated rows. */
import { isMainThread } from 'node:worker_threads'

if (isMainThread) (await import('../support/lagging-ledger.ts')).lagLedgers()
