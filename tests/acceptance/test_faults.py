"""Provider faults: each change is applied exactly once and is reported accurately.

One full rollback per kind of fault, each at one provider. `tests/adapters/contract/test_contract.py` and
`tests/adapters/contract/test_faulty_proxy.py` cover every fault at every provider without a running instance.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

import pytest

from tests.acceptance.client import describe_rollback
from tests.acceptance.consistency import assert_consistent
from tests.acceptance.world import GOOD_RELEASE, World, WorldOptions
from tests.support.waiting import wait_until

APPLIED, NOT_APPLIED, REJECTED = "reconciled_applied", "reconciled_not_applied", "rejected"
SHARES_DELETED_EFFECT = f"deleted {' '.join(f'share:{number}' for number in range(9))}"
# Connection role -> (single-step playbook, its expected effects at the fake provider).
PLAYBOOK_AND_EFFECTS = {
    "hosting": ("only-hosting", [f"rollback {GOOD_RELEASE}"]),
    "flags": ("only-flags", ["new-share-links off", "milestone-drag off"]),
    "cache": ("only-cache", [SHARES_DELETED_EFFECT]),
    "chat": ("only-chat", ["posted Going back from v2.31.0"]),
    "paging": ("only-page", ["opened Rollback of v2.31.0"]),
}


@dataclass(frozen=True)
class FaultCase:
    """A fault on a provider's first write, with the expected states of the first attempt and of the run."""

    role: str
    kind: str
    first_attempt_state: str
    final_state: str = "succeeded"
    is_applied: bool = True
    fault_options: dict[str, Any] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{self.role}-{self.kind}"


RATE_LIMITED = FaultCase("flags", "429", REJECTED, fault_options={"retry_after": "2"})
CASES = [
    RATE_LIMITED,
    FaultCase("hosting", "422", REJECTED, "failed", is_applied=False, fault_options={"times": 99}),
    FaultCase("hosting", "500", NOT_APPLIED),
    FaultCase("cache", "reset", NOT_APPLIED),
    FaultCase("paging", "reset_after", APPLIED),
    FaultCase("chat", "garbage_after", APPLIED),
    FaultCase("flags", "half_after", APPLIED),
    FaultCase("cache", "hang_after", APPLIED),
]


@dataclass
class CaseResult:
    """The world and the final rollback of a case."""

    world: World
    rollback: dict[str, Any]


@pytest.fixture(scope="module")
def case_results(
    request: pytest.FixtureRequest, make_world: Callable[[WorldOptions], World]
) -> dict[str, Future[CaseResult]]:
    """Runs the selected cases concurrently, each in a separate world."""
    selected_cases = [
        item.callspec.params["case"]
        for item in request.session.items
        if "case_results" in item.fixturenames and item.path == request.path
    ]
    pool = ThreadPoolExecutor(len(CASES))
    return {str(case): pool.submit(_run_case, case, make_world) for case in selected_cases}


def _run_case(case: FaultCase, make_world: Callable[[WorldOptions], World]) -> CaseResult:
    """Run the case's single-step rollback with its fault injected, and wait until it ends or needs an operator."""
    world = make_world(WorldOptions()).prepare(case.role)
    playbook, _ = PLAYBOOK_AND_EFFECTS[case.role]
    rollback = world.propose(playbook)
    provider = world.providers[case.role]
    provider.inject_fault(case.kind, provider.is_write, **case.fault_options)
    world.approve(rollback)
    final_rollback = world.people.commander.wait_for_rollback(
        rollback["id"], "succeeded", "failed", "needs_operator", timeout=150
    )
    world.close()
    return CaseResult(world, final_rollback)


@pytest.mark.parametrize("case", CASES, ids=str)
def test_fault_neither_duplicates_nor_hides_a_change(
    case_results: dict[str, Future[CaseResult]], case: FaultCase
) -> None:
    case_result = case_results[str(case)].result(300)
    world, final_rollback = case_result.world, case_result.rollback
    assert final_rollback["state"] == case.final_state, describe_rollback(final_rollback)
    # Item 1 of the role's entry lists the expected effects at the provider.
    assert world.effects() == ({case.role: PLAYBOOK_AND_EFFECTS[case.role][1]} if case.is_applied else {}), (
        describe_rollback(final_rollback)
    )
    (step,) = final_rollback["steps"]
    assert step["state"] == ("succeeded" if case.is_applied else "failed"), describe_rollback(final_rollback)
    assert step["attempts"][0]["state"] == case.first_attempt_state, describe_rollback(final_rollback)
    assert step["attempts"][0]["message"], describe_rollback(final_rollback)
    assert_consistent(world, final_rollback)


def test_retry_after_header_is_honoured(make_world: Callable[[WorldOptions], World]) -> None:
    # This case responds to the first write with 429 and "Retry-After: 2".
    writes = _run_case(RATE_LIMITED, make_world).world.flags.writes
    assert writes[1].received_at - writes[0].received_at >= 2.0, [str(entry) for entry in writes]


def test_unreachable_provider_is_retried(make_world: Callable[[WorldOptions], World]) -> None:
    world = make_world(WorldOptions()).prepare("paging")
    rollback = world.propose("only-page")
    world.pagerduty.stop()
    world.approve(rollback)
    unsent_attempt = wait_until(
        lambda: _get_first_attempt(world, rollback["id"]),
        condition=lambda attempt: attempt.get("state") == "not_sent",
        timeout=120,
        interval=0.05,
    )
    assert unsent_attempt["sent_at"] is None
    world.pagerduty.restart()
    final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
    assert final_rollback["state"] == "succeeded", describe_rollback(final_rollback)
    assert world.effects() == {"paging": PLAYBOOK_AND_EFFECTS["paging"][1]}
    world.close()


def _get_first_attempt(world: World, rollback_id: str) -> dict[str, Any]:
    attempts = world.people.commander.get_rollback(rollback_id)["steps"][0]["attempts"]
    return attempts[0] if attempts else {}


def test_accepted_job_that_later_fails_is_not_a_success(world: World) -> None:
    world.vercel.next_job_fails = True
    rollback_id = world.start("only-hosting")
    final_rollback = world.people.commander.wait_for_rollback(rollback_id, "failed", "needs_operator", timeout=120)
    assert final_rollback["steps"][0]["state"] in {"failed", "unknown"}, describe_rollback(final_rollback)
    assert world.effects() == {"hosting": [f"rollback {GOOD_RELEASE}"]}
    assert_consistent(world, final_rollback)
