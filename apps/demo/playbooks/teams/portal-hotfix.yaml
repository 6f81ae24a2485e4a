# Motion Mavericks portal: ship a hotfix to production after a rollback, ahead of the next regular release.
version: 1
slug: portal-hotfix
name: Client app hotfix
kind: forward
keeps_release: true                                 # the fix is built during the run, so there is no target to select
summary: >-
  Branches from production, builds and tests the fix, requires two approvals, verifies it in staging, promotes it, and
  monitors it for an hour.
owner: Reliability Partner
document_version: 0.2.0
reviewers: [technical-lead, security-specialist]
review_every_days: 180
language: en-AU
tags: [hotfix]
links:
  - {title: Rollback, playbook: portal-rollback}
  - Release process
applies_to: {organisations: [motion-mavericks]}

recovery:
  expected_minutes: 90
  scope: application
  data_loss: never
  impact: Only the fix is deployed. Other unreleased changes are not included.
  best_for: Urgent fixes after a rollback, or for a minor production bug.
when_to_use:
  - The root cause is known, the fix is built, and it cannot wait for the next release.
when_not_to_use:
  - The fix involves permissions or personal data, and the Security Specialist has not reviewed it.
preconditions:
  - No new features are deployed during a hotfix. The deploy gate blocks them until the run ends.
  - Staging is available, or the agencies using it have been notified of the hotfix.

approvals: {any_of: [incident-commander, technical-lead], due_minutes: 15}

inputs:
  issue: {title: "Hotfix name (one word, or the Linear issue)", required: true}

steps:
  - name: Branch from the production tag            # an existing branch from that tag is reused
    use: code.create_branch
    with: {branch: "hotfix/{inputs.issue}", source: "{previous.version}"}
  - name: Commit the fix with tests
    manual: >-
      Commit the fix to branch hotfix/{inputs.issue}, with unit or integration tests that fail without it. Link the
      pull request.
    expect: The pull request contains only the fix and its tests.
    evidence: true
  - name: Run lint, tests and smoke tests
    use: code.dispatch_workflow
    with: {workflow: hotfix.yml, ref: "hotfix/{inputs.issue}", inputs: {stage: checks}}
  - name: Build the hotfix                          # immutable build; receives no traffic yet
    use: hosting.build
    with: {branch: "hotfix/{inputs.issue}"}
    timeout_seconds: 900
  - name: Approve the hotfix                        # both roles approve this exact build
    approvals: {all_of: [technical-lead, reliability-partner], due_minutes: 15}
  - name: Deploy to staging and test
    use: code.dispatch_workflow
    with: {workflow: hotfix.yml, ref: "hotfix/{inputs.issue}", inputs: {stage: staging}}
  - name: Promote the hotfix                        # this also turns auto-promotion back on
    use: hosting.promote_build
  - name: Turn auto-promotion off again
    use: hosting.hold_releases
    only_if: releases.manual_promotion
  - name: Check that the hotfix is live
    check: {use: hosting.replaced, with: {deployment: "{previous.reference}"}, within_seconds: 180}
  - name: Check the health endpoint
    check: {path: /api/health, status: 200, within_seconds: 180}
  - name: Notify the team
    use: chat.post
    with:
      channel: portal-release
      text: "The hotfix for {inputs.issue} is live in {service.name} {environment.name}. {rollback.url}"
    on_failure: continue
  - name: Monitor the error rate for one hour       # ending early requires a second approver and a reason
    check:
      use: metrics.error_rate
      with: {window_minutes: 5, below: 1}
      within_seconds: 900
      stable_minutes: 60
    fallback_playbook: portal-rollback

checklists:
  - title: After the hotfix
    items:
      - {id: flags, text: Remove the flags that were disabled during the release., role: technical-lead, due_business_days: 5}
documentation_tasks: [Change log]
