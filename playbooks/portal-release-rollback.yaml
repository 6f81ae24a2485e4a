# Motion Mavericks portal: put a release back during or after its release window.
# Every line names the demand it serves; S2 is the team's release rollback plan, S1 its rollback and hotfix procedure.
version: 1
slug: portal-release-rollback
name: Portal release rollback
summary: >-
  Takes a portal release out again without harming data: flags off, previous deployment back,
  cached share links cleared, the five things agencies do every day tried, everybody told.
owner: Reliability Partner
edition: 0.2.0
reviewers: [technical-lead, security-specialist]
review_every_days: 180
drill_every_days: 90
language: en-AU
tags: [release, rollback]
links:
  - {title: Rollback outside a release window (13-05), playbook: portal-rollback}
  - {title: Hotfix (13-05), playbook: portal-hotfix}
  - {title: Disaster recovery (15-04), playbook: portal-disaster-recovery}
  - Release checklist (18-01)
  - Cutover plan (18-02)
  - Postmortem template (20-01)
  - {title: What Vercel's rollback does, url: "https://vercel.com/docs/instant-rollback"}
contacts:
  - {name: Incident Commander, role: incident-commander, reason: leads and judges severity}
  - {name: Technical Lead, role: technical-lead, reason: knows what the release changed}
  - {name: Security Specialist, role: security-specialist, reason: privacy or access is touched}
  - {name: Client Success Lead, role: client-success-lead, reason: speaks with agencies and clients}
fits: {organisations: [motion-mavericks]}

recovery:
  usual_minutes: 4
  downtime_minutes: 0
  reach: application
  data_loss: never
  impact: The whole portal goes back one release, and the flags of the release are off.
  best_for: A release that broke something within its window.
when_to_use:
  - A P0 or P1 incident caused by the release, for example failing share links or asset uploads.
  - A security or privacy regression found after the release. The Security Specialist takes part.
  - A performance or SLO breach that lasts longer than 10 minutes.
  - A failed migration that harms the integrity of data.
when_not_to_use:
  - The infrastructure itself is gone. That is disaster recovery (15-04).
  - The release ran a destructive migration. Go forward with a compensating migration instead.

triggers:
  - {text: Requests fail, signal: error_rate_percent, above: 1, for_minutes: 10, use: metrics.error_rate}
  - {text: The portal is slow, signal: p95_milliseconds, above: 300, for_minutes: 10, use: metrics.latency_p95}
  - A P0 or P1 incident during or after the release.
  - Share links, milestones, tasks, assets or notifications have clearly become worse.
decisions:                                          # the commander judges with both leads
  - {issue: The release stops agencies from working, wrong: [outage, sign-in, payments], severity: P0, respond_minutes: 5}
  - {issue: The release broke a main function, wrong: [feature, errors, slow], above_percent: 10, severity: P1, respond_minutes: 5}
  - {issue: Privacy or access has become worse, wrong: [security], severity: P1, respond_minutes: 5}
safeguards:
  - The previous deployment is known, still there, and passes its smoke checks.
  - The flags of the release can be turned off at once, without another approval.
  - Every migration of the release has a way back or a compensating script.
  - The former key that signs share links is kept where the release brings a new one.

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
    title: PagerDuty incident to note it on, by id or number (leave empty where there is none)
  migration:
    title: Migration to take back as well, by its timestamp (leave empty to keep it)

steps:
  - name: Turn off the flags of the release
    use: flags.flags_off
    with: {flags: "{release.flags}"}
  - name: Put the previous version back
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Cut open pages off from the bad release    # with skew protection they would go on using its server
    use: hosting.cut_off_pages
    with: {deployment: "{previous.reference}"}
    on_failure: continue
  - name: Take the migration back                   # the team's own script, run and followed at GitHub
    use: code.dispatch_workflow
    with: {workflow: database.yml, inputs: {task: rollback, migration: "{inputs.migration}"}}
    gives_up_seconds: 420
    only_if: [release.migrations, release.reversible_migrations, inputs.migration]
    if_it_fails: portal-disaster-recovery
  - name: The database no longer holds the migration
    check: {use: data.migration_taken_back, with: {migration: "{inputs.migration}"}, within_seconds: 60}
    only_if: [release.migrations, release.reversible_migrations, inputs.migration, connected.data]
  - name: Track the compensating migration          # a destructive migration is never simply taken back
    use: tracker.create_issue
    with:
      title: "Compensate the migration of {release.version}"
      description: "{incident.title}. {incident.url}"
      priority: urgent
    only_if: release.destructive_migrations
    on_failure: continue
  - name: Clear cached share links                  # by prefix, never everything
    use: cache.delete_prefix
    with: {prefix: "share:"}
    losses:
      - name: cached-share-links
        text: Cached share links are deleted. The next visitor of each link waits a moment longer.
  - name: A project opens                           # five smoke checks
    check: {path: /projects/demo, status: 200, within_seconds: 120}
  - name: The page of a milestone answers
    check: {path: /milestones/demo, status: 200, within_seconds: 60}
  - name: An asset plays
    check: {path: /assets/demo/playback, status: 200, within_seconds: 60}
  - name: A share link opens
    check: {path: /share/demo, status: 200, within_seconds: 60}
  - name: The page for test notifications answers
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
      text: >-
        Release {release.version} is rolled back to {target.version} due to {incident.title}.
        Next update in {playbook.update_cadence_minutes} minutes. {incident.url}
    on_failure: continue
  - name: Note it on the PagerDuty incident
    use: paging.note
    with:
      incident: "{inputs.pagerduty_incident}"
      content: "Release {release.version} was rolled back to {target.version}. {rollback.url}"
    only_if: inputs.pagerduty_incident
    on_failure: continue

if_it_fails: portal-disaster-recovery
verification:
  - title: Metrics are normal again
    from_minutes: 5
    until_minutes: 30
    checks:
      - {name: Fewer than 1 % of requests fail, check: {use: metrics.error_rate, with: {window_minutes: 5, below: 1}}}
      - {name: The portal is quick again, check: {use: metrics.latency_p95, with: {window_minutes: 5, below: 300}}}
    items:
      - {id: alerts, text: Every alert of the release has cleared., role: technical-lead, due_minutes: 30}

messages:
  - name: Rollback started
    audience: internal
    channel: "#incidents"
    text: >-
      We are backing out {release.version}: {incident.title}. What users may notice: {inputs.impact}.
      Another update follows in {playbook.update_cadence_minutes} minutes.
  - name: Rolled back
    audience: public
    text: >-
      The portal is on its earlier version again, because the new one was not dependable. You can keep working as usual.
      We will let you know once the release has a new date.
  - name: Temporarily reverted
    audience: stakeholder
    text: >-
      To keep your assets reachable, the portal is on its earlier version for now. You can carry on working as usual.
  - name: Post-incident summary
    audience: stakeholder
    subject: "What happened: {incident.title}"
    text: |-
      Root cause:

      Resolution: release {release.version} was rolled back to {target.version}.

      Follow-up and by when:

checklists:
  - title: What only people can try
    when: after
    items:
      - id: milestone-update
        text: Update a milestone, and see that the change stays.
        role: technical-lead
        due_minutes: 30
      - id: notification
        text: Send a notification, and see it arrive.
        role: technical-lead
        due_minutes: 30
  - title: Data integrity after the rollback
    when: after
    items:
      - id: row-counts
        text: Check that each table has about as many rows as the snapshot from before the release.
        proven_by: No rows are missing
        role: technical-lead
        due_minutes: 60
      - id: share-tokens
        text: Check that share links are still accepted and expire when they should.
        role: technical-lead
        due_minutes: 60
      - id: notification-queue
        text: Check that no notification is queued twice.
        role: technical-lead
        due_minutes: 60
      - id: audit-log
        text: Check that nothing in the audit log looks out of place, and sign it off.
        role: security-specialist
        due_minutes: 120
  - title: Follow-up
    when: after
    items:
      - id: freeze-releases
        text: Freeze releases. Nothing ships before the cause is known and a fix has passed its tests.
        role: incident-commander
        due_minutes: 15
      - id: incident-review
        text: Hold the incident review, using template 20-01.
        role: incident-commander
        due_business_days: 3
      - id: release-plan
        text: Give the release a new date, and add the corrections to its plan.
        role: reliability-partner
      - id: tell-agencies
        text: Tell the agencies the new release date and what will be different.
        role: client-success-lead
        due_business_days: 5
      - id: evidence
        text: Add test output, logs and screenshots of the graphs to the incident.
        role: technical-lead
      - id: runbooks
        text: Write any runbook or test that turned out to be missing.
        role: reliability-partner
records: [The change log (20-03)]
