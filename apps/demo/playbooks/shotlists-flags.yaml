version: 1
slug: shotlists-flags
name: Shot lists feature off
summary: Turns off the selected feature flags.
owner: Reliability Partner
keeps_release: true
applies_to: {services: [shotlists]}
approvals: {all_of: [incident-commander], due_minutes: 5}
inputs:
  flags: {title: Flags, kind: list, required: true, default: [weather-forecast]}
steps:
  - name: Turn off the feature flags
    use: flags.flags_off
    with: {flags: "{inputs.flags}"}
  - name: Check the health endpoint
    check: {path: /api/health, status: 200, within_seconds: 60}
