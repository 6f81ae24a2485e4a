# For a Docker Compose project whose runner has `allow_restart`.
version: 1
slug: start-service
name: Start a service
keeps_release: true
summary: Starts the stopped containers of one service, and waits until they are healthy.
owner: Administrator

when_to_use:
  - A container has stopped.
when_not_to_use:
  - The release crashes when it starts.

approvals: {any_of: [incident-commander, technical-lead], due_minutes: 5}

inputs:
  service: {title: Service, required: true}

steps:                                              # no check of the public URL, which another stopped service would fail
  - name: Start the service
    use: hosting.start_service
    with: {service: "{inputs.service}"}
