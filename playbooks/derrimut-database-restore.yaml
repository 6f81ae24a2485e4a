# Derrimut: procedure 3, the database back to a snapshot. Destructive, and always with the CTO's word, at P0 too.
version: 1
slug: derrimut-database-restore
name: Derrimut database restore
summary: >-
  Sends visitors to the maintenance page, keeps what is there, puts an earlier snapshot back, and lets visitors in again.
owner: CTO
edition: 1.0.0
review_every_days: 31
language: en-AU
tags: [convex, database, restore]
links:
  - Backup strategy
  - {title: How Convex keeps and restores data, url: "https://docs.convex.dev/database/backup-restore"}
contacts:
  - {name: CTO, role: cto, reason: approves every restore}
  - {name: Convex, reason: a restore does not end, email: support@convex.dev}
fits: {organisations: [derrimut]}

recovery:
  usual_minutes: 30
  downtime_minutes: 20
  reach: data
  data_loss: always
  impact: Everything that members did after the snapshot is gone.
  best_for: Damaged or lost data.
when_to_use:
  - Data is corrupted or lost.
when_not_to_use:
  - Only the code is wrong. Then the data can stay.
decisions:
  - {issue: Database corruption, wrong: [data], severity: P0}
safeguards:
  - The maintenance page is part of the live deployment.

target_minutes: 60
rto_minutes: 60
update_cadence_minutes: 15
approvals: {all_of: [cto], due_minutes: 10}

inputs:
  snapshot:
    title: "Snapshot from before the issue, by the number that Convex shows"
    required: true

steps:
  - name: Send visitors to the maintenance page
    use: hosting.maintenance_on
    with: {page: /maintenance.html}
    turns_on: maintenance
  - name: Tell the team that it begins
    use: chat.post
    with: {text: "We are restoring the database and need about 30 minutes. {rollback.url}"}
    on_failure: continue
  - name: Keep what is there now
    use: backend.export_snapshot
    gives_up_seconds: 300
  - name: Put the snapshot back                     # the plan says what is lost, and since when
    use: backend.import_snapshot
    with: {snapshot: "{inputs.snapshot}"}
    gives_up_seconds: 1500
  - name: Members are there again
    check: {use: backend.query, with: {function: "users:count"}, within_seconds: 120}
  - name: Look at the data                          # compared with the snapshot, not with now
    human: >-
      Look at some members, at active memberships, and at the newest orders from before the snapshot was taken.
    expect: Everything from before the snapshot is there and right. Later orders are missing.
    evidence: true
  - name: Let visitors in again
    use: hosting.maintenance_off
    turns_off: maintenance
  - name: The site works
    check: {path: /api/health, status: 200, within_seconds: 180}
  - name: Tell the team that it is done
    use: chat.post
    with: {text: "The restore has finished. We are watching the error rate."}
    on_failure: continue

verification:
  - title: Error rates
    from_minutes: 1
    until_minutes: 15
    checks:
      - {name: Fewer than 1 % of requests fail, check: {use: errors.error_rate, with: {window_minutes: 5, below: 1}}}

messages:
  - name: Restore in progress
    audience: internal
    channel: "#incidents"
    text: "We are restoring the database and need about 30 minutes."
  - name: Restored
    audience: internal
    channel: "#incidents"
    text: The restore has finished. We are watching the error rate.
  - name: Some changes are missing
    audience: stakeholder
    subject: Some of your latest changes are missing
    text: >-
      We had to restore our data. Bookings and orders from shortly before the interruption may be missing. We will write
      to everybody concerned.
checklists:
  - title: After the restore
    items:
      - {text: Write down from when to when data was lost., role: engineering-lead, due_minutes: 60}
      - {text: Find out which members are affected., role: engineering-lead, due_minutes: 120}
      - {text: Plan how their data can be recovered., role: engineering-lead, due_minutes: 240}
      - {text: Tell stakeholders what was lost., role: cto, due_minutes: 240}
records: [The incident ticket]
