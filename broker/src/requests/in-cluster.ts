/**
 * The steps around the handlers in a cluster, where other brokers change topics and take shards
 * over. A single broker needs none of them.
 *
 * Invariants
 *  1. A topic or partition is called unknown only if the registry was read after the request came.
 *     If that read fails, the error is one that clients retry.
 *  2. A request that could take a deleted topic for a new one of its name, and so move a consumer,
 *     reads the registry first. If that fails, known topics work from the copy.
 *  3. The Produce requests of a connection reach their handler in the order in which they came.
 */

import { type BrokerAddress, brokersOf } from '../cluster/brokers.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode } from '../protocol/errors.ts'
import { visibleTopic } from '../security/acls/authorizer.ts'
import type { Topic } from '../topics/registry.ts'
import type { BrokerContext, Request } from './context.ts'
import { refreshed } from './current-topics.ts'
import { errorAnswer } from './error-answers.ts'
import { showsEpochs } from './metadata.ts'
import type { Answering, Interceptor } from './serve.ts'

/** The first versions whose answers can name a leader with its address. */
const LEADERS_FROM = { Produce: 10, Fetch: 16 } as const
const FETCH_IDS_FROM = 13
/** Outlasts an election. */
const PRODUCE_REFRESH_MS = 5000
/** Outlasts a busy registry, whose refusal franz-go passes to its program. That waits for 10 s. */
const OFFSETS_REFRESH_MS = 7000

interface Outcome {
  errorCode: number
  errorMessage?: string | null
  currentLeader?: { leaderId: number; leaderEpoch: number } | undefined
}

/** An answer with an outcome for each partition. */
interface ByPartition {
  readonly topics: readonly { readonly partitions: readonly Outcome[] }[]
}

type Work = () => Answering

export class InCluster {
  readonly #broker: BrokerContext
  /** By connection: the turn of its last Produce request, while that waits for the registry. */
  readonly #lines = new Map<object, Promise<unknown>>()

  constructor(broker: BrokerContext) {
    this.#broker = broker
  }

  interceptorOf(connection: object): Interceptor {
    return (request, work) => this.#serve(request, work, connection)
  }

  #serve(request: Request, work: Work, connection: object): Answering {
    switch (request.name) {
      case 'Produce':
        return this.#produce(request, work, connection)
      case 'Fetch':
        return this.#fetch(request, work)
      case 'ListOffsets':
      case 'OffsetForLeaderEpoch':
      case 'DeleteRecords':
      case 'DescribeProducers':
        return this.#afterRefresh(work, ERROR.NOT_LEADER_OR_FOLLOWER)
      case 'OffsetCommit':
      case 'OffsetDelete':
        return this.#afterRefresh(work, ERROR.COORDINATOR_LOAD_IN_PROGRESS)
      case 'OffsetFetch':
        return this.#offsetFetch(request, work)
      case 'CreateTopics':
      case 'CreatePartitions':
        // Assignments are checked against the brokers and partitions that the copy has.
        return refreshed(this.#broker).then(work)
      default:
        return work()
    }
  }

  async #produce({ content, client }: Request, work: Work, connection: object): Answering {
    const broker = this.#broker
    const { topics } = broker
    const isKnown = (content as RequestOf<'Produce'>).topicData.every(({ name, partitionData }) => {
      const topic = visibleTopic(broker, client, name)
      return partitionData.every(({ index }) => has(topic, index))
    })
    const before = this.#lines.get(connection)
    let isCurrent = true
    if (!isKnown || before !== undefined) {
      const turn = Promise.all([isKnown || refreshed(broker, PRODUCE_REFRESH_MS), before])
      // Without its result, or a line that never ends would keep all results.
      const mark = turn.then(ignore, ignore)
      this.#lines.set(connection, mark)
      try {
        isCurrent = (await turn)[0]
      } finally {
        if (this.#lines.get(connection) === mark) this.#lines.delete(connection)
      }
    }
    const answer = (await work()) as ResponseOf<'Produce'> | undefined
    if (answer === undefined) return undefined
    const leaders = new NewLeaders(broker, client.listener)
    for (const { name, partitionResponses } of answer.responses) {
      for (const outcome of partitionResponses) {
        if (outcome.errorCode === ERROR.NONE) continue
        if (!isCurrent) doubt(outcome, ERROR.NOT_LEADER_OR_FOLLOWER)
        if (client.version < LEADERS_FROM.Produce) continue
        leaders.nameIn(outcome, topics.get(name), outcome.index)
      }
    }
    return leaders.addTo(answer)
  }

  async #fetch({ content, client }: Request, work: Work): Answering {
    const broker = this.#broker
    const topicOf = ({ topic, topicId }: { topic: string; topicId: string }): Topic | undefined =>
      client.version < FETCH_IDS_FROM
        ? visibleTopic(broker, client, topic)
        : broker.topics.byId(topicId)
    const isKnown = (content as RequestOf<'Fetch'>).topics.every(wanted =>
      wanted.partitions.every(({ partition }) => has(topicOf(wanted), partition)),
    )
    const isCurrent = isKnown || (await refreshed(broker))
    const answer = (await work()) as ResponseOf<'Fetch'>
    const leaders = new NewLeaders(broker, client.listener)
    for (const response of answer.responses) {
      for (const outcome of response.partitions) {
        if (outcome.errorCode === ERROR.NONE) continue
        if (!isCurrent) doubt(outcome, ERROR.NOT_LEADER_OR_FOLLOWER)
        if (client.version < LEADERS_FROM.Fetch) continue
        leaders.nameIn(outcome, topicOf(response), outcome.partitionIndex)
      }
    }
    return leaders.addTo(answer)
  }

  /** @param instead the error for what is unknown to a copy that may be old */
  async #afterRefresh(work: Work, instead: ErrorCode): Answering {
    const isCurrent = await refreshed(this.#broker)
    const answer = await work()
    if (isCurrent) return answer
    for (const { partitions } of (answer as ByPartition).topics) {
      for (const outcome of partitions) doubt(outcome, instead)
    }
    return answer
  }

  /** A consumer that hears of no offset begins anew, so an old copy must not be the reason. */
  async #offsetFetch(request: Request, work: Work): Answering {
    const isCurrent = await refreshed(this.#broker)
    const answer = (await work()) as ResponseOf<'OffsetFetch'>
    if (isCurrent || !lacksOffset(answer)) return answer
    if (await refreshed(this.#broker, OFFSETS_REFRESH_MS)) return await work()
    const failure = { errorCode: ERROR.COORDINATOR_LOAD_IN_PROGRESS, errorMessage: NOT_CURRENT }
    return errorAnswer(this.#broker, request, failure)
  }
}

function lacksOffset({ groups }: ResponseOf<'OffsetFetch'>): boolean {
  return groups
    .filter(({ errorCode }) => errorCode === ERROR.NONE)
    .flatMap(({ topics }) => topics)
    .some(({ partitions }) => partitions.some(({ committedOffset }) => committedOffset < 0))
}

const NOT_CURRENT = 'the topics cannot be read now'

function ignore(): void {}

function has(topic: Topic | undefined, partition: number): topic is Topic {
  return topic !== undefined && partition >= 0 && partition < topic.partitions
}

function doubt(outcome: Outcome, instead: ErrorCode): void {
  const code = outcome.errorCode
  if (code !== ERROR.UNKNOWN_TOPIC_OR_PARTITION && code !== ERROR.UNKNOWN_TOPIC_ID) return
  outcome.errorCode = instead
  outcome.errorMessage = NOT_CURRENT
}

/** The leaders that one answer names, so that its client need not ask for Metadata first. */
class NewLeaders {
  readonly #broker: BrokerContext
  readonly #listener: string
  #brokers: BrokerAddress[] | undefined
  readonly #named: BrokerAddress[] = []

  constructor(broker: BrokerContext, listener: string) {
    this.#broker = broker
    this.#listener = listener
  }

  nameIn(outcome: Outcome, topic: Topic | undefined, partition: number): void {
    const { store, nodeId } = this.#broker
    const isMoved = outcome.errorCode === ERROR.NOT_LEADER_OR_FOLLOWER
    if (!(isMoved || outcome.errorCode === ERROR.FENCED_LEADER_EPOCH)) return
    // Clients go by the epoch of a named leader.
    if (!has(topic, partition) || !showsEpochs(this.#broker, topic)) return
    const leader = store.leaderOf(store.shardOf({ topicId: topic.topicId, partition }))
    // A broker that stops refuses batches before it has handed its shards over.
    if (leader === undefined || (isMoved && leader.nodeId === nodeId)) return
    this.#brokers ??= brokersOf(this.#broker, this.#listener)
    const address = this.#brokers.find(other => other.nodeId === leader.nodeId)
    if (address === undefined) return
    outcome.currentLeader = { leaderId: leader.nodeId, leaderEpoch: leader.term }
    if (!this.#named.includes(address)) this.#named.push(address)
  }

  addTo<T extends object>(answer: T): T {
    return this.#named.length === 0 ? answer : { ...answer, nodeEndpoints: this.#named }
  }
}
