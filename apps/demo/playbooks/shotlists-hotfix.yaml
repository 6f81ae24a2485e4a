version: 1
slug: shotlists-hotfix
name: Shot lists hotfix
summary: Branches from production, tests and builds a fix, and promotes it after two approvals.
owner: Reliability Partner
keeps_release: true
applies_to: {services: [shotlists]}
kind: forward
approvals: {all_of: [incident-commander], due_minutes: 15}
steps:
  - name: Branch from the production tag
    use: code.create_branch
    with: {branch: "hotfix/{incident.number}", source: "{previous.version}"}
  - name: Commit the fix
    manual: Commit the fix to branch hotfix/{incident.number}. In the demo, select Push a fix at the top of the page.
  - name: Run the tests
    use: code.dispatch_workflow
    with: {workflow: hotfix.yml, ref: "hotfix/{incident.number}", inputs: {stage: checks}}
  - name: Build the hotfix
    use: hosting.build
    with: {branch: "hotfix/{incident.number}"}
    timeout_seconds: 900
  - name: Approve the hotfix
    approvals: {all_of: [technical-lead, reliability-partner], due_minutes: 15}
  - name: Promote the hotfix
    use: hosting.promote_build
  - name: Check the health endpoint
    check: {path: /api/health, status: 200, within_seconds: 60}
