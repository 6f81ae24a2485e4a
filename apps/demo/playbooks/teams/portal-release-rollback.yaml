# Motion Mavericks portal: roll back a release during or after its release window.
version: 1
slug: portal-release-rollback
name: Client app release rollback
summary: >-
  Rolls back a release: disables its feature flags, restores the previous deployment,
  clears cached share links, smoke-tests five core agency workflows, and notifies the team.
owner: Reliability Partner
document_version: 0.2.0
reviewers: [technical-lead, security-specialist]
review_every_days: 180
drill_every_days: 90
language: en-AU
tags: [release, rollback]
links:
  - {title: Rollback outside a release window, playbook: portal-rollback}
  - {title: Hotfix, playbook: portal-hotfix}
  - {title: Disaster recovery, playbook: portal-disaster-recovery}
  - Release checklist
  - Cutover plan
  - Post-mortem template
  - {title: Vercel Instant Rollback, url: "https://vercel.com/docs/instant-rollback"}
contacts:
  - {name: Incident Commander, role: incident-commander, reason: leads the response and sets severity}
  - {name: Technical Lead, role: technical-lead, reason: release contents}
  - {name: Security Specialist, role: security-specialist, reason: privacy or access control issues}
  - {name: Client Success Lead, role: client-success-lead, reason: agency and client communication}
applies_to: {organisations: [motion-mavericks]}

recovery:
  expected_minutes: 4
  downtime_minutes: 0
  scope: application
  data_loss: never
  impact: The entire app reverts by one release, and that release's feature flags are disabled.
  best_for: Regressions found during the release window.
when_to_use:
  - A P0 or P1 incident caused by the release, for example failing share links or asset uploads.
  - A security or privacy regression found after the release. Involve the Security Specialist.
  - A performance or SLO breach that lasts longer than 10 minutes.
  - A failed migration that compromises data integrity.
when_not_to_use:
  - The infrastructure is lost. Use disaster recovery.
  - The release ran a destructive migration. Roll forward with a compensating migration instead.

triggers:
  - {text: High error rate, signal: error_rate_percent, above: 1, for_minutes: 10, use: metrics.error_rate}
  - {text: High latency, signal: p95_milliseconds, above: 300, for_minutes: 10, use: metrics.latency_p95}
  - A P0 or P1 incident during or after the release.
  - Share links, milestones, tasks, assets or notifications are significantly degraded.
decisions:                                          # the commander decides with both leads
  - {issue: Release blocks agency work, symptoms: [outage, sign-in, payments], severity: P0, respond_minutes: 5}
  - {issue: Release broke a core feature, symptoms: [feature, errors, slow], affected_users_above_percent: 10, severity: P1, respond_minutes: 5}
  - {issue: Privacy or access control regression, symptoms: [security], severity: P1, respond_minutes: 5}
preconditions:
  - The previous deployment is identified, still available, and passes its smoke checks.
  - The release's feature flags can be disabled immediately without further approval.
  - Every migration in the release is reversible or has a compensating script.
  - If the release rotates the share link signing key, the previous key is retained.

target_minutes: 30
rto_minutes: 60
update_cadence_minutes: 15

approvals:
  all_of: [founder, client-success-lead]
  due_minutes: 5
  expires_minutes: 60

inputs:
  impact:
    title: Expected impact
    default: share links and assets may not open for a few minutes
  pagerduty_incident:
    title: PagerDuty incident ID or number
  migration:
    title: Timestamp of the migration to revert (leave empty to keep it)

steps:
  - name: Disable the release's feature flags
    use: flags.flags_off
    with: {flags: "{release.flags}"}
  - name: Roll back to the previous version
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Move active sessions off the bad release  # skew protection would keep them on it
    use: hosting.drain_release
    with: {deployment: "{previous.reference}"}
    on_failure: continue
  - name: Revert the migration                      # the team's script, run in GitHub Actions
    use: code.dispatch_workflow
    with: {workflow: database.yml, inputs: {task: rollback, migration: "{inputs.migration}"}}
    timeout_seconds: 420
    only_if: [release.migrations, release.reversible_migrations, inputs.migration]
    fallback_playbook: portal-disaster-recovery
  - name: Check that the migration was reverted
    check: {use: data.migration_reverted, with: {migration: "{inputs.migration}"}, within_seconds: 60}
    only_if: [release.migrations, release.reversible_migrations, inputs.migration, connected.data]
  - name: Track the compensating migration          # destructive migrations are never reverted automatically
    use: tracker.create_issue
    with:
      title: "Write a compensating migration for {release.version}"
      description: "{incident.title}. {incident.url}"
      priority: urgent
    only_if: release.destructive_migrations
    on_failure: continue
  - name: Clear cached share links                  # by prefix; never flush the whole cache
    use: cache.delete_prefix
    with: {prefix: "share:"}
    data_loss:
      - name: cached-share-links
        text: Cached share links are deleted. The first visit to each link will be slightly slower.
  - name: Check that a project loads                           # five smoke checks
    check: {path: /projects/demo, status: 200, within_seconds: 120}
  - name: Check that a milestone loads
    check: {path: /milestones/demo, status: 200, within_seconds: 60}
  - name: Check asset playback
    check: {path: /assets/demo/playback, status: 200, within_seconds: 60}
  - name: Check that a share link opens
    check: {path: /share/demo, status: 200, within_seconds: 60}
  - name: Check the test notification endpoint
    check: {path: /notifications/test, status: 200, within_seconds: 60}
  - name: Compare row counts                        # with the counts from before the first step
    check:
      use: data.counts
      with: {tables: [projects, milestones, tasks, assets, share_links, audit_log]}
    only_if: connected.data
    on_failure: continue                            # the service is restored; investigate missing rows manually
  - name: Notify the team in Slack
    use: chat.post
    with:
      text: >-
        Release {release.version} was rolled back to {target.version} due to {incident.title}.
        Next update in {playbook.update_cadence_minutes} minutes. {incident.url}
    on_failure: continue
  - name: Add a note to the PagerDuty incident
    use: paging.note
    with:
      incident: "{inputs.pagerduty_incident}"
      content: "Release {release.version} was rolled back to {target.version}. {rollback.url}"
    only_if: inputs.pagerduty_incident
    on_failure: continue

fallback_playbook: portal-disaster-recovery
verification:
  - title: Metric recovery
    from_minutes: 5
    until_minutes: 30
    checks:
      - {name: Error rate is below 1%, check: {use: metrics.error_rate, with: {window_minutes: 5, below: 1}}}
      - {name: p95 latency is below 300ms, check: {use: metrics.latency_p95, with: {window_minutes: 5, below: 300}}}
    items:
      - {id: alerts, text: All alerts related to the release have cleared., role: technical-lead, due_minutes: 30}

messages:
  - name: Rollback started
    audience: internal
    channel: "#incidents"
    text: >-
      Rolling back {release.version}: {incident.title}. Expected impact: {inputs.impact}.
      Next update in {playbook.update_cadence_minutes} minutes.
  - name: Rolled back
    audience: public
    text: >-
      We have rolled the app back to its previous version due to stability issues.
      We will let you know once the release is rescheduled.
  - name: Temporarily reverted
    audience: stakeholder
    text: >-
      We have temporarily rolled back the app to keep your assets available.
  - name: Post-incident summary
    audience: stakeholder
    subject: "Incident summary: {incident.title}"
    text: |-
      Root cause:

      Resolution: the release was rolled back.

      Tasks and due dates:

checklists:
  - title: Manual verification
    when: after
    items:
      - id: milestone-update
        text: Update a milestone and verify that the change persists.
        role: technical-lead
        due_minutes: 30
      - id: notification
        text: Send a notification and verify delivery.
        role: technical-lead
        due_minutes: 30
  - title: Data integrity after the rollback
    when: after
    items:
      - id: row-counts
        text: Check that each table's row count is close to the pre-release snapshot.
        verified_by: Compare row counts
        role: technical-lead
        due_minutes: 60
      - id: share-tokens
        text: Check that share links are still valid and expire correctly.
        role: technical-lead
        due_minutes: 60
      - id: notification-queue
        text: Check the notification queue for duplicates.
        role: technical-lead
        due_minutes: 60
      - id: audit-log
        text: Review the audit log for anomalies and sign off.
        role: security-specialist
        due_minutes: 120
  - title: Follow-up
    when: after
    items:
      - id: freeze-releases
        text: Freeze releases until the cause is known and a fix has passed testing.
        role: incident-commander
        due_minutes: 15
        verified_by: Roll back to the previous version  # the rollback closes the deploy gate
      - id: incident-review
        text: Hold the incident review using the post-mortem template.
        role: incident-commander
        due_business_days: 3
      - id: release-plan
        text: Reschedule the release and add corrective actions to its plan.
        role: reliability-partner
      - id: tell-agencies
        text: Notify agencies of the new release date and what will change.
        role: client-success-lead
        due_business_days: 5
      - id: evidence
        text: Attach test output, logs and dashboard screenshots to the incident.
        role: technical-lead
      - id: runbooks
        text: Add any missing runbooks or tests.
        role: reliability-partner
documentation_tasks: [Change log]
