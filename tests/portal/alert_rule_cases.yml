# Unit tests for pipelines/alerts.yml: promtool test rules tests/portal/alert_rule_cases.yml
rule_files: [../../pipelines/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a failover freeze fires once for all pods, at once
    interval: 1m
    input_series:
      - {series: 'portal_rollback_freezes{job="rollback-portal", instance="a", cause="restore"}', values: 0 4x5}
      - {series: 'portal_rollback_freezes{job="rollback-portal", instance="b", cause="restore"}', values: 0 4x5}
      - {series: 'portal_blocker{job="rollback-portal", instance="a", reason="restore_freeze"}', values: _ 1x5}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 0m
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: &frozen [{labels: '{alertname="RollbacksFrozenAfterFailover", severity="critical"}', value: 1}]
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: *frozen

  - name: a user's freeze is only a reminder after a day
    interval: 1m
    input_series:
      - {series: 'portal_rollback_freezes{job="rollback-portal", cause="user"}', values: 1x1500}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 23h
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 25h
        exp_samples: [{labels: '{alertname="RollbackFreezeIsOld", severity="info"}', value: 1}]

  - name: a failing periodic task fires once for all pods, and clears
    interval: 1m
    input_series:
      - {series: 'portal_periodic_task_failures{job="rollback-portal", instance="a", task="t"}', values: 1x6 0}
      - {series: 'portal_periodic_task_failures{job="rollback-portal", instance="b", task="t"}', values: 1x6 0}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="PeriodicTaskFailing"}', value: 1}]
      - expr: ALERTS{alertstate="firing"}
        eval_time: 7m

  - name: a lasting blocker fires, and a brief one does not
    interval: 1m
    input_series:
      - {series: 'portal_blocker{job="rollback-portal", reason="worker_starting"}', values: 1 stale}
      - {series: 'portal_blocker{job="rollback-portal", reason="worker_stuck"}', values: 1x5}
      - {series: 'portal_blocker{job="rollback-portal", reason="database_read_only"}', values: 1x5}
      - {series: 'portal_blocker{job="rollback-portal", reason="disk_full"}', values: 1x5}
      - {series: 'portal_blocker{job="rollback-portal", reason="schema_epoch_mismatch"}', values: 1x5}
    promql_expr_test:
      - expr: count by (reason) (ALERTS{alertname="RollbacksCannotRun", alertstate="firing", severity="critical"})
        eval_time: 1m
        exp_samples:
          - {labels: '{reason="worker_stuck"}', value: 1}
          - {labels: '{reason="database_read_only"}', value: 1}
          - {labels: '{reason="disk_full"}', value: 1}
          - {labels: '{reason="schema_epoch_mismatch"}', value: 1}

  - name: one failed write fires and then resolves
    interval: 1m
    input_series:
      - {series: 'portal_database_write_errors_total{job="rollback-portal", reason="disk_full"}', values: 0 0 1x10}
      - {series: 'portal_http_server_errors_total{job="rollback-portal"}', values: 0 0 1x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="DatabaseWritesFail"}', value: 1}]
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m

  - name: repeated 5xx responses and one unhealthy worker of two are warnings
    interval: 1m
    input_series:
      - {series: 'portal_http_server_errors_total{job="rollback-portal"}', values: 0+1x15}
      - {series: 'portal_workers{job="rollback-portal"}', values: 2x15}
      - {series: 'portal_healthy_workers{job="rollback-portal"}', values: 1x15}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="PortalReturnsErrors", severity="warning"}', value: 1}
          - {labels: '{alertname="WorkerFailsSelfTest", severity="warning"}', value: 1}

  - name: only a production environment that stays not ready fires
    interval: 1m
    input_series:
      - {series: 'portal_rollback_readiness{service="shop", production="true", state="not_ready"}', values: 1x61}
      - {series: 'portal_rollback_readiness{service="blog", production="true", state="not_ready"}', values: 0x30 1x30}
      - {series: 'portal_rollback_readiness{service="lab", production="false", state="not_ready"}', values: 1x61}
    promql_expr_test:
      - expr: count by (service) (ALERTS{alertname="EnvironmentCannotRollBack", alertstate="firing"})
        eval_time: 61m
        exp_samples: [{labels: '{service="shop"}', value: 1}]

  - name: a runner outage fires, and a restart does not
    interval: 1m
    input_series:
      - {series: 'portal_runner_up{job="rollback-portal", runner="web-1"}', values: 0x6}
      - {series: 'portal_runner_up{job="rollback-portal", runner="web-2"}', values: 1x3 0 0 0}
    promql_expr_test:
      - expr: count by (runner) (ALERTS{alertname="RunnerUnavailable", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{runner="web-1"}', value: 1}]
