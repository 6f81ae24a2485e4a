# The manual as a searchable site. bin/docs serves it, and bin/check builds it.
site_name: Rollback Portal
site_description: Propose, approve and run rollbacks, with a verifiable audit log.
site_dir: .data-docs
dev_addr: 127.0.0.1:8001
strict: true

hooks:
  - docs/site_hooks.py
watch:
  - CONTRIBUTING.md
  - STYLE.md
  - apps/providers/adapters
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
  - Tutorial: tutorial.md
  - Concepts: concepts.md
  - How-to guides:
      - Installation:
          - how-to/install.md
          - how-to/demo.md
          - how-to/docker-compose.md
          - how-to/kubernetes.md
          - how-to/reverse-proxy.md
          - how-to/multiple-machines.md
      - Your own servers:
          - how-to/own-server.md
          - how-to/runners.md
      - Setup:
          - how-to/connect-a-provider.md
          - how-to/event-webhooks.md
          - how-to/single-sign-on.md
          - how-to/scim.md
          - how-to/manage-users.md
          - how-to/notifications.md
          - how-to/paging.md
          - how-to/import-data.md
          - how-to/rename-and-archive.md
          - how-to/deploy-gate.md
          - how-to/schedule-freezes.md
          - how-to/version-endpoint.md
          - how-to/synthetic-checks.md
          - how-to/verify-releases.md
          - how-to/readiness.md
          - how-to/status-page.md
      - Playbooks:
          - how-to/write-a-playbook.md
          - how-to/import-a-runbook.md
          - how-to/playbooks-in-git.md
          - how-to/automatic-rollbacks.md
          - how-to/unattended-drills.md
      - Incidents:
          - how-to/review-alerts.md
          - how-to/connect-an-assistant.md
          - how-to/affected-environments.md
          - how-to/roll-back-a-migration.md
          - how-to/roll-back.md
          - how-to/other-fixes.md
          - how-to/coordinated-rollback.md
          - how-to/hand-control-back-to-git.md
          - how-to/stopped-rollback.md
          - how-to/portal-outage.md
          - how-to/correct-an-incident.md
          - how-to/post-mortems.md
      - Operating the portal:
          - how-to/monitoring.md
          - how-to/backup-and-restore.md
          - how-to/upgrade.md
          - how-to/rotate-keys.md
          - how-to/verify-the-audit-log.md
          - how-to/erase-a-user.md
  - Providers: []  # filled by docs/site_hooks.py
  - Reference:
      - reference/features.md
      - Playbooks:
          - reference/playbooks.md
          - reference/playbook-steps.md
          - reference/effects.md
          - reference/playbook-triggers.md
          - reference/playbook-linter.md
          - reference/playbook-example.md
          - reference/recognised-commands.md
      - reference/approval-rules.md
      - API:
          - reference/api.md
          - reference/api-example.md
          - reference/api-operations.md
          - reference/api-playbooks.md
          - reference/webhooks.md
          - reference/event-webhooks.md
      - reference/cli.md
      - reference/commands.md
      - reference/settings.md
      - reference/release-matrix.md
      - reference/metrics.md
      - reference/alert-handling.md
      - reference/events.md
      - reference/releases.md
      - reference/readiness.md
      - reference/health.md
      - reference/incident-causes.md
      - reference/rollback-targets.md
      - reference/schema-changes.md
      - reference/code-changes.md
      - reference/audit-log.md
      - reference/security.md
      - reference/benchmarks.md
      - Compatibility:
          - reference/version-notes.md
          - reference/deprecations.md
          - reference/deprecated-api.md
          - reference/deprecated-urls.md
          - reference/stored-names.md
      - reference/glossary.md
  - Architecture:
      - architecture/index.md
      - architecture/run-lifecycle.md
      - architecture/invariants.md
      - architecture/search.md
      - architecture/performance.md
      - architecture/runner-protocol.md
      - architecture/frontend.md
      - architecture/fault-campaign.md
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
          - architecture/decisions/0009-authorise-from-a-baseline.md
          - architecture/decisions/0009-outbound-runners.md
  - Contributing:
      - contributing.md
      - style.md
