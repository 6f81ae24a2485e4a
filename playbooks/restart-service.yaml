# For a Docker Compose project whose runner has `allow_restart`.
version: 1
slug: restart-service
name: Restart a service
keeps_release: true
summary: Restarts the containers of one service, and waits until they are healthy.
owner: Administrator

when_to_use:
  - A service runs, but has stopped responding.
when_not_to_use:
  - The fault came with a release.

approvals: {any_of: [incident-commander, technical-lead], due_minutes: 5}

inputs:
  service: {title: Service, required: true}

steps:                                              # no check of the public URL, which another stopped service would fail
  - name: Restart the service
    use: hosting.restart_service
    with: {service: "{inputs.service}"}
