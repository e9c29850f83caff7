# `promtool test rules`. Each fault begins in minute 10: its alert is silent a minute before its time, and then fires.
rule_files: [../../deploy/monitoring/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'ottla_produce_batches_total{job="a", outcome="stored"}', values: 0+1000x99}
      - {series: 'ottla_produce_batches_total{job="a", outcome="not_stored"}', values: 0+1x9 500+500x90}
    alert_rule_test:
      - {alertname: OttlaProduceErrors, eval_time: 11m}
      - alertname: OttlaProduceErrors
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: a, severity: page}
            exp_annotations:
              summary: Writes fail 14 times as often as an availability of 99.9 % allows.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#produce_errors

  - interval: 1m
    input_series:
      - {series: 'ottla_produce_ack_seconds_bucket{job="a", le="2.5"}', values: 0+100x9 950+50x90}
      - {series: 'ottla_produce_ack_seconds_bucket{job="a", le="5"}', values: 0+100x99}
      - {series: 'ottla_produce_ack_seconds_bucket{job="a", le="+Inf"}', values: 0+100x99}
    alert_rule_test:
      - {alertname: OttlaProduceSlow, eval_time: 19m}
      - alertname: OttlaProduceSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: a, severity: page}
            exp_annotations:
              summary: More than 1 % of all writes take longer than 2.5 s.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#produce_slow

  - interval: 1m
    input_series:
      - {series: 'ottla_fetch_partition_errors_total{job="a", reason="offset_out_of_range"}', values: 0+5x99}
      - {series: 'ottla_fetch_partition_errors_total{job="a", reason="storage"}', values: 0x9 5+5x90}
    alert_rule_test:
      - {alertname: OttlaFetchErrors, eval_time: 14m}
      - alertname: OttlaFetchErrors
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: page}
            exp_annotations:
              summary: Consumers cannot read some partitions.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#fetch_errors

  - interval: 1m
    input_series:
      - {series: 'ottla_canary_consecutive_failures{job="a"}', values: 1x9 2+1x90}
    alert_rule_test:
      - {alertname: OttlaCanaryFailing, eval_time: 11m}
      - alertname: OttlaCanaryFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: a, severity: page}
            exp_annotations:
              summary: A broker cannot write and read a record of its own.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#canary_failing

  - interval: 1m
    input_series:
      - {series: 'ottla_raft_is_leader{job="a"}', values: 1x99}
      - {series: 'ottla_fault_active{job="a", kind="no_leader"}', values: 0x9 1x90}
      - {series: 'ottla_raft_is_leader{job="b"}', values: 1x99}
    alert_rule_test:
      - {alertname: OttlaNoLeader, eval_time: 10m}
      - alertname: OttlaNoLeader
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: a, severity: page}
            exp_annotations:
              summary: No controller leads, so no client can write.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#no_quorum

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="no_broker"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaNoBroker, eval_time: 10m}
      - alertname: OttlaNoBroker
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: a, severity: page, id: no_broker}
            exp_annotations:
              summary: No broker serves clients.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#no_broker

  - interval: 1m
    input_series:
      - {series: 'ottla_build_info{job="a"}', values: 1x9 stale}
    alert_rule_test:
      - {alertname: OttlaDown, eval_time: 11m}
      - alertname: OttlaDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: a, severity: page}
            exp_annotations:
              summary: No node of the cluster answers its scrapes.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#no_answer

  - interval: 1m
    input_series:
      - {series: 'ottla_group_lag_seconds{job="a", group="slow"}', values: 310+60x99}
      - {series: 'ottla_group_lag_seconds{job="a", group="retired"}', values: 9000+60x99}
      - {series: 'ottla_group_lag_seconds{job="a", group="catching-up"}', values: 9000-60x99}
      - {series: 'kafka_consumergroup_members{job="a", consumergroup="slow"}', values: 1x99}
      - {series: 'kafka_consumergroup_members{job="a", consumergroup="retired"}', values: 0x99}
      - {series: 'kafka_consumergroup_members{job="a", consumergroup="catching-up"}', values: 1x99}
    alert_rule_test:
      - {alertname: OttlaConsumerLagging, eval_time: 24m}
      - alertname: OttlaConsumerLagging
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: a, severity: page, group: slow}
            exp_annotations:
              summary: A running group is more than 15 minutes behind, and loses ground.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#consumer_lagging

  - interval: 1m
    input_series:
      - {series: 'ottla_fault_active{job="a", kind="store_unreachable"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaStoreUnreachable, eval_time: 11m}
      - alertname: OttlaStoreUnreachable
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, kind: store_unreachable}
            exp_annotations:
              summary: Nodes do not reach the object store.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#store_unreachable

  - interval: 1m
    input_series:
      - {series: 'ottla_fault_active{job="a", kind="store_denied"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaStoreDenied, eval_time: 11m}
      - alertname: OttlaStoreDenied
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, kind: store_denied}
            exp_annotations:
              summary: The object store refuses the credentials of nodes.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#store_denied

  - interval: 1m
    input_series:
      - {series: 'ottla_fault_active{job="a", kind="store_full"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaStoreFull, eval_time: 11m}
      - alertname: OttlaStoreFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, kind: store_full}
            exp_annotations:
              summary: The object store is full.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#store_full

  - interval: 1m
    input_series:
      - {series: 'ottla_fault_active{job="a", kind="store_slow"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaStoreSlow, eval_time: 14m}
      - alertname: OttlaStoreSlow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, kind: store_slow}
            exp_annotations:
              summary: The object store is slow.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#store_slow

  - interval: 1m
    input_series:
      - {series: 'ottla_fault_active{job="a", kind="missing_objects"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaObjectsMissing, eval_time: 10m}
      - alertname: OttlaObjectsMissing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, kind: missing_objects}
            exp_annotations:
              summary: Objects with live records are missing from the bucket.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#missing_objects

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="staged_records_lost"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaStagedRecordsLost, eval_time: 10m}
      - alertname: OttlaStagedRecordsLost
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: staged_records_lost}
            exp_annotations:
              summary: Acknowledged records were in no controller's journal.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#staged_records_lost

  - interval: 1m
    input_series:
      - {series: 'ottla_fault_active{job="a", kind="archive_behind"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaBucketUnsafe, eval_time: 14m}
      - alertname: OttlaBucketUnsafe
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, kind: archive_behind}
            exp_annotations:
              summary: The bucket does not follow the cluster's history.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#archive_behind

  - interval: 1m
    input_series:
      - {series: 'ottla_fault_active{job="a", kind="no_session"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaNodeCutOff, eval_time: 14m}
      - alertname: OttlaNodeCutOff
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, kind: no_session}
            exp_annotations:
              summary: A node lacks the controllers, the store or a peer.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#no_session

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="controller_silent"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaControllerDown, eval_time: 19m}
      - alertname: OttlaControllerDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: controller_silent}
            exp_annotations:
              summary: A controller does not answer.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#controller_silent

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="controller_behind"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaQuorumWeak, eval_time: 24m}
      - alertname: OttlaQuorumWeak
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: controller_behind}
            exp_annotations:
              summary: A controller does not do its part.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#controller_behind

  - interval: 1m
    input_series:
      - {series: 'ottla_raft_term{job="a"}', values: 1x3 2+1x90}
    alert_rule_test:
      - {alertname: OttlaLeaderFlapping, eval_time: 14m}
      - alertname: OttlaLeaderFlapping
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket}
            exp_annotations:
              summary: The controllers keep electing leaders.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#leader_flapping

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="disk_nearly_full"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaDiskNearlyFull, eval_time: 11m}
      - alertname: OttlaDiskNearlyFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: disk_nearly_full}
            exp_annotations:
              summary: A controller's disk is nearly full.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#disk_nearly_full

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="broker_vanished"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaNodeDown, eval_time: 19m}
      - alertname: OttlaNodeDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: broker_vanished}
            exp_annotations:
              summary: A broker or compactor does not answer.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#broker_vanished

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="merges_behind"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaMergesBehind, eval_time: 24m}
      - alertname: OttlaMergesBehind
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: merges_behind}
            exp_annotations:
              summary: Merges do not keep up.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#merges_behind

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="moves_behind"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaMovesBehind, eval_time: 11m}
      - alertname: OttlaMovesBehind
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: moves_behind}
            exp_annotations:
              summary: Inline records and markers do not reach objects.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#moves_behind

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="purge_overdue"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaPurgeOverdue, eval_time: 14m}
      - alertname: OttlaPurgeOverdue
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: purge_overdue}
            exp_annotations:
              summary: Deleted records may remain in the bucket beyond their deadline.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#purge_overdue

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="link_topic_stopped"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaLinkFailing, eval_time: 14m}
      - alertname: OttlaLinkFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: link_topic_stopped}
            exp_annotations:
              summary: Mirrored topics do not follow their source.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#link_topic_stopped

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="iceberg_failing"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaTableBehind, eval_time: 24m}
      - alertname: OttlaTableBehind
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: iceberg_failing}
            exp_annotations:
              summary: Iceberg tables do not follow their topics.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#iceberg_failing

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="job_stalled"}', values: 0x9 1x90}
      - {series: 'ottla_findings{job="a", id="job_lost_records"}', values: 0x9 1x90}
      - {series: 'ottla_findings{job="a", id="job_rejected_records"}', values: 1x99}
    alert_rule_test:
      - {alertname: OttlaJobFailing, eval_time: 14m}
      - alertname: OttlaJobFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: job_stalled}
            exp_annotations:
              summary: A background job fails, makes no progress, or rejects most of its records.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#job_stalled
      - {alertname: OttlaJobLostRecords, eval_time: 10m}
      - alertname: OttlaJobLostRecords
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: job_lost_records}
            exp_annotations:
              summary: A background job has lost records, and nobody has acknowledged that.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#job_lost_records

  - interval: 1m
    input_series:
      - {series: 'ottla_link_lag_seconds{job="a", link="east"}', values: 1x9 400x90}
      - {series: 'ottla_link_paused{job="a", link="east"}', values: 0x99}
      - {series: 'ottla_link_lag_seconds{job="a", link="paused"}', values: 400x99}
      - {series: 'ottla_link_paused{job="a", link="paused"}', values: 1x99}
    alert_rule_test:
      - {alertname: OttlaLinkLagging, eval_time: 24m}
      - alertname: OttlaLinkLagging
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, link: east}
            exp_annotations:
              summary: A link is more than five minutes behind its source.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#link_lagging

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="metadata_memory"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaMetadataMemory, eval_time: 11m}
      - alertname: OttlaMetadataMemory
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: metadata_memory}
            exp_annotations:
              summary: The metadata nears its memory limit, which slows producers.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#metadata_memory

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="table_nearly_full"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaTableNearlyFull, eval_time: 24m}
      - alertname: OttlaTableNearlyFull
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: table_nearly_full}
            exp_annotations:
              summary: A table of the cluster's state nears its bound.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#table_nearly_full

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="metadata_share_full"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaMetadataShareFull, eval_time: 24m}
      - alertname: OttlaMetadataShareFull
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: metadata_share_full}
            exp_annotations:
              summary: The namespace default nears its share of the metadata, or exceeds it.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#metadata_share_full

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="no_compactor"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaStorageNeglected, eval_time: 39m}
      - alertname: OttlaStorageNeglected
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: no_compactor}
            exp_annotations:
              summary: Objects are not merged, deleted or read as they should be.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#no_compactor

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="group_stalled"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaGroupStalled, eval_time: 14m}
      - alertname: OttlaGroupStalled
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: group_stalled}
            exp_annotations:
              summary: A consumer group commits no offsets while records wait.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#group_stalled

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="group_loses_records"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaGroupLosesRecords, eval_time: 11m}
      - alertname: OttlaGroupLosesRecords
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: group_loses_records}
            exp_annotations:
              summary: Records were deleted before a consumer group committed them.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#group_loses_records

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="streams_group_not_ready"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaStreamsGroupNotReady, eval_time: 14m}
      - alertname: OttlaStreamsGroupNotReady
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: streams_group_not_ready}
            exp_annotations:
              summary: A Streams application runs no task, because its topics are missing or wrong.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#streams_group_not_ready

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="group_unstable"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaGroupUnhealthy, eval_time: 39m}
      - alertname: OttlaGroupUnhealthy
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: group_unstable}
            exp_annotations:
              summary: A consumer group keeps rebalancing or falling behind.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#group_unstable

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="client_failing"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaClientFailing, eval_time: 39m}
      - alertname: OttlaClientFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: client_failing}
            exp_annotations:
              summary: A client keeps getting an error.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#client_failing

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="wrong_address"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaWrongAddress, eval_time: 14m}
      - alertname: OttlaWrongAddress
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: wrong_address}
            exp_annotations:
              summary: A broker advertises the address of another one.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#wrong_address

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="transaction_stuck"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaTransactionStuck, eval_time: 14m}
      - alertname: OttlaTransactionStuck
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: transaction_stuck}
            exp_annotations:
              summary: An open transaction holds consumers back.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#transaction_stuck

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="zone_without_broker"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaZoneWithoutBroker, eval_time: 24m}
      - alertname: OttlaZoneWithoutBroker
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: zone_without_broker}
            exp_annotations:
              summary: Clients name a zone that has no broker.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#zone_without_broker

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="cross_zone_traffic"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaCrossZoneTraffic, eval_time: 69m}
      - alertname: OttlaCrossZoneTraffic
        eval_time: 70m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: cross_zone_traffic}
            exp_annotations:
              summary: Clients use the brokers of other zones, which costs money.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#cross_zone_traffic

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="certificate_expires"}', values: 0x9 1x90}
    alert_rule_test:
      - {alertname: OttlaCertificateExpires, eval_time: 19m}
      - alertname: OttlaCertificateExpires
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: certificate_expires}
            exp_annotations:
              summary: A certificate expires soon.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#certificate_expires

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="version_skew"}', values: 0x9 1x400}
    alert_rule_test:
      - {alertname: OttlaRolloutUnfinished, eval_time: 369m}
      - alertname: OttlaRolloutUnfinished
        eval_time: 370m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: version_skew}
            exp_annotations:
              summary: Nodes differ in their build or their settings.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#version_skew

  - interval: 1m
    input_series:
      - {series: 'ottla_observer_active{job="a"}', values: 1x9 0x90}
    alert_rule_test:
      - {alertname: OttlaNotObserved, eval_time: 24m}
      - alertname: OttlaNotObserved
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket}
            exp_annotations:
              summary: No controller reports findings, so most alerts cannot fire.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#not_observed

  - interval: 1m
    input_series:
      - {series: 'ottla_findings{job="a", id="stage_without_workers"}', values: 0x9 1x90}
      - {series: 'ottla_findings{job="a", id="pipeline_instances_failed"}', values: 1x99}
    alert_rule_test:
      - {alertname: OttlaPipelineStalled, eval_time: 19m}
      - alertname: OttlaPipelineStalled
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: a, severity: ticket, id: stage_without_workers}
            exp_annotations:
              summary: A pipeline fails or has a stage that is blocked or has no workers, or it or a step input loses records.
              runbook_url: https://github.com/ottla/ottla/blob/main/docs/operations/runbooks.md#stage_without_workers
