version: 1
slug: shotlists-cache
name: Shot lists cache purge
summary: Deletes the cached pages, so that they are rendered again.
owner: Reliability Partner
keeps_release: true
applies_to: {services: [shotlists]}
approvals: {all_of: [incident-commander], due_minutes: 5}
steps:
  - name: Clear cached pages
    use: cache.delete_prefix
    with: {prefix: "page:"}
  - name: Check the health endpoint
    check: {path: /api/health, status: 200, within_seconds: 60}
