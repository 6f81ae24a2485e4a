# What bin/test-compose adds to docker-compose.yml: provider simulators, and a loopback port for Caddy.
services:
  simulators:
    image: "${PORTAL_IMAGE}"
    pull_policy: never
    command: [python, -m, rollback_portal.simulators, --host=0.0.0.0, --port=9000]
    ports: ["127.0.0.1:${SIMULATORS_PORT}:9000"]
    init: true
    healthcheck:
      test: [CMD, python, -c, "import socket; socket.create_connection(('localhost', 9000))"]
      interval: 3s
      retries: 40

  caddy:
    ports: !override ["127.0.0.1:${TLS_PORT}:443"]
