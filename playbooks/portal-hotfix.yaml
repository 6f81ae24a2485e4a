# Motion Mavericks portal: bring a hotfix into production after a rollback, instead of the next usual release.
# The seven steps of the team's hotfix workflow are the steps below and its checklists.
version: 1
slug: portal-hotfix
name: Portal hotfix
kind: forward
keeps_release: true                                 # the fix is built on the way, so there is nothing to choose before
summary: >-
  A fix with tests of its own, branched from what production runs, agreed to by two, tried in staging, promoted, and
  watched for an hour.
owner: Reliability Partner
edition: 0.2.0
reviewers: [technical-lead, security-specialist]
review_every_days: 180
language: en-AU
tags: [hotfix]
links:
  - {title: Rollback, playbook: portal-rollback}
  - How we ship (13-02)
fits: {organisations: [motion-mavericks]}

recovery:
  usual_minutes: 90
  reach: application
  data_loss: never
  impact: The portal gets the fix and nothing else that waits for the next release.
  best_for: Production was rolled back, or is broken in a small way, and the fix cannot wait.
when_to_use:
  - The root cause is known, the fix is built, and it cannot wait for the next release.
when_not_to_use:
  - The fix involves permissions or personal data, and the Security Specialist has not seen it.
safeguards:
  - No new features are deployed while a hotfix is under way. The deploy gate holds them back until it has ended.
  - Staging is free, or the agencies that use it know about the hotfix.

approvals: {any_of: [incident-commander, technical-lead], due_minutes: 15}

inputs:
  issue: {title: "Issue, as Linear names it", required: true}

steps:
  - name: Branch from the production tag            # a branch that begins there already is left as it is
    use: code.create_branch
    with: {branch: "hotfix/{inputs.issue}", source: "{previous.version}"}
  - name: The fix has tests of its own
    human: >-
      Put the fix on the branch hotfix/{inputs.issue}, with unit or integration tests that fail without it. Link the
      pull request.
    expect: The pull request shows the fix and its tests, and nothing else.
    evidence: true
  - name: Lint, tests and smoke tests pass
    use: code.dispatch_workflow
    with: {workflow: hotfix.yml, ref: "hotfix/{inputs.issue}", inputs: {stage: checks}}
  - name: Build the hotfix                          # nobody gets it yet; from here on it cannot change
    use: hosting.build
    with: {branch: "hotfix/{inputs.issue}"}
    gives_up_seconds: 900
  - name: The hotfix may go out                     # both, and it is this very build
    approvals: {all_of: [technical-lead, reliability-partner], due_minutes: 15}
  - name: Deploy to staging and test there
    use: code.dispatch_workflow
    with: {workflow: hotfix.yml, ref: "hotfix/{inputs.issue}", inputs: {stage: staging}}
  - name: Promote the hotfix                        # this also lets new releases go live again
    use: hosting.promote_build
  - name: Hold new releases back as before
    use: hosting.hold_releases
    only_if: releases.by_hand
  - name: Visitors get the hotfix
    check: {use: hosting.replaced, with: {deployment: "{previous.reference}"}, within_seconds: 180}
  - name: The portal answers
    check: {path: /api/health, status: 200, within_seconds: 180}
  - name: Tell the team
    use: chat.post
    with:
      channel: portal-release
      text: "The hotfix of {inputs.issue} is live in {service.name} {environment.name}. {rollback.url}"
    on_failure: continue
  - name: Metrics stay normal for an hour           # ending it early needs a second person and a reason
    check:
      use: metrics.error_rate
      with: {window_minutes: 5, below: 1}
      within_seconds: 900
      holds_minutes: 60
    if_it_fails: portal-rollback

checklists:
  - title: After the hotfix
    items:
      - {id: flags, text: Remove the flags that were turned off during the release., role: technical-lead, due_business_days: 5}
records: [The change log]
