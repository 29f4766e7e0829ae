/** Goal: the clients of npm and of Debian log in. */
import { testLogins } from './checks/logins.ts'
import { CLIENTS } from './clients.ts'

testLogins(CLIENTS)
