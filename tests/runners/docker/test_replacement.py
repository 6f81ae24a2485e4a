"""Replacing and starting containers on a real engine."""

from __future__ import annotations

from tests.runners.docker.adapter_host import host
from tests.runners.docker.host import START_COMMAND, build_service

__all__ = ["host"]


def test_worker_starts_once_a_target_that_was_briefly_unhealthy_is_healthy(project, host):
    slow_start = "/busybox grep -q 1.0 /www/index.html && /busybox touch /broken; /busybox sleep 2; /busybox rm /broken"
    web = build_service(
        "shop:${TAG}", restart="always", entrypoint=["/busybox", "sh", "-c", f"{slow_start}; {START_COMMAND}"]
    )
    worker = build_service("shop:${TAG}", restart="always")
    project.write_services(web=web, worker=worker)
    good = host.deploy({".env": "TAG=1.0\n"})
    project.write_services(web=web, worker=worker | {"depends_on": {"web": {"condition": "service_healthy"}}})
    host.deploy({".env": "TAG=2.0\n"})

    host.run(host.plan(good)[1])

    assert project.list_versions() == {"1.0"}
