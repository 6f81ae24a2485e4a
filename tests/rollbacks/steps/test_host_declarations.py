"""A host's rollout time, next actions and redundant steps reach the plan, the engine, the pages and the CLI."""

from dataclasses import replace
from datetime import timedelta

import pytest

from apps.core.exceptions import InvalidInputError
from apps.playbooks.definition.playbook import ActionStep
from apps.playbooks.file_format.parse_steps import MAX_STEP_SECONDS
from apps.releases.tracking import host_polling
from apps.rollbacks.advice.dry_run_issues import iter_finding_issues
from apps.rollbacks.api.schemas.rollbacks import RollbackResponse
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.remarks import list_remarks
from apps.rollbacks.planning.steps import plan_step
from rollback_portal.adapters.render.provider import Render
from rollback_portal.client.impact import iter_plan_lines
from rollback_portal.client.watching import run_lines
from rollback_portal.sdk.contract import ResolvedParameters, Risk
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import BAD_VERSION, GOOD_VERSION
from tests.rollbacks.support.hosts import HostedIncident
from tests.support.clients import sign_in

pytestmark = pytest.mark.usefixtures("transactional_db", "fast_engine", "provider_simulators")

ROLLOUT_SECONDS = 2 * 3600  # longer than the action's timeout
TIME_STEP = timedelta(minutes=25)
SWITCH = 'name: Switch, use: hosting.rollback, with: {deployment: "{target.reference}"}'
DRAIN = 'name: Drain, use: hosting.drain_release, with: {deployment: "{previous.reference}"}'
OPTIONAL_DRAIN = f"{DRAIN}, on_failure: continue"
PROMOTE = 'name: Promote, use: hosting.promote, with: {deployment: "{target.reference}"}'
HOLD = "name: Hold, use: hosting.hold_releases"
FAILING_CHECK = "name: Check, check: {path: /, status: 204, within_seconds: 1}, on_failure: compensate"


def declare_rollout_time(monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    monkeypatch.setattr(Render, "review", lambda *args: ResolvedParameters(rollout_seconds=seconds))


@pytest.fixture
def render(simulators: Simulators) -> HostedIncident:
    return HostedIncident("render", simulators)


@pytest.fixture
def netlify(simulators: Simulators) -> HostedIncident:
    return HostedIncident("netlify", simulators)


@pytest.fixture
def slow_host(render: HostedIncident, monkeypatch: pytest.MonkeyPatch) -> HostedIncident:
    declare_rollout_time(monkeypatch, ROLLOUT_SECONDS)
    render.driver.configure(rollout_seconds=ROLLOUT_SECONDS)
    return render


def test_slow_rollout_and_its_undo_finish_and_keep_auto_deploy_off(slow_host: HostedIncident) -> None:
    slow_host.driver.control("hold", held=True)
    run = slow_host.finish(slow_host.propose(SWITCH, FAILING_CHECK), TIME_STEP)
    step = run.steps.get(position=1)
    assert (run.state, step.state, step.compensated) == ("failed", "succeeded", True), run.reason
    assert slow_host.driver.get_served_versions() == {BAD_VERSION}
    assert slow_host.driver.report()["held"]


def test_lost_response_waits_for_a_slow_rollout(slow_host: HostedIncident) -> None:
    run = slow_host.propose(SWITCH)
    slow_host.driver.lose_rollout_response()
    assert slow_host.finish(run, TIME_STEP).state == "succeeded", run.reason
    assert slow_host.driver.get_served_versions() == {GOOD_VERSION}


@pytest.mark.parametrize(
    ("rollout_seconds", "step", "timeout_seconds", "level"),
    [
        (3600, SWITCH, 4800, "ok"),
        (3600, f"{SWITCH}, timeout_seconds: 600", 600, "warning"),
        (2 * MAX_STEP_SECONDS, SWITCH, MAX_STEP_SECONDS, "warning"),
    ],
    ids=["default", "explicit", "capped"],
)
def test_plan_warns_if_the_timeout_is_shorter_than_the_rollout(
    render: HostedIncident,
    monkeypatch: pytest.MonkeyPatch,
    rollout_seconds: int,
    step: str,
    timeout_seconds: int,
    level: str,
) -> None:
    declare_rollout_time(monkeypatch, rollout_seconds)
    run = render.propose(step)
    assert run.steps.get(position=1).timeout_seconds == timeout_seconds
    assert [finding["level"] for finding in run.plan.findings if finding.get("code") == "rollout_time"] == [level]


def test_call_that_switches_back_gets_the_limit_of_the_original_call() -> None:
    assert PlannedStep({"call_seconds": 600, "serves_traffic": True}).get_call_timeout("compensate") == 600
    assert PlannedStep({"call_seconds": 600, "serves_traffic": False}).get_call_timeout("compensate") < 600


@pytest.mark.parametrize(
    ("steps", "omitted_names"),
    [
        ([SWITCH, OPTIONAL_DRAIN], ["Drain"]),
        ([SWITCH, DRAIN], []),
        ([DRAIN], []),
        ([OPTIONAL_DRAIN, SWITCH], []),
        ([SWITCH, f"{OPTIONAL_DRAIN}, approvals: {{any_of: [technical-lead]}}"], []),
    ],
)
def test_drain_step_is_omitted_only_if_it_adds_nothing(
    netlify: HostedIncident, steps: list[str], omitted_names: list[str]
) -> None:
    plan = load_plan(netlify.propose(*steps))
    assert [step["name"] for step in plan.get("left_out", [])] == omitted_names


def test_dangerous_next_action_is_shown_before_and_after_the_run(netlify: HostedIncident) -> None:
    run = netlify.propose(SWITCH)
    response = RollbackResponse.from_model(run).model_dump(mode="json")
    warning, *others = response["next_actions"]
    assert (warning["actions"], warning["effect"], warning["is_warning"]) == (["cli_deploy"], "fails", True)
    assert [note["effect"] for note in others] == ["held", "keeps"]
    assert warning["text"] in list_remarks(run.approval_request)
    assert sum(warning["text"] in line for line in iter_plan_lines(response)) == 1
    assert not list(iter_finding_issues(run.plan.findings)), "nobody can fix it, so it must not affect readiness"

    netlify.finish(run, timedelta(seconds=5))
    assert "data-next-action" in sign_in(netlify.commander).get(run.get_absolute_url()).content.decode()
    assert f"!   {warning['text']}" in run_lines(RollbackResponse.from_model(run).model_dump(mode="json"))


def test_plugin_keeps_a_drain_action_that_makes_changes(
    render: HostedIncident, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Render, "actions", tuple(replace(action, risk=Risk.DISRUPTIVE) for action in Render.actions))
    assert "left_out" not in load_plan(render.propose(SWITCH, OPTIONAL_DRAIN))


def test_progress_deadline_extends_only_the_timeout(render: HostedIncident, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Render, "review", lambda *args: ResolvedParameters(progress_deadline_seconds=600))
    spec = load_plan(render.propose(SWITCH))["steps"][0]
    action = Render().action("rollback")
    assert spec["gives_up_seconds"] == action.timeout_seconds + 600
    assert spec["usual_seconds"] == action.usual_seconds


def test_rollout_that_outlasts_the_approval_does_not_stop_the_next_change(slow_host: HostedIncident) -> None:
    run = slow_host.finish(slow_host.propose(PROMOTE, HOLD), TIME_STEP)
    assert run.state == "succeeded", run.reason
    assert run.approval_request.expires_at < run.steps.get(position=2).started_at
    assert slow_host.driver.report()["held"]


def test_playbook_cannot_set_a_restore_point(simulators: Simulators) -> None:
    environment = HostedIncident("cloud_run", simulators).incident.environment
    parameters = {"deployment": "good", "restore_point": {"split": {"bad": 100}}}
    step = ActionStep("Switch", role="hosting", action="rollback", parameters=parameters)
    with pytest.raises(InvalidInputError, match="Only an undo may set it"):
        plan_step(environment, step, 1, {}, [])


@pytest.mark.parametrize(("slug", "good_percent"), [("aws_lambda", 30), ("cloud_run", 70)])
def test_undo_restores_a_traffic_split(simulators: Simulators, slug: str, good_percent: int) -> None:
    hosted = HostedIncident(slug, simulators)
    hosted.driver.control("split", version=GOOD_VERSION, percent=good_percent)
    hosted.driver.finish_rollout()
    live_before = host_polling.poll_host_now(hosted.incident.environment).live
    traffic = hosted.driver.report()["serving"]

    run = hosted.finish(hosted.propose(SWITCH, FAILING_CHECK), timedelta(seconds=30))
    assert (run.state, run.steps.get(position=1).compensated) == ("failed", True), run.reason
    assert hosted.driver.report()["serving"] == traffic
    assert run.environment.live == live_before
    assert not run.environment.pins.filter(lifted_at=None).exists()
    assert host_polling.poll_host_now(run.environment).live == live_before


@pytest.mark.parametrize("slug", ["azure_app_service", "cloud_run", "heroku"])
def test_read_only_credentials_make_the_switch_a_manual_step(simulators: Simulators, slug: str) -> None:
    hosted = HostedIncident(slug, simulators)
    hosted.driver.configure(may_write=False)
    [spec] = load_plan(hosted.propose(SWITCH))["steps"]
    assert spec["kind"] == "human"
    assert spec["parameters"]["deployment"] in spec["instructions"]
    assert spec["url"].startswith("https://")
