# Pulse Messages: option 1 of the team's procedures, one feature off within half a minute.
version: 1
slug: pulse-feature-flag
name: Pulse feature flag off
summary: Turns the features off that came with the release. Everything else stays as it is.
owner: DevOps Team
edition: "2025-01"
review_every_days: 31
drill_every_days: 31                                # monthly, on the first Friday
language: en
tags: [flags, fastest]
links:
  - {title: The flags as people see them, url: "https://app.pulse.example/admin/feature-flags"}
  - {title: The whole application back, playbook: pulse-instant-rollback}
fits: {organisations: [pulse]}

recovery:
  usual_minutes: 1
  downtime_minutes: 0
  reach: feature
  data_loss: never
  impact: Only the specific features are gone.
  best_for: A bug inside a single feature.
when_to_use:
  - One feature misbehaves, and it has a flag.
when_not_to_use:
  - The issue is widespread.
decisions:
  - {issue: Many people are affected by one feature, wrong: [feature, errors, slow], above_percent: 10, up_to_percent: 50, severity: P1, respond_minutes: 5}
  - {issue: Some people are affected by one feature, wrong: [feature, errors, slow], above_percent: 1, up_to_percent: 10, severity: P2, respond_minutes: 15}
  - {issue: Hardly anybody is affected, wrong: [feature, errors, slow, appearance], up_to_percent: 1, severity: P3, respond_minutes: 60, choose: later}

targets: {notice_minutes: 5, decide_minutes: 2, recover_minutes: 5, close_minutes: 30}
target_minutes: 15
rto_minutes: 15
update_cadence_minutes: 5

approvals: {any_of: [on-call-engineer, engineering-manager, engineering-lead], due_minutes: 2}

steps:
  - name: Turn off what was released                # the token stays with the connection
    use: flags.set
    with:
      method: PATCH
      path: /admin/feature-flags
      json: {splitViewLayout: {enabled: false}, aiSummarization: {enabled: false}}
      success: {status: 200}
      observed:
        path: /admin/feature-flags
        json: {splitViewLayout: {enabled: false}, aiSummarization: {enabled: false}}
  - name: The application is healthy
    check: {path: /health, status: 200, within_seconds: 60}
  - name: Tell the team
    use: chat.post
    with: {text: "The split view and the AI summaries are off: {incident.title}. {rollback.url}"}
    on_failure: continue

if_it_fails: pulse-instant-rollback
checklists:
  - title: First 15 minutes
    items:
      - {text: Try the features next to those that are off., due_minutes: 15}
      - {text: "Look at the support channel, social media and in-app feedback.", due_minutes: 15}
