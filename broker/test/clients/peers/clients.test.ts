/** Goal: the clients of install.sh pass the checks that all clients have to pass. */
import { testClients } from '../checks/all.ts'
import { CONFLUENT, FRANZ, JAVA, OLD_SARAMA, PEER_CLIENTS, SARAMA } from './peer-clients.ts'

testClients(PEER_CLIENTS, [
  // A circle, in which each client writes and reads every codec.
  [JAVA, FRANZ],
  [FRANZ, SARAMA],
  [SARAMA, CONFLUENT],
  [CONFLUENT, JAVA],
  // It lacks a codec, which a place in the circle would take from its neighbours.
  [OLD_SARAMA, JAVA],
  [JAVA, OLD_SARAMA],
])
