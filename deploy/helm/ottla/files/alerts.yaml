# Prometheus alert rules for Ottla. Symptoms have `severity: page`, and their causes `severity: ticket`.
#
# A cluster is one scrape job in one namespace. The chart narrows the selector of jobs to its own release.
groups:
  - name: ottla-symptoms
    rules:
      - alert: OttlaProduceErrors
        expr: |
          sum by (namespace, job) (rate(ottla_produce_batches_total{job=~".+", outcome=~"not_stored|undecided|fenced"}[5m]))
            / sum by (namespace, job) (rate(ottla_produce_batches_total{job=~".+"}[5m])) > 0.0144
          and sum by (namespace, job) (rate(ottla_produce_batches_total{job=~".+", outcome=~"not_stored|undecided|fenced"}[1h]))
            / sum by (namespace, job) (rate(ottla_produce_batches_total{job=~".+"}[1h])) > 0.0144
        for: 2m
        labels: {severity: page}
        annotations:
          summary: Writes fail 14 times as often as an availability of 99.9 % allows.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#produce_errors

      - alert: OttlaProduceSlow
        expr: histogram_quantile(0.99, sum by (namespace, job, le) (rate(ottla_produce_ack_seconds_bucket{job=~".+"}[5m]))) > 2.5
        for: 10m
        labels: {severity: page}
        annotations:
          summary: More than 1 % of all writes take longer than 2.5 s.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#produce_slow

      - alert: OttlaFetchErrors
        expr: sum by (namespace, job) (rate(ottla_fetch_partition_errors_total{job=~".+", reason=~"storage|corrupt|unavailable"}[2m])) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: Consumers cannot read some partitions.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#fetch_errors

      - alert: OttlaCanaryFailing
        expr: count by (namespace, job) (ottla_canary_consecutive_failures{job=~".+"} >= 2)
        for: 2m
        labels: {severity: page}
        annotations:
          summary: A broker cannot write and read a record of its own.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#canary_failing

      - alert: OttlaNoLeader
        expr: |
          count by (namespace, job) (ottla_raft_is_leader{job=~".+"})
          unless count by (namespace, job) (
            ottla_raft_is_leader{job=~".+"} == 1 unless ignoring (kind) ottla_fault_active{job=~".+", kind="no_leader"} == 1
          )
        for: 1m
        labels: {severity: page}
        annotations:
          summary: No controller leads, so no client can write.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#no_quorum

      - alert: OttlaNoBroker
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="no_broker"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: No broker serves clients.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#no_broker

      - alert: OttlaDown
        expr: |
          count by (namespace, job) (max_over_time(ottla_build_info{job=~".+"}[6h]))
          unless count by (namespace, job) (ottla_build_info{job=~".+"})
        for: 2m
        labels: {severity: page}
        annotations:
          summary: No node of the cluster answers its scrapes.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#no_answer

      - alert: OttlaConsumerLagging
        expr: |
          max by (namespace, job, group) (
            ottla_group_lag_seconds{job=~".+"} > 900 and deriv(ottla_group_lag_seconds{job=~".+"}[10m]) > 0
          )
          and on (namespace, job, group) label_replace(kafka_consumergroup_members{job=~".+"} > 0, "group", "$1", "consumergroup", "(.*)")
        for: 15m
        labels: {severity: page}
        annotations:
          summary: A running group is more than 15 minutes behind, and loses ground.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#consumer_lagging

  - name: ottla-causes
    rules:
      - alert: OttlaStoreUnreachable
        expr: sum by (namespace, job, kind) (ottla_fault_active{job=~".+", kind="store_unreachable"}) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: Nodes do not reach the object store.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#store_unreachable

      - alert: OttlaStoreDenied
        expr: sum by (namespace, job, kind) (ottla_fault_active{job=~".+", kind="store_denied"}) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: The object store refuses the credentials of nodes.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#store_denied

      - alert: OttlaStoreFull
        expr: sum by (namespace, job, kind) (ottla_fault_active{job=~".+", kind="store_full"}) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: The object store is full.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#store_full

      - alert: OttlaStoreSlow
        expr: sum by (namespace, job, kind) (ottla_fault_active{job=~".+", kind="store_slow"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The object store is slow.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#store_slow

      - alert: OttlaObjectsMissing
        expr: sum by (namespace, job, kind) (ottla_fault_active{job=~".+", kind="missing_objects"}) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: Objects with live records are missing from the bucket.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#missing_objects

      - alert: OttlaStagedRecordsLost
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="staged_records_lost"}) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: Acknowledged records were in no controller's journal.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#staged_records_lost

      - alert: OttlaBucketUnsafe
        expr: sum by (namespace, job, kind) (ottla_fault_active{job=~".+", kind=~"archive_behind|bucket_unproven|foreign_store|history_diverged|store_unfenced"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The bucket does not follow the cluster's history.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.kind }}

      - alert: OttlaNodeCutOff
        expr: sum by (namespace, job, kind) (ottla_fault_active{job=~".+", kind=~"no_session|no_leader|refuses_requests|stepped_aside|watch_behind|wrong_node"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: A node lacks the controllers, the store or a peer.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.kind }}

      - alert: OttlaControllerDown
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="controller_silent"}) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: A controller does not answer.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#controller_silent

      - alert: OttlaQuorumWeak
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id=~"controller_behind|controller_not_voting|disk_slow"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: A controller does not do its part.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.id }}

      - alert: OttlaLeaderFlapping
        expr: max by (namespace, job) (changes(ottla_raft_term{job=~".+"}[30m])) > 6
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The controllers keep electing leaders.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#leader_flapping

      - alert: OttlaDiskNearlyFull
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="disk_nearly_full"}) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: A controller's disk is nearly full.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#disk_nearly_full

      - alert: OttlaNodeDown
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id=~"broker_vanished|node_silent"}) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: A broker or compactor does not answer.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.id }}

      - alert: OttlaMergesBehind
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="merges_behind"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Merges do not keep up.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#merges_behind

      - alert: OttlaMovesBehind
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="moves_behind"}) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: Inline records and markers do not reach objects.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#moves_behind

      - alert: OttlaPurgeOverdue
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="purge_overdue"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: Deleted records may remain in the bucket beyond their deadline.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#purge_overdue

      - alert: OttlaMetadataMemory
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="metadata_memory"}) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: The metadata nears its memory limit, which slows producers.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#metadata_memory

      - alert: OttlaTableNearlyFull
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="table_nearly_full"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: A table of the cluster's state nears its bound.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#table_nearly_full

      - alert: OttlaMetadataShareFull
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="metadata_share_full"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The namespace default nears its share of the metadata, or exceeds it.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#metadata_share_full

      - alert: OttlaStorageNeglected
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id=~"no_compactor|job_paused|deletions_behind|objects_unreadable|store_errors"}) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: Objects are not merged, deleted or read as they should be.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.id }}

      - alert: OttlaLinkFailing
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id=~"link_failing|link_topic_stopped|link_deleted"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: Mirrored topics do not follow their source.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.id }}

      - alert: OttlaLinkLagging
        expr: |
          max by (namespace, job, link) (ottla_link_lag_seconds{job=~".+"}) > 300
          unless max by (namespace, job, link) (ottla_link_paused{job=~".+"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: A link is more than five minutes behind its source.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#link_lagging

      - alert: OttlaPipelineStalled
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id=~"pipeline_failing|pipeline_loses_records|stage_blocked|stage_blocked|stage_without_workers|step_input_loses_records"}) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: A pipeline fails or has a stage that is blocked or has no workers, or it or a step input loses records.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.id }}

      - alert: OttlaTableBehind
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id=~"iceberg_failing|iceberg_lagging"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Iceberg tables do not follow their topics.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.id }}

      - alert: OttlaJobFailing
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id=~"job_failing|job_stalled|job_rejects_input"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: A background job fails, makes no progress, or rejects most of its records.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.id }}

      - alert: OttlaJobLostRecords
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="job_lost_records"}) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: A background job has lost records, and nobody has acknowledged that.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#job_lost_records

      - alert: OttlaGroupStalled
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="group_stalled"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: A consumer group commits no offsets while records wait.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#group_stalled

      - alert: OttlaGroupLosesRecords
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="group_loses_records"}) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: Records were deleted before a consumer group committed them.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#group_loses_records

      - alert: OttlaStreamsGroupNotReady
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="streams_group_not_ready"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: A Streams application runs no task, because its topics are missing or wrong.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#streams_group_not_ready

      - alert: OttlaGroupUnhealthy
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id=~"group_unstable|group_falling_behind"}) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: A consumer group keeps rebalancing or falling behind.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.id }}

      - alert: OttlaClientFailing
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="client_failing"}) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: A client keeps getting an error.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#client_failing

      - alert: OttlaWrongAddress
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="wrong_address"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: A broker advertises the address of another one.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#wrong_address

      - alert: OttlaTransactionStuck
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="transaction_stuck"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: An open transaction holds consumers back.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#transaction_stuck

      - alert: OttlaZoneWithoutBroker
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="zone_without_broker"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Clients name a zone that has no broker.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#zone_without_broker

      - alert: OttlaCrossZoneTraffic
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="cross_zone_traffic"}) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: Clients use the brokers of other zones, which costs money.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#cross_zone_traffic

      - alert: OttlaCertificateExpires
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id="certificate_expires"}) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: A certificate expires soon.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#certificate_expires

      - alert: OttlaRolloutUnfinished
        expr: max by (namespace, job, id) (ottla_findings{job=~".+", id=~"version_skew|settings_differ|authorization_differs"}) > 0
        for: 6h
        labels: {severity: ticket}
        annotations:
          summary: Nodes differ in their build or their settings.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#{{ $labels.id }}

      - alert: OttlaNotObserved
        expr: max by (namespace, job) (ottla_observer_active{job=~".+"}) == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: No controller reports findings, so most alerts cannot fire.
          runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#not_observed
