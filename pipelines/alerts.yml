# Prometheus alerting rules for the portal itself. Example scrape configuration:
#
#   scrape_configs:
#     - job_name: rollback-portal
#       authorization: {credentials_file: /etc/prometheus/portal-token}    # contains METRICS_TOKEN
#       static_configs: [{targets: ["portal.example:443"]}]
#       scheme: https
#
# With several web processes, scrape each one directly: see docs/administer/monitoring.md.
groups:
  - name: rollback-portal
    rules:
      - alert: PortalDown
        expr: up{job="rollback-portal"} == 0 or portal_database_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The rollback portal or its database is down.
          action: Run `doctor` on the portal's host. Use the printed playbooks until it is back.
      - alert: PortalHasNoWorker
        expr: portal_workers == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No workers are running. Approved rollbacks cannot start.
          action: Start a worker.
      - alert: RollbacksFrozenAfterFailover
        expr: max by (job) (portal_rollback_freezes{cause="restore"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Rollbacks are frozen because the database was restored or a standby was promoted.
          action: Compare recent runs with your providers, then lift the freeze. `doctor` lists the organisations.
      - alert: RollbacksCannotRun    # every blocker that has no alert of its own
        expr: max by (job, reason) (portal_blocker{reason!~"database_down|no_worker|restore_freeze|writes_failing"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Approved rollbacks cannot run: {{ $labels.reason }}."
          action: Run `doctor`, which names the cause and the remedy.
      - alert: DatabaseWritesFail
        expr: increase(portal_database_write_errors_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Requests cannot write to Postgres: {{ $labels.reason }}."
          action: Check the database server's disk, and that DATABASE_URL points to the primary.
      - alert: PortalReturnsErrors
        expr: increase(portal_http_server_errors_total[5m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: The portal is returning 5xx responses.
          action: Read the log of the web process.
      - alert: WorkerFailsSelfTest    # while other workers still run rollbacks
        expr: max by (job) (portal_workers - portal_healthy_workers and portal_healthy_workers > 0) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Some workers are alive but cannot run rollbacks.
          action: Run `doctor`, which names their machines.
      - alert: PeriodicTaskFailing
        expr: max by (job, task) (portal_periodic_task_failures) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The periodic task “{{ $labels.task }}” keeps failing.
          action: Run `doctor`, which names the failing item, and find its error in the worker's log.
      - alert: RunnerUnavailable
        expr: max by (job, organisation, runner, runner_id) (portal_runner_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Runner {{ $labels.runner }} of {{ $labels.organisation }} is offline or revoked. Its steps cannot run."
          action: Start the runner on its host, or select another runner for its connections.
      - alert: EnvironmentCannotRollBack
        expr: max by (job, organisation, service, environment) (portal_rollback_readiness{production="true", state="not_ready"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A rollback of {{ $labels.service }} {{ $labels.environment }} in {{ $labels.organisation }} is known to fail."
          action: Open the service's page, where each failing check links to its fix.
      - alert: RollbackFreezeIsOld    # a user's freeze is intended, but can be forgotten
        expr: max by (job) (portal_rollback_freezes{cause="user"}) > 0
        for: 1d
        labels: {severity: info}
        annotations:
          summary: Users have kept rollbacks frozen for more than a day.
          action: Check that the freeze is still needed.
      - alert: RollbackNeedsSomebody
        expr: portal_rollbacks{state=~"needs_operator|paused"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} rollbacks are waiting for an operator (state: {{ $labels.state }})."
          action: Review the rollbacks in the portal.
      - alert: RollbackDoesNotBegin
        expr: portal_rollbacks_oldest_seconds{state="queued"} > 300
        labels: {severity: critical}
        annotations:
          summary: An approved rollback has been queued for more than 5 minutes.
          action: Check for a freeze, another run in the same environment, or overloaded workers.
      - alert: ApprovalWaits
        expr: portal_approval_requests_oldest_seconds{kind="rollback.start"} > 900
        labels: {severity: warning}
        annotations:
          summary: A rollback has been awaiting approval for more than 15 minutes.
          action: Contact the pending approvers listed in the portal.
      - alert: MessagesDoNotLeave
        expr: portal_messages_oldest_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: Notifications are delayed by more than 5 minutes.
          action: Check the chat and email connections.
      - alert: ProbesAreLate
        expr: portal_probe_late_seconds > 120 or portal_probe_slowdown > 1.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Synthetic checks are behind schedule, so error rates are stale.
          action: Start another worker or increase the check interval.
      - alert: RecordIsNotWhole
        expr: portal_record_whole == 0 or portal_record_unanchored_seconds > 900
        labels: {severity: critical}
        annotations:
          summary: The audit log failed verification or is not anchored.
          action: Run `audit verify` and `doctor`.
      - alert: DiskIsFilling
        expr: portal_disk_free_bytes < 1e9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Less than 1 GB of disk space is free. Approvals fail when the disk is full.
          action: Free up space in the data directory.
      - alert: BackupIsOld
        expr: min by (job) (portal_backup_age_seconds) > 2 * 86400    # each machine reports only its own backups
        labels: {severity: warning}
        annotations:
          summary: The latest portal backup is more than 2 days old.
          action: Check the job that runs `backup`.
      - alert: NoBackupIsKnown    # remove this rule if Postgres and the keys are backed up by other means
        expr: max by (job) (portal_database_up) == 1 unless min by (job) (portal_backup_age_seconds)
        for: 2d
        labels: {severity: warning}
        annotations:
          summary: The portal has been running for 2 days with no recorded backup.
          action: Run `backup` and schedule it daily.
