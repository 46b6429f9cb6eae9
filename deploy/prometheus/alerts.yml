# Prometheus alert rules for Understudy clusters. docs/operate/monitoring.md explains the setup.
# The rules expect one scrape job per cluster, with a name that starts with "understudy".
groups:
  - name: understudy
    rules:
      - alert: UnderstudyClusterDown
        expr: |
          # A target that service discovery has lost has no `up` at all. A job without targets counts
          # for an hour, so that a retired cluster is forgotten, and for good if it was the last one.
          (max by (job) (last_over_time(up{job=~"understudy.*"}[1h])) unless max by (job) (up) == 1)
            or label_replace(absent_over_time(up{job=~"understudy.*"}[1h]), "job", "understudy", "", "")
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} responds."
          description: "Check the machines, the processes, the network and the service discovery."

      - alert: UnderstudyNodeDown
        expr: up{job=~"understudy.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond."
          description: "Start the node before another node fails."

      - alert: UnderstudyUnavailable
        expr: |
          # All nodes must agree, because a node that is cut off takes the cluster for unavailable.
          min by (job) (sum by (job, instance) (understudy_findings{level="unavailable"})) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A service of {{ $labels.job }} is unavailable."
          description: "The command `status` names the cause and the next step."

      - alert: UnderstudyFinding
        expr: max by (job, code) (understudy_findings{level=~"degraded|unavailable"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has the finding {{ $labels.code }}."
          description: "The command `status` names the nodes and the next step. See docs/reference/findings.md."

      - alert: UnderstudyNodeNotReady
        expr: understudy_service_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready to serve {{ $labels.service }}."
          description: "The response of /readyz gives the reason."

      - alert: UnderstudyRequestsUnanswered
        expr: |
          sum by (job, service) (rate(understudy_requests_total{outcome=~"unavailable|unknown|error"}[5m]))
            / sum by (job, service) (rate(understudy_requests_total[5m])) > 0.01
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "More than 1% of the requests to {{ $labels.service }} are not answered."
          description: "Open a node's admin address, which shows the cause."

      - alert: UnderstudyRequestsSlow
        expr: |
          histogram_quantile(0.99,
            sum by (job, service, le) (rate(understudy_request_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 latency of {{ $labels.service }} is above one second."
          description: "Compare the handler, commit and fsync times to find the slow stage."

      - alert: UnderstudyWritesLost
        expr: sum by (job, instance, service) (understudy_lost_writes{kind="acknowledged"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lists lost writes of {{ $labels.service }}."
          description: "Replay or discard the writes with the command `losses`. See docs/operate/recovery.md."

      - alert: UnderstudyFrequentElections
        expr: |
          sum by (job, service) (increase(understudy_elections_won_total[15m]))
            / clamp_min(sum by (job, service) (max_over_time(understudy_leader_partitions[15m])), 1) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The leaders of {{ $labels.service }} changed more than three times in 15 minutes."
          description: "Check the event-loop delay and the network, or choose a slower profile. See docs/reference/configuration.md."

      - alert: UnderstudyReplicationLag
        expr: max by (job, service, peer) (understudy_replication_lag_seconds) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} lags more than 10 seconds behind in {{ $labels.service }}."
          description: "Check that the peer is running, and check the peer's disk and network."

      - alert: UnderstudyDiskSlow
        expr: histogram_quantile(0.99, rate(understudy_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 fsync time of {{ $labels.instance }} is above 500 ms."
          description: "Look for other users of the disk, or replace the disk."

      - alert: UnderstudyEventLoopBlocked
        expr: rate(understudy_event_loop_delay_seconds_sum[5m]) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The event loop of {{ $labels.instance }} is late more than half of the time."
          description: "Look for `slow_handler` in the log, and check whether the process gets enough CPU time."

      - alert: UnderstudyActorsRestarting
        expr: sum by (job, instance) (increase(understudy_restarts_total[15m])) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Actors of {{ $labels.instance }} crash repeatedly."
          description: "The log records `child_restarts` give the reason."

      - alert: UnderstudyMemoryExhausted
        expr: understudy_memory_exhausted == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has reached its memory limit, and writes are rejected."
          description: "Delete data or raise `memory_max`. See docs/operate/sizing.md."

      - alert: UnderstudyMemoryLow
        expr: |
          # Writes stop at the limit minus the headroom of docs/reference/limits.md.
          understudy_memory_used_bytes / (understudy_memory_limit_bytes * 7 / 8 - 48 * 2^20 > 0) > 0.85
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 85% of the memory at which writes stop."
          description: "Delete data or raise `memory_max`. See docs/operate/sizing.md."

      - alert: UnderstudyDiskLow
        expr: understudy_disk_used_bytes / (understudy_disk_limit_bytes > 0) > 0.85
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is more than 85% full."
          description: "Free disk space. A node with a full disk rejects writes."

      - alert: UnderstudyDescriptorsLow
        expr: process_open_fds{job=~"understudy.*"} / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its file descriptors."
          description: "Raise the limit on open files, or close idle client connections."

      - alert: UnderstudyFilesRejected
        expr: understudy_certificate_files_rejected == 1 or understudy_users_file_rejected == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has invalid certificate files or an invalid users file."
          description: "The node uses the previous files, and would not start again. The log names the file."

      - alert: UnderstudyAuditLinesLost
        expr: increase(understudy_audit_lines_lost_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit lines."
          description: "Free the disk of audit_file, or read the standard output. The warning audit_line_lost has each line."

      - alert: UnderstudyKeysFull
        expr: max by (job) (understudy_findings{code="keys_full"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} refuses new writes with an idempotency key, for lack of memory."
          description: "The command `status` names the service and the node. Lower `idempotency_seconds`, or raise `memory_max`."

      # The first pause lasts only a minute, and nobody should miss the crash.
      - alert: UnderstudyHandlerCrashed
        expr: max by (job) (max_over_time(understudy_parked_handlers[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Code of the application has crashed a node."
          description: "The command `status` names the handler and the node, whose log has the stack. See docs/operate/troubleshooting.md."

      - alert: UnderstudyDeadLetters
        expr: max by (job, service) (understudy_dead_letters) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} has dead letters."
          description: "Replay or discard the failed messages. See docs/reference/entities.md."

      - alert: UnderstudyOutboxStalled
        expr: max by (job, service) (understudy_outbox_oldest_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.service }} have waited for more than five minutes."
          description: "The command `status` shows why the messages wait."

      - alert: UnderstudySeveralActiveNodes
        expr: sum by (job, group) (understudy_vip_active) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Several nodes hold the virtual address of {{ $labels.group }}."
          description: "Check the network between the nodes. See docs/reference/guard.md."

      - alert: UnderstudyNoStandby
        expr: sum by (job, group) (understudy_vip_standby_ready) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No standby could take over the virtual address of {{ $labels.group }}."
          description: "The command `status` shows why. Repair a standby before the active node fails."

      - alert: UnderstudyStandbyBlocked
        expr: |
          understudy_vip_standby_blocked{cause!="unheard_peer"} == 1
            and on (job, group) sum by (job, group) (understudy_vip_standby_ready) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not take over {{ $labels.group }}. The cause is: {{ $labels.cause }}."
          description: "The command `status` gives the details. See docs/reference/guard.md."

      - alert: UnderstudyWaitingForOperator
        expr: understudy_vip_standby_blocked{cause="unheard_peer"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not heard its peer since its start, and will not become active by itself."
          description: "Start the peer or repair the network. The command `status` says how to proceed if the peer is certainly off."

      - alert: UnderstudyHookFailing
        expr: |
          # A node that gives way stops retrying, so only the counter remembers its failures.
          understudy_vip_hook_failing == 1 or increase(understudy_vip_hook_failures_total[10m]) >= 3
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The hook {{ $labels.hook }} keeps failing on {{ $labels.instance }}."
          description: "The command `status` shows the error, and the node's log has the hook's output."

      - alert: UnderstudyLeaseFileFailing
        expr: understudy_vip_lease_file_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write the lease file of {{ $labels.group }}."
          description: "Free or repair the disk of the node's data directory."
