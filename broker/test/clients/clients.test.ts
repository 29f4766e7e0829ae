/**
 * Goal: the clients of npm and of Debian pass the checks that all clients have to pass.
 * @slow
 */
import { testClients } from './checks/all.ts'
import { CLIENTS } from './clients.ts'

testClients(
  CLIENTS,
  CLIENTS.flatMap(producer => CLIENTS.map(consumer => [producer, consumer] as const)),
)
