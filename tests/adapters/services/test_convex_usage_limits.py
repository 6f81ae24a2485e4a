"""A usage limit stops a Convex deployment's functions, whether or not it is paused."""

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ObservedState, OutcomeKind, VerificationStatus
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect

CONVEX = get_provider("convex")
HEALTH, PAUSE, UNPAUSE = (ActionCall(name, {}) for name in ("health", "pause", "unpause"))


def set_usage_limit(simulators: Simulators, *, exceeded: bool) -> None:
    simulators.run_action("convex", "set_usage_limit", organisation="derrimut", exceeded=exceeded)


def test_health_fails_until_the_limit_is_raised(simulators: Simulators, connect: Connect) -> None:
    access = connect("convex")
    set_usage_limit(simulators, exceeded=True)
    result = CONVEX.run_check(access, HEALTH)
    assert (result.passed, "usage limit" in result.message) == (False, True)
    assert CONVEX.run_check(access, ActionCall("query", {"function": "users:count"})).passed is False

    set_usage_limit(simulators, exceeded=False)
    assert CONVEX.run_check(access, HEALTH).passed is True


@pytest.mark.parametrize("is_paused", [True, False])
def test_unpause_is_verified_once_the_limit_is_raised(
    simulators: Simulators, connect: Connect, attempt_context: AttemptContext, is_paused: bool
) -> None:
    access = connect("convex")
    if is_paused:
        simulators.run_action("convex", "pause", organisation="derrimut")
    set_usage_limit(simulators, exceeded=True)
    assert CONVEX.inverse_of(UNPAUSE, CONVEX.observe(access, UNPAUSE)) == (PAUSE if is_paused else None)

    assert CONVEX.apply(access, UNPAUSE, attempt_context).kind is OutcomeKind.SUCCEEDED
    verification = CONVEX.verify(access, UNPAUSE, attempt_context)
    assert (verification.status, "usage limit" in verification.message) == (VerificationStatus.NOT_YET, True)
    set_usage_limit(simulators, exceeded=False)
    assert CONVEX.verify(access, UNPAUSE, attempt_context).status is VerificationStatus.SATISFIED


def test_limit_does_not_hinder_a_pause(
    simulators: Simulators, connect: Connect, attempt_context: AttemptContext
) -> None:
    access = connect("convex")
    planned = CONVEX.observe(access, PAUSE)
    set_usage_limit(simulators, exceeded=True)
    baseline = CONVEX.observe(access, PAUSE)
    assert (baseline.identity, CONVEX.inverse_of(PAUSE, baseline)) == (planned.identity, UNPAUSE)

    assert CONVEX.apply(access, PAUSE, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert CONVEX.observe(access, PAUSE).state is ObservedState.DESIRED


def test_older_backend_is_asked_the_older_query(simulators: Simulators, connect: Connect) -> None:
    access = connect("convex")
    simulators.run_action(
        "convex", "break", organisation="derrimut", function="_system/frontend/backendState:backendState"
    )
    assert CONVEX.run_check(access, HEALTH).passed is True
    simulators.run_action("convex", "pause", organisation="derrimut")
    assert CONVEX.run_check(access, HEALTH).passed is False
