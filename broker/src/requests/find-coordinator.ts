/**
 * FindCoordinator: names the broker of a group or of a transactional id.
 *
 * A group never gets COORDINATOR_NOT_AVAILABLE. After three such answers, librdkafka 2.16 asks no
 * more, and its send_offsets_to_transaction() hangs beyond its timeout. So a broker that knows no
 * coordinator names itself: the client's next request gets NOT_COORDINATOR, and it asks again.
 */

import { clock, networkLimitMs, pollUntil } from 'waymark/internal'
import { Pace } from '../base/in-slices.ts'
import { type BrokerAddress, brokersOf } from '../cluster/brokers.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { KEY_TYPE } from '../protocol/messages/groups.ts'
import { lazyMap } from '../protocol/sketch.ts'
import type { Denial } from './access.ts'
import { type Api, NO_STEPS } from './api.ts'
import type { BrokerContext, Client } from './context.ts'

/** A request waits so long for an election: some clients do not ask again after NOT_COORDINATOR. */
const ELECTION_MS = 2000
const LOOK_AGAIN_MS = 20
const NO_BROKER = { nodeId: -1, host: '', port: -1 }
/** Before this version a request is about one key, and the answer has the fields of that key. */
const KEYS_FROM = 4

export const findCoordinator: Api<'FindCoordinator'> = {
  rights: (access, { key, keyType }) => {
    const check = (one: string): Denial | undefined => {
      if (keyType === KEY_TYPE.GROUP) return access.group('DESCRIBE', one)
      // The handler refuses all further types.
      return keyType === KEY_TYPE.TRANSACTION ? access.transactionalId('DESCRIBE', one) : undefined
    }
    if (access.client.version < KEYS_FROM) return access.unless(check(key))
    return access.inParts('coordinatorKeys', 'coordinators', check)
  },
  refuse: ({ coordinatorKeys }, failure) => ({
    ...NO_BROKER,
    ...failure,
    coordinators: lazyMap(coordinatorKeys, key => ({ key, ...NO_BROKER, ...failure })),
  }),
  subjects: {
    group: ({ key, keyType, coordinatorKeys }) =>
      keyType === KEY_TYPE.GROUP ? [key, ...coordinatorKeys] : [],
  },
  steps: NO_STEPS,
  async handle(broker, request, client) {
    const keys = client.version < KEYS_FROM ? [request.key] : request.coordinatorKeys
    const deadline = clock.monotonicMs() + networkLimitMs(ELECTION_MS, broker.store)
    const coordinators = []
    const pace = new Pace()
    for (const key of keys) {
      await pace.after()
      const find = () => coordinatorOf(broker, client, { key, keyType: request.keyType }, deadline)
      const [outcome, node] = await broker.refusals.attempt('FindCoordinator', client, key, find)
      coordinators.push({ key, ...(node ?? NO_BROKER), ...outcome })
    }
    return { throttleTimeMs: 0, ...coordinators[0], coordinators }
  },
}

/**
 * @throws KafkaError COORDINATOR_NOT_AVAILABLE, INVALID_REQUEST; for transactions on a read replica
 *   TRANSACTIONAL_ID_AUTHORIZATION_FAILED, because clients then stop asking
 */
async function coordinatorOf(
  broker: BrokerContext,
  client: Client,
  { key, keyType }: { readonly key: string; readonly keyType: number },
  deadline: number,
): Promise<BrokerAddress> {
  const isTransaction = keyType === KEY_TYPE.TRANSACTION
  if (isTransaction) broker.transactions.expectOffered()
  else if (keyType !== KEY_TYPE.GROUP) {
    throw new KafkaError(ERROR.INVALID_REQUEST, `there are no coordinators of type ${keyType}`)
  }
  const addressOf = (nodeId: number | undefined): BrokerAddress | undefined =>
    brokersOf(broker, client.listener).find(other => other.nodeId === nodeId)
  const look = (isLate: boolean): BrokerAddress | undefined => {
    const leader = (isTransaction ? broker.transactions : broker.groups).coordinatorOf(key)
    const node =
      addressOf(leader) ?? (isLate && !isTransaction ? addressOf(broker.nodeId) : undefined)
    if (node !== undefined || !(isLate || client.isClosed)) return node
    throw new KafkaError(ERROR.COORDINATOR_NOT_AVAILABLE, 'a coordinator is being elected')
  }
  const timeoutMs = deadline - clock.monotonicMs()
  return (await pollUntil(look, { everyMs: LOOK_AGAIN_MS, timeoutMs, ref: false })) as BrokerAddress
}
