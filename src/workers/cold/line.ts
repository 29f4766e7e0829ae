/** A queue that also takes items at its front. */
export class Line<T> {
  #back: T[] = []
  /** The next item is the last one. */
  #front: T[] = []

  get isEmpty(): boolean {
    return this.#front.length + this.#back.length === 0
  }

  add(item: T, isFirst: boolean): void {
    if (isFirst) this.#front.push(item)
    else this.#back.push(item)
  }

  take(): T | undefined {
    return this.#nextLast().pop()
  }

  /** The first item that is still wanted; drops those before it. */
  first(isWanted: (item: T) => boolean): T | undefined {
    for (;;) {
      const item = this.#nextLast().at(-1)
      if (item === undefined || isWanted(item)) return item
      this.#front.pop()
    }
  }

  #nextLast(): T[] {
    if (this.#front.length === 0) [this.#front, this.#back] = [this.#back.reverse(), this.#front]
    return this.#front
  }
}
