# Alerts for Waymark's broker and for LeaderlessLog.
# Load alerts.yaml too: it watches their metastore, and that they are up.
groups:
  - name: waymark-broker
    rules:
      - alert: WaymarkBrokerRequestsFail
        expr: sum by (job, instance, api, error) (rate(waymark_broker_requests_total{error=~"UNKNOWN_SERVER_ERROR|REQUEST_TIMED_OUT|KAFKA_STORAGE_ERROR|COORDINATOR_NOT_AVAILABLE"}[2m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.api }} fails with {{ $labels.error }} on {{ $labels.instance }}"
          description: Read the broker's log for the cause. Check the bucket and its credentials, and whether "waymark status" shows a majority. For Produce, UNKNOWN_SERVER_ERROR usually means that uploads are too slow for a client's timeout. For other requests it is a defect; report it with the log.

      - alert: WaymarkBrokerWritesSlow
        expr: histogram_quantile(0.99, rate(waymark_broker_write_step_duration_seconds_bucket{step=~"upload|ship|commit"}[5m])) > 2.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The step {{ $labels.step }} of writes is slow on {{ $labels.instance }}"
          description: For upload and ship, check the bucket. For commit, check the disks and the network between the brokers.

      - alert: WaymarkBrokerWritesAbandoned
        expr: increase(waymark_broker_ended_runs_total{cause=~"upload|commit"}[15m]) > 3
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} gives up batches after a failed {{ $labels.cause }}"
          description: Producers retry them, so those that are not idempotent may write duplicates. Read the broker's log for the error.

      - alert: WaymarkBrokerOverloaded
        expr: rate(waymark_broker_refused_batches_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses batches, because its {{ $labels.cause }} is overloaded"
          description: Producers fall behind, or report failed sends. Add brokers, cores or bandwidth, or let the producers compress. If only the memory is full, look for a shard that is down.

      - alert: WaymarkBrokerUnsettledOld
        expr: waymark_broker_unsettled_age_seconds > 30
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Acknowledged records of {{ $labels.instance }} do not reach the bucket"
          description: Only the disks have them. Repair the access to the bucket, and keep every dataDir.

      - alert: WaymarkBrokerGroupFallsBehind
        expr: max by (job, group, topic) (waymark_broker_group_lag) > 10000 and max by (job, group, topic) (deriv(waymark_broker_group_lag[15m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The group {{ $labels.group }} falls behind in {{ $labels.topic }}"
          description: Start or add consumers before retention deletes what they have not read. Delete a group that nobody needs.

      - alert: WaymarkBrokerFrequentRebalances
        expr: increase(waymark_broker_rebalances_total[15m]) > 60
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Groups rebalance repeatedly on {{ $labels.instance }}"
          description: Look for consumers that crash, or that exceed their session timeout or max.poll.interval.ms.

      - alert: WaymarkBrokerReplicaBehind
        expr: waymark_broker_replica_lag_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The read replica {{ $labels.instance }} is behind its source"
          description: Its consumers get no new records. Read its log, and check its access to the source's bucket.

      - alert: WaymarkBrokerTransactionOld
        expr: waymark_broker_open_transaction_age_seconds > 900
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has had a transaction open for {{ $value | humanizeDuration }}"
          description: Consumers with read_committed wait for it. Find it with kafka-transactions.sh list. If it is Ongoing, start its producer again, which aborts it. Else check the bucket, and that every shard has a leader.

      - alert: WaymarkBrokerUpkeepBehind
        # Only one of a store's logs has to call maintain().
        expr: min by (job, instance, rule) (waymark_broker_upkeep_wait_seconds) > 3600
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The rule {{ $labels.rule }} of background maintenance is behind on {{ $labels.instance }}"
          description: Check the latency of the bucket and the broker's CPU, or spread the shards over more brokers. With LeaderlessLog, check that maintain() is called.

      - alert: WaymarkBrokerUpkeepFails
        expr: increase(waymark_broker_upkeep_failures_total[1h]) > 3
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The rule {{ $labels.rule }} of background maintenance fails on {{ $labels.instance }}"
          description: No record is lost, but the bucket grows. Read the broker's log for the error.

      - alert: WaymarkBrokerCompactionStuck
        expr: waymark_broker_uncompactable_partitions > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot compact {{ $value }} partitions"
          description: The broker's log names each partition, and the batch that cannot be read. DeleteRecords removes that batch, with all records before it.

      - alert: WaymarkBrokerBucketWasted
        expr: waymark_broker_object_bytes > 2 * waymark_broker_object_used_bytes + 1e9
        for: 3h
        labels: { severity: warning }
        annotations:
          summary: "Most bytes in the objects of {{ $labels.instance }} are deleted records"
          description: Check that upkeep.levelling is on, and that the rule repack does not fail. With LeaderlessLog, name all topics to maintain().

      - alert: WaymarkBrokerMemoryFull
        expr: avg_over_time(waymark_broker_memory_bytes{share=~"produce|requests|answers|descriptions|unsettled"}[5m]) > 0.9 * waymark_broker_memory_max_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The memory for {{ $labels.share }} is full on {{ $labels.instance }}"
          description: Clients have to wait. For produce and unsettled, look for a slow bucket; for answers and descriptions, for clients that do not read. Or raise memoryBytesMax, or the log's bufferBytesMax.

      - alert: WaymarkBrokerConnectionsNearLimit
        expr: waymark_broker_connections > 0.9 * waymark_broker_connections_max
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} will soon reject clients"
          description: Look for clients that leak connections, or raise connectionsMax.

      - alert: WaymarkBrokerClientThrottled
        expr: rate(waymark_broker_throttled_seconds_total[5m]) > 0.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The quota {{ $labels.quota }} delays user '{{ $labels.user }}' with client id '{{ $labels.client_id }}' on {{ $labels.instance }}"
          description: The client waits for more than half of the time, so it may fall behind. Raise its quota with kafka-configs.sh, or reduce its load. An empty name stands for all users or clients.

      - alert: WaymarkBrokerCertificateEnds
        expr: waymark_broker_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A certificate in the {{ $labels.part }} of the listener {{ $labels.listener }} of {{ $labels.instance }} expires within 14 days"
          description: Once it has expired, clients cannot connect. Replace the file or remove an unused CA, and send the broker SIGHUP.
