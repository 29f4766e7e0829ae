/** InitProducerId: idempotent and transactional producers begin with it. */
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { Handler } from './context.ts'
import { outcomeOf } from './transactions.ts'

export const initProducerId: Handler<'InitProducerId'> = async (broker, request, client) => {
  const { transactionalId, transactionTimeoutMs } = request
  let given = { producerId: -1, producerEpoch: -1 }
  const errorCode = await outcomeOf(broker, 'InitProducerId', client, transactionalId, async () => {
    if ((request.producerId === -1) !== (request.producerEpoch === -1)) {
      throw new KafkaError(ERROR.INVALID_REQUEST, 'a producer id and its epoch go together')
    }
    given =
      transactionalId === null
        ? { producerId: await broker.producerIds.take(), producerEpoch: 0 }
        : await broker.transactions.init({ ...request, transactionalId }, transactionTimeoutMs)
  })
  const { producerId, producerEpoch } = given
  return { throttleTimeMs: 0, errorCode, producerId, producerEpoch }
}
