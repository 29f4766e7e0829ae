/**
 * The outermost step of a Fetch: begins, continues and ends fetch sessions (KIP-227), with the ids,
 * epochs and error codes of Apache Kafka, except for a repeated epoch.
 *
 *   epoch  -1   a full fetch, which ends the session that it names
 *   epoch   0   a full fetch, which begins a session if there is room
 *   others      an incremental fetch: it names the partitions that its client has changed, and gets
 *               those that have records, errors or new offsets
 *
 * The further steps see an incremental fetch as a full one of the session's due partitions. So
 * quotas, faults, rights and leader hints work as without a session.
 */
import { inTurns } from '../base/in-slices.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode } from '../protocol/errors.ts'
import { type Conditions, FetchSession } from '../sessions/fetch-session.ts'
import type { FetchSessions } from '../sessions/fetch-sessions.ts'
import { untilHandedOver } from './fetch-redirects.ts'
import { READ_COMMITTED, TOPIC_IDS_FROM } from './partitions.ts'
import type { Answering, Request } from './request.ts'

const FINAL_EPOCH = -1
const FIRST_EPOCH = 0
const EPOCH_MAX = 2 ** 31 - 1

type Answer = ResponseOf<'Fetch'>
export type FetchRequest = Request<RequestOf<'Fetch'>, Answer>
export type FetchNext = () => Answering<Answer>

/** @param hasFaults a test's faults choose requests by their topics, so they need all of them */
export function inSession(
  request: FetchRequest,
  next: FetchNext,
  hasFaults: boolean,
): Answering<Answer> {
  // The wait comes first, so that the session includes every partition that has moved.
  const handover = untilHandedOver(request.broker, request.client)
  return (
    handover?.then(() => byEpoch(request, next, hasFaults)) ?? byEpoch(request, next, hasFaults)
  )
}

function byEpoch(request: FetchRequest, next: FetchNext, hasFaults: boolean): Answering<Answer> {
  const { broker, content, client, connection } = request
  const { sessionId, sessionEpoch } = content
  const sessions = broker.fetchSessions
  const session = sessions?.find(connection, sessionId)
  if (sessionEpoch === FINAL_EPOCH) {
    if (session !== undefined) sessions?.end(connection)
    return next()
  }
  if (sessionEpoch === FIRST_EPOCH) return sessions ? begin(sessions, request, next) : next()
  if (sessions === undefined || session === undefined) {
    return refuse(request, next, ERROR.FETCH_SESSION_ID_NOT_FOUND)
  }
  if (sessionEpoch !== session.epoch) {
    // After a leader has moved, @platformatic/kafka sends its retries beside another fetch of the
    // session. An error would end its stream. An empty response without a session ends the retries.
    const isRepeated = sessionEpoch === session.epoch - 1
    return refuse(request, next, isRepeated ? ERROR.NONE : ERROR.INVALID_FETCH_SESSION_EPOCH)
  }
  if (session.hasTopicIds !== client.version >= TOPIC_IDS_FROM) {
    return refuse(request, next, ERROR.FETCH_SESSION_TOPIC_ID_ERROR)
  }
  return sessions.use(connection, () => goOn(sessions, session, request, next, hasFaults))
}

/**
 * The session begins after its fetch, with all partitions due. Some clients begin one with every
 * fetch, and so cost no watchers.
 */
async function begin(
  sessions: FetchSessions,
  { content, client, connection }: FetchRequest,
  next: FetchNext,
): Answering<Answer> {
  sessions.end(connection)
  const answer = await next()
  if (answer?.errorCode !== ERROR.NONE) return answer
  // After a throttled response without partitions, clients send a full fetch again.
  if (answer.throttleTimeMs > 0 && answer.responses.length === 0) return answer
  const leastBytes = FetchSession.leastBytes(content.topics)
  const session = sessions.create(leastBytes, client.version >= TOPIC_IDS_FROM)
  if (session === undefined) return answer
  await inTurns(session.updating({ ...content, forgottenTopicsData: [] }))
  await inTurns(session.telling(answer.responses))
  if (client.isClosed || !sessions.keep(connection, session)) return answer
  return { ...answer, sessionId: session.id }
}

async function goOn(
  sessions: FetchSessions,
  session: FetchSession,
  request: FetchRequest,
  next: FetchNext,
  hasFaults: boolean,
): Answering<Answer> {
  const { content, client, connection } = request
  await inTurns(session.updating(content))
  content.topics = await inTurns(session.dueTopics(conditionsOf(request), hasFaults))
  if (session.partitionCount === 0 || client.isClosed) {
    sessions.end(connection)
    return await next()
  }
  if (!sessions.keep(connection, session)) {
    return await refuse(request, next, ERROR.FETCH_SESSION_ID_NOT_FOUND)
  }
  session.epoch = session.epoch === EPOCH_MAX ? 1 : session.epoch + 1
  client.session = session
  const answer = await next()
  // Only a test's fault gives an error to the whole response.
  if (answer?.errorCode !== ERROR.NONE) {
    sessions.end(connection)
    return answer
  }
  const responses = await inTurns(session.telling(answer.responses))
  return { ...answer, sessionId: session.id, responses }
}

function conditionsOf({ broker, content, client }: FetchRequest): Conditions {
  return {
    topicsRevision: broker.topics.revision,
    rights: broker.acls?.rightsOf(client),
    rackId: content.rackId,
    isCommitted: content.isolationLevel === READ_COMMITTED,
  }
}

/** The request still meets quotas and faults, as a fetch of nothing. */
async function refuse(
  { content }: FetchRequest,
  next: FetchNext,
  errorCode: ErrorCode,
): Answering<Answer> {
  content.topics = []
  const answer = await next()
  return answer && { ...answer, errorCode }
}
