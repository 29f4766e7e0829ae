/** A preload that sets a thread's wall clock back by the time that stores.ts has chosen. */
const behindMs: number = require('node:worker_threads').getEnvironmentData('clockBehindMs')
const realNow = Date.now
Date.now = () => realNow() - behindMs
