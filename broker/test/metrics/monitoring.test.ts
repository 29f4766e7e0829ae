/**
 * Goal: alerts, dashboard and docs fit the real metrics, and each alert fires for its cause only.
 * Method: compares them with the text of a source and its replica; promtool runs the rules.
 * @slow
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ROOT, Shell, without } from '../../../test/main/cli/shell.ts'
import { Monitoring } from '../../../test/support/prometheus-queries.ts'
import { namesOf, readPrometheusText } from '../../../test/support/prometheus-text.ts'
import { Broker } from '../../src/index.ts'
import { APIS } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { commitOffset } from '../groups/calls.ts'
import { CERTIFICATES } from '../logins/certificates.ts'
import { Scene } from '../replica/scene.ts'
import { metadataOf } from '../support/wire-client.ts'
import { PREFIX, Scrape } from './scrape.ts'

const monitoring = new Monitoring('broker-alerts.yaml', 'broker-grafana-dashboard.json')
const docs = readFileSync(join(ROOT, 'docs/reference/metrics.md'), 'utf8')

test('alerts, dashboard and docs name only metrics and labels that brokers have', async () => {
  await using scene = await Scene.start()
  await scene.topic('orders', 'a')
  await commitOffset(scene.source.client, 'group', 'orders', 0)
  const { broker: replica } = await scene.startReplica()
  await using secure = await Broker.start({ listeners: [{ tls: CERTIFICATES.broker }] })
  await using limited = await Broker.start({
    quotas: [{ user: 'ANONYMOUS', requestPercentage: 1e-9 }],
  })
  await metadataOf(limited.address)
  const brokers = [scene.source.broker, replica, secure, limited]
  const texts = await Promise.all(brokers.map(one => one.metrics()))
  const series = texts.flatMap(text => new Scrape(text).series)
  monitoring.expectKnown(series, { api: Object.keys(APIS), error: Object.keys(ERROR) })

  const rows = [...docs.matchAll(/^\| `(waymark_broker_\w+)` \| (\w+) \| (.*?) \|/gm)]
  const documented = rows.map(row => row.slice(1))
  const real = [...readPrometheusText(texts[0]).values()].map(({ name, type }) => {
    const one = series.find(one => one.name === name || one.name === `${name}_sum`)
    assert.ok(one !== undefined, `${name} has no series`)
    return [name, type, namesOf(one.labels)]
  })
  assert.deepEqual(documented, real)
  const fixed = ['step', 'cause', 'from', 'rule', 'share', 'purpose', 'outcome']
  for (const value of series.flatMap(({ labels }) => fixed.flatMap(name => labels[name] ?? []))) {
    assert.ok(docs.includes(`\`${value}\``), `the docs lack ${value}`)
  }
})

/** By alert: series, and their start and step per minute on a well and on a sick broker. */
const CASES: Record<string, readonly (readonly [series: string, well: string, sick: string])[]> = {
  RequestsFail: [
    ['requests_total{api="Produce",error="KAFKA_STORAGE_ERROR",', '3+0', '3+3'],
    ['requests_total{api="Heartbeat",error="REBALANCE_IN_PROGRESS",', '0+9', '0+9'],
  ],
  WritesSlow: [
    ['write_step_duration_seconds_bucket{step="upload",le="1",', '0+9', '0+0'],
    ['write_step_duration_seconds_bucket{step="upload",le="10",', '0+9', '0+9'],
    ['write_step_duration_seconds_bucket{step="upload",le="+Inf",', '0+9', '0+9'],
  ],
  WritesAbandoned: [
    ['ended_runs_total{cause="upload",', '5+0', '5+1'],
    ['ended_runs_total{cause="leadership",', '0+1', '0+1'],
  ],
  Overloaded: [['refused_batches_total{cause="bucket",', '70+0', '70+9']],
  UnsettledOld: [['unsettled_age_seconds{', '0.3+0', '0+60']],
  GroupFallsBehind: [
    // The well group is far behind, and catches up.
    ['group_lag{topic="t",group="$name",', '9000000-1000', '0+1000'],
    ['group_lag{topic="quiet",group="$name",', '0+1', '0+1'],
  ],
  FrequentRebalances: [['rebalances_total{', '0+1', '0+10']],
  ReplicaBehind: [['replica_lag_seconds{', '3+0', '3+60']],
  TransactionOld: [['open_transaction_age_seconds{', '50+0', '0+60']],
  UpkeepBehind: [['upkeep_wait_seconds{rule="gather",', '90+0', '0+60']],
  UpkeepFails: [['upkeep_failures_total{rule="compact",', '9+0', '9+0.1']],
  CompactionStuck: [['uncompactable_partitions{', '0+0', '1+0']],
  BucketWasted: [
    ['object_bytes{', '9000000000+0', '9000000000+0'],
    ['object_used_bytes{', '5000000000+0', '1000000000+0'],
  ],
  MemoryFull: [
    ['memory_bytes{share="requests",', '50+0', '99+0'],
    ['memory_max_bytes{share="requests",', '100+0', '100+0'],
    ['memory_bytes{share="tail_cache",', '100+0', '100+0'],
    ['memory_max_bytes{share="tail_cache",', '100+0', '100+0'],
  ],
  ConnectionsNearLimit: [
    ['connections{', '50+0', '95+0'],
    ['connections_max{', '100+0', '100+0'],
  ],
  ClientThrottled: [
    ['throttled_seconds_total{quota="producer_byte_rate",user="a",client_id="",', '0+6', '0+50'],
  ],
  CertificateEnds: [
    ['certificate_expiry_timestamp_seconds{listener="SSL",part="cert",', '1300000+0', '1200000+0'],
  ],
}

test('Prometheus takes all queries; each alert fires for its cause, and for no other', {
  skip: without('promtool'),
}, async () => {
  await using shell = await Shell.open()
  // One broker is well. Each of the others has one trouble, and is named after its alert.
  const input_series = ['well', ...Object.keys(CASES)].flatMap(name =>
    Object.entries(CASES).flatMap(([alert, all]) =>
      all.map(([start, well, sick]) => ({
        series: `${PREFIX}${start.replace('$name', name)}job="waymark",instance="${name}"}`,
        values: `${alert === name ? sick : well}x200`,
      })),
    ),
  )
  const firing = 'label_replace(ALERTS{alertstate="firing"}, "instance", "$1", "group", "(.+)")'
  const exp_samples = monitoring.alerts.map(({ alert }) => ({
    labels: `{alertname="${alert}",instance="${alert.replace('WaymarkBroker', '')}"}`,
    value: 1,
  }))
  const expr = `count by (alertname, instance) (${firing})`
  const promql_expr_test = [
    { expr, eval_time: '1m', exp_samples: [] },
    { expr, eval_time: '190m', exp_samples },
  ]
  const tests = [{ interval: '1m', input_series, promql_expr_test }]
  writeFileSync(shell.path('panels.json'), monitoring.panelRules())
  writeFileSync(
    shell.path('test.json'),
    JSON.stringify({ rule_files: [monitoring.alertsFile], tests }),
  )
  await shell.out('promtool check rules panels.json && promtool test rules test.json')
})
