/** The suite `peers`: the broker beside others of its kind, on S3 and in memory. */
import { machine } from '../../../bench/harness/machine.ts'
import { defineSuite } from '../../../bench/harness/suite.ts'
import { startServer, without } from '../../../test/s3/servers.ts'
import { measureInMemory } from './in-memory.ts'
import { measureOnS3 } from './on-s3.ts'

/** Tansu needs conditional puts, which this server decides atomically. */
const SERVER = 'minio'

const ON_S3 = {
  produce: 'Produce to an S3 server',
  backlog: 'Consume a backlog from an S3 server',
  requests: 'Requests to the bucket for a GB',
}
const IN_MEMORY = {
  start: 'From the start of a broker in memory until it answers',
  sends: 'A test of 100 awaited sends',
}

export const suite = defineSuite({
  workloads: { ...ON_S3, ...IN_MEMORY },
  rounds: 5,
  flags: {},
  notes: `broker/bench/peers/install.sh builds Tansu and kfake, and test/s3/install.sh ${SERVER} installs
the S3 server.`,

  async run(run) {
    run.uses({ name: 'waymark-broker', version: machine().version, settings: '1 shard, defaults' })
    if (Object.keys(ON_S3).some(run.wants)) {
      const whyNot = without(SERVER)
      if (whyNot) run.lacks('S3', whyNot)
      else {
        await using server = await startServer(SERVER)
        await measureOnS3(run, server.endpoint)
      }
    }
    if (Object.keys(IN_MEMORY).some(run.wants)) await measureInMemory(run)
  },
})
