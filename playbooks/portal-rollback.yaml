# Motion Mavericks portal: put the application back outside a release window. S1 is the team's procedure 13-05.
version: 1
slug: portal-rollback
name: Portal rollback
summary: >-
  Returns the portal to its previous stable deployment, keeps notifications quiet meanwhile, and proves that projects
  load, assets play and notifications go out.
owner: Reliability Partner
edition: 0.2.0
reviewers: [technical-lead, security-specialist]
review_every_days: 180
drill_every_days: 90
language: en-AU
tags: [rollback]
links:
  - {title: Rollback of a release in its window (18-04), playbook: portal-release-rollback}
  - {title: Hotfix, playbook: portal-hotfix}
  - {title: Disaster recovery (15-04), playbook: portal-disaster-recovery}
  - Severity definitions (11-05)
  - Postmortem template (20-01)
  - {title: What Vercel's rollback does, url: "https://vercel.com/docs/instant-rollback"}
  - {title: Drizzle migrations, url: "https://orm.drizzle.team/docs/migrations"}
contacts:
  - {name: Incident Commander, role: incident-commander, reason: authorises every rollback}
  - {name: Technical Lead, role: technical-lead, reason: knows the release and its migrations}
  - {name: Security Specialist, role: security-specialist, reason: privacy or access control is touched}
fits: {organisations: [motion-mavericks]}

recovery:
  usual_minutes: 5
  downtime_minutes: 0
  reach: application
  data_loss: never
  impact: The whole portal goes back one release. Data stays as it is.
  best_for: Anything that came with the last release, found at any time.
when_to_use:
  - A P0 or P1 incident during or after a release.
  - Milestones, tasks, share links or notifications have clearly become worse.
  - A privacy bug, or data in the wrong region. The Security Specialist takes part.
when_not_to_use:
  - The infrastructure itself is gone. That is disaster recovery (15-04).

triggers:
  - {text: Requests fail, signal: error_rate_percent, above: 1, for_minutes: 10, use: metrics.error_rate}
  - {text: The portal is slow, signal: p95_milliseconds, above: 300, for_minutes: 10, use: metrics.latency_p95}
safeguards:
  - The previous deployment is still there and passes its smoke checks when it serves again.
  - Migrations can be taken back, or compensating scripts are ready.

target_minutes: 30
rto_minutes: 60
update_cadence_minutes: 15
approvals:                                          # the team's rule narrows this to the commander, or their substitute
  any_of: [incident-commander, technical-lead]
  due_minutes: 5
  ladder: [{minutes: 5, roles: [technical-lead]}, {minutes: 10, roles: [founder]}]

inputs:
  impact: {title: Expected impact, default: the portal may answer slowly for a minute}
  setting: {title: "Setting that the release changed, by its name (leave empty where none has to go back)"}
  migration: {title: "Migration to take back as well, by its timestamp (leave empty to keep it)"}
  revoke_share_tokens: {title: Revoke the share links that the release has signed, kind: yes_no, default: "yes"}
  agencies:
    title: Agencies to write to where customers see it
    kind: list
    default: [agencies@motion-mavericks.example]

steps:
  - name: Keep notifications quiet                  # lifted below, and whatever becomes of the run
    use: flags.flags_off
    with: {flags: [notification-digests]}
    turns_on: quiet-notifications
  - name: Put the previous stable deployment back
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Cut open pages off from the bad release    # with skew protection they would go on using its server
    use: hosting.cut_off_pages
    with: {deployment: "{previous.reference}"}
    on_failure: continue
  - name: Put the changed setting back
    use: hosting.put_variable_back
    with: {variable: "{inputs.setting}"}
    only_if: [release.env_changes, inputs.setting]
  - name: Take the migration back                   # the team's own script, run and followed at GitHub
    use: code.dispatch_workflow
    with: {workflow: database.yml, inputs: {task: rollback, migration: "{inputs.migration}"}}
    gives_up_seconds: 360
    only_if: [release.migrations, release.reversible_migrations, inputs.migration]
    if_it_fails: portal-disaster-recovery
  - name: The database no longer holds the migration
    check: {use: data.migration_taken_back, with: {migration: "{inputs.migration}"}, within_seconds: 30}
    only_if: [release.migrations, release.reversible_migrations, inputs.migration, connected.data]
  - name: Track the compensating migration
    use: tracker.create_issue
    with:
      title: "Compensate the migration of {release.version}"
      description: "{incident.title}. {incident.url}"
      priority: urgent
    only_if: release.destructive_migrations
    on_failure: continue
  - name: Forget cached share links
    use: cache.delete_prefix
    with: {prefix: "share:"}
    losses:
      - name: cached-share-links
        text: Cached share links are deleted. The next visitor of each link waits a moment longer.
  - name: Revoke share tokens of the bad release    # the team's own script, run and followed at GitHub
    use: code.dispatch_workflow
    with: {workflow: share-links.yml, inputs: {signed_by: "{release.version}"}}
    gives_up_seconds: 120
    only_if: [inputs.revoke_share_tokens, connected.code]
    on_failure: continue
    losses:
      - name: share-tokens
        text: Share links that were made since the release stop opening. Agencies can send them again.
  - name: Revoke share tokens by hand
    human: "In the portal's repository run: gh workflow run share-links.yml -f signed_by={release.version}"
    evidence: true
    only_if: [inputs.revoke_share_tokens, not connected.code]
  - name: The project dashboard loads               # three smoke tests
    check: {path: /projects/demo, status: 200, within_seconds: 120}
  - name: An asset plays                            # the film that the team keeps at Mux for this
    check: {use: media.playback, with: {playback_id: MOTIONMAReadyPlay}, within_seconds: 60}
  - name: Let notifications out again
    use: flags.flags_on
    with: {flags: [notification-digests]}
    turns_off: quiet-notifications
  - name: A notification goes out
    check: {path: /notifications/test, status: 200, within_seconds: 60}
  - name: No rows are missing                       # counted before the first step, and again here
    check:
      use: data.counts
      with: {tables: [projects, milestones, tasks, assets, share_links, audit_log]}
    only_if: connected.data
    on_failure: continue                            # the application is back; people look for the rows
  - name: Tell the team in Slack
    use: chat.post
    with:
      channel: portal-release
      text: "Rolled back to {target.version} due to {incident.title}. {rollback.url}"
    on_failure: continue
  - name: Write to the agencies
    use: mail.send
    with:
      to: "{inputs.agencies}"
      subject: A short notice about the portal
      text: >-
        To keep your assets reachable, the portal is on its earlier version for now. You can carry on working as usual.
    only_if: [incident.externally_visible, inputs.agencies]
    on_failure: continue

if_it_fails: portal-disaster-recovery
verification:
  - title: The first half hour
    from_minutes: 5
    until_minutes: 30
    checks:
      - {name: Fewer than 1 % of requests fail, check: {use: metrics.error_rate, with: {window_minutes: 5, below: 1}}}
messages:
  - name: Rollback started
    audience: internal
    channel: "#portal-release"
    text: "We began a rollback at {time.now}: {incident.title}. Likely effect: {inputs.impact}."
  - name: Temporarily reverted
    audience: stakeholder
    text: >-
      To keep your assets reachable, the portal is on its earlier version for now. You can carry on working as usual.
checklists:
  - title: After the rollback
    items:
      - id: integrity
        text: Compare row counts and the audit log with those from before the release.
        role: technical-lead
        due_minutes: 60
        proven_by: No rows are missing
      - id: tokens
        text: Revoke share tokens that the bad release has signed.
        role: security-specialist
        due_minutes: 60
        proven_by: Revoke share tokens of the bad release
      - {id: flags, text: Remove the flags that were toggled during the release., role: technical-lead, due_business_days: 5}
      - {id: summary, text: Send the post-incident summary to everybody concerned., role: incident-commander, due_minutes: 1440}
      - {id: causes, text: "Update the root cause analysis, the backlog and the process.", role: reliability-partner, due_business_days: 5}
      - {id: release-plan, text: Review the release plan so that it does not happen again., role: reliability-partner, due_business_days: 5}
records: [The incident report, The change log, The postmortem (20-01)]
