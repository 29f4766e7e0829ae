/** InitProducerId: idempotent producers begin with it. */
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { Handler } from './context.ts'

export const initProducerId: Handler<'InitProducerId'> = async (broker, request, client) => {
  try {
    if (request.transactionalId === '') {
      throw new KafkaError(ERROR.INVALID_REQUEST, 'the transactional id is empty')
    }
    if ((request.producerId === -1) !== (request.producerEpoch === -1)) {
      throw new KafkaError(ERROR.INVALID_REQUEST, 'a producer id and its epoch go together')
    }
    if (request.transactionalId !== null) {
      // This error makes clients fail at once, instead of trying again.
      const message = 'this broker has no transactions'
      throw new KafkaError(ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, message)
    }
    const producerId = await broker.producerIds.take()
    return { throttleTimeMs: 0, errorCode: ERROR.NONE, producerId, producerEpoch: 0 }
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error
    const { code: errorCode, message: errorMessage } = error
    broker.refusals.add('InitProducerId', client, { errorCode, errorMessage })
    return { throttleTimeMs: 0, errorCode, producerId: -1, producerEpoch: -1 }
  }
}
