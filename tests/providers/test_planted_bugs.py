"""The contract has teeth: every bug that an adapter could have is planted here, and the test that is named finds it."""

from __future__ import annotations

import inspect
import itertools
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from apps.providers import registry
from rollback_portal.sdk.contract import OutcomeKind, Seen
from tests.providers import test_contract as contract
from tests.providers.cast import ONE_USE_OF_EACH, Use

pytestmark = pytest.mark.usefixtures("impatient")
access = contract.access  # the fixture that the contract's own tests stand on


class Bent:
    """A good adapter whose `apply` or `observe` goes through a bug; everything else is its own."""

    def __init__(self, **bugs: Callable[..., Any]) -> None:
        self._good, self._bugs = registry.provider("launchdarkly"), bugs

    def __getattr__(self, name: str) -> Any:
        good = getattr(self._good, name)
        bug = self._bugs.get(name)
        return good if bug is None else lambda *given: bug(good, *given)


def _twice(apply: Any, access: Any, call: Any, sending: Any) -> Any:
    apply(access, call, sending)
    return apply(access, call, sending)


def _ending(kind: OutcomeKind, instead: OutcomeKind) -> Callable[..., Any]:
    def bug(apply: Any, *given: Any) -> Any:
        outcome = apply(*given)
        return replace(outcome, kind=instead) if outcome.kind is kind else outcome

    return bug


def _unasked(apply: Any, access: Any, call: Any, sending: Any) -> Any:
    return apply(access, call, replace(sending, permit=lambda: True))


def _anywhere(apply: Any, *given: Any) -> Any:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
        return apply(*given)


def _talkative(apply: Any, access: Any, *given: Any) -> Any:
    outcome = apply(access, *given)
    return replace(outcome, message=f"{outcome.message} {' '.join(access.credentials.values())}")


def _sure(observe: Any, *given: Any) -> Any:
    return replace(observe(*given), seen=Seen.DESIRED)


def _restless(observe: Any, *given: Any) -> Any:
    return replace(observe(*given), identity=f"look {next(LOOKS)}")


LOOKS = itertools.count()
LOST = {"fault": {"kind": "reset_before"}, "kind": OutcomeKind.AMBIGUOUS}
REFUSED = {"fault": {"kind": "status", "status": 422}, "kind": OutcomeKind.REJECTED}
# The bug → (the adapter with it, the test that finds it, what that test is tried with).
FOUND_BY: dict[str, tuple[Bent, Callable[..., None], dict[str, Any]]] = {
    "sends twice": (Bent(apply=_twice), contract.test_the_effect_is_seen_after_one_request, {}),
    "repeats what was refused": (
        Bent(apply=_twice), contract.test_a_request_without_effect_ends_as_what_it_is, REFUSED
    ),
    "calls a lost request refused": (
        Bent(apply=_ending(OutcomeKind.AMBIGUOUS, OutcomeKind.REJECTED)),
        contract.test_a_request_without_effect_ends_as_what_it_is,
        LOST,
    ),
    "calls a lost answer a success": (
        Bent(apply=_ending(OutcomeKind.AMBIGUOUS, OutcomeKind.SUCCEEDED)),
        contract.test_an_effect_whose_answer_is_spoilt_is_unknown_and_found_by_looking,
        {"kind": "reset_after"},
    ),
    "sees what it wishes": (
        Bent(observe=_sure), contract.test_what_cannot_be_read_is_said_and_not_raised, {"kind": "html"}
    ),
    "never finds the same twice": (
        Bent(observe=_restless), contract.test_looking_changes_nothing_and_looking_again_is_no_drift, {}
    ),
    "sends without permission": (Bent(apply=_unasked), contract.test_a_withdrawn_permission_stops_the_request, {}),
    "calls any address": (Bent(apply=_anywhere), contract.test_an_address_that_is_not_allowed_is_never_called, {}),
    "tells its credentials": (
        Bent(apply=_talkative), contract.test_a_secret_that_the_provider_sends_back_is_masked, {}
    ),
    "takes any call": (
        Bent(problems=lambda *_: []), contract.test_a_wrong_call_is_refused_before_anything_is_sent, {}
    ),
}  # fmt: skip


@pytest.fixture
def use() -> Use:
    """What the bent adapter is asked to do."""
    return next(use for use in ONE_USE_OF_EACH if use.slug == "launchdarkly")


@pytest.mark.parametrize("bug", FOUND_BY)
def test_the_contract_finds_the_bug(bug: str, use: Use, request: pytest.FixtureRequest) -> None:
    adapter, finds_it, tried_with = FOUND_BY[bug]
    given = _given(request, finds_it, use=use, adapter=adapter, **tried_with)
    with pytest.raises(AssertionError):
        finds_it(**given)


@pytest.mark.parametrize("bug", FOUND_BY)
def test_the_same_test_is_content_without_the_bug(bug: str, use: Use, request: pytest.FixtureRequest) -> None:
    _, finds_it, tried_with = FOUND_BY[bug]
    finds_it(**_given(request, finds_it, use=use, adapter=Bent(), **tried_with))


def _given(request: pytest.FixtureRequest, test: Callable[..., None], **known: Any) -> dict[str, Any]:
    """Return what a test of the contract takes: what is known, and its fixtures."""
    wanted = [name for name in inspect.signature(test).parameters if name not in known]
    return known | {name: request.getfixturevalue(name) for name in wanted}
