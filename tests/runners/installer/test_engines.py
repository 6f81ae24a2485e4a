"""Installing on a server whose project runs on rootless Docker or Podman."""

import tomllib

import pytest

from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.installer.planning import InstallRequest, build_plan
from tests.runners.installer.fake_host import FakeHost

SOCKET = "unix:///run/user/1000/docker.sock"


@pytest.fixture
def host(tmp_path):
    host = FakeHost(tmp_path)
    host.add_container(tmp_path / "srv/shop", files=["compose.yaml", "production.yaml"])
    host.config_directory.mkdir(0o755)
    return host


def plan(host, **options):
    options = {"compose_directory": host.root / "srv/shop", **options}
    return build_plan(host, InstallRequest(b"", portal_url="http://127.0.0.1:1", **options))


def get_table(install_plan):
    [table] = tomllib.loads(install_plan.config.text)["compose"].values()
    return table


def test_default_engine_needs_no_setting(host):
    install_plan = plan(host)
    assert "set" not in get_table(install_plan)
    assert "DOCKER_HOST" not in " ".join(install_plan.notes)


def test_setting_is_named_when_no_engine_responds(host):
    host.docker_host = SOCKET
    with pytest.raises(InstallError, match=r"set\.DOCKER_HOST.*--docker-host"):
        plan(host)
    assert get_table(plan(host, docker_host=SOCKET))["set"] == {"DOCKER_HOST": SOCKET}


def test_project_that_was_added_on_an_idle_engine_is_discovered_again(host):
    host.docker_host, host.has_idle_default_engine = SOCKET, True
    first_plan = plan(host, app_url="https://shop.example")
    assert "set.DOCKER_HOST" in first_plan.notes[-1]
    host.config.write_text(first_plan.config.text)

    assert get_table(plan(host, docker_host=SOCKET)) == {
        **get_table(first_plan),
        "project": "shop",
        "files": ["compose.yaml", "production.yaml"],
        "set": {"DOCKER_HOST": SOCKET},
    }


@pytest.mark.parametrize(
    "variables", ['set.A = "1"', 'set = { A = "1", DOCKER_HOST = "unix:///old" }', 'set.A = "1"\nset.DOCKER_HOST = "x"']
)
def test_changing_the_engine_keeps_other_settings(host, variables):
    host.docker_host = SOCKET
    host.config.write_text(f'[compose.shop]\ndirectory = "{host.root}/srv/shop"\nfiles = ["own.yaml"]\n{variables}\n')
    table = get_table(plan(host, docker_host=SOCKET))
    assert (table["set"], table["files"]) == ({"A": "1", "DOCKER_HOST": SOCKET}, ["own.yaml"])


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"docker_host": "unix:///run/other.sock"}, "No engine responds at unix:///run/other.sock"),
        ({"docker_host": "/run/docker.sock"}, "must look like"),
        ({"docker_host": SOCKET, "compose_directory": None}, "needs --compose"),
    ],
)
def test_unusable_docker_host_is_rejected(host, options, message):
    with pytest.raises(InstallError, match=message):
        plan(host, **options)


@pytest.mark.parametrize("evidence", ["script", "output", "no docker"])
def test_podman_cli_is_refused_with_its_socket_as_the_remedy(host, evidence):
    if evidence == "script":
        (host.root / "usr/bin").mkdir()
        (host.root / "usr/bin/docker").write_text('#!/bin/sh\nexec /usr/bin/podman "$@"\n')
        host.compose_version = "1.5.0"  # podman-compose
    elif evidence == "output":
        host.containers[0]["OCIRuntime"] = "crun"
    else:
        host.programs = {"podman"}
    with pytest.raises(InstallError, match=r"--docker-host unix:///run/podman/podman\.sock"):
        plan(host)


def test_name_that_podman_qualifies_is_not_taken_for_a_private_image(host):
    host.containers[0]["Config"]["Image"] = "docker.io/library/shop-web:latest"
    assert "DOCKER_CONFIG" not in " ".join(plan(host).notes)
