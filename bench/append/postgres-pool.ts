/**
 * A pool of pipelined connections. Unlike pg's own pool, it sends a query while earlier ones are in
 * flight, which saves the server and the client a wake-up for most calls.
 */
import type { ConnectionOptions } from 'node:tls'
import { requirePeer } from '../store/peers/peers.ts'

export const CLIENT = 'pg'

interface Query {
  /** With a name, each connection prepares the statement once. */
  readonly name?: string
  readonly text: string
  readonly values?: unknown[]
}

/** The part of pg's Client that is used. */
interface Client {
  connect(): Promise<unknown>
  query(query: Query & { rowMode: 'array' }): Promise<{ rows: unknown[] }>
  end(): Promise<void>
}

export interface Address {
  /** Without TLS, the folder of the server's Unix socket. */
  readonly host: string
  readonly port: number
  readonly ssl: ConnectionOptions | false
}

export class Pool {
  readonly #connections: { readonly client: Client; inFlight: number }[]

  constructor(address: Address, size: number) {
    const pg = requirePeer(CLIENT) as { Client: new (options: object) => Client }
    const login = { user: 'postgres', database: 'postgres' }
    this.#connections = Array.from({ length: size }, () => ({
      client: new pg.Client({ ...address, ...login, pipeline: true }),
      inFlight: 0,
    }))
  }

  async connect(): Promise<void> {
    await Promise.all(this.#connections.map(({ client }) => client.connect()))
  }

  /** Uses the connection with the fewest queries in flight. */
  async query<Row>({ name = '', text, values = [] }: Query): Promise<Row[]> {
    const connection = this.#connections.reduce((a, b) => (b.inFlight < a.inFlight ? b : a))
    connection.inFlight++
    try {
      return (await connection.client.query({ name, text, values, rowMode: 'array' })).rows as Row[]
    } finally {
      connection.inFlight--
    }
  }

  async end(): Promise<void> {
    await Promise.all(this.#connections.map(({ client }) => client.end()))
  }
}
