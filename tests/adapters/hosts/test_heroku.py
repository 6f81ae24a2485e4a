"""Heroku adapter: config vars, config-only releases, the release phase, dynos and code-only rollbacks."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from apps.rollbacks.engine.reconciler import evaluate_observations
from rollback_portal.adapters.heroku import releases
from rollback_portal.adapters.heroku.provider import Heroku
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, ObservedState, VerificationStatus
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect
from tests.adapters.interfaces.recording import Exchange, record_exchanges

HEROKU = Heroku()
ROLLBACK_TO_V2 = ActionCall("rollback", {"deployment": "v2"})


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    return connect("heroku")


@pytest.fixture
def code_only_access(connect: Connect) -> ConnectionConfig:
    return connect("heroku", settings={"rollback_mode": "code_only"})


def list_warnings(access: ConnectionConfig, call: ActionCall) -> list[str]:
    return [message for level, message in HEROKU.resolve_parameters(access, call).notes if level == "warning"]


def get_live_version(access: ConnectionConfig) -> str | None:
    live = HEROKU.live(access)
    return next((release.version for release in live.deployments if release.reference == live.reference), None)


def test_plan_names_changed_config_vars(access: ConnectionConfig, simulators: Simulators) -> None:
    changed, removed = HEROKU.resolve_parameters(access, ROLLBACK_TO_V2).risks
    assert changed.endswith(": API_KEY.")
    assert removed.endswith(": NEW_CHECKOUT.")
    simulators.update_settings("heroku", scope="write")
    (risk,) = HEROKU.resolve_parameters(access, ROLLBACK_TO_V2).risks
    assert "unknown" in risk


def test_identical_config_vars_are_no_risk(access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.run_action("heroku", "push", version="v1.3.0")
    simulators.advance(60)
    assert not HEROKU.resolve_parameters(access, ActionCall("rollback", {"deployment": "v3"})).risks


def test_target_with_the_same_code_is_flagged(
    access: ConnectionConfig, code_only_access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.run_action("heroku", "set_config", variables={"LOG_LEVEL": "debug"})
    simulators.advance(60)
    call = ActionCall("rollback", {"deployment": "v3"})
    config_change, deploy, *_ = HEROKU.deployments(access).deployments
    assert config_change.commit == deploy.commit != ""
    assert HEROKU.observe(access, call).state is ObservedState.OTHER
    (warning,) = list_warnings(access, call)
    assert warning.endswith("v2.")
    assert HEROKU.resolve_parameters(code_only_access, call).refusals


@pytest.mark.parametrize(
    "setting",
    [
        {"has_release_phase": True},
        {"remaining_requests": 40},
        {"maintenance": True},
        {"preboot": True},
        {"may_read_features": False},
    ],
)
def test_plan_warns(access: ConnectionConfig, simulators: Simulators, setting: dict[str, int]) -> None:
    assert list_warnings(access, ROLLBACK_TO_V2) == []
    simulators.update_settings("heroku", **setting)
    assert len(list_warnings(access, ROLLBACK_TO_V2)) == 1


@pytest.mark.parametrize(
    ("dyno_state", "status"),
    [
        ("idle", VerificationStatus.SATISFIED),
        ("starting", VerificationStatus.NOT_YET),
        ("crashed", VerificationStatus.VIOLATED),
    ],
)
def test_dynos_decide_after_the_release_succeeded(
    access: ConnectionConfig,
    simulators: Simulators,
    attempt_context: AttemptContext,
    dyno_state: str,
    status: VerificationStatus,
) -> None:
    HEROKU.apply(access, ROLLBACK_TO_V2, attempt_context)
    simulators.advance(60)
    simulators.update_settings("heroku", dyno_state=dyno_state)
    assert HEROKU.verify(access, ROLLBACK_TO_V2, attempt_context).status is status
    assert any(process.is_crashing for process in HEROKU.live(access).processes or ()) is (dyno_state == "crashed")


def test_failed_release_phase_fails_verification_and_is_not_repeated(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    baseline, sent_at = dict(HEROKU.observe(access, ROLLBACK_TO_V2).identity), datetime.now(UTC)
    simulators.run_action("heroku", "fail_next_rollout")
    HEROKU.apply(access, ROLLBACK_TO_V2, attempt_context)
    simulators.advance(60)
    assert HEROKU.verify(access, ROLLBACK_TO_V2, attempt_context).status is VerificationStatus.VIOLATED

    observation = HEROKU.observe(access, ROLLBACK_TO_V2)
    observations = [(sent_at + timedelta(seconds=seconds), observation) for seconds in (30, 60)]
    verdict = evaluate_observations(HEROKU.action("rollback"), baseline, observations, sent_at)
    assert (verdict.state, verdict.retryable) == ("conflict", False)


def test_code_only_rollback_keeps_config_vars_and_is_not_a_full_rollback(
    access: ConnectionConfig,
    code_only_access: ConnectionConfig,
    simulators: Simulators,
    attempt_context: AttemptContext,
) -> None:
    assert not HEROKU.resolve_parameters(code_only_access, ROLLBACK_TO_V2).risks
    for attempt_id in ("attempt-1", "attempt-2"):
        HEROKU.apply(code_only_access, ROLLBACK_TO_V2, replace(attempt_context, attempt_id=attempt_id))
    simulators.advance(60)
    assert len(simulators.effects("heroku")) == 1
    assert HEROKU.observe(code_only_access, ROLLBACK_TO_V2).state is ObservedState.DESIRED
    assert HEROKU.observe(access, ROLLBACK_TO_V2).state is ObservedState.OTHER
    assert "API_KEY" in HEROKU.resolve_parameters(access, ROLLBACK_TO_V2).risks[0]


def test_long_history_is_read_from_the_newest_release(
    access: ConnectionConfig, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(releases, "RELEASE_RANGE", releases.RELEASE_RANGE.replace("max=200", "max=2"))
    listing = HEROKU.deployments(access)
    assert [release.version for release in listing.deployments] == ["v3", "v2"]
    assert not listing.is_complete


def test_promoted_release_has_its_commit(access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.update_settings("heroku", upstream_app="shop-staging")
    simulators.run_action("heroku", "push", version="v1.3.0", commit="0f0a53b1" * 5)
    assert HEROKU.deployments(access).deployments[0].commit == "0f0a53b1"


def test_live_release_follows_the_preboot_handover(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.update_settings("heroku", preboot=True)
    for seconds, live_version in ((60, "v3"), (130, None), (100, None), (60, "v2")):
        HEROKU.apply(access, ROLLBACK_TO_V2, attempt_context)
        simulators.advance(seconds)
        assert get_live_version(access) == live_version
    assert len(simulators.effects("heroku")) == 1


def test_live_release_is_unknown_if_preboot_handovers_overlap(access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.update_settings("heroku", preboot=True)
    for version in ("v1.3.0", "v1.4.0"):
        simulators.run_action("heroku", "push", version=version)
        simulators.advance(30)
    assert get_live_version(access) is None


@pytest.mark.parametrize("setting", [{"preboot": True}, {"may_read_features": False}])
def test_wait_for_preboot_starts_after_the_release_phase(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext, setting: dict[str, bool]
) -> None:
    simulators.update_settings("heroku", rollout_seconds=600, **setting)
    HEROKU.apply(access, ROLLBACK_TO_V2, attempt_context)
    simulators.advance(660)
    assert HEROKU.verify(access, ROLLBACK_TO_V2, attempt_context).status is VerificationStatus.NOT_YET
    simulators.advance(280)
    assert HEROKU.verify(access, ROLLBACK_TO_V2, attempt_context).status is VerificationStatus.SATISFIED


def test_poll_of_a_settled_app_stays_within_its_request_budget(access: ConnectionConfig) -> None:
    exchanges: list[Exchange] = []
    with record_exchanges(exchanges):
        HEROKU.live(access)
    assert len(exchanges) == HEROKU.rate_limit.requests_per_poll


def test_only_a_config_release_changes_the_configuration(
    access: ConnectionConfig, code_only_access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.run_action("heroku", "set_config", variables={"LOG_LEVEL": "debug"})
    simulators.advance(60)
    simulators.run_action("heroku", "push", version="v1.3.0")
    simulators.advance(60)
    deploy, config_change, earlier, *_ = HEROKU.deployments(access).deployments
    assert deploy.configuration == config_change.configuration != earlier.configuration != ""
    assert not any(release.configuration for release in HEROKU.deployments(code_only_access).deployments)


def test_only_a_long_running_dyno_besides_web_is_a_worker(access: ConnectionConfig, simulators: Simulators) -> None:
    assert HEROKU.live(access).has_workers is False
    simulators.update_settings("heroku", worker_dyno_count=1)
    assert HEROKU.live(access).has_workers is True
