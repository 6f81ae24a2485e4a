# A generic template for any organisation.
version: 1
slug: quick-rollback
name: Announced rollback with monitoring
summary: "A minimal rollback: notify the team, roll back, verify, monitor for 15 minutes, and document."
owner: Administrator
language: en
tags: [skeleton]

recovery:
  expected_minutes: 3
  scope: application
  data_loss: never
  impact: The entire application reverts to an earlier release.
  best_for: Services without a dedicated playbook. Copy and customise this one.
when_to_use:
  - The last release caused an issue, and the service has no dedicated playbook.
when_not_to_use:
  - The release ran a destructive migration.

target_minutes: 30
approvals: {any_of: [incident-commander, technical-lead], due_minutes: 5}   # confirm that a rollback is needed

steps:
  - name: Notify the team
    use: chat.post
    with: {text: "Rolling back {service.name} from {release.version} to {target.version}: {incident.title}. {rollback.url}"}
    on_failure: continue
  - name: Roll back to the target release    # execute
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Move active sessions off the bad release  # skew protection would keep them on it
    use: hosting.drain_release
    with: {deployment: "{previous.reference}"}
    on_failure: continue
  - name: Check the public URL                      # verify
    check: {path: /, status: 200, within_seconds: 180}

verification:                                       # monitor for 15 minutes
  - title: First 15 minutes
    from_minutes: 0
    until_minutes: 15
    checks:
      - {name: Public URL still responds, check: {path: /, status: 200}}
    items:
      - {text: Core user flows work as before., due_minutes: 15}
documentation_tasks: [Incident record]                          # document
