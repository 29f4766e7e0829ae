/** The ports that strangers may reach, behind one interface, so that the same tests run on each. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { ADMIN_IDENTITY } from '../../../src/codec/net/admin-format.ts'
import { Metastore } from '../../../src/index.ts'
import { AdminClient } from '../../../src/main/admin/admin-client.ts'
import { listenForAdmins } from '../../../src/main/admin/admin-port.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import type { Incident } from '../../../src/main/net/incidents.ts'
import type { PeerAddress, TransportLimits } from '../../../src/main/net/options.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { until } from '../../support/until.ts'
import { CLUSTER, ECHO, HOST, Member, onCleanUp } from './members.ts'

export const SECRET = 'a secret of the tests'

/** Sends a text over one connection, and expects it back. Rejects once that connection has ended. */
export type Echo = (text: string) => Promise<void>

export interface Port {
  readonly address: PeerAddress
  readonly clusterId: string
  readonly warnings: Member['warnings']
  count(incident: Incident): number
  /** Connects a client that is no stranger. */
  connect(through?: PeerAddress): Promise<Echo>
}

export type OpenPort = (limits: Partial<TransportLimits>) => Promise<Port>

export const PORTS: readonly { name: string; isSecure: boolean; open: OpenPort }[] = [
  { name: "the members' port, plain TCP", isSecure: false, open: limits => membersPort(limits) },
  {
    name: "the members' port with a secret",
    isSecure: true,
    open: limits => membersPort(limits, SECRET),
  },
  { name: 'the admin port', isSecure: true, open: adminPort },
]

async function membersPort(limits: Partial<TransportLimits>, secret?: string): Promise<Port> {
  const one = await Member.start(1, { secret, limits })
  const { address, warnings } = one
  let nextId = 10
  const connect = async (through = address): Promise<Echo> => {
    const other = await Member.start(nextId++, { secret })
    other.transport.setPeers(new Map([[1, through]]))
    await until(() => other.transport.isReachable(1))
    return async text => {
      assert.equal(await other.ask(1, ECHO, text, 60_000), text)
      assert.deepEqual(other.links, [[1, true]])
    }
  }
  return { address, clusterId: CLUSTER, warnings, connect, count: incident => one.count(incident) }
}

async function adminPort(limits: Partial<TransportLimits>): Promise<Port> {
  const warnings: Port['warnings'] = []
  const logger = { ...SILENT, warn: (details: object) => warnings.push(details) }
  const dataDir = await temporaryDirectory()
  const objectStore = `memory:${randomUUID()}`
  const store = await Metastore.open({ dataDir, objectStore, logger, shards: 1, durability: 'os' })
  onCleanUp(() => store.close().then(() => rm(dataDir, { recursive: true })))
  const transport = await listenForAdmins(store, { host: HOST, port: 0, token: SECRET }, limits)
  const address: PeerAddress = { host: HOST, port: transport.port }
  const connect = async (through = address): Promise<Echo> => {
    const client = await AdminClient.connect({ ...through, token: SECRET })
    onCleanUp(() => client.close())
    return async text => {
      const name = { tp: { topicId: CLUSTER, partition: 0 }, kind: 'echo', key: text }
      await client.call('put', { ...name, value: text })
      assert.equal(await client.call('get', name), text)
    }
  }
  const count = (incident: Incident): number => transport.counters().incidents[incident]
  return { address, clusterId: ADMIN_IDENTITY.clusterId, warnings, connect, count }
}
