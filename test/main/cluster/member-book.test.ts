/**
 * Goal: members that compare their lists get the same one, whichever node has changed it, and keep
 * it.
 * Method: books in different directories that exchange their lists.
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { afterEach, beforeEach, test } from 'node:test'
import { isNewerList, MemberBook } from '../../../src/main/cluster/member-book.ts'
import type { Member } from '../../../src/main/net/options.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { until } from '../../support/until.ts'

const member = (nodeId: number, host = 'h'): Member => ({ nodeId, host, port: 4100 })
const FOUNDERS = [member(1), member(2)]

let directories: string[]
beforeEach(async () => {
  directories = [await temporaryDirectory(), await temporaryDirectory()]
})
afterEach(async () => {
  for (const directory of directories) await rm(directory, { recursive: true })
})

function openBooks(): Promise<MemberBook[]> {
  return Promise.all(directories.map(directory => MemberBook.open(directory, FOUNDERS)))
}

async function meet([one, two]: MemberBook[]): Promise<void> {
  await two.adopt(one.list)
  await one.adopt(two.list)
}

test('the later change counts, and is there after a restart', async () => {
  const books = await openBooks()
  await books[0].adopt({ change: 1, members: [...FOUNDERS, member(3)] })
  await books[1].adopt({ change: 2, members: [member(2), member(4)] })
  await meet(books)
  const expected = { change: 2, members: [member(2), member(4)] }
  for (const { list } of await openBooks()) {
    assert.deepEqual({ change: list.change, members: list.members }, expected)
  }
})

test('of two changes made at once all take the same one', async () => {
  const books = await openBooks()
  await books[0].adopt({ change: 1, members: [...FOUNDERS, member(3)] })
  await books[1].adopt({ change: 1, members: [...FOUNDERS, member(4)] })
  await meet(books)
  assert.deepEqual(books[0].list, books[1].list)
  await meet(books.toReversed())
  assert.deepEqual(books[0].list, books[1].list)
})

test('lists from options are never newer: each node may know the others by other addresses', () => {
  const [one, two] = ['a', 'b'].map(host => ({ change: 0, members: [member(1, host)] }))
  assert.ok(!isNewerList(one, two) && !isNewerList(two, one))
})

test('a change borrows room on a full disk, and waits if that is not enough', async () => {
  let attempts = 0
  const full = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
  const book = await MemberBook.open(directories[0], FOUNDERS, {
    borrow: work => (++attempts < 3 ? Promise.reject(full) : work()),
  })
  // The pauses between the attempts keep no process alive.
  await Promise.all([book.adopt({ change: 1, members: [member(1)] }), until(() => attempts === 3)])
  assert.equal((await openBooks())[0].list.change, 1)
})
