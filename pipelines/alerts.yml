# Prometheus alerting rules for the portal itself. Example scrape configuration:
#
#   scrape_configs:
#     - job_name: rollback-portal
#       authorization: {credentials_file: /etc/prometheus/portal-token}    # contains METRICS_TOKEN
#       static_configs: [{targets: ["portal.example:443"]}]
#       scheme: https
groups:
  - name: rollback-portal
    rules:
      - alert: PortalDown
        expr: up{job="rollback-portal"} == 0 or portal_database_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The rollback portal or its database does not answer.
          action: Have the printed playbooks at hand, and run `doctor` on its host.
      - alert: PortalHasNoWorker
        expr: portal_workers == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No worker is alive. An approved rollback waits.
          action: Start a worker.
      - alert: RollbackNeedsSomebody
        expr: portal_rollbacks{state=~"needs_operator|paused"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} rollbacks are {{ $labels.state }} and wait for a person."
          action: Open the portal and decide.
      - alert: RollbackDoesNotBegin
        expr: portal_rollbacks_oldest_seconds{state="queued"} > 300
        labels: {severity: critical}
        annotations:
          summary: An approved rollback has not begun for five minutes.
          action: Look for a freeze, another run in the same environment, or workers without time.
      - alert: ApprovalWaits
        expr: portal_approval_requests_oldest_seconds{kind="rollback.start"} > 900
        labels: {severity: warning}
        annotations:
          summary: A rollback has waited for approval for a quarter of an hour.
          action: Call those who are missing; the portal lists them.
      - alert: MessagesDoNotLeave
        expr: portal_messages_oldest_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: Messages of the portal have been waiting for five minutes.
          action: Look at the connections of chat and mail.
      - alert: ProbesAreLate
        expr: portal_probe_late_seconds > 120 or portal_probe_slowdown > 1.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The outside probe is behind, so what pages say of errors is old.
          action: Start another worker, or probe less often.
      - alert: RecordIsNotWhole
        expr: portal_record_whole == 0 or portal_record_unanchored_seconds > 900
        labels: {severity: critical}
        annotations:
          summary: The audit log does not verify, or is not anchored.
          action: Run `audit verify` and `doctor`.
      - alert: DiskIsFilling
        expr: portal_disk_free_bytes < 1e9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Less than a gigabyte is left for the portal's data. With a full disk nobody can approve anything.
          action: Make room in the data directory.
      - alert: BackupIsOld
        expr: min by (job) (portal_backup_age_seconds) > 2 * 86400    # each machine reports only its own backups
        labels: {severity: warning}
        annotations:
          summary: The newest backup of the portal is two days old.
          action: Look at the job that runs `backup`.
      - alert: NoBackupIsKnown    # remove this rule if Postgres and the keys are backed up by other means
        expr: max by (job) (portal_database_up) == 1 unless min by (job) (portal_backup_age_seconds)
        for: 2d
        labels: {severity: warning}
        annotations:
          summary: The portal has run for two days and knows of no backup.
          action: Run `backup`, and have a job do so each day.
