version: 1
slug: crew-rollback
name: Crew directory rollback
summary: Switches the Compose project to an earlier release.
owner: Reliability Partner
applies_to: {services: [crew]}
approvals: {all_of: [incident-commander], due_minutes: 15}
steps:
  - name: Switch to the target release
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
