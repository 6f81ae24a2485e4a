"""REST API of a single step: what is known, what its provider says now, what can be done about it, and doing it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ninja import Field, Router, Status

from apps.accounts import rest_api
from apps.accounts.requests import Request
from apps.approvals.models import Question
from apps.rollbacks import permissions
from apps.rollbacks.api.as_json import as_json
from apps.rollbacks.api.rollbacks import find_inside, fresh, steered
from apps.rollbacks.interventions import diagnosis, requests, results
from apps.rollbacks.interventions.diagnosis import Line, Reading
from apps.rollbacks.interventions.options import Choice, choices_of, needs_decision
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.replaced_credentials import new_credentials
from apps.timeline.exceptions import Missing

router = Router(tags=["rollbacks"])


class StepDeed(rest_api.Body):
    """Why, and how one knows."""

    reason: str = Field("", max_length=1000)
    evidence: str = Field("", max_length=2000)


@router.get("/rollbacks/{id}/steps/{position}", response=dict, summary="What is known of a step, and the ways on")
def get_step(request: Request, id: str, position: str) -> dict[str, Any]:
    """`choices` are those of the token's person; `why_not` says why one is off. Asks no provider."""
    rollback, step = _found(request, id, position)
    choices = [] if request.person is None else choices_of(rollback, step, request.person)
    return {
        "position": step.position,
        "state": step.state,
        "waits": needs_decision(rollback, step),
        "known": [_line(line) for line in diagnosis.known(rollback, step)],
        "readings": [_reading(reading) for reading in diagnosis.earlier(rollback, step)],
        "choices": [_choice(choice) for choice in choices if choice.name != "look"],
    }


@router.post("/rollbacks/{id}/steps/{position}/readings", response={201: dict}, summary="Ask what is there now")
@rest_api.idempotent_after_reading
def create_reading(request: Request, id: str, position: str) -> Callable[[], Status]:
    """The provider, or the checked address, is read once. Changes nothing; may be repeated."""
    rest_api.require_scope(request, rest_api.WRITE)
    rollback, step = _found(request, id, position)
    items = [_reading(reading) for reading in diagnosis.now(rollback, step)]
    return lambda: Status(201, {"items": items})


@router.post("/rollbacks/{id}/steps/{position}/retry", response={202: dict}, summary="Try a step again")
@rest_api.idempotent
def create_retry(request: Request, id: str, position: str, body: StepDeed) -> Status:
    """The outside is looked at before anything is sent. `approval` is there where a second person must approve.

    To go on with credentials that were replaced since the plan was made needs the scope `approve`.
    """
    rollback = steered(request, id)
    if new_credentials(rollback, _position(position)):
        rest_api.require_scope(request, rest_api.APPROVE)
    outcome = requests.retry(rollback, _position(position), by=rest_api.person_of(request), reason=body.reason)
    return _asked(rollback, outcome)


@router.post("/rollbacks/{id}/steps/{position}/skip", response={202: dict}, summary="Ask to leave a step out")
@rest_api.idempotent
def create_skip(request: Request, id: str, position: str, body: StepDeed) -> Status:
    """`approval` is the request that others must approve."""
    rollback = steered(request, id)
    outcome = requests.ask_to_skip(rollback, _position(position), by=rest_api.person_of(request), reason=body.reason)
    return _asked(rollback, outcome)


@router.post("/rollbacks/{id}/steps/{position}/compensation", response={202: dict}, summary="Undo completed steps")
@rest_api.idempotent
def create_compensation(request: Request, id: str, position: str, body: StepDeed) -> Status:
    """For a step whose approval was rejected: what the plan can undo is undone, and the run ends as failed."""
    rollback = steered(request, id)
    results.put_back(rollback, _position(position), by=rest_api.person_of(request), reason=body.reason)
    return Status(202, as_json(fresh(rollback)))


@router.post("/rollbacks/{id}/steps/{position}/adoption", response={202: dict}, summary="Say that a step has happened")
@rest_api.idempotent_after_reading
def create_adoption(request: Request, id: str, position: str, body: StepDeed) -> Callable[[], Status]:
    """`approval` is the request that a second person must approve; a person's own step needs nobody else.

    What the provider says at this moment is kept with the evidence.
    """
    rollback = steered(request, id)
    person = rest_api.person_of(request)
    permissions.may_operate(person, rollback).or_refuse()
    seen = diagnosis.snapshot(rollback, _step(rollback, position))

    def adopt() -> Status:
        outcome = requests.ask_to_adopt(
            rollback, _position(position), by=person, reason=body.reason, evidence=body.evidence, seen=seen
        )
        return _asked(rollback, outcome)

    return adopt


def _asked(rollback: Rollback, outcome: Question | Step) -> Status:
    more = {"approval": str(outcome.pk)} if isinstance(outcome, Question) else {}
    return Status(202, {**as_json(fresh(rollback)), **more})


def _found(request: Request, id: str, position: str) -> tuple[Rollback, Step]:
    rollback = find_inside(request, id)
    return rollback, _step(rollback, position)


def _step(rollback: Rollback, position: str) -> Step:
    step = rollback.steps.prefetch_related("attempts").filter(position=_position(position)).first()
    if step is None:
        raise Missing("There is no such step.")
    return step


def _position(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 4):
        raise Missing("There is no such step.")
    return int(text)


def _line(line: Line) -> dict[str, Any]:
    return {"mark": line.mark, "text": line.text, "at": line.at}


def _reading(reading: Reading) -> dict[str, Any]:
    return {"at": reading.at, "text": reading.text, "means": reading.means}


def _choice(choice: Choice) -> dict[str, Any]:
    return {name: getattr(choice, name) for name in ("name", "title", "text", "who", "why_not")}
