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
  - Tutorial: start/tutorial.md
  - Concepts: start/concepts.md
  - How-to guides:
      - Installation:
          - administer/install.md
          - start/demo.md
          - administer/docker-compose.md
          - administer/kubernetes.md
          - administer/reverse-proxy.md
          - administer/multiple-machines.md
      - Your own servers:
          - start/own-server.md
          - configure/runners.md
      - Setup:
          - configure/connect-a-provider.md
          - configure/event-webhooks.md
          - administer/single-sign-on.md
          - administer/scim.md
          - administer/manage-users.md
          - configure/notifications.md
          - configure/paging.md
          - administer/import-data.md
          - configure/services.md
          - configure/deploy-gate.md
          - configure/schedule-freezes.md
          - configure/version-endpoint.md
          - configure/synthetic-checks.md
          - configure/verify-releases.md
          - configure/readiness.md
          - configure/status-page.md
      - Playbooks:
          - configure/write-a-playbook.md
          - configure/import-a-runbook.md
          - configure/playbooks-in-git.md
          - configure/automatic-rollbacks.md
          - configure/unattended-drills.md
      - Incidents:
          - configure/review-alerts.md
          - configure/connect-an-assistant.md
          - respond/affected-environments.md
          - respond/roll-back-a-migration.md
          - respond/roll-back.md
          - respond/other-fixes.md
          - respond/coordinated-rollback.md
          - respond/deploy-the-fix.md
          - respond/stopped-rollback.md
          - respond/portal-outage.md
          - respond/correct-an-incident.md
          - respond/post-mortems.md
      - Operating the portal:
          - administer/monitoring.md
          - administer/backup-and-restore.md
          - administer/upgrade.md
          - administer/rotate-keys.md
          - administer/verify-the-audit-log.md
          - administer/erase-a-user.md
  - Providers: []  # filled by docs/site_hooks.py
  - Reference:
      - reference/features.md
      - Playbooks:
          - reference/playbooks.md
          - reference/playbook-steps.md
          - behaviour/effects.md
          - reference/playbook-triggers.md
          - reference/playbook-linter.md
          - reference/playbook-example.md
          - reference/recognised-commands.md
      - behaviour/approval-rules.md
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
      - behaviour/release-matrix.md
      - behaviour/metrics.md
      - behaviour/alert-handling.md
      - reference/events.md
      - behaviour/releases.md
      - behaviour/readiness.md
      - behaviour/health.md
      - behaviour/incidents.md
      - behaviour/rollback-targets.md
      - behaviour/schema-changes.md
      - behaviour/code-changes.md
      - behaviour/audit-log.md
      - reference/security.md
      - reference/benchmarks.md
      - Compatibility:
          - changelog.md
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
