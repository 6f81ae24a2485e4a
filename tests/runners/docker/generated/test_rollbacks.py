"""Rolls back generated Compose projects on a real engine, and compares them with a deployment of the target."""

from __future__ import annotations

import os
import pprint
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from tests.compose.engine import PrivateEngine
from tests.compose.shell import run
from tests.runners.docker.generated import checks
from tests.runners.docker.generated.checks import APPLICATION_SERVICES, Outcome
from tests.runners.docker.generated.containers import Setting, Snapshot
from tests.runners.docker.generated.projects import Change, FollowUp, Proxy, generate_project
from tests.runners.docker.generated.server import Server, mentions
from tests.runners.docker.generated.user_checks import Comparison
from tests.runners.docker.generated.visits import Visit
from tests.runners.docker.host import TeamProject

# In the first, web gets another address, static files go stale, and sidecars form a chain. The second has an
# after_switch command, and a port that nginx's mounted site names. The third has neither a sidecar nor a proxy, so it
# also runs on Podman.
DEFAULT_SEEDS = "15,7368,32"


def list_seeds() -> list[int]:
    """Parse COMPOSE_SEEDS, such as 7,40-60."""
    ranges = (part.partition("-") for part in os.environ.get("COMPOSE_SEEDS", DEFAULT_SEEDS).split(","))
    return [seed for first, _, last in ranges for seed in range(int(first), int(last or first) + 1)]


@pytest.fixture(scope="module")
def image_ids(engine: PrivateEngine, tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """The images that the projects have imported so far, by name."""
    yield {}
    TeamProject(engine, tmp_path_factory.getbasetemp()).docker("image", "prune", "--all", "--force")


@pytest.fixture
def server(engine: PrivateEngine, image_ids: dict[str, str], tmp_path: Path, seed: int) -> Iterator[Server]:
    """A server for the seed's project. It prints the project, which pytest shows if the test fails."""
    project = generate_project(seed)
    if engine.spec.is_podman and project.sidecars:
        pytest.skip("On Podman, even the team's own `up` cannot replace a container that a sidecar is attached to.")
    if engine.spec.is_podman and project.proxy is not Proxy.NONE:
        pytest.skip("The runner finds this nginx by its processes, which Podman cannot list without cgroups.")
    print(f"COMPOSE_SEEDS={seed}", pprint.pformat(project, width=120), sep="\n")
    for release in (project.target, project.bad):
        print(f"# compose.yaml of {release.version}", project.build_files(release)["compose.yaml"], sep="\n")
    run(engine.build_command(["ip", "link", "set", "lo", "up"]))  # for the published ports
    (tmp_path / "shop").mkdir()
    server = Server(project, TeamProject(engine, tmp_path / "shop"), image_ids)
    yield server
    print("The runner's edits:", *server.read_runner_edits().values(), sep="\n")
    server.clean_up()


@pytest.mark.parametrize("seed", list_seeds())
def test_rollback_restores_the_target_or_names_each_difference(server: Server) -> None:
    project = server.project
    neighbour_id = server.occupy_address() if project.frees_address else ""
    fresh = server.deploy(project.target)
    references = [server.visit(fresh)]
    target = server.runner.fetch_status().current
    bad_visit = server.visit(server.deploy(project.bad))
    bad = server.runner.fetch_status().current
    assert (target.version, bad.version) == (project.target.version, project.bad.version)
    if neighbour_id:
        server.shell.docker("rm", "--force", neighbour_id)
    for service in project.stopped:
        server.shell.docker("compose", "stop", service)
    server.write_files(project.build_files(project.bad, with_undeployed_edit=project.has_undeployed_edit))
    before = server.inspect()

    plan = server.plan(target)
    checks.check_risks(project, plan, before)
    checks.check_false_warnings(project, plan)
    result = server.switch(plan.switch)
    has_new_health_check = project.has_health_check and Change.HEALTH_PATH in project.bad.changes
    needs_retry = result.exit_code != 0 and has_new_health_check and not mentions(plan.risks, "web", "healthcheck")
    if needs_retry:
        # A health check alone is no risk, so today's stays. The plan says so, and its remedy must work.
        assert mentions(plan.warnings, "web", "healthcheck"), result
        retry = server.plan(target, restore_configuration=True)
        # The first attempt has switched the image, so only its plan says which mounts hide that image's files.
        plan = replace(retry, warnings=[*plan.warnings, *retry.warnings])
        result = server.switch(plan.switch)

    if result.exit_code != 0:
        print(result)
        checks.check_failure_was_named(project, plan)
        checks.check_secrets(server)
        return

    outcome = Outcome(server, plan, fresh, before, server.inspect(), was_retried=needs_retry)
    outcome.check()
    visit = server.visit(outcome.after) if outcome.check_site() else None
    status = server.runner.fetch_status()
    assert (status.current and status.current.version, status.problem) == (project.target.version, "")
    hold = server.runner.results[-1].data["hold"]
    assert bool(hold) == bool(server.read_runner_edits().keys() - {".env"}), "A hold is reported if there is one."
    checks.check_secrets(server)

    if project.follow_up is FollowUp.UP_AND_FIX:
        check_plain_up(outcome)
        check_fix(server, before, hold["reason"] if hold else "")
    elif project.follow_up is FollowUp.UNDO:
        check_undo(outcome, bad.reference, bad_visit)
    checks.check_secrets(server)

    if visit:
        if checks.would_old_tag_work(project):
            references.append(server.visit(server.deploy_old_tag()))
        Comparison(project, plan, visit, references, "worker" in outcome.switched_services).check()


def check_plain_up(outcome: Outcome) -> None:
    """The team's next `up` keeps what the rollback restored, also for a worker that it scales up from none."""
    server, project = outcome.server, outcome.project
    snapshot = server.up()
    for service in outcome.fresh.keys() & snapshot.keys() & set(APPLICATION_SERVICES):
        for container in snapshot[service]:
            assert container.image_id == server.get_image_id(project.target), f"`up` gave {service} another image."
            if service in outcome.after:
                assert container.list_differences(outcome.after[service][0]) == [], service
    replace(outcome, after=snapshot).check_site()


def check_fix(server: Server, bad: Snapshot, hold_reason: str) -> None:
    """After the command that a hold names, the fix is deployed with the team's own definitions."""
    if hold_reason:
        [command] = re.findall("“(.*?)”", hold_reason)
        run(["sh", "-c", command])
    snapshot = server.deploy(server.project.fix)
    for service in bad.keys() & set(APPLICATION_SERVICES):
        for container in snapshot[service]:
            assert container.image_id == server.get_image_id(server.project.fix), service
            assert container.list_differences(bad[service][0]) == [Setting("image")], service
    status = server.runner.fetch_status()
    assert (status.current and status.current.version, status.warnings) == (server.project.fix.version, [])


def check_undo(outcome: Outcome, reference: str, bad_visit: Visit) -> None:
    """Undo brings back the bad release exactly, with only the tokens that were approved for the rollback."""
    server, switch = outcome.server, outcome.plan.switch
    result = server.switch(replace(switch, arguments={**switch.arguments, "release": reference}))
    assert result.exit_code == 0, result
    snapshot = server.inspect()
    assert snapshot.keys() == outcome.before.keys()
    for service in snapshot.keys() & set(APPLICATION_SERVICES):
        differences = [container.list_differences(outcome.before[service][0]) for container in snapshot[service]]
        assert differences == [[]] * len(outcome.before[service]), service
    for service in snapshot.keys() & {"db", "cache", "task", "setup", *outcome.project.stopped}:
        assert checks.is_untouched(service, outcome.before, snapshot), service
    checks.check_attachments(outcome.project, snapshot, outcome.project.bad)
    if checks.may_proxy_need_reload(outcome.project) and outcome.plan.warns_about_proxy:
        server.reload_proxy()
    server.wait_for_site(snapshot, outcome.project.bad)
    assert server.visit(snapshot) == bad_visit
    assert server.runner.fetch_status().current.reference == reference
