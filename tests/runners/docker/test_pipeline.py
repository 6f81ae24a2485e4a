"""The documented pipeline (gate, `up`, register) on a real engine, through a rollback and the fix that follows it."""

from __future__ import annotations

from functools import partial

from apps.deployments.models import Environment
from apps.rollbacks.engine import loop
from apps.rollbacks.models import Attempt, Rollback
from apps.timeline.models import Event
from rollback_portal.runner.compose.files import add_hold
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.protocol import JobResult, JobStatus
from tests.runners.docker.host import build_job, build_service
from tests.runners.docker.portal_team import PRODUCTION, get_commit, poll, team
from tests.runners.processes import RunnerProcess
from tests.runners.team import RunnerTeam
from tests.support.waiting import wait_until

__all__ = ["team"]

LIVE_EVENTS = ["deployment.went_live", "deployment.seen_live", "deployment.served_after_run", "environment.held"]


def list_live_events() -> list[str]:
    """Return the timeline entries about the live release since the rollback was started."""
    started = Event.objects.filter(subject_kind="rollback").earliest("id")
    events = Event.objects.filter(kind__in=LIVE_EVENTS, id__gt=started.pk).order_by("id")
    return [f"{event.kind} {event.details['version']}" for event in events]


def list_deployments() -> dict[str, bool]:
    """Return whether each deployment is marked as rolled back, and check that no version has two rows."""
    deployments = Environment.objects.get().deployments.all()
    is_marked = {deployment.version: bool(deployment.rolled_back_by) for deployment in deployments}
    assert len(is_marked) == len(deployments), [deployment.reference for deployment in deployments]
    return is_marked


def test_latest_image_that_web_builds_and_worker_and_migration_share(project, team):
    web = build_service("shop", build=".", depends_on={"schema": {"condition": "service_completed_successfully"}})
    project.write_services(web=web, worker=build_service("shop"), schema=build_job("shop"))
    for version in ("v1.3.1", "v1.4.0"):
        assert team.passes_gate(version)
        project.import_and_start(version, "shop")
        poll()
        team.register(version)

    team.roll_back("v1.3.1")

    assert [project.get_version("web"), project.get_version("worker")] == ["v1.3.1", "v1.3.1"]
    assert poll().live.version == "v1.3.1"
    assert list_deployments() == {"v1.3.1": False, "v1.4.0": True}
    assert [team.passes_gate(version) for version in ("v1.3.1", "v1.4.0", "v1.4.1")] == [True, False, False]
    reasons = team.requester.get("/api/v1/gate", {**PRODUCTION, "version": "v1.4.0"}).json()["reasons"]
    assert len(reasons) == 2
    assert reasons[1].startswith("v1.4.0 was rolled back")

    team.approve_redeployment("v1.4.1")
    assert team.passes_gate("v1.4.1")
    project.build_and_start("v1.4.1")
    team.register("v1.4.1")

    assert [project.get_version("web"), project.get_version("worker")] == ["v1.4.1", "v1.4.1"]
    assert poll().live.version == "v1.4.1"
    assert list_deployments() == {"v1.3.1": False, "v1.4.0": True, "v1.4.1": False}
    assert [team.passes_gate(version) for version in ("v1.4.0", "v1.4.1")] == [False, True]
    rollback_events = ["deployment.went_live v1.3.1", "environment.held v1.3.1"]
    assert list_live_events()[:2] == rollback_events
    assert [entry.split()[0] for entry in list_live_events()[2:]] == ["deployment.seen_live"]


def test_version_tags_have_one_row_whether_the_poll_or_the_registration_is_first(project, team):
    project.write_services(web=build_service("shop:${TAG}"))
    for version, steps in (("v1.1.0", "up poll register"), ("v1.2.0", "register up poll")):
        project.import_image(f"shop:{version}", version)
        (project.directory / ".env").write_text(f"TAG={version}\n")
        actions = {"up": project.up, "poll": poll, "register": partial(team.register, version)}
        for step in steps.split():
            actions[step]()

    run = team.roll_back("v1.1.0")
    project.docker("compose", "up", "--detach", "--wait", "--force-recreate")

    assert (run["previous"]["commit"], run["target"]["commit"]) == (get_commit("v1.2.0"), get_commit("v1.1.0"))
    assert (project.get_version(), poll().live.version) == ("v1.1.0", "v1.1.0")
    assert list_deployments() == {"v1.1.0": False, "v1.2.0": True}
    assert list_live_events() == ["deployment.went_live v1.1.0", "environment.held v1.1.0"]


def test_tagged_image_is_restored_and_a_partial_hold_cannot_pass_for_the_fix(project, team):
    project.import_image("shop:v1", "v1")
    project.write_services(web=build_service("shop", build="."), worker=build_service("shop"))
    project.import_and_start("bad", "shop")
    poll()  # the runner's first job

    team.roll_back("v1")
    hold_path = project.directory / "compose.override.yaml"
    assert (project.list_versions(), hold_path.exists()) == ({"v1"}, False)

    image_id = project.docker("image", "inspect", "--format={{.Id}}", "shop:v1")
    hold_path.write_text(add_hold("", {"worker": image_id}))  # as runner 0.5 did
    poll()
    team.approve_redeployment("v3")
    project.import_and_start("v3", "shop")
    environment = poll()
    assert environment.live.version == "v1"
    assert "different images" in environment.live_problem
    assert team.passes_gate("v3")

    hold_path.unlink()
    project.up()
    team.register("v3")
    environment = poll()
    assert (project.list_versions(), environment.live.version, environment.live_problem) == ({"v3"}, "v3", "")
    assert team.passes_gate("v3")
    assert sorted(list_deployments().values()) == [False, False, True]


def test_build_is_a_target_although_it_was_replaced_before_the_first_poll(project, portal_url, tmp_path):
    project.write_services(web=build_service("shop", build="."))
    project.import_and_start("good", "shop")
    # Podman gives a local image a digest that differs from its ID.
    identifier = "index .RepoDigests 0" if project.engine.spec.is_podman else ".Id"
    image_digest = project.docker("image", "inspect", "--format={{" + identifier + "}}", "shop").rpartition("@")[2]
    team = RunnerTeam.create(portal_url, "shop")
    config = f"[compose.shop]\n{project.format_settings()}"
    runner = RunnerProcess(tmp_path, config, team.variables)
    try:
        runner.start()
        wait_until((runner.state_directory / "targets/compose/shop/history.json").exists)
        project.import_and_start("bad", "shop")
        team.connect("compose")
        poll()

        fallback = team.propose().json()["fallback"]
        response = team.propose(target=fallback["id"])
    finally:
        runner.kill()

    assert response.status_code == 201, response.text
    assert Rollback.objects.get().target.image_digest == image_digest


def test_one_operator_retries_an_interrupted_switch(project, team, monkeypatch):
    for version in ("v1", "v2"):
        project.import_image(f"shop:{version}", version)
    project.write_services(web=build_service("shop:${TAG}"))
    (project.directory / ".env").write_text("TAG=v2\n")
    project.up()
    poll()

    def has_reached(state: str) -> bool:
        loop.advance(run["id"])
        return Rollback.objects.get().state == state

    with monkeypatch.context() as patch:
        patch.setattr(Project, "run_compose", lambda *_, **__: JobResult(JobStatus.INTERRUPTED, "The runner stopped."))
        run = team.run_rollback("v1")
    wait_until(lambda: has_reached("needs_operator"))
    assert Rollback.objects.get().steps.get().attempts.count() == 1, "it is never retried automatically"
    verdict = Attempt.objects.get().reconciliation_message
    assert "web uses shop:v2" in verdict.replace("docker.io/library/", "")  # Podman qualifies the name
    assert "already names v1" in verdict

    team.post(f"/rollbacks/{run['id']}/steps/1/retry", {"reason": "The runner is back"})

    assert has_reached("succeeded")
    assert project.get_version() == "v1"


def test_bad_variable_is_restored_and_the_next_deployment_works(project, team):
    app = build_service("shop:${TAG}", env_file=".env", environment={"APP_VERSION": "${TAG}"})
    project.write_services(web=app, worker=app)
    env_path = project.directory / ".env"
    good_text = 'TAG=v1.0\nALLOWED_HOSTS="shop.example"  # the public name\n'
    env_path.write_text(good_text)
    env_path.chmod(0o640)
    project.import_and_start("v1.0", "shop:v1.0")
    poll()
    good = team.register("v1.0")
    env_path.write_text(good_text.replace('"shop.example"', "typo.example"))
    project.up()
    bad = poll().live
    assert (bad.version, str(bad.pk) == good["id"]) == ("v1.0", False)

    incident = team.post("/incidents", {**PRODUCTION, "title": "Every request returns 400", "severity": "P1"})
    proposal = {"playbook": "only-hosting", "target": good["id"], "reason": "It served well"}
    run = team.post(f"/incidents/{incident['id']}/rollbacks", proposal)
    (risk,) = run["risks"]
    assert "ALLOWED_HOSTS" in risk
    assert "shop.example" not in str(run)
    vote = {"decision": "approve", "plan_hash": run["plan_hash"], "confirm": "shop", "accepts": [risk]}
    team.post(f"/rollbacks/{run['id']}/approvals", vote, team.approver)
    loop.advance(run["id"])

    assert Rollback.objects.get().state == "succeeded"
    assert str(poll().live.pk) == good["id"]
    assert (env_path.read_text(), env_path.stat().st_mode & 0o777) == (good_text, 0o640)
    assert "ALLOWED_HOSTS=shop.example" in project.docker("compose", "exec", "worker", "/busybox", "env")

    env_path.write_text(good_text.replace("v1.0", "v1.1"))
    project.import_and_start("v1.1", "shop:v1.1")
    assert (project.list_versions(), poll().live.version) == ({"v1.1"}, "v1.1")
