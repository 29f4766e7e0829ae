/** The members as a stateless node knows them. Unlike a MemberBook, it stores nothing. */
import type { Member } from '../net/options.ts'
import { fallbacksOf, isNewerList, type KnownMembers, type MemberList } from './member-book.ts'

export class LearnedMembers implements KnownMembers {
  list: MemberList
  readonly #configured: readonly Member[]

  constructor(configured: readonly Member[]) {
    this.#configured = configured
    this.list = { change: 0, members: configured }
  }

  get fallbacks(): Member[] {
    return fallbacksOf(this.list, this.#configured)
  }

  async adopt(theirs: MemberList): Promise<boolean> {
    const own = this.list
    if (isNewerList(theirs, own)) this.list = theirs
    else if (own.change === 0) this.#complete(theirs.members)
    return this.list !== own
  }

  /** Before the first membership change no list is newer, and the options may name only a part. */
  #complete(theirs: readonly Member[]): void {
    const { members } = this.list
    const missing = theirs.filter(({ nodeId }) => !members.some(known => known.nodeId === nodeId))
    if (missing.length === 0) return
    this.list = { change: 0, members: [...members, ...missing].sort((a, b) => a.nodeId - b.nodeId) }
  }
}
