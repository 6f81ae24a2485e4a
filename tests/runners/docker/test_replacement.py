"""Replacing and starting containers on a real engine."""

from __future__ import annotations

import json

import pytest

from tests.compose.engine_specs import OLDEST_COMPOSE
from tests.runners.docker.adapter_host import ATTEMPT, host
from tests.runners.docker.host import START_COMMAND, build_service

__all__ = ["host"]

SUBNET = {"ipam": {"config": [{"subnet": "10.99.0.0/24"}]}}
FAILING_HOOKS = {"fails": "exit 1", "hangs": "/busybox sleep 9999"}
EDITS = {  # to the top level, and to `web`
    "subnet": (
        {"networks": {"default": SUBNET}, "volumes": {"data": {"labels": {"backup": "daily"}}}},
        {"networks": {"default": {"ipv4_address": "10.99.0.9"}}},
    ),
    "names": ({"networks": {"default": {"name": "renamed"}}, "volumes": {"data": {"name": "renamed"}}}, {}),
    "moved": ({"networks": {"front": {}}}, {"networks": ["front"]}),
}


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


@pytest.mark.skip_engines(OLDEST_COMPOSE, reason="pre_start hooks need Compose 5.3.")
@pytest.mark.parametrize("script", FAILING_HOOKS.values(), ids=list(FAILING_HOOKS))
def test_service_starts_although_its_hook_does_not_succeed(project, host, script):
    def build_hooked(command):
        hook = {"command": ["sh", "-c", command]}
        return build_service(
            "tool:${TAG}", restart="always", pre_start=[hook], volumes=["./data:/data"], command=command_line
        )

    command_line = ["sh", "-c", START_COMMAND]
    for version in ("1.0", "2.0"):  # a hook cannot override the image's entrypoint
        project.docker("create", "--name=source", "--entrypoint=/busybox", f"shop:{version}")
        project.docker("commit", "source", f"tool:{version}")
        project.docker("rm", "source")
    project.write_services(
        web=build_hooked(f"if [ -e /data/migrated ]; then {script}; fi"),
        worker=build_hooked("/busybox cp /www/index.html /data/worker"),
    )
    good = host.deploy({".env": "TAG=1.0\n"})
    host.deploy({".env": "TAG=2.0\n"})
    host.write({"data/migrated": ""})
    if script == FAILING_HOOKS["hangs"]:
        host.configure("health_timeout_seconds = 15")

    host.run(host.plan(good)[1])

    assert (project.list_versions(), host.read("data/worker")) == ({"1.0"}, {"data/worker": "1.0"})
    assert "hook of web" in [result.message for result in host.runner.results if result.message][-1]


@pytest.mark.parametrize(("top_level", "web_fields"), EDITS.values(), ids=list(EDITS))
def test_undeployed_edit_keeps_the_database_and_the_data_in_reach(project, host, top_level, web_fields):
    def write(top_level, web_fields):
        web = {"image": "shop:${TAG}", "restart": "always", "volumes": ["data:/data"], "depends_on": ["db"]}
        database = {"image": "postgres:16", "environment": {"PORT": "5432"}}
        services = {"web": web | web_fields, "db": database}
        host.write({"compose.yaml": json.dumps({"services": services, "volumes": {"data": {}}} | top_level)})

    def run_in_web(script):
        return project.docker("exec", f"{project.directory.name}-web-1", "/busybox", "sh", "-c", script)

    write({}, {})
    good = host.deploy({".env": "TAG=1.0\n"})
    bad = host.deploy({".env": "TAG=2.0\n"})
    run_in_web("echo upload > /data/file")
    notes = set(host.plan(good)[0].notes)
    write(top_level, web_fields)

    for release in (good, bad):
        resolved, call = host.plan(release)
        host.run(call)

        assert run_in_web("/busybox cat /data/file; /busybox wget -qO- http://db:5432/").split() == ["upload", "16"]
        assert ["keep using" in str(texts) for texts in (notes, resolved.notes)] == [False, True]


def test_port_in_use_fails_without_a_wait(project, host):
    project.write_services(web=build_service("shop:${TAG}", network_mode="bridge", ports=["48081:80"]))
    good = host.deploy({".env": "TAG=1.0\n"})
    host.deploy({".env": "TAG=2.0\n"})
    call = host.plan(good)[1]
    project.docker("compose", "stop")
    project.docker("run", "--detach", "--publish=48081:80", "shop:1.0")

    outcome = host.provider.apply(host.access, call, ATTEMPT)

    engine_error = "address already in use" if project.engine.spec.is_podman else "port is already allocated"
    assert (outcome.partial, engine_error in outcome.message) == (True, True)
