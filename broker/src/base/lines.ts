/** Keeps the order of a connection's requests at a step where some of them wait. */
export class Lines {
  /** By connection: the turn of its last request, while that waits. */
  readonly #last = new WeakMap<object, Promise<unknown>>()

  /**
   * Calls `next` when `ready` is there, and after the `next` of all earlier calls for the
   * connection. If nothing has to be waited for, that is before this returns.
   */
  pass<T, R>(
    connection: object,
    ready: T | Promise<T>,
    next: (ready: T) => Promise<R>,
  ): Promise<R> {
    const before = this.#last.get(connection)
    if (before === undefined && !(ready instanceof Promise)) return next(ready)
    // A failure waits for its turn too, or the next request could overtake the one before.
    const turn = Promise.allSettled([ready, before])
    // The mark has no result, or an endless line would keep them all.
    const mark = turn.then(() => {})
    this.#last.set(connection, mark)
    return turn.then(([outcome]) => {
      if (this.#last.get(connection) === mark) this.#last.delete(connection)
      if (outcome.status === 'rejected') throw outcome.reason
      return next(outcome.value)
    })
  }
}
