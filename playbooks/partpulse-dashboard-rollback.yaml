# PartPulse: the fastest way back, what used to be "Promote to Production" in the Vercel dashboard.
version: 1
slug: partpulse-dashboard-rollback
name: PartPulse dashboard rollback
summary: Puts the last known good deployment back. Nobody is blamed for rolling back.
owner: Governance Liaison
edition: 1.0.0
review_every_days: 91                               # quarterly
drill_every_days: 91                                # in staging first
language: en
tags: [vercel, emergency]
links:
  - {title: Planned rollback by git, playbook: partpulse-git-rollback}
  - {title: Database, playbook: partpulse-database-rollback}
  - {title: Settings, playbook: partpulse-settings-rollback}
  - Policy on defects and maintenance, chapter 11
  - {title: Deployments at Vercel, url: "https://vercel.com/docs/deployments"}
contacts:
  - {name: Human owner, role: human-owner, reason: answers for production}
  - {name: On-call engineer, role: on-call-engineer, reason: is called first}
fits: {organisations: [partpulse]}

recovery:
  usual_minutes: 5
  downtime_minutes: 0
  reach: application
  data_loss: never
  impact: The whole application goes back one release.
  best_for: Emergencies.
when_to_use:
  - The server does not boot, or keeps crashing.
  - The database or the sign-in fails for everybody.
  - The release has opened a security hole.
  - A core feature is unusable, or more than half of the users are affected.
when_not_to_use:
  - A migration has run. Undoing it can cost data, so a forward fix is usually better.

triggers:
  - {text: Some requests fail, signal: error_rate_percent, above: 5, level: warning}
  - {text: Requests fail, signal: error_rate_percent, above: 10, level: critical}
  - {text: The application is slow, signal: p95_milliseconds, above_usual_percent: 100, level: warning}
  - {text: Sign-ins fail, signal: sign_in_failure_percent, above: 1, level: critical, use: errors.error_rate, with: {query: "transaction:*auth*"}}
decisions:
  - {issue: The application is down or nobody can sign in, wrong: [outage, sign-in], severity: P0}
  - {issue: The release has opened a security hole, wrong: [security], severity: P0}
  - {issue: A main function is broken, wrong: [feature, errors, slow], above_percent: 50, severity: P1}
  - {issue: "A smaller flaw, and a fix takes more than four hours", wrong: [feature, errors, slow], up_to_percent: 50, fix_above_minutes: 240, severity: P2}
  - {issue: "A smaller flaw, and operations suffer from it", wrong: [feature, errors, slow], above_percent: 10, up_to_percent: 50, severity: P2}  # the share is ours
  - {issue: "A smaller flaw, and nobody can work around it", wrong: [feature, errors, slow], up_to_percent: 50, no_workaround: true, severity: P2}
safeguards:
  - The release was tried in staging with data like that of production.
  - The deployment checklist was completed before the release.
  - Whoever acts may use Vercel, GitHub and the database.

target_minutes: 15
rto_minutes: 60

approvals:
  any_of: [human-owner, on-call-engineer, team-lead]
  due_minutes: 5
  ladder: [{minutes: 5, roles: [human-owner]}, {minutes: 10, roles: [engineering-lead]}]

steps:
  - name: Put the last known good deployment back
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Cut open pages off from the bad release    # with skew protection they would go on using its server
    use: hosting.cut_off_pages
    with: {deployment: "{previous.reference}"}
    on_failure: continue
  - name: The application loads
    check: {path: /, status: 200, within_seconds: 180}
  - name: Its health address answers
    check: {path: /api/health, status: 200, within_seconds: 60}
  - name: Tell the team
    use: chat.post
    with: {text: "{service.name} was rolled back from {release.version} to {target.version}: {incident.title}. {rollback.url}"}
    on_failure: continue
  - name: Tell the public
    use: status.create
    with:
      name: "{incident.title}"
      body: We went back to the previous version and are watching it.
      status: monitoring
    only_if: incident.externally_visible
    on_failure: continue

if_it_fails: partpulse-git-rollback
verification:
  - title: Basic health
    from_minutes: 0
    until_minutes: 5
    checks:
      - {name: It still loads, check: {path: /, status: 200}}
  - title: Functions
    from_minutes: 5
    until_minutes: 30
    items:
      - {text: The home page shows no error message., due_minutes: 30}
      - {text: A user can log in., due_minutes: 30}
      - {text: The dashboard loads., due_minutes: 30}
      - {text: The parts list opens., due_minutes: 30}
      - {text: User management works., due_minutes: 30}
      - {text: "PDF generation works, if it is in use.", due_minutes: 30}
      - {text: No data is lost., due_minutes: 30}
      - {text: Recent transactions are intact., due_minutes: 30}
      - {text: User data can be opened., due_minutes: 30}
  - title: Watching
    from_minutes: 30
    until_minutes: 120
    checks:
      - {name: It answers after half an hour, check: {path: /api/health, status: 200}}
    items:
      - {text: Response times are normal., due_minutes: 120}
      - {text: The logs show no error spikes., due_minutes: 120}
      - {text: "Memory, connections and storage are not running out.", due_minutes: 120}
      - {text: Users report nothing new., due_minutes: 120}
  - title: Stability
    from_minutes: 120
    until_minutes: 1440
    checks:
      - {name: It is stable, check: {path: /api/health, status: 200}}

messages:
  - name: Rolled back
    audience: stakeholder
    text: "{service.name} is back on its previous version and works. We will tell you when the new one returns."
checklists:
  - title: Before the next try
    items:
      - {text: "Write the incident report with trigger, timing and steps.", due_minutes: 60}
      - {text: Write into the post-mortem why the release failed., due_minutes: 1440}
      - {text: Write into the post-mortem what testing missed., due_minutes: 1440}
      - {text: Write into the post-mortem how it passed the CI/CD gates., due_minutes: 1440}
      - {text: Put the learnings into the design of the fix and add safety checks., due_minutes: 1440}
      - {text: Add the tests and the monitoring that would have caught it., due_minutes: 1440}
      - {text: Tell stakeholders when the new version returns., role: human-owner, due_business_days: 5}
      - {text: Get a fresh authorisation. The original defect is still open., role: human-owner}
      - {text: Bring this playbook up to date with what was learnt., role: governance-liaison, due_business_days: 5}
records: [The defect's issue (it stays open)]
