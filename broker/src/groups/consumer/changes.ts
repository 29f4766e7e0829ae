/**
 * The changes of a group that are not stored yet. One write is under way at a time, and the next
 * takes all changes that came meanwhile. The changes of a failed write go into the next one.
 */
export class Changes {
  readonly #save: (memberIds: readonly string[]) => Promise<void>
  readonly #memberIds = new Set<string>()
  #hasChanges = false
  #writing: Promise<void> | undefined
  #next: Promise<void> | undefined

  /** @param save writes the group and these members as they are at the call, atomically */
  constructor(save: (memberIds: readonly string[]) => Promise<void>) {
    this.#save = save
  }

  get areStored(): boolean {
    return !this.#hasChanges && this.#writing === undefined
  }

  /** The group has changed, and so have these members. */
  add(...memberIds: readonly string[]): void {
    this.#hasChanges = true
    for (const memberId of memberIds) this.#memberIds.add(memberId)
  }

  /** Resolves when all changes before this call are stored. @throws the errors of `save` */
  store(): Promise<void> {
    if (!this.#hasChanges) return this.#writing ?? Promise.resolve()
    if (this.#writing === undefined) {
      this.#writing = this.#write().finally(() => {
        this.#writing = undefined
      })
      return this.#writing
    }
    const goOn = (): Promise<void> => {
      this.#next = undefined
      return this.store()
    }
    this.#next ??= this.#writing.then(goOn, goOn)
    return this.#next
  }

  async #write(): Promise<void> {
    const memberIds = [...this.#memberIds]
    this.#memberIds.clear()
    this.#hasChanges = false
    try {
      await this.#save(memberIds)
    } catch (error) {
      this.add(...memberIds)
      throw error
    }
  }
}
