# Rollback Portal for a team: web and worker services from one image, plus Postgres 18 and Valkey 9.
#
#   bin/secrets                  generates the secrets in .env, once; back up this file
#   docker compose up --build    prepares the database, then starts everything on http://localhost:8000
#   docker compose run --rm prepare python manage.py setup-link    prints the link for the first administrator
#
# By default it listens on localhost only (PORTAL_BIND, PORTAL_PORT). To expose it with an automatic TLS certificate
# from Caddy, add four lines to .env:
#
#   BASE_URL=https://portal.example.com
#   ALLOWED_HOSTS=portal.example.com
#   BEHIND_PROXY=1
#   COMPOSE_PROFILES=tls
#
# If you use your own reverse proxy, omit the last line. Disable response buffering, as pages use streaming (nginx:
# proxy_buffering off and proxy_read_timeout 1h).

name: rollback-portal

x-logging: &logging
  driver: json-file
  options: {max-size: 10m, max-file: "3"}

x-portal: &portal
  #: PORTAL_IMAGE [compose]: The image to run, and the tag that `--build` applies. Default: `rollback-portal:VERSION`.
  image: "${PORTAL_IMAGE:-rollback-portal:0.12.0}"
  pull_policy: never # the prepare service builds or pulls the image; with `build` here, each service would build it
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  volumes: ["data:/data"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  init: true
  logging: *logging

x-environment: &environment
  DATABASE_URL: "postgresql://portal:${DATABASE_PASSWORD:?run bin/secrets first}@postgres:5432/portal"
  REDIS_URL: redis://valkey:6379/0
  PGAPPNAME: "${PGAPPNAME:-}"
  SECRET_KEY: "${SECRET_KEY:?run bin/secrets first}"
  ENCRYPTION_KEYS: "${ENCRYPTION_KEYS:?run bin/secrets first}"
  ALLOWED_HOSTS: "localhost,${ALLOWED_HOSTS:-127.0.0.1}"
  BASE_URL: "${BASE_URL:-http://localhost:${PORTAL_PORT:-8000}}"
  STATUS_PAGE_URL: "${STATUS_PAGE_URL:-}"
  BEHIND_PROXY: "${BEHIND_PROXY:-}"
  SSL_REDIRECT: "${SSL_REDIRECT:-}"
  HSTS_SCOPE: "${HSTS_SCOPE:-}"
  OUTBOUND_ALLOW: "${OUTBOUND_ALLOW:-}"
  HTTPS_PROXY: "${HTTPS_PROXY:-}"
  NO_PROXY: "${NO_PROXY:-}"
  SSL_CERT_FILE: "${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}"
  PUBLIC_REGISTRY_CHECKS: "${PUBLIC_REGISTRY_CHECKS:-}"
  SQL_SCRIPTS: "${SQL_SCRIPTS:-}"
  COMMANDS_FILE: "${COMMANDS_FILE:-}"
  CLOUD_IDENTITY_ORGANISATIONS: "${CLOUD_IDENTITY_ORGANISATIONS:-}"
  AWS_ROLE_ARN: "${AWS_ROLE_ARN:-}"
  AWS_WEB_IDENTITY_TOKEN_FILE: "${AWS_WEB_IDENTITY_TOKEN_FILE:-}"
  AZURE_FEDERATED_TOKEN_FILE: "${AZURE_FEDERATED_TOKEN_FILE:-}"
  GOOGLE_FEDERATED_TOKEN_FILE: "${GOOGLE_FEDERATED_TOKEN_FILE:-}"
  ANCHOR_FILE: "${ANCHOR_FILE:-/data/anchors/record.jsonl}"
  ANCHOR_WEBHOOKS: "${ANCHOR_WEBHOOKS:-}"
  ANCHOR_KEYS: "${ANCHOR_KEYS:-}"
  SESSION_MINUTES: "${SESSION_MINUTES:-}"
  SESSION_IDLE_MINUTES: "${SESSION_IDLE_MINUTES:-}"
  EMAIL_URL: "${EMAIL_URL:-}"
  EMAIL_BACKEND: "${EMAIL_BACKEND:-}"
  EMAIL_HELO_NAME: "${EMAIL_HELO_NAME:-}"
  DEFAULT_FROM_EMAIL: "${DEFAULT_FROM_EMAIL:-}"
  OIDC_ISSUER: "${OIDC_ISSUER:-}"
  OIDC_CLIENT_ID: "${OIDC_CLIENT_ID:-}"
  OIDC_CLIENT_SECRET: "${OIDC_CLIENT_SECRET:-}"
  OIDC_NAME: "${OIDC_NAME:-}"
  OIDC_SCOPES: "${OIDC_SCOPES:-}"
  OIDC_GROUPS_CLAIM: "${OIDC_GROUPS_CLAIM:-}"
  OIDC_REAUTHENTICATION: "${OIDC_REAUTHENTICATION:-}"
  OIDC_TRUST_EMAILS: "${OIDC_TRUST_EMAILS:-}"
  ADVISORIES_URL: "${ADVISORIES_URL:-}"
  LOG_LEVEL: "${LOG_LEVEL:-}"
  LOG_FORMAT: "${LOG_FORMAT:-}"
  METRICS_TOKEN: "${METRICS_TOKEN:-}"
  RETENTION_DAYS: "${RETENTION_DAYS:-}"
  KEEP_DAYS: "${KEEP_DAYS:-}"
  ENGINE_LEASE_SECONDS: "${ENGINE_LEASE_SECONDS:-}"
  ENGINE_HEARTBEAT_SECONDS: "${ENGINE_HEARTBEAT_SECONDS:-}"
  ENGINE_POLL_SECONDS: "${ENGINE_POLL_SECONDS:-}"
  ENGINE_CALL_SECONDS: "${ENGINE_CALL_SECONDS:-}"
  UVICORN_TIMEOUT_LAME_DUCK: "${UVICORN_TIMEOUT_LAME_DUCK:-}"
  PORTAL_TIMEOUT_SCALE: "${PORTAL_TIMEOUT_SCALE:-}"
  PORTAL_INSTANCE: "${PORTAL_INSTANCE:-portal}"
  PORTAL_MODE: up

services:
  postgres:
    image: postgres:18
    logging: *logging
    restart: unless-stopped
    environment:
      #: POSTGRES_PASSWORD [compose]: Superuser password, used only to initialise the Postgres cluster.
      POSTGRES_PASSWORD: "${POSTGRES_PASSWORD:?run bin/secrets first}"
      #: DATABASE_PASSWORD [compose]: Password of the application role.
      DATABASE_PASSWORD: "${DATABASE_PASSWORD:?run bin/secrets first}"
      #: DATABASE_OWNER_PASSWORD [compose]: Password of the owner role.
      DATABASE_OWNER_PASSWORD: "${DATABASE_OWNER_PASSWORD:?run bin/secrets first}"
      POSTGRES_INITDB_ARGS: "--locale-provider=builtin --builtin-locale=C.UTF-8 --locale=C --encoding=UTF8"
    configs:
      - source: roles
        target: /docker-entrypoint-initdb.d/roles.sql
    volumes:
      - postgres:/var/lib/postgresql
    shm_size: 128m
    stop_signal: SIGINT
    stop_grace_period: 60s
    healthcheck:
      # Use TCP: while the image initialises the cluster, its temporary server listens only on the Unix socket.
      test: ["CMD", "pg_isready", "--host=localhost", "--username=portal", "--dbname=portal"]
      interval: 5s
      timeout: 3s
      retries: 12

  valkey:
    image: valkey/valkey:9
    logging: *logging
    restart: unless-stopped
    # The queue holds only hints, so it is not persisted and no damaged file can prevent a start. It avoids /data,
    # where a recreated container may inherit an earlier version's volume.
    command: ["valkey-server", "--dir", "/tmp", "--appendonly", "no", "--save", "", "--maxmemory-policy", "noeviction"]
    tmpfs:
      - /tmp
    healthcheck:
      test: ["CMD", "valkey-cli", "ping"]
      interval: 5s
      timeout: 3s
      retries: 12

  prepare:
    <<: *portal
    build: .
    pull_policy: missing
    restart: "no"
    command: ["python", "manage.py", "prepare"]
    environment:
      <<: *environment
      # Only the prepare service may change the schema.
      DATABASE_OWNER_URL: "postgresql://portal_owner:${DATABASE_OWNER_PASSWORD:?run bin/secrets first}@postgres:5432/portal"
    depends_on:
      postgres: {condition: service_healthy}

  web:
    <<: *portal
    environment: *environment
    #: PORTAL_BIND [compose]: Host IP address on which the web port is published.
    #: PORTAL_PORT [compose]: Published web port.
    ports: ["${PORTAL_BIND:-127.0.0.1}:${PORTAL_PORT:-8000}:8000"]
    depends_on:
      prepare: {condition: service_completed_successfully}
      valkey: {condition: service_started}
    stop_grace_period: 60s # upper bound: it exits within 3 s after UVICORN_TIMEOUT_LAME_DUCK
    healthcheck:
      test:
        - CMD
        - python
        - -c
        # Proxies route only to healthy containers, and users need the pages most when rollbacks cannot run.
        - |
          from urllib.request import urlopen
          urlopen("http://localhost:8000/readyz?for=pages", timeout=4)
      interval: 10s
      timeout: 5s
      retries: 6
      start_period: 30s

  worker:
    <<: *portal
    command:
      - python
      - -m
      - celery
      - --app=rollback_portal
      - worker
      - --pool=threads
      - --concurrency=4
      - --queues=rollback,default
      - --without-gossip
      - --without-mingle
    environment:
      <<: *environment
      WORKER_BEAT_FILE: /tmp/worker-beat
      WORKER_LIVENESS_FILE: /tmp/worker-alive
    depends_on:
      prepare: {condition: service_completed_successfully}
      valkey: {condition: service_started}
    stop_grace_period: 330s
    healthcheck:
      # Requires a heartbeat in the last minute. Docker does not restart an unhealthy container, so the check also
      # kills a frozen worker, which triggers the restart policy. That needs `init: true`: PID 1 cannot be killed.
      test: ["CMD", "python", "-m", "rollback_portal.instance.liveness"]
      interval: 30s
      timeout: 20s
      retries: 3
      start_period: 30s

  caddy:
    image: caddy:2
    profiles: [tls]
    command: ["caddy", "reverse-proxy", "--from", "${BASE_URL:-https://localhost}", "--to", "web:8000"]
    ports: ["80:80", "443:443"]
    restart: unless-stopped
    volumes: ["certificates:/data"]
    logging: *logging
    depends_on:
      web: {condition: service_started}

configs:
  roles:
    # The application role owns no objects; the owner role is used only for migrations.
    content: |
      \set owner_password `echo "$$DATABASE_OWNER_PASSWORD"`
      \set password `echo "$$DATABASE_PASSWORD"`
      CREATE ROLE portal_owner LOGIN PASSWORD :'owner_password';
      CREATE ROLE portal LOGIN PASSWORD :'password';
      CREATE DATABASE portal OWNER portal_owner;
      REVOKE ALL ON DATABASE portal FROM PUBLIC;
      GRANT CONNECT ON DATABASE portal TO portal;

volumes:
  data: # audit log anchors and their signing key, and emails written to files instead of an email service
  postgres:
  certificates:
