import fc from 'fast-check'

const SURROGATES = { first: 0xd800, count: 0x800 }

/**
 * Any code point but a surrogate, as a unit for fc.string(). The library's unit 'binary' has the
 * same values, but spends a second on a table of all of them.
 */
export const anyCodePoint: fc.Arbitrary<string> = fc.nat({ max: 0x10ffff - SURROGATES.count }).map(
  index => String.fromCodePoint(index < SURROGATES.first ? index : index + SURROGATES.count),
  // With this inverse, fc.string() also tries its own list of dangerous texts.
  text => {
    if (typeof text !== 'string' || !/^\P{Surrogate}$/u.test(text)) throw new Error('no code point')
    const point = text.codePointAt(0) as number
    return point < SURROGATES.first ? point : point - SURROGATES.count
  },
)
