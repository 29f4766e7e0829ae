/** InitProducerId: idempotent and transactional producers begin with it. */
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { OPERATION, RESOURCE } from '../security/acls/codes.ts'
import { type Api, NO_STEPS } from './api.ts'
import { outcomeOf } from './transactions.ts'

export const initProducerId: Api<'InitProducerId'> = {
  rights: (access, { transactionalId: id }) => {
    if (id !== null) return access.unless(access.transactionalId('WRITE', id))
    if (access.rights.mayOnAny(OPERATION.WRITE, RESOURCE.TOPIC)) return access.handle()
    return access.unless(access.cluster('IDEMPOTENT_WRITE'))
  },
  refuse: (_, failure) => ({ producerId: -1, producerEpoch: -1, ...failure }),
  subjects: {},
  // A read replica gives ids too. Clients differ in what they make of errors here, and some wait
  // for ever; an id costs nothing, and the producer's first batch gets the refusal.
  steps: NO_STEPS,
  async handle(broker, request, client) {
    const { transactionalId: id, transactionTimeoutMs: timeoutMs } = request
    const [errorCode, given] = await outcomeOf(broker, 'InitProducerId', client, id, async () => {
      if ((request.producerId === -1) !== (request.producerEpoch === -1)) {
        throw new KafkaError(ERROR.INVALID_REQUEST, 'a producer id and its epoch go together')
      }
      if (id === null) return { producerId: await broker.producerIds.take(), producerEpoch: 0 }
      return await broker.transactions.init({ ...request, transactionalId: id }, timeoutMs)
    })
    const { producerId = -1, producerEpoch = -1 } = given ?? {}
    return { throttleTimeMs: 0, errorCode, producerId, producerEpoch }
  },
}
