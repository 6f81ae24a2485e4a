# Stand-ins for the official images, for machines that cannot reach a registry. They provide only what the portal's
# Dockerfile and docker-compose.yml use. tests/compose/base_images.py assembles the build context.
FROM scratch AS debian
ADD debian.tar /
# The host's CA bundle, in case package downloads go through a proxy with a private CA.
COPY ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    LANG=C.UTF-8

FROM debian AS python
COPY python /usr/local
RUN python -m ensurepip
ENV PIP_CERT=/etc/ssl/certs/ca-certificates.crt

FROM debian AS servers
COPY programs /opt/programs
ENV PATH=/opt/programs/bin:$PATH
RUN useradd --system --user-group server

FROM servers AS postgres
RUN install --directory --owner=server --group=server /var/lib/postgresql /docker-entrypoint-initdb.d
COPY postgres-entrypoint.sh /
ENV PGDATA=/var/lib/postgresql/18/docker
USER server
ENTRYPOINT ["sh", "/postgres-entrypoint.sh"]

FROM servers AS valkey
RUN install --directory --owner=server --group=server /data
WORKDIR /data
USER server
# The official image is compiled with protected mode off, so that other containers can connect.
ENTRYPOINT ["sh", "-c", "exec \"$@\" --protected-mode no", "sh"]

FROM debian AS caddy
RUN apt-get update && apt-get install --yes --no-install-recommends caddy
ENV XDG_CONFIG_HOME=/config \
    XDG_DATA_HOME=/data
