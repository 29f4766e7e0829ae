import type { BrokerCluster } from '../../src/index.ts'

type ZoneBytes = Record<'same' | 'other' | 'unknown', number>

/** The bytes that all brokers have sent to consumers, by their metrics. */
export async function zoneBytesOf(cluster: BrokerCluster): Promise<ZoneBytes> {
  const sums: ZoneBytes = { same: 0, other: 0, unknown: 0 }
  for (let id = 1; id <= cluster.addresses.length; id++) {
    const samples = /zone_sent_bytes_total\{.*zone="(\w+)".*\} (\d+)/g
    for (const [, zone, bytes] of (await cluster.metricsOf(id)).matchAll(samples)) {
      sums[zone as keyof ZoneBytes] += Number(bytes)
    }
  }
  return sums
}
