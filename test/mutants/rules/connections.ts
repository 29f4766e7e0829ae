/** Members find each other, and their second connection does its job and ends. */
import type { Mutant } from '../mutant.ts'

export const CONNECTION_MUTANTS: readonly Mutant[] = [
  {
    rule: 'votes overtake bulk data',
    file: 'src/main/net/bypass.ts',
    find: ' && !ELECTION_TYPES.has(type)',
    replacement: '',
    test: ['test/main/net/bypass.test.ts', 'with no security'],
    isNameComputed: true,
  },
  {
    rule: 'a dialled bypass ends with its main connection',
    file: 'src/main/net/bypass.ts',
    find: 'this.#link?.close()',
    replacement: '',
    test: ['test/main/net/bypass.test.ts', 'dialled again after close'],
    isNameComputed: true,
  },
  {
    rule: "the config's address of a member is tried when the stored one fails",
    file: 'src/main/cluster/member-lists.ts',
    find: 'book.fallbacks ?? []',
    replacement: '[]',
    test: ['test/main/cli/moving.test.ts', 'two nodes move'],
  },
  {
    rule: 'the stored address of a member is tried first',
    file: 'src/main/net/transport.ts',
    find: '[peers.get(peer), fallbacks?.get(peer)]',
    replacement: '[fallbacks?.get(peer), peers.get(peer)]',
    test: ['test/main/net/addresses.test.ts', 'the second address is not dialled'],
  },
]
