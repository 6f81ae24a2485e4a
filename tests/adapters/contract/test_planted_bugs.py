"""Mutation tests for the adapter contract: each injected bug must fail the named contract test."""

from __future__ import annotations

import inspect
import itertools
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from apps.providers import registry
from rollback_portal.sdk.contract import ObservedState, OutcomeKind
from tests.adapters.contract import test_contract as contract
from tests.adapters.contract.cast import ONE_ACTION_PER_PROVIDER, ActionCase

pytestmark = pytest.mark.usefixtures("no_retry_backoff")
access = contract.access  # fixture required by the contract tests


class BuggyAdapter:
    """Wraps a correct adapter and routes selected methods through injected bugs."""

    def __init__(self, **bugs: Callable[..., Any]) -> None:
        self._adapter, self._bugs = registry.get_provider("launchdarkly"), bugs

    def __getattr__(self, name: str) -> Any:
        """Return the adapter's attribute; a method with a bug calls `bug(original_method, *args)` instead."""
        original = getattr(self._adapter, name)
        bug = self._bugs.get(name)
        return original if bug is None else lambda *args: bug(original, *args)


def _apply_twice(apply: Any, access: Any, call: Any, attempt: Any) -> Any:
    apply(access, call, attempt)
    return apply(access, call, attempt)


def _swap_outcome(kind: OutcomeKind, replacement: OutcomeKind) -> Callable[..., Any]:
    """Return a bug for `apply` that reports outcomes of `kind` as `replacement`."""

    def bug(apply: Any, *args: Any) -> Any:
        outcome = apply(*args)
        return replace(outcome, kind=replacement) if outcome.kind is kind else outcome

    return bug


def _ignore_permit(apply: Any, access: Any, call: Any, attempt: Any) -> Any:
    return apply(access, call, replace(attempt, permit=lambda: True))


def _ignore_outbound_policy(apply: Any, *args: Any) -> Any:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
        return apply(*args)


def _leak_credentials(apply: Any, access: Any, *args: Any) -> Any:
    outcome = apply(access, *args)
    return replace(outcome, message=f"{outcome.message} {' '.join(access.credentials.values())}")


def _always_observe_desired(observe: Any, *args: Any) -> Any:
    return replace(observe(*args), state=ObservedState.DESIRED)


def _observe_unstable_identity(observe: Any, *args: Any) -> Any:
    return replace(observe(*args), identity=f"observation {next(OBSERVATION_COUNTER)}")


OBSERVATION_COUNTER = itertools.count()
LOST_REQUEST_PARAMS = {"fault": {"kind": "reset_before"}, "kind": OutcomeKind.AMBIGUOUS}
REJECTED_REQUEST_PARAMS = {"fault": {"kind": "status", "status": 422}, "kind": OutcomeKind.REJECTED}
# Bug name -> (buggy adapter, contract test that detects it, parameters for that test).
INJECTED_BUGS: dict[str, tuple[BuggyAdapter, Callable[..., None], dict[str, Any]]] = {
    "sends twice": (BuggyAdapter(apply=_apply_twice), contract.test_applied_action_is_observed_and_verified, {}),
    "repeats a rejected request": (
        BuggyAdapter(apply=_apply_twice),
        contract.test_request_without_effect_maps_to_expected_outcome,
        REJECTED_REQUEST_PARAMS,
    ),
    "reports a lost request as rejected": (
        BuggyAdapter(apply=_swap_outcome(OutcomeKind.AMBIGUOUS, OutcomeKind.REJECTED)),
        contract.test_request_without_effect_maps_to_expected_outcome,
        LOST_REQUEST_PARAMS,
    ),
    "reports a lost response as success": (
        BuggyAdapter(apply=_swap_outcome(OutcomeKind.AMBIGUOUS, OutcomeKind.SUCCEEDED)),
        contract.test_corrupted_response_is_ambiguous_and_resolved_by_observation,
        {"kind": "reset_after"},
    ),
    "always observes the desired state": (
        BuggyAdapter(observe=_always_observe_desired),
        contract.test_unreadable_state_is_reported_not_raised,
        {"kind": "html"},
    ),
    "observes an unstable identity": (
        BuggyAdapter(observe=_observe_unstable_identity),
        contract.test_observation_is_read_only_and_stable,
        {},
    ),
    "ignores the permit": (BuggyAdapter(apply=_ignore_permit), contract.test_revoked_permit_stops_request, {}),
    "ignores the outbound policy": (
        BuggyAdapter(apply=_ignore_outbound_policy),
        contract.test_disallowed_url_is_never_requested,
        {},
    ),
    "leaks credentials": (
        BuggyAdapter(apply=_leak_credentials),
        contract.test_secret_echoed_by_provider_is_redacted,
        {},
    ),
    "skips validation": (
        BuggyAdapter(validate_action=lambda *_: []),
        contract.test_invalid_call_is_rejected_before_any_request,
        {},
    ),
}


@pytest.fixture
def action_case() -> ActionCase:
    """The action case that the buggy adapter runs."""
    return next(action_case for action_case in ONE_ACTION_PER_PROVIDER if action_case.slug == "launchdarkly")


@pytest.mark.parametrize("bug", INJECTED_BUGS)
def test_contract_test_fails_with_injected_bug(
    bug: str, action_case: ActionCase, request: pytest.FixtureRequest
) -> None:
    adapter, contract_test, test_params = INJECTED_BUGS[bug]
    test_kwargs = _build_test_kwargs(request, contract_test, action_case=action_case, adapter=adapter, **test_params)
    with pytest.raises(AssertionError):
        contract_test(**test_kwargs)


@pytest.mark.parametrize("bug", INJECTED_BUGS)
def test_contract_test_passes_without_bug(bug: str, action_case: ActionCase, request: pytest.FixtureRequest) -> None:
    _, contract_test, test_params = INJECTED_BUGS[bug]
    contract_test(
        **_build_test_kwargs(request, contract_test, action_case=action_case, adapter=BuggyAdapter(), **test_params)
    )


def _build_test_kwargs(request: pytest.FixtureRequest, test: Callable[..., None], **overrides: Any) -> dict[str, Any]:
    """Return a contract test's arguments: the overrides, plus fixtures for the rest."""
    fixture_names = [name for name in inspect.signature(test).parameters if name not in overrides]
    return overrides | {name: request.getfixturevalue(name) for name in fixture_names}
