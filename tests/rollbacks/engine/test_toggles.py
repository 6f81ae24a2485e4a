"""Whatever a run turns on is turned off again, whatever its outcome. Postgres enforces this."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from django.db import DatabaseError, connection, transaction

from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.incidents import lifecycle as incidents
from apps.rollbacks import lifecycle
from apps.rollbacks.engine.decisions import AskOperator, BeginStep, Finish, Send, Undo
from apps.rollbacks.engine.scheduler import decide
from apps.rollbacks.interventions import requests
from apps.rollbacks.lease.snapshot import AttemptSnapshot, RunSnapshot, StepSnapshot
from apps.rollbacks.models import Attempt, Rollback, Step
from tests.errors import raises_code
from tests.rollbacks.conftest import Scenario, deploy_externally
from tests.rollbacks.support.decide import NOW, make_attempts, make_run, make_step
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

MAINTENANCE_PLAYBOOK = """
version: 1
slug: with-maintenance
name: With maintenance
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Page up, human: Switch the redirect on., turns_on: maintenance}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Page down, human: Switch the redirect off., turns_off: maintenance}
"""
FLAG_PLAYBOOK = """
version: 1
slug: with-flag
name: With a flag
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Flag off, use: flags.flags_off, with: {flags: [new-share-links]}, turns_on: quiet}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Flag on, use: flags.flags_on, with: {flags: [new-share-links]}, turns_off: quiet}
"""


COMPENSATING_PLAYBOOK = """
version: 1
slug: puts-back
name: Puts back
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Page up, human: Switch the redirect on., turns_on: page}
  - {name: Flag off, use: flags.flags_off, with: {flags: [new-share-links]}, turns_on: quiet}
  - name: Put the previous version back
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
    on_failure: compensate
  - {name: Flag on, use: flags.flags_on, with: {flags: [new-share-links]}, turns_off: quiet}
  - {name: Page down, use: flags.flags_off, with: {flags: [share-signing-v2]}, turns_off: page}
"""


def make_on_step(state: str = "succeeded", **fields: Any) -> StepSnapshot:
    return make_step(1, state, turns_on="page", **fields)


def make_off_step(state: str = "pending", position: int = 3, **fields: Any) -> StepSnapshot:
    return make_step(position, state, turns_off="page", **fields)


def make_failed_optional_step(attempt_state: str) -> StepSnapshot:
    return make_on_step("failed", on_failure="continue", attempts=make_attempts(attempt_state))


FAILED_STEP = make_step(2, "failed", message="refused")


@pytest.mark.parametrize(
    ("snapshot", "decision"),
    [
        (make_run(make_on_step(), FAILED_STEP, make_off_step()), BeginStep(3)),
        (make_run(make_on_step(), FAILED_STEP, make_off_step("running")), Send(3, "")),
        (
            make_run(make_on_step(), FAILED_STEP, make_off_step("failed", message="no")),
            AskOperator(3, "“page” is still enabled. no"),
        ),
        (make_run(make_on_step(), FAILED_STEP, make_off_step("succeeded")), Finish("failed", "refused")),
        (make_run(make_on_step("skipped"), FAILED_STEP, make_off_step()), Finish("failed", "refused")),
        (make_run(make_failed_optional_step("rejected"), FAILED_STEP, make_off_step()), Finish("failed", "refused")),
        (make_run(make_failed_optional_step("conflict"), FAILED_STEP, make_off_step()), BeginStep(3)),
        (
            make_run(
                make_on_step("running", kind="human"),
                make_off_step(position=2),
                cancel_requested=True,
                state="cancelling",
            ),
            BeginStep(2),
        ),
        (
            make_run(
                make_on_step(), make_step(2, "pending"), make_off_step(), cancel_requested=True, state="cancelling"
            ),
            BeginStep(3),
        ),
        (make_run(make_on_step(), make_step(2, "pending"), make_off_step(), pause_requested=True), Finish("paused")),
        (
            make_run(make_on_step(), make_off_step("failed", on_failure="continue", message="no")),
            AskOperator(3, "“page” is still enabled. no"),
        ),
        (
            make_run(make_on_step(compensated=True), FAILED_STEP, make_off_step(), compensating=True),
            Finish("failed", ""),
        ),
        (
            make_run(
                make_on_step(attempts=make_attempts("succeeded"), is_undoable=True),
                FAILED_STEP,
                make_off_step(),
                compensating=True,
            ),
            Undo(1, ""),
        ),
        (make_run(make_on_step(), FAILED_STEP, make_off_step(), compensating=True), BeginStep(3)),
    ],
)
def test_run_ends_only_after_toggles_are_off(snapshot: RunSnapshot, decision: object) -> None:
    assert decide(snapshot, NOW) == decision


def test_toggles_are_turned_off_in_plan_order() -> None:
    banner_step = make_step(2, "succeeded", turns_on="banner")
    snapshot = make_run(
        make_on_step(),
        banner_step,
        make_step(3, "failed"),
        make_step(4, "pending", turns_off="banner"),
        make_off_step(position=5),
    )
    assert decide(snapshot, NOW) == BeginStep(4)


def complete_manual_step(scenario: Scenario, rollback: Rollback, position: int) -> None:
    requests.request_adoption(rollback, position, by=scenario.rae, reason="Done", evidence="I have looked")


def start_maintenance_run(scenario: Scenario) -> Rollback:
    """Return a run that is waiting at its first step, the manual switch to the maintenance page."""
    rollback = scenario.run(scenario.approve(scenario.propose(MAINTENANCE_PLAYBOOK)))
    assert rollback.state == "needs_operator"
    return rollback


def fail_run(scenario: Scenario, rollback: Rollback) -> None:
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422, times=9)
    complete_manual_step(scenario, rollback, 1)


def cancel_run(scenario: Scenario, rollback: Rollback) -> None:
    deploy_externally(scenario, "v2.29.1")
    complete_manual_step(scenario, rollback, 1)
    scenario.run(rollback)
    page = sign_in(scenario.rae).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "step 3 will still disable “maintenance”" in page
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")


@pytest.mark.parametrize(("end_run", "state"), [(fail_run, "failed"), (cancel_run, "cancelled")])
def test_maintenance_page_is_removed_before_run_ends(
    scenario: Scenario, end_run: Callable[[Scenario, Rollback], None], state: str
) -> None:
    rollback = start_maintenance_run(scenario)
    end_run(scenario, rollback)
    rollback = scenario.run(rollback)
    assert (rollback.state, rollback.reason) == ("needs_operator", "Complete step 3 manually: Page down")
    # The API and the page show that maintenance mode is still on.
    active_toggles = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()["active_toggles"]
    assert active_toggles[0]["confirmed"]
    assert [(toggle["name"], toggle["position"], toggle["off_position"]) for toggle in active_toggles] == [
        ("maintenance", 1, 3)
    ]
    page = sign_in(scenario.rae).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "“maintenance” is still enabled." in page
    assert f"/rollbacks/{rollback.pk}/steps/3/" in page
    # Completing the cleanup step is the only way to continue.
    with raises_code("still_on"):
        incidents.resolve(scenario.incident, by=scenario.rae)
    with raises_code("still_on"):
        requests.request_skip(rollback, 3, by=scenario.rae, reason="Never mind")
    with pytest.raises(ApplicationError, match=r"is ending|succeeded|Completed"):
        requests.retry(rollback, 2, by=scenario.rae, reason="Once more")
    complete_manual_step(scenario, rollback, 3)
    assert scenario.run(rollback).state == state


def test_database_rejects_final_state_with_active_toggle(scenario: Scenario) -> None:
    rollback = start_maintenance_run(scenario)
    for state in ("failed", "cancelled", "succeeded"):
        with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
            Rollback.objects.filter(pk=rollback.pk).update(state=state)
        assert getattr(exc_info.value.__cause__, "sqlstate", "") == "RG016"  # a toggle is still enabled
    assert list_active_toggles(rollback) == ["maintenance"]


def test_only_toggle_off_intents_are_allowed_while_cancelling(scenario: Scenario) -> None:
    rollback = scenario.approve(scenario.propose(FLAG_PLAYBOOK))
    deploy_externally(scenario, "v2.29.1")
    scenario.run(rollback)
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")
    sqlstates = {position: try_write_intent(rollback, position) for position in (2, 3)}
    assert sqlstates == {2: "RG003", 3: ""}  # step 2 is not allowed in this state; step 3 turns the toggle off


def try_write_intent(rollback: Rollback, position: int) -> str:
    """Write an intent with the run's fencing token and roll it back. Return the SQLSTATE, or "" on success."""
    rollback.refresh_from_db()
    step = Step.objects.get(rollback=rollback, position=position)
    now = database_now()
    try:
        with transaction.atomic():
            Step.objects.filter(pk=step.pk).update(state="running")
            with connection.cursor() as cursor:
                cursor.execute("SELECT set_config('app.fence', %s, true)", [str(rollback.fence)])
            Attempt.objects.create(
                organisation_id=rollback.organisation_id,
                rollback=rollback,
                step=step,
                position=position,
                number=9,
                fence=rollback.fence,
                idempotency_key="x",
                request_digest="x",
                intended_at=now,
                send_before=now,
            )
            transaction.set_rollback(True)
    except DatabaseError as error:
        return str(getattr(error.__cause__, "sqlstate", ""))
    return ""


def list_active_toggles(rollback: Rollback) -> list[str]:
    with connection.cursor() as cursor:
        cursor.execute("SELECT active_toggles(%s, %s)", [rollback.organisation_id, rollback.pk])
        return [name for (name,) in cursor.fetchall()]


def test_toggle_is_turned_off_after_failure(scenario: Scenario) -> None:
    rollback = scenario.approve(scenario.propose(FLAG_PLAYBOOK))
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422, times=9)
    assert scenario.run(rollback).state == "failed"
    assert [run_step.state for run_step in rollback.steps.all()] == ["succeeded", "failed", "succeeded"]
    assert rollback.attempts.get(position=3).state == "succeeded"
    assert list_active_toggles(rollback) == []


def test_toggle_is_turned_off_after_cancellation(scenario: Scenario) -> None:
    rollback = scenario.approve(scenario.propose(FLAG_PLAYBOOK))
    deploy_externally(scenario, "v2.29.1")
    assert scenario.run(rollback).state == "needs_operator"
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")
    assert scenario.run(rollback).state == "cancelled"
    assert [run_step.state for run_step in rollback.steps.all()] == ["succeeded", "unknown", "succeeded"]


def test_compensated_toggle_counts_as_off_and_others_are_turned_off(scenario: Scenario) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose(COMPENSATING_PLAYBOOK)))
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422, times=9)
    complete_manual_step(scenario, rollback, 1)
    assert scenario.run(rollback).state == "failed"
    # Undoing step 2 turns "quiet" off, so step 4 is not needed. Step 5 still has to turn "page" off.
    attempt_rows = rollback.attempts.order_by("intended_at").values_list("position", "kind", "state")
    assert [attempt_row for attempt_row in attempt_rows if attempt_row[0] != 3] == [
        (2, "apply", "succeeded"),
        (2, "compensate", "succeeded"),
        (5, "apply", "succeeded"),
    ]
    assert [run_step.state for run_step in rollback.steps.all()] == [
        "succeeded",
        "succeeded",
        "failed",
        "pending",
        "succeeded",
    ]


@pytest.mark.parametrize(
    ("last_step", "expected_error"),
    [
        ("{name: Page down, human: Down.}", "no later step disables it"),
        (
            "{name: Page down, human: Down., turns_off: page, risk: destructive}",
            "cannot be destructive or require approval",
        ),
        (
            "{name: Page down, human: Down., turns_off: page, approvals: {all_of: [founder]}}",
            "cannot be destructive or require approval",
        ),
    ],
)
def test_plan_is_rejected_if_toggle_could_stay_on(scenario: Scenario, last_step: str, expected_error: str) -> None:
    steps = f"steps:\n  - {{name: Page up, human: Up., turns_on: page}}\n  - {last_step}\n"
    with pytest.raises(InvalidInputError, match=expected_error):
        scenario.propose(f"version: 1\nslug: lasting\nname: Lasting\n{steps}")


def test_unresolved_attempt_counts_as_toggled_on() -> None:
    unresolved_attempts = {"": [AttemptSnapshot(1, "conflict")]}
    snapshot = make_run(
        make_on_step("unknown", attempts=unresolved_attempts),
        make_off_step(position=2),
        cancel_requested=True,
        state="cancelling",
    )
    assert decide(snapshot, NOW) == BeginStep(2)
