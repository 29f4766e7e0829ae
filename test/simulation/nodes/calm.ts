/**
 * What a calm must come to: every shard is led by who should lead it and takes part on all its
 * members; then it is written to and flushed; and then all replicas are the same.
 */
import assert from 'node:assert/strict'
import type { Engine } from '../../../src/main/node/engine.ts'
import type { RaftStatus } from '../../../src/main/raft/raft-group.ts'
import { initialConfiguration, preferredLeader } from '../../../src/main/replication/placement.ts'
import type { EventQueue } from '../core/event-queue.ts'
import type { Trace } from '../core/trace.ts'
import type { Bucket } from './bucket.ts'
import type { Clients } from './clients.ts'
import { type Contents, contentsOf } from './contents.ts'
import type { Operators } from './operators.ts'
import type { Registrants } from './registrants.ts'
import type { NodeSettings } from './settings.ts'
import type { SimNode } from './sim-node.ts'
import type { Watchers } from './watchers.ts'

export interface CalmOptions {
  readonly settings: NodeSettings
  readonly queue: EventQueue
  readonly trace: Trace
  readonly nodes: readonly SimNode[]
  readonly bucket: Bucket
  readonly clients: Clients
  readonly registrants: Registrants
  readonly writers: readonly Writers[]
  readonly operators: Operators
  readonly watchers: Watchers | undefined
}

/** Callers who can tell whether the rows of a replica are what they have written. */
interface Writers {
  readonly underWay: readonly string[]
  check(shard: number, values: Contents['values']): void
}

interface Leader {
  readonly node: SimNode
  readonly open: Engine
  readonly status: RaftStatus
}

export class Calm {
  readonly #options: CalmOptions

  constructor(options: CalmOptions) {
    this.#options = options
  }

  /** What is not as it should be in calm; empty when all is. */
  unsettled(): string {
    const { clients, registrants, writers, settings, operators, nodes } = this.#options
    if (operators.unsettled !== '') return operators.unsettled
    const open = [
      ...clients.underWay.map(({ what }) => what),
      ...registrants.underWay,
      ...writers.flatMap(({ underWay }) => underWay),
    ]
    if (open.length > 0) return `calls hang: ${open}`
    const away = nodes.find(node => !node.isGone && node.open === undefined)
    if (away !== undefined) return `node ${away.id} is not open`
    for (let shard = 0; shard < settings.shards; shard++) {
      const why = this.#unsettledShard(shard)
      if (why !== '') return why
    }
    return settings.changesMembers ? this.#unsettledMembers() : ''
  }

  /** Everybody knows who the members are, and shards have the voters that follow from them. */
  #unsettledMembers(): string {
    const { nodes, operators, settings } = this.#options
    const expected = operators.members
    for (const id of expected) {
      const { members } = nodes[id - 1]
      if (`${members}` !== `${expected}`) return `node ${id} knows ${members}, not ${expected}`
    }
    const factor = Math.min(settings.replicationFactor, expected.length)
    for (let shard = 0; shard < settings.shards; shard++) {
      const configuration = this.leaderOf(shard)?.status.configuration
      const wanted = initialConfiguration(shard, expected, factor).voters
      const learners = configuration?.learners ?? []
      const is = `${configuration?.voters} and learners ${learners}`
      if (is !== `${wanted} and learners `) return `shard ${shard} has voters ${is}, not ${wanted}`
    }
    return ''
  }

  #unsettledShard(shard: number): string {
    const leader = this.leaderOf(shard)
    if (leader === undefined) return `nobody leads shard ${shard}`
    const { commit, configuration } = leader.status
    const preferred = preferredLeader(shard, configuration.voters, leader.node.members)
    if (leader.node.id !== preferred) return `shard ${shard} is not led by node ${preferred}`
    if (configuration.votersOutgoing.length > 0) return `shard ${shard} is joint`
    for (const { id, open } of this.#options.nodes) {
      if (open === undefined) continue
      const { nodeId, term } = open.leaders.of(shard) ?? {}
      if (nodeId === leader.node.id && term === leader.status.term) continue
      return `node ${id} says that node ${nodeId} leads shard ${shard} in term ${term}`
    }
    for (const id of [...configuration.voters, ...configuration.learners]) {
      const stack = this.#options.nodes[id - 1].open
      if (stack === undefined) return `node ${id} is not open`
      const { progress, manifest } = stack.shards[shard]
      const { index } = progress
      if (index < commit) return `node ${id} has ${index} of ${commit} of shard ${shard}`
      const first = stack.disk?.firstIndex(shard) ?? 1
      const covered = manifest?.lastIndex ?? 0
      if (first <= covered) return `node ${id} keeps ${first}.. of shard ${shard}, of ${covered}`
      const watching = this.#options.watchers?.unsettled(id, shard) ?? ''
      if (watching !== '') return watching
    }
    return ''
  }

  /** What newest manifest and tail lack; empty when they are all there is. */
  unshipped(): string {
    const { settings, bucket } = this.#options
    if (settings.tailIntervalMs === null) return ''
    for (let shard = 0; shard < settings.shards; shard++) {
      const leader = this.leaderOf(shard)
      if (leader === undefined) return `nobody leads shard ${shard}`
      const { uuid, visibleSequence, manifest } = leader.open.shards[shard]
      const after = manifest?.lastSequence ?? 0
      const reach = Math.max(after, bucket.tails.reach(uuid, after))
      if (reach < visibleSequence) {
        return `of shard ${shard}, ${reach} of ${visibleSequence} are in the bucket`
      }
    }
    return ''
  }

  leaderOf(shard: number): Leader | undefined {
    for (const node of this.#options.nodes) {
      const { open } = node
      if (open?.clusterNode && open.shards[shard].isLeading) {
        return { node, open, status: open.clusterNode.node.status(shard) }
      }
    }
    return undefined
  }

  /** Those that the node leads, and others vote for as well. */
  sharedShardsOf(node: SimNode): number[] {
    return Array.from({ length: this.#options.settings.shards }, (_, shard) => shard).filter(
      shard => {
        const leader = this.leaderOf(shard)
        return leader?.node === node && leader.status.configuration.voters.length > 1
      },
    )
  }

  /** Of the leaders: others hear of their terms later. */
  terms(): string[] {
    return Array.from({ length: this.#options.settings.shards }, (_, shard) => {
      const leader = this.leaderOf(shard)
      return `shard ${shard}: node ${leader?.node.id} in term ${leader?.status.term}`
    })
  }

  /**
   * Has every shard written to and flushed, and its garbage collected.
   * @param done told of each one that was
   * @returns whether all of them have a leader to ask
   */
  probe(done: () => void): boolean {
    const { settings, queue, clients, trace } = this.#options
    for (let shard = 0; shard < settings.shards; shard++) {
      const node = this.leaderOf(shard)?.node
      if (node === undefined) return false
      const input = { do: 'put', key: `${shard}/probe`, value: `p${queue.nowMs}` } as const
      const store = async (): Promise<void> => {
        await node.open?.atLeader('flush', shard)
        await node.open?.atLeader('collectGarbage', shard)
      }
      const begin = (): void => {
        store().then(done, (error: Error) => {
          trace(() => `flush of shard ${shard}: ${error.message}`)
        })
      }
      queue.after(0, () => clients.call(0, node, input, () => node.host.run(begin)))
    }
    return true
  }

  /** All replicas of a shard have the same rows. */
  async expectSame(): Promise<void> {
    const { settings, nodes, bucket, registrants, writers, watchers } = this.#options
    for (let shard = 0; shard < settings.shards; shard++) {
      const found = new Map<string, number[]>()
      const leader = this.leaderOf(shard)
      assert.ok(leader !== undefined, `nobody leads shard ${shard} any more`)
      const { voters, learners } = leader.status.configuration
      for (const { id, open } of nodes) {
        const handle = open?.shards[shard]
        if (handle === undefined || ![...voters, ...learners].includes(id)) continue
        const contents = await contentsOf(handle, bucket)
        const text = `${handle.visibleSequence}: ${contents.text}`
        found.set(text, [...(found.get(text) ?? []), id])
        registrants.check(shard, contents.objects)
        for (const each of writers) each.check(shard, contents.values)
        watchers?.check(id, shard, contents.values)
      }
      assert.equal(found.size, 1, `replicas of shard ${shard} differ: ${[...found].join(' and ')}`)
    }
  }
}
