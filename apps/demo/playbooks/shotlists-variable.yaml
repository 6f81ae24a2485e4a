version: 1
slug: shotlists-variable
name: Shot lists variable rollback
summary: Restores the previous value of one environment variable and rebuilds.
owner: Reliability Partner
keeps_release: true
applies_to: {services: [shotlists]}
approvals: {all_of: [incident-commander], due_minutes: 5}
inputs:
  variable: {title: Environment variable name, default: PUBLIC_API_URL}
steps:
  - name: Restore the previous value
    use: hosting.roll_back_variable
    with: {variable: "{inputs.variable}"}
  - name: Rebuild the application
    use: hosting.redeploy
    with: {deployment: "{previous.reference}", until: built}
    timeout_seconds: 900
  - name: Promote the new build
    use: hosting.promote_build
  - name: Check the health endpoint
    check: {path: /api/health, status: 200, within_seconds: 60}
