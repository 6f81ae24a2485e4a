# Pulse Messages: roll back the entire application within minutes.
version: 1
slug: pulse-instant-rollback
name: Pulse instant rollback
summary: Rolls back the entire application to the previous deployment in 2 to 3 minutes.
owner: DevOps Team
document_version: "2025-01"
review_every_days: 31
drill_every_days: 31
language: en
tags: [vercel]
links:
  - {title: Disable a single feature, playbook: pulse-feature-flag}
  - {title: Blue-green switch, playbook: pulse-blue-green}
  - {title: Permanent git revert, playbook: pulse-git-revert}
  - {title: Monitoring, url: "https://app.pulse.example/admin/monitoring"}
  - {title: Status page, url: "https://status.pulse.example"}
  - Post-mortem template
contacts:
  - {name: On-call engineer, role: on-call-engineer, reason: first point of contact}
  - {name: Engineering Manager, role: engineering-manager, reason: escalation if on-call does not respond}
  - {name: Vercel, reason: rejected rollbacks, email: help@vercel.example}
  - {name: Supabase, reason: database outages, email: help@supabase.example}
  - {name: Sentry, reason: missing error data, email: help@sentry.example}
applies_to: {organisations: [pulse]}

recovery:
  expected_minutes: 3
  downtime_minutes: 0
  scope: application
  data_loss: never
  impact: The entire application is rolled back.
  best_for: Application-wide issues.
when_to_use:
  - The issue is widespread. For a single feature, disabling its flag is faster.

triggers:                                           # when monitored, these can declare an incident, page, and propose or start a rollback
  - {text: High error rate, signal: error_rate_percent, above: 5, for_minutes: 5, use: errors.error_rate}
  - {text: High latency, signal: p95_milliseconds, above_baseline_percent: 50, for_minutes: 5, use: errors.latency_p95}
  - {text: Health check failures, signal: health_check_failures, above: 3, within_minutes: 5}
  - {text: Critical bug reports, signal: critical_reports, above: 10, within_minutes: 60}
  - {text: Database outage, use: database.health, with: {services: [db]}, for_minutes: 2}
  - {text: Sign-in outage, use: database.health, with: {services: [auth]}, for_minutes: 2}

targets: {detect_minutes: 10, decide_minutes: 2, recover_minutes: 5, close_minutes: 30}  # detection includes the trigger's 5-minute window
target_minutes: 15
rto_minutes: 15
update_cadence_minutes: 5

approvals:
  any_of: [on-call-engineer, engineering-manager]
  due_minutes: 2
  escalation_policy:
    - {minutes: 5, roles: [on-call-engineer]}
    - {minutes: 10, roles: [engineering-manager, engineering-lead]}
    - {minutes: 15, roles: [cto]}
    - {minutes: 20, roles: [founder]}

steps:
  - name: Announce the rollback
    use: chat.post
    with:
      text: >-
        Rolling back {service.name} to {target.version} due to a {incident.severity} incident: {incident.title}.
        Estimated duration: 3 minutes. Owner: {rollback.requester}. Updates every
        {playbook.update_cadence_minutes} minutes. {incident.url}
    on_failure: continue
  - name: Roll back to the previous deployment
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Move active sessions off the bad release  # skew protection would keep them on it
    use: hosting.drain_release
    with: {deployment: "{previous.reference}"}
    on_failure: continue
  - name: Check application health
    check: {path: /health, status: 200, within_seconds: 120}
  - name: Check API health
    check: {path: /api/health, status: 200, within_seconds: 60}
  - name: Check database health
    check: {use: database.health, with: {services: [db]}, within_seconds: 60}
  - name: Post to the status page
    use: status.create
    with:
      name: "{incident.title}"
      body: We have rolled back to the previous version and are monitoring the results.
      status: monitoring
    only_if: incident.externally_visible
    on_failure: continue
  - name: Run smoke tests                           # npm run test:smoke
    use: code.dispatch_workflow
    with: {workflow: smoke.yml}
    timeout_seconds: 180
    only_if: connected.code

verification:
  - title: First 15 minutes
    from_minutes: 1
    until_minutes: 15
    checks:
      - {name: Error rate is below 1%, check: {use: errors.error_rate, with: {window_minutes: 5, below: 1}}}
      - {name: Users are active, check: {use: metrics.active_users, with: {window_minutes: 5, above: 0}}}

messages:
  - name: Rollback required
    audience: internal
    channel: "#incidents"
    text: >-
      Rolling back {service.name} to {target.version} due to a {incident.severity} incident: {incident.title}.
      Updates every {playbook.update_cadence_minutes} minutes.
  - name: Brief service interruption, resolved
    audience: public
    subject: Pulse is working again
    text: |-
      Hello,

      A recent release briefly disrupted Pulse. We have rolled it back, and the service is back to normal.

      No data was lost.

      We are sorry for the disruption.

      The Pulse team
checklists:
  - title: First 15 minutes
    items:
      - text: Test login, sending, reading, threads and search.
        due_minutes: 15
        verified_by: Run smoke tests
      - {text: Monitor error rate and response times for 15 minutes., due_minutes: 15}
      - {text: "Monitor the support channel, social media and in-app feedback.", due_minutes: 15}
  - title: First hour
    items:
      - {text: "Identify the cause, prepare the fix and test it in staging.", due_minutes: 60}
  - title: First day
    items:
      - {text: Hold the post-mortem meeting., role: engineering-manager, due_minutes: 1440}
      - {text: "Add tests, monitoring and alerts that would have prevented the incident.", due_minutes: 1440}
      - {text: Update the deployment checklist and share the lessons learned with the wider team., due_minutes: 1440}
documentation_tasks: [Incident ticket]
