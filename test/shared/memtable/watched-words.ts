/** Lets a test stand between the product and the words of its shared memory. */

/** Builds an object whose arrays of 32-bit words on `memory` are proxies with this handler. */
export function withWatchedWords<T>(
  memory: SharedArrayBuffer,
  handler: ProxyHandler<Uint32Array | Int32Array>,
  build: () => T,
): T {
  const real = { Uint32Array, Int32Array }
  const watched = (type: typeof Uint32Array | typeof Int32Array) =>
    new Proxy(type, {
      construct(target, args) {
        const words = Reflect.construct(target, args)
        return args[0] === memory ? new Proxy(words, handler) : words
      },
    })
  Object.assign(globalThis, { Uint32Array: watched(Uint32Array), Int32Array: watched(Int32Array) })
  try {
    return build()
  } finally {
    Object.assign(globalThis, real)
  }
}
