"""A real nginx in front of a replaced container. `generated` covers the combinations with other features."""

from __future__ import annotations

import json
import os
import shutil

import pytest

from rollback_portal.sdk.contract import OutcomeKind
from tests.compose.engine_specs import PODMAN
from tests.runners.docker.adapter_host import ATTEMPT, host
from tests.runners.docker.host import HEALTH_CHECK
from tests.runners.docker.nginx import DYNAMIC_SITE, ENTRYPOINT, ROLES, SITE_MOUNT, STATIC_SITE, nginx_image
from tests.support.waiting import wait_until

__all__ = ["host", "nginx_image"]


def deploy_twice(project, host, site=STATIC_SITE, **proxies):
    """Deploy 1.0 and 2.0, and return the first. `filler` holds the lowest address."""
    web = {"image": "shop:${TAG}", "environment": {"PORT": "8000"}, "restart": "always"}
    services = {
        name: {"image": "edge:1", "entrypoint": ENTRYPOINT, "restart": "always", **fields}
        for name, fields in proxies.items()
    }
    project.write_services(web={**web, "healthcheck": HEALTH_CHECK}, **services)
    host.write({"site.conf": site, ".env": "TAG=1.0\n"})
    host.configure(ROLES)
    project.docker("compose", "create", "web")
    project.docker("run", "--detach", "--name=filler", f"--network={project.directory.name}_default", "shop:1.0")
    project.docker("compose", "up", "--detach", "--wait", "web")
    good = host.deploy({})
    host.deploy({".env": "TAG=2.0\n"})
    if project.engine.spec.is_podman:  # it gives each new container a new address
        for name in proxies:
            project.docker("restart", get_container(project, name))
    for name in proxies:
        wait_for_page(project, name, "2.0")
    return good


def get_container(project, service):
    return f"{project.directory.name}-{service}-1"


def wait_for_page(project, service, version):
    script = "/busybox wget -qO- http://127.0.0.1/ || true"
    wait_until(
        lambda: project.docker("exec", get_container(project, service), "/busybox", "sh", "-c", script) == version
    )


def get_start_time(project, container):
    return project.docker("inspect", "--format={{.State.StartedAt}}", container)


def list_notes(resolved, name):
    return [level for level, text in resolved.notes if f"{name} keeps the address" in text]


def edit_site(project):
    path = project.directory / "site.conf"
    path.write_text(STATIC_SITE.replace("listen 80;", "listen 80; return 200 draft;"))
    return path


@pytest.mark.skip_engines(PODMAN, reason="The dynamic proxy needs Docker's resolver at 127.0.0.11.")
def test_only_proxies_of_the_project_that_keep_an_old_address_are_restarted(project, host):
    host.write({"dynamic.conf": DYNAMIC_SITE, "files.conf": "server { listen 80; return 200 2.0; }"})
    good = deploy_twice(
        project,
        host,
        built={},
        mounted={"volumes": [SITE_MOUNT], "depends_on": ["web"]},
        dynamic={"volumes": [SITE_MOUNT.replace("./site", "./dynamic")], "depends_on": ["web"]},
        files={"volumes": [SITE_MOUNT.replace("./site", "./files")], "depends_on": ["web"]},
    )
    project.docker(
        "run",
        "--detach",
        "--name=shared",
        f"--network={project.directory.name}_default",
        "--entrypoint=",
        "edge:1",
        *ENTRYPOINT,
    )
    left_alone = ["shared", get_container(project, "dynamic"), get_container(project, "files")]
    start_times = [get_start_time(project, container) for container in left_alone]
    project.docker("rm", "--force", "filler")

    resolved, call = host.plan(good)
    outcome = host.provider.apply(host.access, call, ATTEMPT)

    levels = {name: list_notes(resolved, name) for name in ("built", "mounted", "dynamic", "files", "shared")}
    assert levels == {"built": ["ok"], "mounted": ["ok"], "dynamic": [], "files": [], "shared": ["warning"]}
    assert [*resolved.risks, *resolved.mismatches] == []
    for service in ("built", "mounted", "dynamic"):
        wait_for_page(project, service, "1.0")
    assert [get_start_time(project, container) for container in left_alone] == start_times
    assert "Reload the proxy shared" in outcome.message


@pytest.mark.skip_engines(PODMAN, reason="The proxy needs Docker's resolver at 127.0.0.11.")
def test_proxy_that_caches_dockers_answer_is_restarted_even_if_another_upstream_is_stopped(project, host):
    site = DYNAMIC_SITE.replace("valid=1s ", "").replace(
        "listen 80;", "listen 80; resolver 127.0.0.11; location /wiki { proxy_pass http://wiki$uri; }"
    )
    good = deploy_twice(project, host, site, wiki={}, proxy={"volumes": [SITE_MOUNT]})
    project.docker("compose", "stop", "wiki")
    project.docker("rm", "--force", "filler")
    start_time = get_start_time(project, get_container(project, "proxy"))

    resolved, call = host.plan(good)
    host.run(call)

    assert list_notes(resolved, "proxy") == ["ok"]
    assert get_start_time(project, get_container(project, "proxy")) != start_time
    wait_for_page(project, "proxy", "1.0")


@pytest.mark.skip_engines(PODMAN, reason="Podman gives each new container a new address.")
def test_proxy_is_left_alone_if_the_address_stays(project, host):
    good = deploy_twice(project, host, proxy={})
    start_time = get_start_time(project, get_container(project, "proxy"))

    host.run(host.plan(good)[1])

    wait_for_page(project, "proxy", "1.0")
    assert get_start_time(project, get_container(project, "proxy")) == start_time


@pytest.mark.parametrize("keeps_modification_time", [False, True])
def test_edit_that_the_proxy_has_not_loaded_is_not_applied(project, host, keeps_modification_time):
    good = deploy_twice(project, host, proxy={"volumes": [SITE_MOUNT]})
    start_time = get_start_time(project, get_container(project, "proxy"))
    path = edit_site(project)
    if keeps_modification_time:
        os.utime(path, (0, 0))
    project.docker("rm", "--force", "filler")

    resolved, call = host.plan(good)
    outcome = host.provider.apply(host.access, call, ATTEMPT)

    assert list_notes(resolved, "proxy") == ["warning"]
    assert get_start_time(project, get_container(project, "proxy")) == start_time
    assert "Reload the proxy proxy" in outcome.message


@pytest.mark.skip_engines(PODMAN, reason="Podman cannot list processes without cgroups, which this set-up turns off.")
def test_edit_that_nginx_has_reloaded_does_not_prevent_a_restart(project, host):
    good = deploy_twice(project, host, proxy={"volumes": [SITE_MOUNT]})
    host.write({"site.conf": f"{STATIC_SITE} # edited"})
    project.docker("kill", "--signal=HUP", get_container(project, "proxy"))  # at once, as a deployment script does
    wait_until(lambda: list_notes(host.plan(good)[0], "proxy") == ["ok"])
    project.docker("rm", "--force", "filler")
    host.run(host.plan(good)[1])

    wait_for_page(project, "proxy", "1.0")


def test_proxy_is_not_restarted_while_another_upstream_is_stopped(project, host):
    site = STATIC_SITE.replace("listen 80;", "listen 80; location /wiki { proxy_pass http://wiki; }")
    good = deploy_twice(project, host, site, wiki={}, proxy={"volumes": [SITE_MOUNT], "depends_on": ["wiki"]})
    project.docker("compose", "stop", "wiki")
    project.docker("rm", "--force", "filler")

    resolved, call = host.plan(good)
    host.run(call)

    assert list_notes(resolved, "proxy") == ["warning"]
    assert project.docker("inspect", "--format={{.State.Status}}", get_container(project, "proxy")) == "running"


def test_proxy_that_exited_without_its_upstream_is_started(project, host):
    good = deploy_twice(project, host, proxy={"restart": "no", "ports": [80]})
    project.docker("compose", "stop", "web")
    project.docker("restart", get_container(project, "proxy"))
    assert project.docker("wait", get_container(project, "proxy")) == "1"

    host.run(host.plan(good)[1])

    wait_for_page(project, "proxy", "1.0")


@pytest.mark.parametrize(
    ("arguments", "exit_code"),
    [
        pytest.param(["version"], 0, id="does not reload"),
        pytest.param(["exec", "-T", "proxy", "/nginx", "-s", "reload"], 0, id="reloads"),
        pytest.param(["up", "--detach", "--no-deps", "--force-recreate", "proxy"], 0, id="recreates"),
        pytest.param(["exec", "-T", "web", "/busybox", "false"], 1, id="fails"),
    ],
)
def test_proxy_reaches_the_target_whatever_the_after_switch_command_does(project, host, arguments, exit_code):
    good = deploy_twice(project, host, proxy={})
    host.configure(f"{ROLES}after_switch = {json.dumps([shutil.which('docker'), 'compose', *arguments])}\n")
    project.docker("rm", "--force", "filler")

    outcome = host.provider.apply(host.access, host.plan(good)[1], ATTEMPT)

    assert (outcome.kind is OutcomeKind.SUCCEEDED) == (exit_code == 0), outcome
    wait_for_page(project, "proxy", "1.0")
