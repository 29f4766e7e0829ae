/** A member's ways to share out partitions, the preferred one first, with the leader's inputs. */
import type { Walk } from '../base/in-slices.ts'
import type { JoinGroupRequest } from '../protocol/messages/groups.ts'

/** The memory of a protocol, besides its name and metadata. */
const PROTOCOL_BYTES = 256
/** A copy of so many bytes costs as much as a protocol. */
const ITEM_BYTES = 4096

type List = JoinGroupRequest['protocols']

export class Protocols {
  readonly list: List = []
  /** As bytesOfProtocols(). */
  sizeBytes = 0
  readonly #byName = new Map<string, Uint8Array>()

  /** Copies the protocols of a request. */
  static *of(given: List): Walk<Protocols> {
    const protocols = new Protocols()
    for (const { name, metadata: view } of given) {
      const metadata = copyOf(view)
      protocols.list.push({ name, metadata })
      protocols.sizeBytes += bytesOf(name, metadata)
      if (!protocols.has(name)) protocols.#byName.set(name, metadata)
      yield 1 + view.length / ITEM_BYTES
    }
    return protocols
  }

  has(name: string): boolean {
    return this.#byName.has(name)
  }

  metadataOf(name: string | null): Uint8Array {
    return (name === null ? undefined : this.#byName.get(name)) ?? Buffer.alloc(0)
  }

  equals(others: List): boolean {
    return (
      this.list.length === others.length &&
      this.list.every(({ name, metadata }, i) => {
        const other = others[i]
        return name === other.name && Buffer.compare(metadata, other.metadata) === 0
      })
    )
  }
}

/** Tells whether all of these have a protocol. They are asked once for a name that they have. */
export function commonTo(all: readonly Protocols[]): (protocol: List[number]) => boolean {
  const known = new Map<string, boolean>()
  return ({ name }) => {
    if (all.length > 0 && !all[0].has(name)) return false
    const isCommon = known.get(name) ?? all.every(protocols => protocols.has(name))
    known.set(name, isCommon)
    return isCommon
  }
}

/** About their memory. */
export function bytesOfProtocols(list: List): number {
  return list.reduce((sum, { name, metadata }) => sum + bytesOf(name, metadata), 0)
}

function bytesOf(name: string, metadata: Uint8Array): number {
  return PROTOCOL_BYTES + name.length + metadata.length
}

/**
 * A view would keep its whole request in memory. Leased memory does not fit either: it is used
 * again when an answer has sent it.
 */
export function copyOf(bytes: Uint8Array): Buffer {
  return Buffer.from(new Uint8Array(bytes).buffer)
}
