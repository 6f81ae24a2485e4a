# Pulse Messages: option 2 of the team's procedures, the whole application back within minutes.
version: 1
slug: pulse-instant-rollback
name: Pulse instant rollback
summary: Rolls the whole application back to the previous deployment in 2 to 3 minutes.
owner: DevOps Team
edition: "2025-01"
review_every_days: 31
drill_every_days: 31
language: en
tags: [vercel]
links:
  - {title: Only one feature, playbook: pulse-feature-flag}
  - {title: Blue-green, playbook: pulse-blue-green}
  - {title: A permanent fix in the code, playbook: pulse-git-revert}
  - {title: Monitoring, url: "https://app.pulse.example/admin/monitoring"}
  - {title: Status page, url: "https://status.pulse.example"}
  - Post-mortem template
contacts:
  - {name: On-call engineer, role: on-call-engineer, reason: is called first}
  - {name: Engineering Manager, role: engineering-manager, reason: on call does not answer}
  - {name: Vercel, reason: the rollback is refused, email: help@vercel.example}
  - {name: Supabase, reason: the database cannot be reached, email: help@supabase.example}
  - {name: Sentry, reason: errors are not counted, email: help@sentry.example}
fits: {organisations: [pulse]}

recovery:
  usual_minutes: 3
  downtime_minutes: 0
  reach: application
  data_loss: never
  impact: The full application goes back.
  best_for: Trouble all over the application.
when_to_use:
  - The issue is widespread. For a single feature its flag is faster.

triggers:                                           # watched, they declare, page, propose and may begin:
  - {text: Requests fail, signal: error_rate_percent, above: 5, for_minutes: 5, use: errors.error_rate}
  - {text: The application is slow, signal: p95_milliseconds, above_usual_percent: 50, for_minutes: 5, use: errors.latency_p95}
  - {text: Health checks fail, signal: health_check_failures, above: 3, within_minutes: 5}
  - {text: Users report critical bugs, signal: critical_reports, above: 10, within_minutes: 60}
  - {text: The database is down, use: database.health, with: {services: [db]}, for_minutes: 2}
  - {text: Nobody can sign in, use: database.health, with: {services: [auth]}, for_minutes: 2}

targets: {notice_minutes: 10, decide_minutes: 2, recover_minutes: 5, close_minutes: 30}  # noticing takes the 5 minutes of the trigger
target_minutes: 15
rto_minutes: 15
update_cadence_minutes: 5

approvals:
  any_of: [on-call-engineer, engineering-manager]
  due_minutes: 2
  ladder:
    - {minutes: 5, roles: [on-call-engineer]}
    - {minutes: 10, roles: [engineering-manager, engineering-lead]}
    - {minutes: 15, roles: [cto]}
    - {minutes: 20, roles: [founder]}

steps:
  - name: Tell the team that it begins
    use: chat.post
    with:
      text: >-
        We are taking {service.name} back to {target.version} because of a {incident.severity} incident: {incident.title}.
        This takes about 3 minutes, and {rollback.requester} is in charge. Expect an update every
        {playbook.update_cadence_minutes} minutes. {incident.url}
    on_failure: continue
  - name: Put the previous deployment back
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Cut open pages off from the bad release    # with skew protection they would go on using its server
    use: hosting.cut_off_pages
    with: {deployment: "{previous.reference}"}
    on_failure: continue
  - name: The application is healthy
    check: {path: /health, status: 200, within_seconds: 120}
  - name: The API is healthy
    check: {path: /api/health, status: 200, within_seconds: 60}
  - name: The database answers
    check: {use: database.health, with: {services: [db]}, within_seconds: 60}
  - name: Tell the public
    use: status.create
    with:
      name: "{incident.title}"
      body: We went back to the previous version. Messages are sent and received again; we are watching it.
      status: monitoring
    only_if: incident.externally_visible
    on_failure: continue
  - name: Login, sending, reading, threads and search work  # npm run test:smoke
    use: code.dispatch_workflow
    with: {workflow: smoke.yml}
    gives_up_seconds: 180
    only_if: connected.code

verification:
  - title: The first 15 minutes
    from_minutes: 1
    until_minutes: 15
    checks:
      - {name: Errors are back to normal, check: {use: errors.error_rate, with: {window_minutes: 5, below: 1}}}
      - {name: People use it again, check: {use: metrics.active_users, with: {window_minutes: 5, above: 0}}}

messages:
  - name: Rollback required
    audience: internal
    channel: "#incidents"
    text: >-
      We are taking {service.name} back to {target.version} because of a {incident.severity} incident: {incident.title}.
      Expect an update every {playbook.update_cadence_minutes} minutes.
  - name: Brief service interruption, resolved
    audience: public
    subject: Pulse is working again
    text: |-
      Hello,

      A change that we released earlier disrupted Pulse for a short while. We have withdrawn it, and the service is back
      to normal.

      There was no loss of data, and there is nothing you need to do.

      We are sorry for the disruption.

      Everyone at Pulse
checklists:
  - title: First 15 minutes
    items:
      - text: Try login, sending, reading, threads and search.
        due_minutes: 15
        proven_by: Login, sending, reading, threads and search work
      - {text: Watch error rate and response times for 15 minutes., due_minutes: 15}
      - {text: "Look at the support channel, social media and in-app feedback.", due_minutes: 15}
  - title: First hour
    items:
      - {text: "Find out what went wrong, prepare the fix and test it in staging.", due_minutes: 60}
  - title: First day
    items:
      - {text: Hold the post-mortem meeting., role: engineering-manager, due_minutes: 1440}
      - {text: "Add tests, monitoring and alerts that would have prevented it.", due_minutes: 1440}
      - {text: Update the deployment checklist and tell the wider team what was learnt., due_minutes: 1440}
records: [The incident ticket]
