/**
 * Callers that register objects, each request under one id until it is answered: it is sent again,
 * to any node, when it was refused, when nobody knows what became of it, or when no answer has come
 * for a while; and some once more when they have their answer. Every request must have been carried
 * out once, and every answer to it must be the first one.
 */

import assert from 'node:assert/strict'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { formatUuid, stampVersion4, UUID_BYTES } from '../../../src/codec/uuid.ts'
import { encodeWrite } from '../../../src/shared/writes/parts.ts'
import { WRITE_KIND } from '../../../src/shared/writes/write-kinds.ts'
import { Callers } from '../core/callers.ts'
import { type ClientsOptions, REFUSALS } from './clients.ts'
import type { SimNode } from './sim-node.ts'

const REGISTRANTS = 2
const THINK_MS = 300
const RETRY_MS = 20
const REPEATED_PERCENT = 30
const REPEATED_AFTER_MS = 3000
const OBJECTS_MAX = 3

interface Request {
  readonly id: Uint8Array
  readonly shard: number
  readonly count: number
  /** Ids of the objects; undefined until the first answer. */
  answer: string | undefined
}

export class Registrants extends Callers {
  readonly #options: ClientsOptions
  readonly #open = new Set<Request>()
  /** By shard: what answers have named. */
  readonly #registered: readonly Set<string>[]
  /** Objects that take() has given away, which may be garbage since. */
  readonly #taken = new Set<string>()
  requests = 0
  /** Attempts but the first ones. */
  repeats = 0

  constructor(options: ClientsOptions) {
    super(options, THINK_MS)
    this.#options = options
    this.#registered = Array.from({ length: options.settings.shards }, () => new Set())
    for (let i = 0; i < REGISTRANTS; i++) this.#think()
  }

  /** Requests that were not answered yet. */
  get underWay(): string[] {
    return [...this.#open].map(({ id }) => `registration ${formatUuid(id)}`)
  }

  /** An object of the shard to add extents with; undefined when there is none left. */
  take(shard: number): string | undefined {
    const id = [...this.#registered[shard]].find(id => !this.#taken.has(id))
    if (id !== undefined) this.#taken.add(id)
    return id
  }

  /** With all requests answered: a shard has what the answers named, and nothing else. */
  check(shard: number, objects: ReadonlySet<string>): void {
    const registered = this.#registered[shard]
    const lost = [...registered].filter(id => !objects.has(id) && !this.#taken.has(id))
    assert.equal(lost.length, 0, `objects of shard ${shard} are gone: ${lost}`)
    const twice = [...objects].filter(id => !registered.has(id))
    assert.equal(twice.length, 0, `a request to shard ${shard} was done twice: ${twice}`)
  }

  /** Accepts an object that another caller has preregistered. */
  accept(shard: number, objectId: string): void {
    this.#registered[shard].add(objectId)
    this.#taken.add(objectId)
  }

  #think(): void {
    const { dice, settings } = this.#options
    this.afterThinking(() => {
      const id = new Uint8Array(UUID_BYTES)
      for (let i = 0; i < id.length; i++) id[i] = dice.below(256)
      stampVersion4(id)
      const shard = dice.below(settings.shards)
      const request = { id, shard, count: dice.whole(1, OBJECTS_MAX), answer: undefined }
      this.requests++
      this.#open.add(request)
      this.#attempt(request, () => this.#answered(request))
    })
  }

  #answered(request: Request): void {
    const { queue, dice } = this.#options
    this.#open.delete(request)
    if (dice.chance(REPEATED_PERCENT)) {
      queue.after(dice.between(0, REPEATED_AFTER_MS), () => this.#repeat(request, () => {}))
    }
    this.#think()
  }

  #repeat(request: Request, done: () => void): void {
    this.repeats++
    this.#attempt(request, done)
  }

  /** @param done told when it is answered, by this attempt or a later one */
  #attempt(request: Request, done: () => void): void {
    const { queue, dice, nodes } = this.#options
    const node = dice.pick(nodes)
    if (node.open === undefined) {
      queue.after(RETRY_MS, () => this.#attempt(request, done))
      return
    }
    let isOver = false
    const end = (next: () => void): void => {
      if (!isOver) queue.after(0, next)
      isOver = true
    }
    const again = (): void => this.#repeat(request, done)
    queue.after(this.#options.settings.patienceMs, () => end(again))
    this.#ask(node, request, isAnswered =>
      end(isAnswered ? done : () => queue.after(RETRY_MS, again)),
    )
  }

  #ask(node: SimNode, request: Request, settle: (isAnswered: boolean) => void): void {
    const { trace, onDefect } = this.#options
    const { host } = node
    const { life } = host
    const name = formatUuid(request.id)
    trace(() => `registration ${name} of shard ${request.shard} at node ${node.id}`)
    // A dying node tells nobody anything.
    const isTold = (): boolean => host.life === life && host.isUp && !host.isDying
    host.run(() => {
      this.#send(node, request).then(
        answer => {
          if (!isTold()) return
          trace(() => `registration ${name}: ${answer}`)
          this.#take(request, answer)
          settle(true)
        },
        (error: unknown) => {
          if (!(error instanceof MetastoreError)) return onDefect(error)
          const { code, message } = error
          if (!isTold()) return
          trace(() => `registration ${name}: ${code} ${message}`)
          if (code === 'INDETERMINATE' || REFUSALS.has(code)) settle(false)
          else onDefect(error)
        },
      )
    })
  }

  #take(request: Request, answer: string): void {
    const { onDefect } = this.#options
    const { id, shard } = request
    if (request.answer === undefined) {
      request.answer = answer
      for (const object of answer.split(' ')) this.#registered[shard].add(object)
    } else if (request.answer !== answer) {
      const what = `registration ${formatUuid(id)} was answered ${request.answer}`
      onDefect(new Error(`${what}, and then ${answer}`))
    }
  }

  async #send(node: SimNode, { id, shard, count }: Request): Promise<string> {
    const stack = node.open
    if (stack === undefined) throw new MetastoreError('UNAVAILABLE', 'not open')
    return await stack.clusterShards[shard].write(
      encodeWrite(WRITE_KIND.preregisterObjects, id, out => out.varint(count)),
      reader => {
        const objects: string[] = []
        while (reader.remaining > 0) {
          objects.push(formatUuid(reader.bytes, reader.need(UUID_BYTES)))
        }
        return objects.join(' ')
      },
      true,
    )
  }
}
