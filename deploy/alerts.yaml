# Alerts for Prometheus. They expect a scrape job named "waymark" (docs/run/deploy.md).
groups:
  - name: waymark
    rules:
      - alert: WaymarkNodeDown
        expr: up{job="waymark"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: Start the node. If its dataDir is lost, replace it with "waymark members add --replace".

      - alert: WaymarkNoLeader
        expr: count by (job, instance) (waymark_shard_leader == 0 unless on (job, instance, shard) waymark_shard_role{role="none"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no leader of {{ $value }} shards"
          description: These shards accept no writes. Run "waymark status", and start a majority of the nodes.

      - alert: WaymarkNodeSick
        expr: waymark_trouble{state!="recovering"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.part }} of {{ $labels.instance }} makes no progress ({{ $labels.state }})"
          description: An unhealthy (sick) node has given up its shards. If all nodes share the problem, no shard moves. Read the node's log, and stop no other node meanwhile.

      - alert: WaymarkLinkCut
        expr: waymark_link_cut == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach node {{ $labels.member }}, which other nodes reach"
          description: Both have given up their shards. Check routes, firewalls and names between the two.

      - alert: WaymarkFrequentElections
        expr: max by (job, instance) (changes(waymark_shard_term[15m])) > 8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Leaders change repeatedly on {{ $labels.instance }}"
          description: Check the network and the event-loop delay, or raise cluster.electionTimeoutMs.

      - alert: WaymarkRecoveryPointOld
        expr: waymark_recovery_point_seconds > 60
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Writes of {{ $labels.instance }} do not reach the bucket"
          description: Losing all disks would lose them. Read the node's log for the error of the bucket.

      - alert: WaymarkDiskFull
        expr: waymark_log_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: The node gives up its shards, or rejects writes. It has dropped its cache and tries to flush. Check that it reaches the bucket, and else free space on the disk of its dataDir.

      - alert: WaymarkDiskSlow
        expr: histogram_quantile(0.99, rate(waymark_log_write_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Fsyncs of the write-ahead log are slow on {{ $labels.instance }}"
          description: Writes wait for them unless two other nodes are faster. Give the dataDir a faster disk, or one of its own.

      - alert: WaymarkDiskDamaged
        expr: increase(waymark_damaged_reads_total[1h]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found corruption in its cache"
          description: The data was fetched from the bucket again. Check the disk, which also holds the log.

      - alert: WaymarkWritesSlowed
        expr: sum by (job, instance) (waymark_shard_slowed) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Flushes or compactions are behind on {{ $labels.instance }}"
          description: Check the latency of the bucket, or raise ioThreads.max.

      - alert: WaymarkBucketErrors
        expr: sum by (job, instance) (rate(waymark_bucket_request_failures_total[5m])) / sum by (job, instance) (rate(waymark_bucket_request_duration_seconds_count[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Requests of {{ $labels.instance }} to the bucket fail"
          description: They are retried. Check the credentials and the rate limits of the bucket.

      - alert: WaymarkBucketThrottles
        expr: rate(waymark_bucket_throttled_requests_total[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The bucket throttles the requests of {{ $labels.instance }}"
          description: Writes and maintenance slow down. Raise the bucket's request limit, or a broker's uploadIntervalMs.

      - alert: WaymarkCallsFail
        expr: sum by (job, instance, code) (rate(waymark_calls_total{code=~"UNAVAILABLE|INDETERMINATE|OVERLOADED|CORRUPTION"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Calls on {{ $labels.instance }} fail with {{ $labels.code }}"
          description: Run "waymark status". docs/store/errors.md explains the code.

      - alert: WaymarkEventLoopBlocked
        expr: waymark_event_loop_delay_seconds{percentile="99"} > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The main thread of {{ $labels.instance }} is overloaded"
          description: Its shards may lose their leader. Give the process more CPU, or move load to other nodes.

      - alert: WaymarkEventLoopStalled
        expr: increase(waymark_event_loop_stalls_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The event loop of {{ $labels.instance }} was blocked for half an election timeout or longer"
          description: Look for synchronous work in the host program, long garbage collections, or a paused or throttled process.

      - alert: WaymarkConnectionsRefused
        expr: increase(waymark_network_incidents_total{incident=~"secret|tls|cluster|history"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejects connections ({{ $labels.incident }})"
          description: An unknown client or a misconfigured node is connecting. The node's log has its address.

      - alert: WaymarkCertificateEnds
        expr: waymark_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A certificate in cluster.tls.{{ $labels.part }} of {{ $labels.instance }} expires within 14 days"
          description: Once it has expired, members cannot connect and the node does not start. Follow "Certificate rotation" in docs/run/cluster.md. A node's certificate takes one rolling restart, and a CA takes three.
