/** Packs of extents lose nothing, and show nothing that plain rows would hide. */
import type { Mutant } from '../mutant.ts'

export const PACK_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a key with several versions is in no pack',
    file: 'src/codec/table/table-builder.ts',
    find: 'isNewKey && packer.add(',
    replacement: 'packer.add(',
    test: ['test/codec/table/pack.test.ts', 'a packed table has the rows'],
  },
  {
    rule: 'a gap between offsets ends a pack',
    file: 'src/codec/table/packer.ts',
    find: '+ END] === baseOffset',
    replacement: '+ END] <= baseOffset',
    test: ['test/codec/table/pack.test.ts', 'a packed table has the rows'],
  },
  {
    rule: 'a lookup in a pack sees no row above its snapshot',
    file: 'src/codec/table/pack-lookups.ts',
    find: 'fields[SEQUENCE] <= sequence && ',
    replacement: '',
    test: ['test/codec/table/pack.test.ts', 'the directory leads to each'],
  },
  {
    rule: 'a walk in a pack stops at a row above its snapshot',
    file: 'src/codec/table/pack-cursor.ts',
    find: 'if (cells[at + SEQUENCE] > sequence) return false',
    replacement: '',
    test: ['test/codec/table/pack.test.ts', 'the directory leads to each'],
  },
  {
    rule: 'a pack without its block is verified',
    file: 'src/codec/table/pack-lookups.ts',
    find: 'if (hashOfWorkInput(covered) !== workInput.getBigInt64(covered, true)) return false',
    replacement: '',
    test: ['test/codec/table/pack-corruption.test.ts', 'a pack that is read alone'],
  },
  {
    rule: 'a lone pack is not read if a newer delete hides its first extent',
    file: 'src/shared/view/direct-lookups.ts',
    find: 'memory.packs.baseOffsetOf(pack) <= deletedAts[at]',
    replacement: 'memory.packs.baseOffsetOf(pack) < deletedAts[at]',
    test: ['test/store/cold/pack-misses.test.ts', 'a pack does not answer for its first extent'],
  },
  {
    rule: 'a pack that another input overlaps is not copied',
    file: 'src/workers/io/compact-tables.ts',
    find: 'return isUntouched',
    replacement: 'return true',
    test: ['test/workers/io/copied-blocks.test.ts', 'no copied pack keeps'],
  },
  {
    rule: 'no pack is copied into a table of an older version',
    file: 'src/workers/io/compact-tables.ts',
    find: 'isPlain &&= !row.isPacked',
    replacement: '',
    test: ['test/workers/io/copied-blocks.test.ts', 'no pack gets into'],
  },
]
