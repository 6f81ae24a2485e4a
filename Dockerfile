# One image for the web, worker and prepare services; docker-compose.yml sets the command for each.
#
# To publish the image, add your registry and the Git revision:
#   docker build --tag REGISTRY/rollback-portal:0.12.0 --label org.opencontainers.image.revision=$(git rev-parse HEAD) .
ARG PYTHON=python:3.14-slim

FROM ${PYTHON} AS packages
COPY locks/requirements.lock /tmp/requirements.lock
RUN python -m venv --without-pip /opt/venv \
    && python -m pip --python /opt/venv install --no-cache-dir --require-hashes --no-deps -r /tmp/requirements.lock

# Backup and restore need the Postgres 18 client, and Debian's is older. Install the build pinned in locks/programs.lock,
# or the newest compatible one on an architecture that has no pin.
FROM packages AS client
WORKDIR /srv/portal
COPY . .
RUN /opt/venv/bin/python -m rollback_portal.instance.conda_forge locks/programs.lock /tmp/programs /opt/postgres \
    && mkdir --parents /opt/postgres/bin /opt/postgres/lib \
    && cd /tmp/programs \
    && cp bin/pg_dump bin/pg_restore bin/psql /opt/postgres/bin \
    && ldd bin/pg_dump bin/pg_restore bin/psql | grep --only-matching '/tmp/programs/[^ ]*' | sort --unique \
       | xargs cp --target-directory=/opt/postgres/lib

# py-rattler only downloads the embedded servers. With containers, Postgres and Valkey run as separate services.
FROM packages AS build
RUN python -m pip --python /opt/venv uninstall --yes py-rattler

FROM ${PYTHON}
LABEL org.opencontainers.image.title="Rollback Portal" \
      org.opencontainers.image.version="0.12.0"
RUN python -m pip uninstall --yes --root-user-action=ignore pip \
    && groupadd --gid 10001 portal \
    && useradd --uid 10001 --gid 10001 --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin portal \
    && install --directory --owner=10001 --group=10001 --mode=0700 /data
COPY --from=build /opt/venv /opt/venv
COPY --from=client /opt/postgres /opt/postgres
WORKDIR /srv/portal
COPY . .
# COPY keeps file modes, and a checkout made under a strict umask is unreadable for the portal user.
RUN /opt/venv/bin/python -m compileall -q apps rollback_portal \
    && chmod -R a+rX /srv/portal
ENV PATH=/opt/venv/bin:/opt/postgres/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    PYTHONDONTWRITEBYTECODE=1 \
    DJANGO_SETTINGS_MODULE=rollback_portal.settings \
    PORTAL_DATA_DIR=/data
USER 10001:10001
EXPOSE 8000
CMD ["python", "-m", "uvicorn", "rollback_portal.asgi:application", "--host", "0.0.0.0", "--port", "8000", "--timeout-graceful-shutdown", "3", "--no-access-log"]
