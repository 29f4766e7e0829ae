/** The clients of npm and Debian. */
import { join } from 'node:path'
import { isInstalled, pythonCommand } from '../../clients/programs.ts'
import { skipFor } from '../../peers.ts'
import type { Client } from './driver.ts'

const DEBIAN_PYTHON = '/usr/bin/python3'

export function librdkafkaOf(python: string): Client {
  const command = pythonCommand(python, '../leaderless/clients/driven_librdkafka.py')
  return { kind: 'librdkafka', command }
}

export const KAFKAJS: Client = {
  kind: 'kafkajs',
  command: [process.execPath, join(import.meta.dirname, 'driven-kafkajs.js')],
}
export const DEBIAN_LIBRDKAFKA: Client = librdkafkaOf(DEBIAN_PYTHON)

export function skipWithoutDebian(): string | false {
  if (isInstalled([DEBIAN_PYTHON, '-c', 'import confluent_kafka'])) return false
  return skipFor("Debian's package python3-confluent-kafka is not installed")
}
