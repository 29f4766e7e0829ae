/**
 * Goal: the clients of npm and of Debian log in.
 * @slow
 */
import { testLogins } from './checks/logins.ts'
import { CLIENTS } from './clients.ts'

testLogins(CLIENTS)
