# Motion Mavericks portal: point-in-time database restore. The fallback for both rollback playbooks.
version: 1
slug: portal-disaster-recovery
name: Client app disaster recovery
summary: >-
  Previews the restore on a separate branch, restores the database to that point in time, and keeps the previous state.
owner: Reliability Partner
document_version: 0.1.0
reviewers: [technical-lead, security-specialist]
review_every_days: 90
drill_every_days: 90
language: en-AU
tags: [database, restore]
links:
  - {title: Release rollback, playbook: portal-release-rollback}
  - {title: Neon branch restore, url: "https://neon.com/docs/introduction/branch-restore"}
contacts:
  - {name: Founder, role: founder, reason: approves every restore}
  - {name: Neon, reason: stalled restores, url: "https://neon.com/docs/introduction/support"}
applies_to: {organisations: [motion-mavericks]}

recovery:
  expected_minutes: 15
  downtime_minutes: 5
  scope: data
  data_loss: always
  impact: Data that agencies wrote after the restore time is removed from the app. A copy is kept.
  best_for: Data corruption that a script cannot repair.
when_to_use:
  - A migration failed and data is corrupted.
  - A migration rollback failed.
when_not_to_use:
  - The data is intact. An application rollback is sufficient.
decisions:
  - {issue: Data corruption, symptoms: [data], severity: P0, respond_minutes: 5}
preconditions:
  - The restore time is within the Neon project's history retention window.
  - Production is a root branch, and the Neon plan allows one more root branch.

target_minutes: 60
rto_minutes: 120
update_cadence_minutes: 15
approvals: {all_of: [founder], due_minutes: 15}
inputs:
  moment: {title: "Restore time (just before the corruption)", kind: time, required: true}
  still_live:                                       # after a release rollback the application is already on the previous release
    title: Is the release with the faulty migration still live? If so, it is also rolled back
    kind: yes_no
    required: true

steps:
  - name: Preview the restore on a separate branch
    use: database.preview_restore
    with: {name: "preview-{incident.number}", time: "{inputs.moment}"}
  - name: Verify the preview data
    manual: >-
      In Neon, open branch preview-{incident.number} and inspect projects and share links from just before the corruption.
    expect: The rows are present and intact.
    evidence: true
  - name: Roll back the application to match the restore  # restored data has the pre-migration schema
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
    only_if: inputs.still_live
  - name: Restore the database
    use: database.restore
    with: {time: "{inputs.moment}"}
  - name: Delete the preview branch
    use: database.delete_preview
    with: {name: "preview-{incident.number}"}
    on_failure: continue
  - name: Clear cached share links
    use: cache.delete_prefix
    with: {prefix: "share:"}
  - name: Check that a project loads
    check: {path: /projects/demo, status: 200, within_seconds: 120}
  - name: Notify the team
    use: chat.post
    with: {text: "The {service.name} database was restored to {inputs.moment}. {rollback.url}"}
    on_failure: continue

messages:
  - name: Data loss notice
    audience: stakeholder
    subject: Some of your recent changes are missing
    text: >-
      We restored the app's data from a backup. Changes made after {inputs.moment} are missing. We are reviewing a copy
      of those changes and will contact everyone affected.
checklists:
  - title: After the restore
    items:
      - {id: lost, text: "Identify the lost data and the affected agencies.", role: technical-lead, due_minutes: 60}
      - {id: recover, text: Recover as much data as possible from the preserved branch., role: technical-lead, due_business_days: 2}
      - {id: clean-up, text: "After the recovery, delete the preserved branch to free a root branch.", role: technical-lead, due_business_days: 5}
      - {id: tell, text: Notify the agencies that lost changes., role: client-success-lead, due_minutes: 240}
documentation_tasks: [Incident report, Change log]
