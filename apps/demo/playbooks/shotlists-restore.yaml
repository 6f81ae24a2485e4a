version: 1
slug: shotlists-restore
name: Shot lists database restore
summary: Restores the database to a point in time, and keeps the previous state.
owner: Reliability Partner
keeps_release: true
applies_to: {services: [shotlists]}
recovery: {scope: data, data_loss: always}
approvals: {all_of: [founder], due_minutes: 15}
inputs:
  moment: {title: Restore time, kind: time, required: true}
steps:
  - name: Restore the database
    use: database.restore
    with: {time: "{inputs.moment}"}
  - name: Check the health endpoint
    check: {path: /api/health, status: 200, within_seconds: 60}
