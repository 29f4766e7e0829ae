/** Rejects as soon as the signal aborts, which an SDK may not do. */
export function unlessAborted<T>(running: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return running
  return new Promise((resolve, reject) => {
    const stop = (): void => reject(signal.reason)
    signal.addEventListener('abort', stop)
    running.then(resolve, reject).finally(() => signal.removeEventListener('abort', stop))
  })
}
