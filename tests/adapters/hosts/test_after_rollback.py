"""Every host's traffic, next actions and undo after a rollback, compared with the true state of its simulator."""

from dataclasses import replace

import pytest

from rollback_portal.sdk.contract import ActionCall, AttemptContext, ObservedState, OutcomeKind, VerificationStatus
from rollback_portal.sdk.next_actions import Effect, NextAction
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import BAD_VERSION, FIXED_VERSION, GOOD_VERSION, HostMode
from tests.adapters.hosts.catalogue import HOSTS, Host
from tests.adapters.hosts.driver import HostDriver

pytestmark = pytest.mark.usefixtures("no_retry_backoff", "allow_loopback")

TIME_STEPS = 8
DEPLOYMENTS = (NextAction.GIT_DEPLOY, NextAction.CLI_DEPLOY)
DEFAULT_MODE = HostMode("default", lambda app: None)
MODES = [(host, mode) for host in HOSTS for mode in (DEFAULT_MODE, *host.simulator.modes)]
DELAYED_MODES = [(host, mode) for host, mode in MODES if mode.delay_seconds]
OTHER_MODES = [(host, mode) for host, mode in MODES if not mode.delay_seconds]


@pytest.fixture
def mode() -> HostMode:
    return DEFAULT_MODE


@pytest.fixture
def driver(host: Host, mode: HostMode, simulators: Simulators) -> HostDriver:
    host_driver = HostDriver(host, simulators)
    if mode is not DEFAULT_MODE:
        host_driver.control("enable_mode", mode=mode.name)
    return host_driver


def plan_rollback(driver: HostDriver) -> ActionCall:
    call = driver.build_call("rollback", GOOD_VERSION)
    resolved = driver.host.provider.resolve_parameters(driver.access, call)
    assert not resolved.refusals
    return replace(call, parameters={**call.parameters, **resolved.parameters})


def send(driver: HostDriver, call: ActionCall, attempt: AttemptContext) -> AttemptContext:
    """Apply the call, and return the context for verifying it."""
    attempt = replace(attempt, idempotency_key=call.action)
    outcome = driver.host.provider.apply(driver.access, call, attempt)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    return replace(attempt, accepted_evidence=outcome.evidence)


def complete(driver: HostDriver, call: ActionCall, attempt: AttemptContext) -> None:
    attempt = send(driver, call, attempt)
    driver.finish_rollout()
    verification = driver.host.provider.verify(driver.access, call, attempt)
    assert verification.status is VerificationStatus.SATISFIED, verification.message


def measure_effect(driver: HostDriver, action: NextAction) -> Effect:
    """Perform a next action in the simulator, and classify it by what serves afterwards."""
    result = driver.control("perform_next_action", next_action=action)
    driver.finish_rollout()
    served_versions = driver.get_served_versions()
    if BAD_VERSION in served_versions:
        return Effect.RESTORES_BAD_RELEASE
    if FIXED_VERSION in served_versions:
        return Effect.REPLACES
    assert served_versions == {GOOD_VERSION}
    if result["error"]:
        return Effect.FAILS
    return Effect.HELD if action in DEPLOYMENTS else Effect.KEEPS


def assert_undo_restores_everything(driver: HostDriver, attempt: AttemptContext) -> None:
    provider = driver.host.provider
    before = driver.report()
    call = plan_rollback(driver)
    undo = provider.inverse_of(call, provider.observe(driver.access, call))
    assert undo
    complete(driver, call, attempt)
    assert provider.observe(driver.access, undo).state is ObservedState.OTHER
    complete(driver, undo, attempt)
    after = driver.report()
    for key in ("serving", "held", "team_settings"):
        assert after[key] == before[key], key


@pytest.mark.parametrize("action", NextAction)
@pytest.mark.parametrize(("host", "mode"), OTHER_MODES, ids=str)
def test_next_action_has_the_declared_effect(
    host: Host, driver: HostDriver, action: NextAction, attempt_context: AttemptContext
) -> None:
    resolved = host.provider.resolve_parameters(driver.access, driver.build_call("rollback", GOOD_VERSION))
    [declared] = [consequence for consequence in resolved.next_actions if consequence.action is action]
    if declared.effect in (Effect.UNKNOWN, Effect.NOT_APPLICABLE):
        return
    assert declared.advice or not declared.effect.is_dangerous, "a warning must say what to do instead"
    complete(driver, plan_rollback(driver), attempt_context)
    assert measure_effect(driver, action) is declared.effect


@pytest.mark.parametrize(("host", "mode"), DELAYED_MODES, ids=str)
def test_nothing_is_confirmed_while_the_bad_release_gets_traffic(
    host: Host, mode: HostMode, driver: HostDriver, attempt_context: AttemptContext
) -> None:
    provider, access = host.provider, driver.access
    call = plan_rollback(driver)
    drain = driver.build_call("drain_release", BAD_VERSION)
    rollout_seconds = provider.resolve_parameters(access, call).rollout_seconds
    assert rollout_seconds >= mode.delay_seconds
    attempt = send(driver, call, attempt_context)

    delayed_steps = 0
    for _ in range(TIME_STEPS):
        driver.simulators.advance(mode.delay_seconds / TIME_STEPS)
        verification = provider.verify(access, call, attempt)
        observation = provider.observe(access, call, attempt)
        drain_observation = provider.observe(access, drain)
        live = provider.live(access)
        # The clock keeps running, so read the true traffic last.
        if BAD_VERSION not in driver.get_served_versions():
            break
        delayed_steps += 1
        assert verification.status is VerificationStatus.NOT_YET, verification.message
        assert observation.in_progress, observation.summary
        assert drain_observation.state is ObservedState.OTHER, drain_observation.summary
        assert live.reference != driver.get_reference(GOOD_VERSION)
    assert delayed_steps, "the mode did not delay any traffic"

    driver.simulators.advance(rollout_seconds + host.settle_seconds)
    assert driver.get_served_versions() == {GOOD_VERSION}
    assert provider.verify(access, call, attempt).status is VerificationStatus.SATISFIED
    assert provider.observe(access, drain).state is ObservedState.DESIRED


@pytest.mark.parametrize(("host", "mode"), OTHER_MODES, ids=str)
def test_undo_restores_the_earlier_settings(driver: HostDriver, attempt_context: AttemptContext) -> None:
    assert_undo_restores_everything(driver, attempt_context)


@pytest.mark.parametrize("host", [host for host in HOSTS if host.simulator.supports_holds], ids=str)
def test_undo_keeps_a_hold_that_the_team_set(driver: HostDriver, attempt_context: AttemptContext) -> None:
    driver.control("hold", held=True)
    assert_undo_restores_everything(driver, attempt_context)


@pytest.mark.parametrize("host", [host for host in HOSTS if host.simulator.supports_splits], ids=str)
def test_undo_restores_a_split_or_is_not_offered(
    host: Host, driver: HostDriver, attempt_context: AttemptContext
) -> None:
    driver.control("split", version=GOOD_VERSION, percent=50)
    driver.finish_rollout()
    if host.provider.restores_splits:
        assert_undo_restores_everything(driver, attempt_context)
        return
    call = driver.build_call("rollback", GOOD_VERSION)
    assert host.provider.inverse_of(call, host.provider.observe(driver.access, call)) is None
    notes = host.provider.resolve_parameters(driver.access, call).notes
    assert any("Undo cannot restore it." in text for level, text in notes if level == "warning")
