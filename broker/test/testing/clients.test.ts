/**
 * Goal: the clients of npm and of Debian get over each action of a fault.
 * @slow
 */
import { CLIENTS } from '../clients/clients.ts'
import { testFaults } from './faulted-clients.ts'

testFaults(CLIENTS)
