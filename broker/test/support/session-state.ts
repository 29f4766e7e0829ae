/**
 * A client's side of a fetch session, as Java's client keeps it. It turns a full request into an
 * incremental one, and completes the response with the offsets that it knows.
 */
import type { RequestOf, ResponseOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'

type Request = RequestOf<'Fetch'>
type Response = ResponseOf<'Fetch'>
type Outcome = Response['responses'][number]['partitions'][number]

export class SessionState {
  id = 0
  epoch = 0
  #isFetching = false
  /** By the key of a partition: what was sent of it, and what was heard. */
  #sent = new Map<string, { topic: string; topicId: string; partition: number; text: string }>()
  readonly #heard = new Map<string, Outcome>()

  /** @param send undefined: there was no response, so the next fetch begins a new session */
  async fetch(
    full: Request,
    send: (request: Request) => Promise<Response | undefined>,
  ): Promise<Response | undefined> {
    // A session has one fetch at a time.
    if (this.#isFetching) return await send(full)
    this.#isFetching = true
    const response = await send(this.#shortened(full)).finally(() => {
      this.#isFetching = false
    })
    const goesOn = response?.errorCode === ERROR.NONE && response.sessionId !== 0
    this.id = goesOn ? response.sessionId : 0
    this.epoch = goesOn ? this.epoch + 1 : 0
    if (response?.errorCode !== ERROR.NONE) return response
    if (response.throttleTimeMs > 0 && response.responses.length === 0) return response
    return this.#completed(full, response)
  }

  #shortened(full: Request): Request {
    const before = this.epoch === 0 ? new Map() : this.#sent
    this.#sent = new Map()
    const topics = full.topics.map(({ topic, topicId, partitions }) => ({
      topic,
      topicId,
      partitions: partitions.filter(wanted => {
        const key = `${topic} ${topicId} ${wanted.partition}`
        const text = `${wanted.fetchOffset} ${wanted.currentLeaderEpoch} ${wanted.partitionMaxBytes}`
        this.#sent.set(key, { topic, topicId, partition: wanted.partition, text })
        return before.get(key)?.text !== text
      }),
    }))
    const forgottenTopicsData = [...before]
      .filter(([key]) => !this.#sent.has(key))
      .map(([, { topic, topicId, partition }]) => ({ topic, topicId, partitions: [partition] }))
    return {
      ...full,
      sessionId: this.id,
      sessionEpoch: this.epoch,
      topics: topics.filter(({ partitions }) => partitions.length > 0),
      forgottenTopicsData,
    }
  }

  #completed(full: Request, response: Response): Response {
    const news = new Map<string, Outcome>()
    for (const { topic, topicId, partitions } of response.responses) {
      for (const one of partitions) news.set(`${topic || topicId} ${one.partitionIndex}`, one)
    }
    const responses = full.topics.map(({ topic, topicId, partitions }) => ({
      topic,
      topicId,
      partitions: partitions.map(({ partition }) => {
        const key = `${topic || topicId} ${partition}`
        const outcome = news.get(key) ?? this.#heard.get(key)
        if (outcome === undefined) throw new Error(`the broker has never told of ${key}`)
        this.#heard.set(key, { ...outcome, records: [] })
        return outcome
      }),
    }))
    return { ...response, responses }
  }
}
