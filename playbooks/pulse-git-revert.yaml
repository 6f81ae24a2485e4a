# Pulse Messages: option 3 of the team's procedures, the change taken out of the code and deployed again.
version: 1
slug: pulse-git-revert
name: Pulse git revert
summary: Reverts the pull request that broke it and follows the new deployment to its end.
owner: DevOps Team
edition: "2025-01"
review_every_days: 31
drill_every_days: 31
language: en
tags: [github]
links:
  - {title: The faster way, playbook: pulse-instant-rollback}
fits: {organisations: [pulse]}

recovery:
  usual_minutes: 10
  downtime_minutes: 0
  reach: application
  data_loss: never
  impact: The full application is built again without the change.
  best_for: A bad change that has to leave the main branch for good.
when_to_use:
  - One change is to blame, and it can wait for a build.
when_not_to_use:
  - People cannot work meanwhile. Put the previous deployment back first.

target_minutes: 30
rto_minutes: 60
update_cadence_minutes: 5
approvals: {any_of: [on-call-engineer, engineering-manager, engineering-lead], due_minutes: 5}
inputs:
  pull_request: {title: "Pull request that broke it, by its number", kind: number, required: true}

steps:
  - name: Open the revert
    use: code.revert_pull_request
    with: {pull_request: "{inputs.pull_request}"}
  - name: Merge it                                  # this starts the deployment
    use: code.merge_pull_request
    with: {reverts: "{inputs.pull_request}"}
    gives_up_seconds: 120                           # no merge queue here
  - name: GitHub has deployed it
    check: {use: code.workflow_run, with: {workflow: deploy.yml}, within_seconds: 600}
  - name: People get the new build                  # a green workflow does not say so
    check: {use: hosting.replaced, with: {deployment: "{previous.reference}"}, within_seconds: 180}
  - name: The application is healthy
    check: {path: /health, status: 200, within_seconds: 180}
  - name: Tell the team
    use: chat.post
    with: {text: "Pull request {inputs.pull_request} was reverted and deployed: {incident.title}. {rollback.url}"}
    on_failure: continue
  - name: Login, sending, reading, threads and search work  # npm run test:smoke
    use: code.dispatch_workflow
    with: {workflow: smoke.yml}
    gives_up_seconds: 180
    only_if: connected.code

if_it_fails: pulse-instant-rollback
checklists:
  - title: First 15 minutes
    items:
      - text: Try login, sending, reading, threads and search.
        due_minutes: 15
        proven_by: Login, sending, reading, threads and search work
