version: 1
slug: shotlists-flags
name: Shot lists feature off
summary: Turns off the feature flags of the live release.
owner: Reliability Partner
keeps_release: true
applies_to: {services: [shotlists]}
approvals: {all_of: [incident-commander], due_minutes: 5}
steps:
  - name: Turn off the release's feature flags
    use: flags.flags_off
    with: {flags: "{release.flags}"}
  - name: Check the health endpoint
    check: {path: /api/health, status: 200, within_seconds: 60}
