"""An unprivileged runner on a real engine: its access is tested in advance, and it needs only the files it edits."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

import pytest

from apps.deployments.models import Environment
from apps.portal.views.client_zipapp import build_archive
from apps.releases.tracking.host import fetch_host_report
from apps.releases.tracking.live_sync import apply_host_report
from apps.rollbacks.engine import loop
from apps.timeline.models import Event
from rollback_portal.runner.agent.history_recorder import HistoryRecorder
from rollback_portal.runner.config.loading import load_configuration
from rollback_portal.runner.local.target import list_local_targets
from tests.releases.support.release_verdicts import check_gate
from tests.runners.docker.host import TeamProject, build_service
from tests.runners.processes import RunnerProcess
from tests.runners.team import RunnerTeam
from tests.support.waiting import wait_until

RUNNER_ID = 61234  # a user and a group that own nothing else


@dataclass
class Server:
    """A project that belongs to root, and a runner that at first may use neither it nor Docker."""

    project: TeamProject
    runner: RunnerProcess
    socket_path: Path

    def allow_docker(self):
        os.chown(self.socket_path, 0, RUNNER_ID)
        self.socket_path.chmod(0o660)  # as podman.socket does

    def allow_writing(self, name):
        os.chown(self.project.directory / name, 0, RUNNER_ID)
        (self.project.directory / name).chmod(0o775)

    def deploy(self, version):
        self.project.import_image(f"shop:{version}", version)
        (self.project.directory / ".env").write_text(f"TAG={version}\n")
        self.project.up()

    def run_check(self):
        options = [f"--config={self.runner.config_path}", f"--state-dir={self.runner.state_directory}"]
        return subprocess.run([*self.runner.program, "check", *options], capture_output=True, text=True)


@pytest.fixture
def server(project):
    """It is outside pytest's temporary directory, which only root may enter."""
    python = os.path.realpath(sys.executable)
    as_runner = ["setpriv", f"--reuid={RUNNER_ID}", f"--regid={RUNNER_ID}", "--clear-groups"]
    if not shutil.which("setpriv") or subprocess.run([*as_runner, python, "-c", ""], capture_output=True).returncode:
        pytest.skip("An unprivileged user cannot run this Python with setpriv.")
    socket_path = Path(project.engine.docker_host.removeprefix("unix://"))
    socket_group = socket_path.stat().st_gid
    socket_path.parent.chmod(0o711)
    with tempfile.TemporaryDirectory(prefix="portal-server-") as name:
        root = Path(name)
        root.chmod(0o755)
        shop = TeamProject(project.engine, root / project.directory.name)
        shop.directory.mkdir(0o755)
        (root / "runner.pyz").write_bytes(build_archive("runner"))
        table = shop.format_settings()
        config = f"[compose.shop]\n{table}[compose.blog]\n{table}"
        runner = RunnerProcess(root, config, {}, [*as_runner, python, "-I", "-S", str(root / "runner.pyz")])
        runner.config_path.chmod(0o644)
        runner.state_directory.mkdir(0o700)
        os.chown(runner.state_directory, RUNNER_ID, RUNNER_ID)
        yield Server(shop, runner, socket_path)
        runner.kill()
    os.chown(socket_path, 0, socket_group)
    socket_path.parent.chmod(0o700)


def test_missing_access_is_found_before_there_is_a_second_release(server, portal_url, fast_engine):
    project, env_path = server.project, server.project.directory / ".env"
    project.import_image("nginx:1.27", "proxy")
    app = build_service("shop:${TAG}")
    project.write_services(web=app, worker=app, proxy=build_service("nginx:1.27"))
    server.deploy("1.0")
    team = RunnerTeam.create(portal_url, "shop", "blog")
    server.runner.environment = team.variables
    server.runner.start()
    connection, _ = team.connect("compose"), team.connect("compose", "blog")

    def list_runner_causes(service="shop"):
        return [
            problem.cause for problem in team.list_problems(service, is_requested=False) if problem.name == "runner"
        ]

    assert server.run_check().returncode == 1
    assert team.list_check_errors(connection)[0] == "runner-access-docker"
    assert (
        list_runner_causes() == list_runner_causes("blog") == [f"runner_access:{team.runner.pk}:runner-access-docker"]
    )

    server.allow_docker()
    result = server.run_check()
    assert (result.returncode, str(env_path) in result.stderr) == (1, True), result.stderr
    assert team.list_check_errors(connection) == ["runner-access-project"]
    assert list_runner_causes() == [f"runner_access:{connection.pk}"]

    team.register("1.0", good=True)
    server.deploy("2.0")
    team.register("2.0")
    problems = team.list_problems(is_requested=False)
    assert [problem.name for problem in problems if problem.state == "not_ready"] == ["runner"], problems
    refusal = team.propose()
    assert (refusal.status_code, str(env_path) in refusal.json()["detail"]) == (422, True), refusal.text

    server.allow_writing(".env")  # the directory stays read-only
    assert server.run_check().returncode == 0
    problems_with_access = team.list_problems()

    journal_path = server.runner.state_directory / "journal"
    journal_path.chmod(0o500)
    assert team.list_check_errors(connection) == ["runner-access-state-directory"]
    journal_path.chmod(0o700)

    run = team.propose().json()
    vote = {"decision": "approve", "plan_hash": run["plan_hash"], "confirm": "shop"}
    assert team.post(f"/rollbacks/{run['id']}/approvals", vote, team.approver).status_code < 300
    loop.advance(run["id"])
    assert (project.get_version(), project.get_version("worker")) == ("1.0", "1.0")
    tag = "1.0"
    if project.engine.spec.is_podman:  # it gives an imported image a digest, like a pulled one
        tag += "@" + project.docker("image", "inspect", "--format={{index .RepoDigests 0}}", "shop:1.0").split("@")[1]
    assert (env_path.read_text(), env_path.stat().st_uid) == (f"TAG={tag}\n", 0)
    assert sorted(path.name for path in project.directory.iterdir()) == [".env", "compose.yaml"]
    assert problems_with_access == []


@pytest.mark.parametrize(
    ("service", "needs_directory"),
    [
        (build_service("shop:1.0"), True),
        (build_service("shop:latest"), True),
        (build_service("shop", build="."), False),
    ],
    ids=["version in the Compose file", "pulled latest", "built on the server"],
)
def test_directory_must_be_writable_only_for_a_hold(server, service, needs_directory):
    server.project.import_image(service["image"], "1.0")
    server.project.write_services(web=service)
    server.project.up()
    server.allow_docker()

    result = server.run_check()

    assert (result.returncode, "compose.override.yaml" in result.stderr) == (int(needs_directory), needs_directory)
    if needs_directory:
        server.allow_writing(".")
        assert server.run_check().returncode == 0
    assert [path.name for path in server.project.directory.iterdir()] == ["compose.yaml"]


def test_local_rollback_as_root_of_latest_images_that_the_portal_never_saw(server, portal_url):
    project, runner = server.project, server.runner
    team = RunnerTeam.create(portal_url, "shop")
    runner.environment = team.variables
    runner.start()
    team.connect("compose")
    runner.kill()

    def run_as_root(*arguments):
        options = ["--target=shop", f"--config={runner.config_path}", f"--state-dir={runner.state_directory}"]
        program_without_setpriv = runner.program[-4:]
        result = subprocess.run([*program_without_setpriv, *arguments, *options], capture_output=True, text=True)
        assert result.returncode == 0, result
        return result.stdout

    project.write_services(web=build_service("shop:latest"))
    for version in ("good", "bad"):
        project.import_image("shop:latest", version)
        project.up()
        listing = run_as_root("releases")
    bad, good = [line.split()[0] for line in listing.splitlines() if line.startswith("latest-")]
    run_as_root("rollback", good.removeprefix("latest-"), "--yes")
    assert project.get_version() == "good"
    paths = [path for path in runner.state_directory.rglob("*") if path.stat().st_uid != RUNNER_ID]
    assert {path.name for path in paths} == {"configurations.json", "definitions.json"}, "other jobs must not read them"

    server.allow_docker()
    runner.start()
    environment = Environment.objects.get()
    report = fetch_host_report(environment, within_seconds=20, refresh=True)
    environment = apply_host_report(environment, report)
    assert environment.live.version == good
    wait_until(Event.objects.filter(kind="runner.local_rollback_reported").exists, timeout=30)  # sent by another thread
    assert check_gate(environment, "v1.4.0"), "the bad release's version is not registered yet"
    team.register("v1.4.0", reference=bad)
    environment.refresh_from_db()
    assert "on the server" in check_gate(environment, "v1.4.0")
    assert environment.live.version == good
    assert Event.objects.filter(kind="runner.local_rollback_reported").count() == 1


def test_releases_are_recorded_while_the_portal_does_not_poll(server):
    server.project.write_services(web=build_service("shop:latest"))
    shop, _ = list_local_targets(load_configuration(server.runner.config_path), server.runner.state_directory)
    for version in ("good", "bad"):
        HistoryRecorder([shop]).record_unpolled()
        server.project.import_image("shop:latest", version)
        server.project.up()
    assert [release.served for release in shop.fetch_status().releases] == [True, True]
