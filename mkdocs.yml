# The manual as a searchable site. bin/docs serves it, and bin/check builds it.
site_name: Rollback Portal
site_description: Propose, approve and run rollbacks, with a verifiable audit log.
site_dir: .data-docs
dev_addr: 127.0.0.1:8001
strict: true

hooks:
  - docs/site_hooks.py
watch:
  - CHANGELOG.md
  - CONTRIBUTING.md
  - SECURITY.md
  - STYLE.md
  - rollback_portal/adapters
exclude_docs: |
  /*.py
  /examples/
  __pycache__/

# In strict mode, every warning fails the build.
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false
  features:
    - content.code.copy
    - navigation.footer
    - navigation.indexes
    - navigation.tabs
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: black
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: black

plugins:
  - search

markdown_extensions:
  - tables
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}  # the same anchors as GitHub
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format

nav:
  - Home: index.md
  - Start:
      - administer/install.md
      - start/own-server.md
      - respond/roll-back.md
      - start/tour.md
      - reference/support.md
  - Respond:
      - Rollbacks:
          - respond/approve.md
          - respond/break-glass.md
          - respond/roll-back-a-migration.md
          - respond/restore-a-point.md
          - respond/coordinated-rollback.md
          - respond/other-fixes.md
          - respond/read-container-logs.md
          - respond/freeze.md
          - respond/portal-outage.md
      - After a rollback:
          - respond/stopped-rollback.md
          - respond/undo-a-rollback.md
          - respond/deploy-the-fix.md
      - Incidents:
          - respond/incidents.md
          - respond/slack.md
          - respond/post-an-update.md
          - respond/post-mortems.md
          - respond/monthly-report.md
  - Configure:
      - Services:
          - configure/connect-a-provider.md
          - configure/services.md
          - configure/runners.md
          - configure/restore-points.md
          - configure/engines.md
          - start/small-teams.md
          - configure/approval-rules.md
      - Releases:
          - configure/synthetic-checks.md
          - configure/readiness.md
          - configure/deploy-gate.md
          - configure/verify-releases.md
          - configure/smoke-tests.md
          - configure/schema-and-data-loss.md
          - configure/unattended-drills.md
          - configure/automatic-rollbacks.md
          - configure/schedule-freezes.md
      - Playbooks:
          - configure/write-a-playbook.md
          - configure/templates-and-checklists.md
          - configure/import-a-runbook.md
          - configure/playbooks-in-git.md
      - Alerts and messages:
          - configure/notifications.md
          - configure/paging.md
          - configure/alerts.md
          - configure/status-page.md
          - configure/event-webhooks.md
          - configure/connect-an-assistant.md
  - Administer:
      - Install:
          - administer/reverse-proxy.md
          - administer/docker-compose.md
          - administer/kubernetes.md
          - administer/multiple-machines.md
          - administer/uninstall.md
      - Operate:
          - administer/backup-and-restore.md
          - administer/monitoring.md
          - administer/upgrade.md
          - administer/troubleshooting.md
          - administer/move-the-portal.md
          - administer/tokens.md
          - administer/audit-log.md
      - Users:
          - administer/manage-users.md
          - administer/account-recovery.md
          - administer/single-sign-on.md
          - administer/import-data.md
  - Reference:
      - Rollbacks:
          - reference/rollbacks.md
          - reference/approval-rules.md
          - reference/failure-response.md
          - reference/schema-changes.md
          - reference/runners.md
      - Releases:
          - reference/releases.md
          - reference/health.md
          - reference/status-page.md
      - Playbooks:
          - reference/playbooks.md
          - reference/playbook-steps.md
          - reference/playbook-triggers.md
          - reference/playbook-linter.md
          - reference/playbook-example.md
      - API:
          - reference/api.md
          - reference/api-example.md
          - reference/api-operations.md
          - reference/webhooks.md
          - reference/events.md
      - Commands and settings:
          - reference/cli.md
          - reference/commands.md
          - reference/settings.md
          - reference/prometheus-metrics.md
      - The product:
          - reference/providers.md
          - reference/roles.md
          - reference/glossary.md
          - reference/security.md
          - security.md
          - reference/benchmarks.md
      - Compatibility:
          - changelog.md
          - reference/stored-names.md
  - Providers: []  # filled by docs/site_hooks.py
  - Contribute:
      - Overview:
          - contributing.md
          - style.md
          - architecture/index.md
          - architecture/mechanisms.md
          - architecture/testing.md
      - The engine:
          - architecture/run-lifecycle.md
          - architecture/invariants.md
      - Other parts:
          - architecture/frontend.md
          - architecture/runner-protocol.md
          - architecture/security-controls.md
          - architecture/writing-a-provider.md
      - Decision records:
          - architecture/decisions/0001-postgres-as-source-of-truth.md
          - architecture/decisions/0002-approver-slots.md
          - architecture/decisions/0003-approvals-bind-to-plan-hash.md
          - architecture/decisions/0004-idempotency-classes.md
          - architecture/decisions/0005-one-fragment-per-audience.md
          - architecture/decisions/0006-htmx-and-server-rendered-pages.md
          - architecture/decisions/0007-embedded-servers.md
          - architecture/decisions/0008-coordination-above-runs.md
          - architecture/decisions/0009-outbound-runners.md
          - architecture/decisions/0010-authorise-from-a-baseline.md
          - architecture/decisions/0011-conditions.md
