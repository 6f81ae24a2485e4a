"""What a run turns on is turned off again, whatever becomes of it, and Postgres lets no run end before."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from django.db import DatabaseError, connection, transaction

from apps.incidents import lifecycle as incidents
from apps.rollbacks import lifecycle
from apps.rollbacks.engine.decisions import AskPerson, Begin, Finish, PutBack, Send
from apps.rollbacks.engine.scheduler import decide
from apps.rollbacks.interventions import requests
from apps.rollbacks.lease.snapshot import AttemptView, RunView, StepView
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused, Unacceptable
from tests.accounts.conftest import program, sign_in
from tests.rollbacks.conftest import Stage, move_to
from tests.rollbacks.test_deciding import NOW, run, step, tried

MAINTENANCE = """
version: 1
slug: with-maintenance
name: With maintenance
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Page up, human: Switch the redirect on., turns_on: maintenance}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Page down, human: Switch the redirect off., turns_off: maintenance}
"""
FLAG = """
version: 1
slug: with-flag
name: With a flag
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Flag off, use: flags.flags_off, with: {flags: [new-share-links]}, turns_on: quiet}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Flag on, use: flags.flags_on, with: {flags: [new-share-links]}, turns_off: quiet}
"""


PUTS_BACK = """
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


def on(state: str = "succeeded", **more: Any) -> StepView:
    return step(1, state, turns_on="page", **more)


def off(state: str = "pending", position: int = 3, **more: Any) -> StepView:
    return step(position, state, turns_off="page", **more)


def passed_over(attempt: str) -> StepView:
    return on("failed", on_failure="continue", attempts=tried(attempt))


FAILED = step(2, "failed", message="refused")


@pytest.mark.parametrize(
    ("view", "decision"),
    [
        (run(on(), FAILED, off()), Begin(3)),
        (run(on(), FAILED, off("running")), Send(3, "")),
        (run(on(), FAILED, off("failed", message="no")), AskPerson(3, "“page” is still on. no")),
        (run(on(), FAILED, off("succeeded")), Finish("failed", "refused")),
        (run(on("skipped"), FAILED, off()), Finish("failed", "refused")),
        (run(passed_over("rejected"), FAILED, off()), Finish("failed", "refused")),
        (run(passed_over("conflict"), FAILED, off()), Begin(3)),
        (run(on("running", kind="human"), off(position=2), cancel_requested=True, state="cancelling"), Begin(2)),
        (run(on(), step(2, "pending"), off(), cancel_requested=True, state="cancelling"), Begin(3)),
        (run(on(), step(2, "pending"), off(), pause_requested=True), Finish("paused")),
        (run(on(), off("failed", on_failure="continue", message="no")), AskPerson(3, "“page” is still on. no")),
        (run(on(compensated=True), FAILED, off(), compensating=True), Finish("failed", "")),
        (run(on(attempts=tried("succeeded"), can_be_put_back=True), FAILED, off(), compensating=True), PutBack(1, "")),
        (run(on(), FAILED, off(), compensating=True), Begin(3)),
    ],
)  # fmt: skip
def test_a_run_ends_only_when_what_it_turned_on_is_off(view: RunView, decision: object) -> None:
    assert decide(view, NOW) == decision


def test_two_things_are_turned_off_in_the_order_of_the_plan() -> None:
    other = step(2, "succeeded", turns_on="banner")
    view = run(on(), other, step(3, "failed"), step(4, "pending", turns_off="banner"), off(position=5))
    assert decide(view, NOW) == Begin(4)


def do_by_hand(stage: Stage, rollback: Rollback, position: int) -> None:
    requests.ask_to_adopt(rollback, position, by=stage.rae, reason="Done", evidence="I have looked")


def begun(stage: Stage) -> Rollback:
    """A run whose maintenance page is up, and whose second step has not begun."""
    rollback = stage.run(stage.approve(stage.propose(MAINTENANCE)))
    assert rollback.state == "needs_operator"
    return rollback


def it_fails(stage: Stage, rollback: Rollback) -> None:
    stage.outside.fault(kind="status", slug="vercel", status=422, times=9)
    do_by_hand(stage, rollback, 1)


def it_is_cancelled(stage: Stage, rollback: Rollback) -> None:
    move_to(stage, "v2.29.1")
    do_by_hand(stage, rollback, 1)
    stage.run(rollback)
    words = sign_in(stage.rae).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "step 3 still turns “maintenance” off" in words
    lifecycle.cancel(rollback, by=stage.rae, reason="The fix is out")


@pytest.mark.parametrize(("ends", "state"), [(it_fails, "failed"), (it_is_cancelled, "cancelled")])
def test_a_page_that_was_put_up_comes_down_before_the_run_ends(
    stage: Stage, ends: Callable[[Stage, Rollback], None], state: str
) -> None:
    rollback = begun(stage)
    ends(stage, rollback)
    rollback = stage.run(rollback)
    assert (rollback.state, rollback.reason) == ("needs_operator", "Do step 3 by hand: Page down")
    told = program(stage.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()["on_now"]
    assert told[0]["sure"]
    assert [(one["name"], one["position"], one["off_position"]) for one in told] == [("maintenance", 1, 3)]
    page = sign_in(stage.rae).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "“maintenance” is on" in page
    assert f"/rollbacks/{rollback.pk}/steps/3/" in page
    with pytest.raises(Refused, match="“maintenance” is still on"):
        incidents.resolve(stage.incident, by=stage.rae)
    with pytest.raises(Refused, match="cannot be skipped"):
        requests.ask_to_skip(rollback, 3, by=stage.rae, reason="Never mind")
    with pytest.raises(Refused, match=r"is ending|succeeded|Done"):
        requests.retry(rollback, 2, by=stage.rae, reason="Once more")
    do_by_hand(stage, rollback, 3)
    assert stage.run(rollback).state == state


def test_postgres_lets_no_run_end_while_something_is_on(stage: Stage) -> None:
    rollback = begun(stage)
    for state in ("failed", "cancelled", "succeeded"):
        with pytest.raises(DatabaseError) as refused, transaction.atomic():
            Rollback.objects.filter(pk=rollback.pk).update(state=state)
        assert getattr(refused.value.__cause__, "sqlstate", "") == "RG016"
    assert still_on(rollback) == ["maintenance"]


def test_nothing_else_is_intended_while_a_run_ends(stage: Stage) -> None:
    rollback = stage.approve(stage.propose(FLAG))
    move_to(stage, "v2.29.1")
    stage.run(rollback)
    lifecycle.cancel(rollback, by=stage.rae, reason="The fix is out")
    answers = {position: intend_at(rollback, position) for position in (2, 3)}
    assert answers == {2: "RG003", 3: ""}


def intend_at(rollback: Rollback, position: int) -> str:
    """Write an intent with the run's own fence, and take it back. Returns the code of the refusal, or nothing."""
    rollback.refresh_from_db()
    step = Step.objects.get(rollback=rollback, position=position)
    now = database_now()
    try:
        with transaction.atomic():
            Step.objects.filter(pk=step.pk).update(state="running")
            with connection.cursor() as cursor:
                cursor.execute("SELECT set_config('app.fence', %s, true)", [str(rollback.fence)])
            Attempt.objects.create(
                organisation_id=rollback.organisation_id, rollback=rollback, step=step, position=position, number=9,
                fence=rollback.fence, idempotency_key="x", request_digest="x", intended_at=now, send_before=now,
            )  # fmt: skip
            transaction.set_rollback(True)
    except DatabaseError as refused:
        return str(getattr(refused.__cause__, "sqlstate", ""))
    return ""


def still_on(rollback: Rollback) -> list[str]:
    with connection.cursor() as cursor:
        cursor.execute("SELECT still_on(%s, %s)", [rollback.organisation_id, rollback.pk])
        return [name for (name,) in cursor.fetchall()]


def test_what_turns_off_is_sent_although_the_run_has_failed(stage: Stage) -> None:
    rollback = stage.approve(stage.propose(FLAG))
    stage.outside.fault(kind="status", slug="vercel", status=422, times=9)
    assert stage.run(rollback).state == "failed"
    assert [one.state for one in rollback.steps.all()] == ["succeeded", "failed", "succeeded"]
    assert rollback.attempts.get(position=3).state == "succeeded"
    assert still_on(rollback) == []


def test_what_turns_off_is_sent_although_the_run_is_cancelled(stage: Stage) -> None:
    rollback = stage.approve(stage.propose(FLAG))
    move_to(stage, "v2.29.1")
    assert stage.run(rollback).state == "needs_operator"
    lifecycle.cancel(rollback, by=stage.rae, reason="The fix is out")
    assert stage.run(rollback).state == "cancelled"
    assert [one.state for one in rollback.steps.all()] == ["succeeded", "unknown", "succeeded"]


def test_what_was_put_back_is_off_and_the_rest_is_turned_off_afterwards(stage: Stage) -> None:
    rollback = stage.run(stage.approve(stage.propose(PUTS_BACK)))
    stage.outside.fault(kind="status", slug="vercel", status=422, times=9)
    do_by_hand(stage, rollback, 1)
    assert stage.run(rollback).state == "failed"
    sent = rollback.attempts.order_by("intended_at").values_list("position", "kind", "state")
    assert [one for one in sent if one[0] != 3] == [
        (2, "apply", "succeeded"), (2, "compensate", "succeeded"), (5, "apply", "succeeded"),
    ]  # fmt: skip
    assert [one.state for one in rollback.steps.all()] == ["succeeded", "succeeded", "failed", "pending", "succeeded"]


@pytest.mark.parametrize(
    ("closing", "because"),
    [
        ("{name: Page down, human: Down.}", "no later step turns it off"),
        ("{name: Page down, human: Down., turns_off: page, risk: destructive}", "neither destroy anything nor wait"),
        ("{name: Page down, human: Down., turns_off: page, approvals: {all_of: [founder]}}", "nor wait"),
    ],
)
def test_what_could_stay_on_is_not_planned(stage: Stage, closing: str, because: str) -> None:
    steps = f"steps:\n  - {{name: Page up, human: Up., turns_on: page}}\n  - {closing}\n"
    with pytest.raises(Unacceptable, match=because):
        stage.propose(f"version: 1\nslug: lasting\nname: Lasting\n{steps}")


def test_an_attempt_that_nobody_can_tell_counts_as_on() -> None:
    unclear = {"": [AttemptView(1, "conflict")]}
    view = run(on("unknown", attempts=unclear), off(position=2), cancel_requested=True, state="cancelling")
    assert decide(view, NOW) == Begin(2)
