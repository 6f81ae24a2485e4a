# Pulse Messages: disable a feature within 30 seconds.
version: 1
slug: pulse-feature-flag
name: Pulse feature flag off
summary: Disables the selected features. Nothing else is changed.
owner: DevOps Team
document_version: "2025-01"
review_every_days: 31
drill_every_days: 31                                # monthly, on the first Friday
language: en
tags: [flags, fastest]
links:
  - {title: Feature flag dashboard, url: "https://app.pulse.example/admin/feature-flags"}
  - {title: Full application rollback, playbook: pulse-instant-rollback}
applies_to: {organisations: [pulse]}

recovery:
  expected_minutes: 1
  downtime_minutes: 0
  scope: feature
  data_loss: never
  impact: Only the flagged features are disabled.
  best_for: A bug in a single feature.
when_to_use:
  - A single feature is failing and has a feature flag.
when_not_to_use:
  - The issue is widespread.
decisions:
  - {issue: One feature affects many users, symptoms: [feature, errors, slow], affected_users_above_percent: 10, affected_users_up_to_percent: 50, severity: P1, respond_minutes: 5}
  - {issue: One feature affects some users, symptoms: [feature, errors, slow], affected_users_above_percent: 1, affected_users_up_to_percent: 10, severity: P2, respond_minutes: 15}
  - {issue: Very few users affected, symptoms: [feature, errors, slow, appearance], affected_users_up_to_percent: 1, severity: P3, respond_minutes: 60, recommendation: later}

targets: {detect_minutes: 5, decide_minutes: 2, recover_minutes: 5, close_minutes: 30}
target_minutes: 15
rto_minutes: 15
update_cadence_minutes: 5

approvals: {any_of: [on-call-engineer, engineering-manager, engineering-lead], due_minutes: 2}

inputs:
  features:
    title: Features to turn off
    kind: choice
    required: true
    choices: [Split view and AI summaries, Split view, AI summaries]
    default: Split view and AI summaries

steps:                                              # the flag API's token is stored in the connection
  - name: Turn off split view
    only_if: inputs.features in ["Split view and AI summaries", "Split view"]
    use: flags.set
    with:
      method: PATCH
      path: /admin/feature-flags
      json: {splitViewLayout: {enabled: false}}
      success: {status: 200}
      observed: {path: /admin/feature-flags, json: {splitViewLayout: {enabled: false}}}
  - name: Turn off AI summaries
    only_if: inputs.features in ["Split view and AI summaries", "AI summaries"]
    use: flags.set
    with:
      method: PATCH
      path: /admin/feature-flags
      json: {aiSummarization: {enabled: false}}
      success: {status: 200}
      observed: {path: /admin/feature-flags, json: {aiSummarization: {enabled: false}}}
  - name: Check application health
    check: {path: /health, status: 200, within_seconds: 60}
  - name: Notify the team
    use: chat.post
    with: {text: "{inputs.features} turned off: {incident.title}. {rollback.url}"}
    on_failure: continue

fallback_playbook: pulse-instant-rollback
checklists:
  - title: First 15 minutes
    items:
      - {text: Test the features related to the disabled ones., due_minutes: 15}
      - {text: "Monitor the support channel, social media and in-app feedback.", due_minutes: 15}
