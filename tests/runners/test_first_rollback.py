"""A server that was connected minutes ago has a rollback target, which nothing calls healthy."""

from dataclasses import replace

import pytest
from django.utils.html import strip_tags

from apps.accounts.models import Person
from apps.deployments.models import Deployment, Environment
from apps.getting_started.stages import OnboardingProgress
from apps.providers.registry import get_provider
from apps.providers.runners.channel import DatabaseChannel
from apps.releases.overview import summarize_environments
from apps.releases.targets import candidates
from apps.releases.tracking import host, host_polling
from apps.releases.tracking.live_sync import apply_host_report
from apps.releases.views.service_page import get_traffic_split
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.remarks import list_joint_remarks
from rollback_portal.sdk.next_actions import Effect, NextAction
from tests.detection.support.failed_verification import fail, submit_proposal
from tests.runners.in_process import InProcessRunner
from tests.runners.records import create_enrolled_runner
from tests.runners.team import RunnerTeam
from tests.support.clients import sign_in

CONFIG = """
[script.shop]
directory = "{directory}"
list = ["/bin/cat", "releases"]
current = ["/usr/bin/head", "-n1", "releases"]
rollback = ["/bin/echo", "{{release}}"]
"""


@pytest.fixture
def team(transactional_db, tmp_path, monkeypatch):
    runner = InProcessRunner(tmp_path)
    runner.configure(CONFIG.format(directory=tmp_path))
    monkeypatch.setattr(DatabaseChannel, "run", lambda channel, job, attempt=None: runner.run(job, attempt))
    runner_team = RunnerTeam.create("", "shop")
    runner_team.runner = create_enrolled_runner(runner_team.organisation, "web-2")
    runner_team.connect("script")
    return runner_team


def poll(directory, releases):
    (directory / "releases").write_text(releases.replace(" ", "\n"))
    host.clear_cache()
    return host_polling.poll_host_now(Environment.objects.get())


def get_preselected_version():
    """Return the version that forms preselect from stored results, after checking that the services table agrees."""
    target = candidates.select_proposal_target(candidates.list_targets(Environment.objects.get(), query_host=False))
    (summary,) = summarize_environments(Environment.objects.all())
    assert summary.rollback_target == (target.deployment if target else None)
    return target.deployment.version if target else None


@pytest.mark.parametrize("polls", [["v1", "v2 v1"], ["v2 v1 v0"]], ids=["deployed later", "already deployed"])
def test_previous_release_is_proposed_with_a_warning(team, tmp_path, polls):
    for releases in polls:
        environment = poll(tmp_path, releases)
    browser = sign_in(Person.objects.get(roles__slug="admin"))

    start_page = browser.get("/start/")
    assert "You can roll back to v1." in start_page.text
    assert "Unverified" in start_page.text
    assert f'aria-label="Roll back {environment}"' in start_page.text
    assert browser.get("/").context["setup_hint"] is None
    assert "v2 to v1" in " ".join(strip_tags(browser.get("/start/dry-run/").text).split())

    page = browser.get("/rollbacks/new/", {"environment": environment.pk})
    assert page.context["preview"].target.version == "v1"
    assert "Unverified" in page.text
    assert [problem.state for problem in team.list_problems() if problem.name == "target"] == ["at_risk"]

    assert "unverified" in browser.get("/services/").text
    assert get_traffic_split(environment) == [], "the previous release is not on standby"

    refusal = team.propose().json()  # a proposal by API can start at once, so it must name the release
    assert (refusal["code"], refusal["fallback"]["version"]) == ("no_known_good_target", "v1")
    run = team.propose(target=refusal["fallback"]["id"]).json()
    assert b"safe_to_retry_manually" not in bytes(Rollback.objects.get().plan.canonical)
    assert run["target"]["version"] == "v1"
    levels = {finding.get("code"): finding["level"] for finding in run["findings"]}
    assert levels["target_no_evidence"] == "warning"
    advice = team.requester.get(f"/api/v1/incidents/{Rollback.objects.get().incident_id}/advice").json()
    assert "rollback" in [option["strategy"] for option in advice["options"]]
    assert not Deployment.objects.filter(good=True).exists()
    assert candidates.select_default_target(candidates.list_targets(environment)) is None, (
        "unattended runs have no target"
    )


def test_fallback_yields_to_any_evidence(team, tmp_path):
    poll(tmp_path, "v1 v0")
    poll(tmp_path, "v2 v1 v0")
    assert get_preselected_version() == "v1"

    Deployment.objects.filter(version="v0").update(good=True)
    assert team.propose().json()["target"]["version"] == "v0"

    team.propose(target="v1")
    requests = [run.approval_request for run in Rollback.objects.order_by("number")]
    assert list_joint_remarks(requests)[-1].startswith("Target v1: Not verified")

    Deployment.objects.update(good=False)
    assert get_preselected_version() is None
    assert team.propose().json()["code"] == "no_known_good_target"
    assert not OnboardingProgress(Person.objects.get(roles__slug="admin")).has_target


@pytest.mark.parametrize("fields", [{"never_healthy": True}, {"served_production": False}])
def test_unfit_release_is_skipped_without_querying_the_host(team, tmp_path, fields):
    poll(tmp_path, "v1 v0")
    environment = poll(tmp_path, "v2 v1 v0")
    report = host.fetch_host_report(environment, refresh=True)
    unfit = replace(report.deployments["v1"], **fields)
    apply_host_report(environment, replace(report, deployments={**report.deployments, "v1": unfit}))
    apply_host_report(environment, replace(report, deployments={}, is_complete=False))
    assert get_preselected_version() == "v0"


def test_fallback_is_never_a_failed_newer_or_possibly_live_release(team, tmp_path):
    poll(tmp_path, "v1 v0")
    poll(tmp_path, "v2 v1 v0")
    Deployment.objects.filter(version="v1").update(verification_state="failed")
    assert get_preselected_version() == "v0"
    for live in (Deployment.objects.get(version="v0"), None):
        Environment.objects.update(live=live)
        assert get_preselected_version() is None


def test_failed_verification_proposes_the_fallback_for_review(team, tmp_path):
    environment = poll(tmp_path, "v2 v1")
    rollback = submit_proposal(fail(environment.live), Person.objects.get(roles__slug="admin"), "only-hosting")
    assert (rollback.target.version, rollback.state) == ("v1", "awaiting_approval")


@pytest.mark.parametrize(
    ("deploy_mode", "deployment", "restart"),
    [
        ("new_image", Effect.REPLACES, Effect.KEEPS),
        ("build", Effect.REPLACES, Effect.KEEPS),
        ("always_build", Effect.REPLACES, Effect.RESTORES_BAD_RELEASE),
        ("held", Effect.HELD, Effect.KEEPS),
    ],
)
def test_compose_declares_each_next_action(deploy_mode, deployment, restart):
    consequences = get_provider("compose").list_next_actions({"deploy_mode": deploy_mode})
    assert {consequence.action: consequence.effect for consequence in consequences} == {
        NextAction.GIT_DEPLOY: Effect.NOT_APPLICABLE,
        NextAction.CLI_DEPLOY: deployment,
        NextAction.SECRET_CHANGE: restart,
        NextAction.SCALE_UP: restart,
    }


def test_next_actions_are_not_guessed_for_scripts_or_a_refused_rollback():
    assert get_provider("compose").list_next_actions({}) == ()
    assert {consequence.effect for consequence in get_provider("script").list_next_actions({})} == {Effect.UNKNOWN}
