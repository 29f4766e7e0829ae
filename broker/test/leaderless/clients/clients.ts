/** The clients of npm and Debian, and those of `npm run dev -- clients:install`. */
import { join } from 'node:path'
import { javaProgram, PEER_PYTHON } from '../../clients/peers/peer-clients.ts'
import { isInstalled, pythonCommand } from '../../clients/programs.ts'
import { PEERS, skipFor } from '../../peers.ts'
import type { Client } from './driver.ts'

const DEBIAN_PYTHON = '/usr/bin/python3'

function librdkafkaOf(python: string): Client {
  const command = pythonCommand(python, '../leaderless/clients/driven_librdkafka.py')
  return { kind: 'librdkafka', command }
}

export const KAFKAJS: Client = {
  kind: 'kafkajs',
  command: [process.execPath, join(import.meta.dirname, 'driven-kafkajs.js')],
}
export const REPEATING_KAFKAJS: Client = { ...KAFKAJS, command: [...KAFKAJS.command, '--repeats'] }
export const DEBIAN_LIBRDKAFKA: Client = librdkafkaOf(DEBIAN_PYTHON)
export const CURRENT_LIBRDKAFKA: Client = librdkafkaOf(PEER_PYTHON)
export const JAVA_CLIENT: Client = { kind: 'java', command: javaProgram('DrivenJava') }
export const GO_CLIENTS: readonly Client[] = (['franz-go', 'sarama'] as const).map(kind => {
  return { kind, command: [join(PEERS, 'clients/go/driven'), kind] }
})

export function skipWithoutDebian(): string | false {
  if (isInstalled([DEBIAN_PYTHON, '-c', 'import confluent_kafka'])) return false
  return skipFor("Debian's package python3-confluent-kafka is not installed")
}
