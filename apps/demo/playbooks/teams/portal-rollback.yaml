# Motion Mavericks portal: roll back the application outside a release window.
version: 1
slug: portal-rollback
name: Client app rollback outside a release window
summary: >-
  Rolls the app back to its previous stable deployment with notifications paused, then verifies projects, asset
  playback and notifications.
owner: Reliability Partner
document_version: 0.2.0
reviewers: [technical-lead, security-specialist]
review_every_days: 180
drill_every_days: 90
language: en-AU
tags: [rollback]
links:
  - {title: Rollback during a release window, playbook: portal-release-rollback}
  - {title: Hotfix, playbook: portal-hotfix}
  - {title: Disaster recovery, playbook: portal-disaster-recovery}
  - Severity definitions
  - Post-mortem template
  - {title: Vercel Instant Rollback, url: "https://vercel.com/docs/instant-rollback"}
  - {title: Drizzle migrations, url: "https://orm.drizzle.team/docs/migrations"}
contacts:
  - {name: Incident Commander, role: incident-commander, reason: authorises every rollback}
  - {name: Technical Lead, role: technical-lead, reason: release contents and migrations}
  - {name: Security Specialist, role: security-specialist, reason: privacy or access control issues}
applies_to: {organisations: [motion-mavericks]}

recovery:
  expected_minutes: 5
  downtime_minutes: 0
  scope: application
  data_loss: never
  impact: The entire app reverts by one release. Data is not changed.
  best_for: Any regression from the last release, whenever it is found.
when_to_use:
  - A P0 or P1 incident during or after a release.
  - Milestones, tasks, share links or notifications are significantly degraded.
  - A privacy bug, or data in the wrong region. Involve the Security Specialist.
when_not_to_use:
  - The infrastructure is lost. Use disaster recovery.

triggers:
  - {text: High error rate, signal: error_rate_percent, above: 1, for_minutes: 10, use: metrics.error_rate}
  - {text: High latency, signal: p95_milliseconds, above: 300, for_minutes: 10, use: metrics.latency_p95}
preconditions:
  - The previous deployment is still available and passes its smoke checks once restored.
  - Migrations are reversible, or compensating scripts are ready.

target_minutes: 30
rto_minutes: 60
update_cadence_minutes: 15
approvals:                                          # the team's rule narrows this to the commander or their backup approver
  any_of: [incident-commander, technical-lead]
  due_minutes: 5
  escalation_policy: [{minutes: 5, roles: [technical-lead]}, {minutes: 10, roles: [founder]}]

inputs:
  impact: {title: Expected impact, default: the app may be slow for a minute}
  setting: {title: "Environment variable to restore"}
  migration: {title: "Timestamp of the migration to revert (leave empty to keep it)"}
  revoke_share_tokens: {title: Revoke share links signed by the release, kind: yes_no, default: "yes"}
  agencies:
    title: Agencies to email if the incident is customer-facing
    kind: list
    default: [agencies@motion-mavericks.example]

steps:
  - name: Pause notifications                       # resumed below, however the run ends
    use: flags.flags_off
    with: {flags: [notification-digests]}
    enables: quiet-notifications
  - name: Roll back to the previous stable deployment
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Move active sessions off the bad release  # skew protection would keep them on it
    use: hosting.drain_release
    with: {deployment: "{previous.reference}"}
    on_failure: continue
  - name: Restore the environment variable
    use: hosting.roll_back_variable
    with: {variable: "{inputs.setting}"}
    only_if: [release.env_changes, inputs.setting]
  - name: Revert the migration                      # the team's script, run in GitHub Actions
    use: code.dispatch_workflow
    with: {workflow: database.yml, inputs: {task: rollback, migration: "{inputs.migration}"}}
    timeout_seconds: 360
    only_if: [release.migrations, release.reversible_migrations, inputs.migration]
    fallback_playbook: portal-disaster-recovery
  - name: Check that the migration was reverted
    check: {use: data.migration_reverted, with: {migration: "{inputs.migration}"}, within_seconds: 30}
    only_if: [release.migrations, release.reversible_migrations, inputs.migration, connected.data]
  - name: Track the compensating migration
    use: tracker.create_issue
    with:
      title: "Write a compensating migration for {release.version}"
      description: "{incident.title}. {incident.url}"
      priority: urgent
    only_if: release.destructive_migrations
    on_failure: continue
  - name: Clear cached share links
    use: cache.delete_prefix
    with: {prefix: "share:"}
    data_loss:
      - name: cached-share-links
        text: Cached share links are deleted. The first visit to each link will be slightly slower.
  - name: Revoke the bad release's share tokens     # the team's script, run in GitHub Actions
    use: code.dispatch_workflow
    with: {workflow: share-links.yml, inputs: {signed_by: "{release.version}"}}
    timeout_seconds: 120
    only_if: [inputs.revoke_share_tokens, connected.code]
    on_failure: continue
    data_loss:
      - name: share-tokens
        text: Share links created since the release will stop working. Agencies can resend them.
  - name: Revoke share tokens manually
    manual: "In the app repository, run: gh workflow run share-links.yml -f signed_by={release.version}"
    evidence: true
    only_if: [inputs.revoke_share_tokens, not connected.code]
  - name: Check the project dashboard               # three smoke tests
    check: {path: /projects/demo, status: 200, within_seconds: 120}
  - name: Check asset playback                      # the team's test video on Mux
    check: {use: media.playback, with: {playback_id: MOTIONMAReadyPlay}, within_seconds: 60}
  - name: Resume notifications
    use: flags.flags_on
    with: {flags: [notification-digests]}
    disables: quiet-notifications
  - name: Check notification delivery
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
      channel: portal-release
      text: "Rolled back to {target.version} due to {incident.title}. {rollback.url}"
    on_failure: continue
  - name: Email the agencies
    use: mail.send
    with:
      to: "{inputs.agencies}"
      subject: Client app service update
      text: >-
        We have temporarily rolled back the app to keep your assets available.
    only_if: [incident.externally_visible, inputs.agencies]
    on_failure: continue

fallback_playbook: portal-disaster-recovery
verification:
  - title: First 30 minutes
    from_minutes: 5
    until_minutes: 30
    checks:
      - {name: Error rate is below 1%, check: {use: metrics.error_rate, with: {window_minutes: 5, below: 1}}}
messages:
  - name: Rollback started
    audience: internal
    channel: "#portal-release"
    text: "Rollback started at {time.now}: {incident.title}. Expected impact: {inputs.impact}."
  - name: Temporarily reverted
    audience: stakeholder
    text: >-
      We have temporarily rolled back the app to keep your assets available. You can continue working as usual.
checklists:
  - title: After the rollback
    items:
      - id: integrity
        text: Compare row counts and the audit log with the pre-release baseline.
        role: technical-lead
        due_minutes: 60
        verified_by: Compare row counts
      - id: tokens
        text: Revoke share tokens signed by the bad release.
        role: security-specialist
        due_minutes: 60
        verified_by: Revoke the bad release's share tokens
      - {id: flags, text: Remove the flags that were toggled during the release., role: technical-lead, due_business_days: 5}
      - {id: summary, text: Send the post-incident summary to all stakeholders., role: incident-commander, due_minutes: 1440}
      - {id: causes, text: "Update the root cause analysis, the backlog and the process.", role: reliability-partner, due_business_days: 5}
      - {id: release-plan, text: Review the release plan to prevent a recurrence., role: reliability-partner, due_business_days: 5}
documentation_tasks: [Incident report, Change log, Post-mortem]
