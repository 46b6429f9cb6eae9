# Unit tests for alerts.yml. Run them with: promtool test rules alerts_test.yml
# Each test checks that an alert is silent at first, and fires later. The samples are one minute apart.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: 'up{job="understudy",instance="a:8101"}'
        values: 1x4 0x20
      - series: 'up{job="understudy",instance="b:8101"}'
        values: 0x25
    alert_rule_test:
      - {eval_time: 4m, alertname: UnderstudyClusterDown}
      - eval_time: 7m
        alertname: UnderstudyClusterDown
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy}
            exp_annotations:
              summary: "No node of understudy responds."
              description: "Check the machines, the processes, the network and the service discovery."

  # Service discovery replaces the target of one cluster, and later loses the targets of both.
  - interval: 1m
    input_series:
      - series: 'up{job="understudy-shop",instance="a:8101"}'
        values: 1x4 stale
      - series: 'up{job="understudy-chat",instance="b:8101"}'
        values: 1x1 stale
      - series: 'up{job="understudy-chat",instance="c:8101"}'
        values: _ _ 1x80 stale
    alert_rule_test:
      - {eval_time: 4m, alertname: UnderstudyClusterDown}
      - eval_time: 7m
        alertname: UnderstudyClusterDown
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy-shop}
            exp_annotations:
              summary: "No node of understudy-shop responds."
              description: "Check the machines, the processes, the network and the service discovery."
      - {eval_time: 70m, alertname: UnderstudyClusterDown}
      - eval_time: 3h
        alertname: UnderstudyClusterDown
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy}
            exp_annotations:
              summary: "No node of understudy responds."
              description: "Check the machines, the processes, the network and the service discovery."

  - interval: 1m
    input_series:
      - series: 'up{job="understudy",instance="a:8101"}'
        values: 1 0 1 1 0x20
      - series: 'up{job="understudy",instance="b:8101"}'
        values: 1x25
    alert_rule_test:
      - {eval_time: 2m, alertname: UnderstudyNodeDown}
      - eval_time: 7m
        alertname: UnderstudyNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "a:8101"}
            exp_annotations:
              summary: "a:8101 does not respond."
              description: "Start the node before another node fails."

  - interval: 1m
    input_series:
      - series: 'understudy_findings{job="understudy",instance="a:8101",code="no_quorum",level="unavailable"}'
        values: 1x25
      - series: 'understudy_findings{job="understudy",instance="b:8101",code="no_leader",level="unavailable"}'
        values: 0x4 1 1 0x20
      - series: 'understudy_findings{job="understudy",instance="b:8101",code="moves_paused",level="healthy"}'
        values: 1x25
    alert_rule_test:
      - {eval_time: 4m, alertname: UnderstudyUnavailable}
      - {eval_time: 4m, alertname: UnderstudyFinding}
      - eval_time: 6m
        alertname: UnderstudyUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy}
            exp_annotations:
              summary: "A service of understudy is unavailable."
              description: "The command `status` names the cause and the next step."
      - eval_time: 12m
        alertname: UnderstudyFinding
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, code: no_quorum}
            exp_annotations:
              summary: "understudy has the finding no_quorum."
              description: "The command `status` names the nodes and the next step. See docs/reference/findings.md."

  - interval: 1m
    input_series:
      - series: 'understudy_service_ready{job="understudy",instance="a:8101",service="kv"}'
        values: 0x25
    alert_rule_test:
      - {eval_time: 9m, alertname: UnderstudyNodeNotReady}
      - eval_time: 11m
        alertname: UnderstudyNodeNotReady
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "a:8101", service: kv}
            exp_annotations:
              summary: "a:8101 is not ready to serve kv."
              description: "The response of /readyz gives the reason."

  - interval: 1m
    input_series:
      - series: 'understudy_requests_total{job="understudy",instance="a:8101",service="kv",type="set",outcome="done"}'
        values: 0+600x25
      - series: 'understudy_requests_total{job="understudy",instance="a:8101",service="kv",type="set",outcome="rejected"}'
        values: 0+300x25
      - series: 'understudy_requests_total{job="understudy",instance="a:8101",service="kv",type="set",outcome="unavailable"}'
        values: 0+3x25
      - series: 'understudy_requests_total{job="understudy",instance="a:8101",service="kv",type="set",outcome="unknown"}'
        values: 0x10 12+12x14
    alert_rule_test:
      - {eval_time: 10m, alertname: UnderstudyRequestsUnanswered}
      - eval_time: 20m
        alertname: UnderstudyRequestsUnanswered
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy, service: kv}
            exp_annotations:
              summary: "More than 1% of the requests to kv are not answered."
              description: "Open a node's admin address, which shows the cause."

  - interval: 1m
    input_series:
      - series: 'understudy_request_duration_seconds_bucket{job="understudy",instance="a:8101",service="kv",le="1"}'
        values: 0+600x10 6500+500x20
      - series: 'understudy_request_duration_seconds_bucket{job="understudy",instance="a:8101",service="kv",le="2.5"}'
        values: 0+600x31
      - series: 'understudy_request_duration_seconds_bucket{job="understudy",instance="a:8101",service="kv",le="+Inf"}'
        values: 0+600x31
    alert_rule_test:
      - {eval_time: 15m, alertname: UnderstudyRequestsSlow}
      - eval_time: 25m
        alertname: UnderstudyRequestsSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, service: kv}
            exp_annotations:
              summary: "The p99 latency of kv is above one second."
              description: "Compare the handler, commit and fsync times to find the slow stage."

  - interval: 1m
    input_series:
      - series: 'understudy_lost_writes{job="understudy",instance="a:8101",service="kv",kind="acknowledged"}'
        values: 0x4 2x20
      - series: 'understudy_lost_writes{job="understudy",instance="a:8101",service="kv",kind="unacknowledged"}'
        values: 9x25
    alert_rule_test:
      - {eval_time: 4m, alertname: UnderstudyWritesLost}
      - eval_time: 7m
        alertname: UnderstudyWritesLost
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy, instance: "a:8101", service: kv}
            exp_annotations:
              summary: "a:8101 lists lost writes of kv."
              description: "Replay or discard the writes with the command `losses`. See docs/operate/recovery.md."

  - interval: 1m
    input_series:
      - series: 'understudy_elections_won_total{job="understudy",instance="a:8101",service="kv"}'
        values: 0 1000x9 2000+1000x14
      - series: 'understudy_leader_partitions{job="understudy",instance="a:8101",service="kv"}'
        values: 1000x25
    alert_rule_test:
      - {eval_time: 9m, alertname: UnderstudyFrequentElections}
      - eval_time: 15m
        alertname: UnderstudyFrequentElections
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, service: kv}
            exp_annotations:
              summary: "The leaders of kv changed more than three times in 15 minutes."
              description: "Check the event-loop delay and the network, or choose a slower profile. See docs/reference/configuration.md."

  - interval: 1m
    input_series:
      - series: 'understudy_replication_lag_seconds{job="understudy",instance="a:8101",service="kv",peer="c"}'
        values: 0 30 30 0 0 30+60x20
    alert_rule_test:
      - {eval_time: 7m, alertname: UnderstudyReplicationLag}
      - eval_time: 11m
        alertname: UnderstudyReplicationLag
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, service: kv, peer: c}
            exp_annotations:
              summary: "c lags more than 10 seconds behind in kv."
              description: "Check that the peer is running, and check the peer's disk and network."

  - interval: 1m
    input_series:
      - series: 'understudy_fsync_duration_seconds_bucket{job="understudy",instance="a:8101",le="0.5"}'
        values: 0+600x10 6500+500x20
      - series: 'understudy_fsync_duration_seconds_bucket{job="understudy",instance="a:8101",le="1"}'
        values: 0+600x31
      - series: 'understudy_fsync_duration_seconds_bucket{job="understudy",instance="a:8101",le="+Inf"}'
        values: 0+600x31
    alert_rule_test:
      - {eval_time: 15m, alertname: UnderstudyDiskSlow}
      - eval_time: 25m
        alertname: UnderstudyDiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "a:8101"}
            exp_annotations:
              summary: "The p99 fsync time of a:8101 is above 500 ms."
              description: "Look for other users of the disk, or replace the disk."

  - interval: 1m
    input_series:
      - series: 'understudy_event_loop_delay_seconds_sum{job="understudy",instance="a:8101"}'
        values: 0+2x10 65+45x14
    alert_rule_test:
      - {eval_time: 12m, alertname: UnderstudyEventLoopBlocked}
      - eval_time: 22m
        alertname: UnderstudyEventLoopBlocked
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "a:8101"}
            exp_annotations:
              summary: "The event loop of a:8101 is late more than half of the time."
              description: "Look for `slow_handler` in the log, and check whether the process gets enough CPU time."

  - interval: 1m
    input_series:
      - series: 'understudy_restarts_total{job="understudy",instance="a:8101",supervisor="serving",child="admin"}'
        values: 0 1x9 2+1x14
    alert_rule_test:
      - {eval_time: 9m, alertname: UnderstudyActorsRestarting}
      - eval_time: 16m
        alertname: UnderstudyActorsRestarting
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "a:8101"}
            exp_annotations:
              summary: "Actors of a:8101 crash repeatedly."
              description: "The log records `child_restarts` give the reason."

  - interval: 1m
    input_series:
      - series: 'understudy_memory_exhausted{job="understudy",instance="a:8101"}'
        values: 0x4 1x20
    alert_rule_test:
      - {eval_time: 4m, alertname: UnderstudyMemoryExhausted}
      - eval_time: 7m
        alertname: UnderstudyMemoryExhausted
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy, instance: "a:8101"}
            exp_annotations:
              summary: "a:8101 has reached its memory limit, and writes are rejected."
              description: "Delete data or raise `memory_max`. See docs/operate/sizing.md."

  - interval: 1m
    input_series:
      - series: 'understudy_memory_used_bytes{job="understudy",instance="a:8101"}'
        values: 140000000x4 160000000x20
      - series: 'understudy_memory_limit_bytes{job="understudy",instance="a:8101"}'
        values: 268435456x25
      - series: 'understudy_memory_used_bytes{job="understudy",instance="b:8101"}'
        values: 70x25
      - series: 'understudy_memory_limit_bytes{job="understudy",instance="b:8101"}'
        values: 0x25
    alert_rule_test:
      - {eval_time: 14m, alertname: UnderstudyMemoryLow}
      - eval_time: 16m
        alertname: UnderstudyMemoryLow
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "a:8101"}
            exp_annotations:
              summary: "a:8101 uses more than 85% of the memory at which writes stop."
              description: "Delete data or raise `memory_max`. See docs/operate/sizing.md."

  - interval: 1m
    input_series:
      - series: 'understudy_disk_used_bytes{job="understudy",instance="a:8101"}'
        values: 70x4 90x20
      - series: 'understudy_disk_limit_bytes{job="understudy",instance="a:8101"}'
        values: 100x25
    alert_rule_test:
      - {eval_time: 14m, alertname: UnderstudyDiskLow}
      - eval_time: 16m
        alertname: UnderstudyDiskLow
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "a:8101"}
            exp_annotations:
              summary: "The disk of a:8101 is more than 85% full."
              description: "Free disk space. A node with a full disk rejects writes."

  - interval: 1m
    input_series:
      - series: 'process_open_fds{job="understudy",instance="a:8101"}'
        values: 100x4 900x20
      - series: 'process_max_fds{job="understudy",instance="a:8101"}'
        values: 1024x25
    alert_rule_test:
      - {eval_time: 9m, alertname: UnderstudyDescriptorsLow}
      - eval_time: 11m
        alertname: UnderstudyDescriptorsLow
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "a:8101"}
            exp_annotations:
              summary: "a:8101 uses more than 80% of its file descriptors."
              description: "Raise the limit on open files, or close idle client connections."

  - interval: 1m
    input_series:
      - series: 'understudy_certificate_files_rejected{job="understudy",instance="a:8101"}'
        values: 0x25
      - series: 'understudy_users_file_rejected{job="understudy",instance="a:8101"}'
        values: 0x4 1x20
    alert_rule_test:
      - {eval_time: 9m, alertname: UnderstudyFilesRejected}
      - eval_time: 11m
        alertname: UnderstudyFilesRejected
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "a:8101"}
            exp_annotations:
              summary: "a:8101 has invalid certificate files or an invalid users file."
              description: "The node uses the previous files, and would not start again. The log names the file."

  - interval: 1m
    input_series:
      - series: 'understudy_audit_lines_lost_total{job="understudy",instance="a:8101"}'
        values: 0x4 1x20
    alert_rule_test:
      - {eval_time: 4m, alertname: UnderstudyAuditLinesLost}
      - eval_time: 6m
        alertname: UnderstudyAuditLinesLost
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "a:8101"}
            exp_annotations:
              summary: "a:8101 cannot write its audit lines."
              description: "Free the disk of audit_file, or read the standard output. The warning audit_line_lost has each line."

  - interval: 1m
    input_series:
      - series: 'understudy_parked_handlers{job="understudy",instance="a:8101"}'
        values: 0x4 1 0x20
    alert_rule_test:
      - {eval_time: 4m, alertname: UnderstudyHandlerCrashed}
      - eval_time: 8m
        alertname: UnderstudyHandlerCrashed
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy}
            exp_annotations:
              summary: "Code of the application has crashed a node."
              description: "The command `status` names the handler and the node, whose log has the stack. See docs/operate/troubleshooting.md."
      - {eval_time: 20m, alertname: UnderstudyHandlerCrashed}

  - interval: 1m
    input_series:
      - series: 'understudy_dead_letters{job="understudy",instance="a:8101",service="kv"}'
        values: 0x4 1x20
    alert_rule_test:
      - {eval_time: 9m, alertname: UnderstudyDeadLetters}
      - eval_time: 11m
        alertname: UnderstudyDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, service: kv}
            exp_annotations:
              summary: "kv has dead letters."
              description: "Replay or discard the failed messages. See docs/reference/entities.md."

  - interval: 1m
    input_series:
      - series: 'understudy_outbox_oldest_seconds{job="understudy",instance="a:8101",service="kv"}'
        values: 0+60x25
    alert_rule_test:
      - {eval_time: 5m, alertname: UnderstudyOutboxStalled}
      - eval_time: 8m
        alertname: UnderstudyOutboxStalled
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, service: kv}
            exp_annotations:
              summary: "Messages of kv have waited for more than five minutes."
              description: "The command `status` shows why the messages wait."

  - interval: 1m
    input_series:
      - series: 'understudy_vip_active{job="understudy",instance="a:8101",group="web"}'
        values: 1x25
      - series: 'understudy_vip_active{job="understudy",instance="b:8101",group="web"}'
        values: 0x4 1x20
    alert_rule_test:
      - {eval_time: 4m, alertname: UnderstudySeveralActiveNodes}
      - eval_time: 7m
        alertname: UnderstudySeveralActiveNodes
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy, group: web}
            exp_annotations:
              summary: "Several nodes hold the virtual address of web."
              description: "Check the network between the nodes. See docs/reference/guard.md."

  # Node b's check fails while node c is still ready. Then node c dies.
  - interval: 1m
    input_series:
      - series: 'understudy_vip_standby_ready{job="understudy",instance="a:8101",group="web"}'
        values: 0x30
      - series: 'understudy_vip_standby_ready{job="understudy",instance="b:8101",group="web"}'
        values: 1 0x29
      - series: 'understudy_vip_standby_ready{job="understudy",instance="c:8101",group="web"}'
        values: 1x9 stale
      - series: 'understudy_vip_standby_blocked{job="understudy",instance="b:8101",group="web",cause="check"}'
        values: 0 1x29
      - series: 'understudy_vip_standby_blocked{job="understudy",instance="b:8101",group="web",cause="link"}'
        values: 0x30
    alert_rule_test:
      - {eval_time: 9m, alertname: UnderstudyNoStandby}
      - {eval_time: 9m, alertname: UnderstudyStandbyBlocked}
      - {eval_time: 16m, alertname: UnderstudyWaitingForOperator}
      - eval_time: 16m
        alertname: UnderstudyNoStandby
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, group: web}
            exp_annotations:
              summary: "No standby could take over the virtual address of web."
              description: "The command `status` shows why. Repair a standby before the active node fails."
      - eval_time: 16m
        alertname: UnderstudyStandbyBlocked
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "b:8101", group: web, cause: check}
            exp_annotations:
              summary: "b:8101 could not take over web. The cause is: check."
              description: "The command `status` gives the details. See docs/reference/guard.md."

  - interval: 1m
    input_series:
      - series: 'understudy_vip_standby_blocked{job="understudy",instance="a:8101",group="web",cause="unheard_peer"}'
        values: 0x4 1x20
      - series: 'understudy_vip_hook_failing{job="understudy",instance="b:8101",group="web",hook="active"}'
        values: 0 1 0 0 0 1x20
      - series: 'understudy_vip_lease_file_failing{job="understudy",instance="b:8101",group="web"}'
        values: 0x4 1x20
    alert_rule_test:
      - {eval_time: 4m, alertname: UnderstudyWaitingForOperator}
      - {eval_time: 1m, alertname: UnderstudyHookFailing}
      - {eval_time: 7m, alertname: UnderstudyLeaseFileFailing}
      - eval_time: 7m
        alertname: UnderstudyWaitingForOperator
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy, instance: "a:8101", group: web, cause: unheard_peer}
            exp_annotations:
              summary: "a:8101 has not heard its peer since its start, and will not become active by itself."
              description: "Start the peer or repair the network. The command `status` says how to proceed if the peer is certainly off."
      - eval_time: 7m
        alertname: UnderstudyHookFailing
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy, instance: "b:8101", group: web, hook: active}
            exp_annotations:
              summary: "The hook active keeps failing on b:8101."
              description: "The command `status` shows the error, and the node's log has the hook's output."
      - eval_time: 11m
        alertname: UnderstudyLeaseFileFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy, instance: "b:8101", group: web}
            exp_annotations:
              summary: "b:8101 cannot write the lease file of web."
              description: "Free or repair the disk of the node's data directory."

  # The hook of node a fails three times between two scrapes, and node a gives way. The fence of node b fails once.
  - interval: 1m
    input_series:
      - series: 'understudy_vip_hook_failures_total{job="understudy",instance="a:8101",group="web",hook="active"}'
        values: 0x14 3x20
      - series: 'understudy_vip_hook_failures_total{job="understudy",instance="b:8101",group="web",hook="fence"}'
        values: 0x14 1x20
    alert_rule_test:
      - {eval_time: 14m, alertname: UnderstudyHookFailing}
      - eval_time: 17m
        alertname: UnderstudyHookFailing
        exp_alerts:
          - exp_labels: {severity: critical, job: understudy, instance: "a:8101", group: web, hook: active}
            exp_annotations:
              summary: "The hook active keeps failing on a:8101."
              description: "The command `status` shows the error, and the node's log has the hook's output."

  - interval: 1m
    input_series:
      - series: 'understudy_findings{job="understudy",instance="a:8101",code="keys_full",level="degraded"}'
        values: 0x4 1x20
    alert_rule_test:
      - {eval_time: 9m, alertname: UnderstudyKeysFull}
      - eval_time: 11m
        alertname: UnderstudyKeysFull
        exp_alerts:
          - exp_labels: {severity: warning, job: understudy}
            exp_annotations:
              summary: "understudy refuses new writes with an idempotency key, for lack of memory."
              description: "The command `status` names the service and the node. Lower `idempotency_seconds`, or raise `memory_max`."
