/** Prints the shortest round trip to a host in milliseconds: the time until a closed port refuses. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { msOf } from '../../../bench/harness/statistics.ts'

const times: number[] = []
while (times.length < 7) times.push(await msOf(() => once(connect(1, process.argv[2]), 'error')))
console.log(Math.min(...times))
