"""A clean-up job deletes a Compose target's image from the server, and then from the registry."""

from __future__ import annotations

import socket
import threading

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.deployments.models import Deployment, Environment, RegistryImage
from apps.readiness.checking import run_check
from apps.readiness.checks.images import RESTORE_INSTRUCTION
from apps.readiness.models import EnvironmentReadiness
from apps.releases.targets.image_checks import check_due_images
from apps.releases.targets.probe import probe_targets
from apps.timeline.consumers import consume_events
from tests.providers.factories import ConnectionFactory
from tests.runners.docker.host import build_service
from tests.runners.docker.registry import Registry
from tests.runners.processes import RunnerProcess
from tests.runners.support.target import registry
from tests.runners.team import RunnerTeam

__all__ = ["registry"]


@pytest.fixture
def team(project, registry, portal_url, tmp_path, monkeypatch):
    """The portal reads the engine's registry through a second listener, outside the engine's network namespace."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    project.write_services(web=build_service(f"{registry.repository}:${{TAG}}"))
    runner_team = RunnerTeam.create(portal_url, "shop")
    config = f"[compose.shop]\n{project.format_settings()}"
    runner = RunnerProcess(tmp_path, config, runner_team.variables)
    runner.start()
    runner_team.connect("compose")
    with Registry(socket.create_server(("127.0.0.1", 0))) as mirror:
        mirror.objects = registry.objects
        mirror.objects["list?n=1"] = b"{}"  # the portal believes a 404 only if it can list the tags
        threading.Thread(target=mirror.serve_forever, args=(0.05,), daemon=True).start()
        ConnectionFactory(
            organisation=runner_team.organisation,
            provider="oci_registry",
            base_url=f"http://{mirror.repository.partition('/')[0]}",
            settings={"registry": registry.repository.partition("/")[0]},
            credentials={},
        )
        yield runner_team
        mirror.shutdown()
    runner.kill()


def run_requested_check():
    """Run the check that background work has requested, and return its state."""
    consume_events()
    assert EnvironmentReadiness.objects.get().first_requested_at
    run_check(Environment.objects.get())
    return EnvironmentReadiness.objects.get().state


def test_deleted_image_is_noticed_without_a_request(project, registry, team):
    for version in ("1.0", "2.0"):
        registry.push(version, version)
        (project.directory / ".env").write_text(f"TAG={version}\n")
        project.up()
        team.register(version, good=True)
    probe_targets(Environment.objects.get())
    consume_events()
    run_check(Environment.objects.get())
    readiness = EnvironmentReadiness.objects.get()
    assert (readiness.state, readiness.first_requested_at) == ("ready", None)

    archive = str(project.directory.parent / "image.tar")
    project.docker("save", "--output", archive, f"{registry.repository}:1.0")
    project.docker("image", "prune", "--all", "--force")
    probe_targets(Environment.objects.get())
    assert run_requested_check() == "at_risk"
    fix = team.list_problems(is_requested=False)[0].fix
    assert fix.url.startswith(reverse("rollbacks:dry_run", args=["only-hosting"]))

    target = Deployment.objects.get(version="1.0")
    del registry.objects[target.image_digest]
    RegistryImage.objects.update(expires_at=timezone.now())
    Deployment.objects.filter(pk=target.pk).update(next_image_check_at=timezone.now())
    check_due_images()
    assert run_requested_check() == "not_ready"
    assert {problem.fix.instruction for problem in team.list_problems(is_requested=False)} == {RESTORE_INSTRUCTION}
    assert team.propose().json()["code"] == "no_known_good_target"

    project.docker("load", "--input", archive)
    assert team.list_problems() == []
    assert team.propose().status_code == 201
