"""Podman's socket and CLI. The real Compose reads the files, and the engine is a fake."""

from __future__ import annotations

import uuid
from datetime import UTC, datetime, timedelta

import pytest

from rollback_portal.runner.compose import podman
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.targets.access import AccessKind
from tests.runners.support.fake_engine import FakeEngine, find_compose
from tests.runners.support.shop import Shop

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed."),
]

PODMAN_DOCKER = '#!/bin/sh\n[ -e /etc/containers/nodocker ] || echo "Emulating" >&2\nexec /usr/bin/podman "$@"\n'
FROM_ENV_FILE = {"env_file": [".env"]}


class FakePodman(FakeEngine):
    """Reports containers as Podman's socket does."""

    def _start(self, project, service, *arguments):
        super()._start(project, service, *arguments)
        container = self.containers[service]
        config = container["Config"]
        container["HostConfig"]["Runtime"] = "oci"
        for hosts in container["HostConfig"]["PortBindings"].values():
            for host in hosts:
                host["HostIp"] = host["HostIp"] or podman.ANY_ADDRESS
        config["Hostname"] = uuid.uuid4().hex[:12]
        added = {"HOSTNAME": config["Hostname"], "HOME": "/root", "container": "podman"}
        variables = added | dict(assignment.split("=", 1) for assignment in config["Env"])
        config["Env"] = [f"{name}={value}" for name, value in variables.items()]


@pytest.fixture
def docker_shop(tmp_path):
    return Shop(tmp_path)


@pytest.fixture
def shop(tmp_path):
    shop = Shop(tmp_path)
    shop.engine = FakePodman(**vars(shop.engine))
    return shop


def list_variables(status):
    [release] = [release for release in status["releases"] if release["reference"] == status["current"]]
    return set(status["configurations"][release["configuration"]])


def test_recreated_container_is_the_same_release(shop):
    first = shop.deploy("1.0", FROM_ENV_FILE, variables="MODE=good")
    second = shop.up()
    assert (second["current"], len(second["releases"]), list_variables(second)) == (first["current"], 1, {"MODE"})


@pytest.mark.parametrize("name", ["MODE", "HOSTNAME", "HOME", "container"])
@pytest.mark.parametrize(("good", "bad"), [("{}=good", "{}=bad"), ("", "{}=bad"), ("{}=good", "")])
def test_variable_of_the_project_is_restored(shop, name, good, bad):
    reference = shop.deploy("1.0", FROM_ENV_FILE, variables=good.format(name))["current"]
    assert shop.deploy("1.0", FROM_ENV_FILE, variables=bad.format(name))["current"] != reference
    shop.roll_back(reference)
    assert shop.run_job("status").data["current"] == reference
    assert (shop.web["variables"].get(name) == "good") is bool(good)


@pytest.mark.parametrize(("deployed", "edited"), [("HOSTNAME=0.0.0.0", ""), ("", "HOSTNAME=0.0.0.0")])
def test_undeployed_edit_does_not_decide_whose_hostname_it_is(shop, deployed, edited):
    shop.write("1.0", FROM_ENV_FILE, variables=deployed)
    shop.engine.compose(["up"], {})
    shop.write("1.0", FROM_ENV_FILE, variables=edited)
    assert len(list_variables(shop.run_job("status").data)) == (1 if deployed else 0)


def test_release_that_was_stored_with_podmans_variables_keeps_its_reference(shop, monkeypatch):
    with monkeypatch.context() as earlier_runner:
        earlier_runner.setattr(podman, "is_podman_container", lambda details: False)
        stored = shop.deploy("1.0", {})
    assert len(list_variables(stored)) == 3
    assert shop.run_job("status").data["current"] == stored["current"]
    shop.deploy("2.0", {})
    shop.roll_back(stored["current"])
    assert shop.run_job("status").data["current"] == stored["current"]


@pytest.mark.parametrize("address", ["", "0.0.0.0:", "127.0.0.1:"])
def test_only_a_changed_port_is_a_mismatch(shop, address):
    for version in ("1.0", "2.0"):
        shop.deploy(version, {"ports": [f"{address}8080:3000"]})
    assert shop.plan()["mismatches"] == []
    shop.deploy("3.0", {"ports": [f"{address}8080:4000"]})
    assert shop.roll_back()["mismatches"]
    assert shop.web["ports"] == ["8080:3000"]


@pytest.mark.parametrize("engine_fixture", ["shop", "docker_shop"])
def test_only_podman_refuses_to_replace_a_container_with_a_sidecar(request, engine_fixture):
    shop = request.getfixturevalue(engine_fixture)
    for version in ("1.0", "2.0"):
        shop.deploy(version, {}, tunnel={"image": "proxy:1", "network_mode": "service:web", "restart": "always"})
    assert bool(shop.run_job("preflight", release="1.0").data["refusals"]) is (engine_fixture == "shop")


def test_same_variables_on_docker_remain_configuration(docker_shop):
    docker_shop.write("1.0", FROM_ENV_FILE, variables="HOME=/root\ncontainer=podman")
    docker_shop.engine.compose(["up"], {})
    docker_shop.write("1.0", FROM_ENV_FILE)
    assert len(list_variables(docker_shop.run_job("status").data)) == 2


def test_volume_that_an_image_declares_is_read_from_the_image(shop):
    shop.deploy("1.0", {}, proxy={"image": "proxy:1"})
    shop.engine.images[shop.engine.containers["web"]["Image"]]["Config"] = {"Volumes": {"/data": {}}}
    containers = ProjectState.read(Project(shop.target.settings, shop.engine)).all_containers
    assert (containers["web"][0].volume_paths, containers["proxy"][0].volume_paths) == ({"/data"}, set())


def read_web(shop):
    return ProjectState.read(Project(shop.target.settings, shop.engine)).all_containers["web"][0]


@pytest.mark.parametrize(
    ("policy", "exit_code", "age", "is_active"),
    [
        ({"Name": "always"}, 1, timedelta(0), True),
        ({"Name": "on-failure", "MaximumRetryCount": 3}, 1, timedelta(0), True),
        ({"Name": "on-failure", "MaximumRetryCount": 2}, 1, timedelta(0), False),
        ({"Name": "no"}, 1, timedelta(0), False),
        ({"Name": "always"}, 143, timedelta(0), False),
        ({"Name": "always"}, 1, timedelta(minutes=1), False),
    ],
)
@pytest.mark.parametrize("status", ["exited", "stopped"])
def test_container_between_a_crash_and_its_restart_is_active(
    shop, time_machine, status, policy, exit_code, age, is_active
):
    shop.deploy("1.0", {})
    time_machine.move_to(datetime.now(UTC), tick=False)
    details = shop.engine.containers["web"]
    details["State"] |= {"Status": status, "ExitCode": exit_code, "FinishedAt": (datetime.now(UTC) - age).isoformat()}
    details["HostConfig"]["RestartPolicy"], details["RestartCount"] = policy, 2
    assert (read_web(shop).is_active, read_web(shop).has_exited) == (is_active, not is_active)


def test_default_network_has_no_names_and_an_empty_health_status_is_no_check(shop):
    shop.deploy("1.0", {})
    details = shop.engine.containers["web"]
    details["NetworkSettings"] = {"Networks": {"podman": {"Aliases": ["1"]}, "shop_default": {"Aliases": ["web"]}}}
    details["State"]["Health"] = {"Status": ""}
    assert (read_web(shop).aliases, read_web(shop).has_health_check) == ({"shop_default": ["web"]}, False)


@pytest.mark.parametrize("evidence", ["output", "no containers", "failure"])
def test_cli_is_refused_by_the_check_and_by_a_rollback(shop, tmp_path, monkeypatch, evidence):
    shop.deploy("1.0", {})
    shop.deploy("2.0", {})
    assert AccessKind.DOCKER not in [problem.kind for problem in shop.target.list_access_problems(shop.engine)]
    assert shop.run_job("status").data["warnings"] == []
    if evidence == "output":  # whichever wrapper runs it
        shop.engine.containers["web"]["OCIRuntime"] = "crun"
    else:
        (tmp_path / "bin/docker").write_text(PODMAN_DOCKER)
        shop.engine.containers.clear()
    if evidence == "failure":
        monkeypatch.setattr(shop.engine, "run", lambda *_, **__: JobResult(JobStatus.FINISHED, exit_code=125))

    [problem] = shop.target.list_access_problems(shop.engine)
    assert (problem.kind, podman.SOCKET_ADDRESS in problem.message) == (AccessKind.DOCKER, True)
    assert shop.run_job("preflight", release="1.0").data["refusals"] == [problem.message]
    with pytest.raises(podman.PodmanCliError):
        shop.run_job("rollback", release="1.0")
    if evidence != "failure":
        assert shop.run_job("status").data["warnings"] == [problem.message]


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (PODMAN_DOCKER, True),
        ('#!/bin/sh\nexec sudo "/usr/bin/podman-remote" "$@"\n', True),
        ('#!/bin/sh\n# Was: podman "$@"\nDOCKER_HOST=unix:///run/podman/podman.sock exec /opt/docker "$@"\n', False),
        ('#!/bin/sh\n[ -x /opt/docker ] && exec /opt/docker "$@"\nexec podman "$@"\n', False),
        ('\x7fELF podman "$@"', False),
    ],
)
def test_cli_is_recognised_by_the_program_that_it_runs(tmp_path, content, expected):
    (tmp_path / "docker").write_text(content)
    assert podman.is_cli_executable(str(tmp_path / "docker")) is expected


def test_link_to_podman_is_its_cli(tmp_path):
    (tmp_path / "docker").symlink_to("podman")
    assert podman.is_cli_executable(str(tmp_path / "docker"))
