/** A queue that becomes empty keeps an array of up to this length, for its next items. */
const KEPT_MAX = 16

/** A first-in, first-out queue. Unlike Array.shift(), shift() is fast for long queues too. */
export class Queue<T> {
  #items: (T | undefined)[] = []
  #first = 0
  #end = 0

  get length(): number {
    return this.#end - this.#first
  }

  push(item: T): void {
    this.#items[this.#end++] = item
  }

  /** The oldest item, which stays in the queue. */
  peek(): T | undefined {
    return this.#first < this.#end ? this.#items[this.#first] : undefined
  }

  /** Takes out the items for which `isGone` returns true. It must not change the queue. */
  remove(isGone: (item: T) => boolean): void {
    const items = this.#items.slice(this.#first, this.#end) as T[]
    this.#restart(items.filter(item => !isGone(item)))
  }

  shift(): T | undefined {
    if (this.#first === this.#end) return undefined
    const item = this.#items[this.#first]
    this.#items[this.#first++] = undefined
    if (this.#first === this.#end) {
      if (this.#items.length > KEPT_MAX) this.#items = []
      this.#first = 0
      this.#end = 0
    } else if (this.#first >= 1024 && this.#first * 2 >= this.#end) {
      this.#restart(this.#items.slice(this.#first, this.#end))
    }
    return item
  }

  #restart(items: (T | undefined)[]): void {
    this.#items = items
    this.#first = 0
    this.#end = items.length
  }
}
