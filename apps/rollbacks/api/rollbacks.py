"""REST API of rollbacks: propose, read, plan again, vote, steer, and the log."""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated, Any

from django.http import HttpResponse
from ninja import Field, Query, Router, Status

from apps.accounts import rest_api
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may, may_somewhere
from apps.accounts.requests import Request
from apps.accounts.visibility import inside_of, within
from apps.approvals.rules.vocabulary import DECISIONS
from apps.deployments.production import host_watch
from apps.incidents.models import Incident
from apps.playbooks.library import definition_of
from apps.playbooks.models import Playbook, Revision
from apps.rollbacks import lifecycle, paused_runs, proposals
from apps.rollbacks.api.as_json import as_json, in_list, log_file, log_row, logged
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning import offered_backups
from apps.rollbacks.states import RollbackState
from apps.timeline.entries import moment
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable

router = Router(tags=["rollbacks"])
TOLD = (  # what the JSON of a rollback reads besides it
    *("service", "environment", "target", "previous", "requester"),
    *("question", "plan", "revision__playbook", "incident"),
)


class NewRollback(rest_api.Body):
    """What to run, and to where. Without a target: the newest known-good deployment from before the incident."""

    playbook: str = Field(description="Slug of a published playbook")
    target: str | None = Field(None, description="Deployment id, reference or version")
    inputs: dict[str, Any] = {}
    reason: str = Field("", max_length=500, description="Why, where the target is one that a rollback took back.")
    accepts: list[str] = Field([], description="Each loss of the plan, word for word, where nobody else is asked.")
    confirm: str = Field("", description="The service's slug, where nobody else is asked and the plan asks for it.")


class NewVote(rest_api.Body):
    """One person's answer to a plan."""

    decision: Annotated[str, rest_api.OneOf(DECISIONS)]
    plan_hash: str
    role: str | None = None
    note: str = Field("", max_length=2000)
    accepts: list[str] = Field([], description="The losses that the plan names, word for word.")
    confirm: str = Field("", description="The service's slug, where the plan asks for it.")


class Reason(rest_api.Body):
    """Why; it goes into the record."""

    reason: str = Field("", max_length=1000)


class Rollbacks(rest_api.Listing):
    """Which rollbacks to list, newest first."""

    state: Annotated[str, rest_api.OneOf(RollbackState, filter=True)] | None = None
    service: str | None = None
    incident: str | None = None


class OfPlaybook(rest_api.Body):
    """The playbook that restores."""

    playbook: str = Field("", description="Slug of a published playbook; needed.")


class LogFormat(rest_api.Listing):
    """How to write the log: json or csv."""

    format: str = "json"


@router.post("/incidents/{id}/rollbacks", response={201: dict}, summary="Propose a rollback")
@rest_api.idempotent_after_reading
def create_rollback(request: Request, id: str, body: NewRollback) -> Callable[[], Status]:
    """The providers are read first, then the plan is frozen and the people who must approve are asked.

    Where nobody else must approve, it starts at once. That is an approval: where production changes or data is lost, it
    needs the scope `approve` too, and `accepts` and `confirm` as a vote does. Without them nothing is proposed.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.person_of(request)
    incident = rest_api.find(Incident.objects.select_related("environment__service"), request, pk=id)
    playbook = rest_api.refer(Playbook, request, "playbook", slug=body.playbook)
    revision = published(playbook)
    incident.environment = host_watch.look(incident.environment)
    target = proposals.target_of(incident, revision, body.target)
    wish, draft = proposals.prepare(
        incident, by=person, revision=revision, target=target, inputs=body.inputs, reason=body.reason
    )

    def deed() -> Status:
        rollback = proposals.propose(wish, draft)
        if draft.ruling.nobody and rollback.state == RollbackState.AWAITING_APPROVAL:
            _start(request, rollback, body)
        return Status(201, as_json(fresh(rollback)))

    return deed


@router.get("/incidents/{id}/backups", response=dict, summary="Backups that a playbook can restore")
def get_backups(request: Request, id: str, asked: Query[OfPlaybook]) -> dict[str, Any]:
    """By the input that takes one, newest first, as far as the provider lists them. It is asked now."""
    incident = rest_api.find(Incident.objects.select_related("environment"), request, pk=id)
    may_propose(request.actor, incident.environment).or_refuse()
    playbook = rest_api.refer(Playbook, request, "playbook", slug=asked.playbook)
    found = offered_backups.offered(incident.environment, definition_of(published(playbook)))
    rows = {name: [{**vars(one), "made_at": moment(one.made_at)} for one in backups] for name, backups in found.items()}
    return {"inputs": rows}


@router.get("/rollbacks", response=dict, summary="List rollbacks, newest first")
def list_rollbacks(request: Request, listing: Query[Rollbacks]) -> dict[str, Any]:
    """Filters combine. Only for those who see the inside, as its page."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    rows = within(Rollback.objects.visible_to(request.actor), inside_of(request.actor))
    rows = rows.select_related("service", "environment", "target")
    if listing.state:
        rows = rows.filter(state=listing.state)
    if listing.service:
        rows = rows.filter(service__slug=listing.service)
    if listing.incident:
        rows = rows.filter(incident=rest_api.refer(Incident, request, "incident", pk=listing.incident))
    return rest_api.page(request, rows, order="-proposed_at", render=in_list)


@router.get("/rollbacks/{id}", response=dict, summary="One rollback with its steps and attempts")
def get_rollback(request: Request, id: str) -> dict[str, Any]:
    """The same 404 for a foreign and an unknown id."""
    return as_json(find_inside(request, id))


@router.get("/rollbacks/{id}/plan", summary="The plan's exact bytes")
def get_plan(request: Request, id: str) -> HttpResponse:
    """`plan_hash` is the SHA-256 of these bytes."""
    return HttpResponse(bytes(find_inside(request, id).plan.canonical), content_type="application/json")


@router.post("/rollbacks/{id}/plans", response={201: dict}, summary="Update the plan after a change")
@rest_api.idempotent_after_reading
def create_plan(request: Request, id: str) -> Callable[[], Status]:
    """Makes a new approval request; earlier votes are cleared.

    A run whose approval expired while it was paused, before anything was sent, is cancelled: the answer is a new one.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.person_of(request)
    rollback = find(request, id)
    wish, draft = proposals.prepare_again(rollback, by=person)
    return lambda: Status(201, as_json(fresh(proposals.plan_again(rollback, wish, draft))))


@router.post("/rollbacks/{id}/approvals", response={201: dict}, summary="Approve or reject a plan")
@rest_api.idempotent
def create_approval(request: Request, id: str, body: NewVote) -> Status:
    """The voter is the token's person; the last needed vote starts the run. Where nobody has to, approving does."""
    rest_api.require_scope(request, rest_api.APPROVE)
    person = rest_api.person_of(request)
    rollback = rest_api.find(Rollback, request, pk=id)
    lifecycle.vote(
        rollback,
        by=person,
        decision=body.decision,
        plan_hash=body.plan_hash,
        role=body.role or "",
        note=body.note,
        accepts=body.accepts,
        confirm=body.confirm,
    )
    return Status(201, as_json(fresh(rollback)))


@router.post("/rollbacks/{id}/pause", response={201: dict}, summary="Pause before the next step")
@rest_api.idempotent
def create_pause(request: Request, id: str, body: Reason) -> Status:
    """What is under way is left to finish."""
    return _steer(request, id, body, lifecycle.pause)


@router.post("/rollbacks/{id}/resume", response={201: dict}, summary="Resume a paused rollback")
@rest_api.idempotent
def create_resumption(request: Request, id: str, body: Reason) -> Status:
    """The next step is looked at afresh first.

    After a pause that was longer than the approval lasts it stays paused, and `approval` is the request that one
    more person must approve. Where nothing was sent in that time, it answers 409 `agreement_over`: plan again.
    """
    rollback = lifecycle.resume(steered(request, id), by=rest_api.person_of(request), reason=body.reason)
    asked = paused_runs.asked_about(rollback).first()
    return Status(201, {**as_json(fresh(rollback)), **({"approval": str(asked.pk)} if asked else {})})


@router.post("/rollbacks/{id}/cancellation", response={201: dict}, summary="Cancel: send nothing new")
@rest_api.idempotent
def create_cancellation(request: Request, id: str, body: Reason) -> Status:
    """What was applied stays, and is named."""
    return _steer(request, id, body, lifecycle.cancel)


@router.get("/rollback-log", summary="The rollback log: date, environment, reason, method, duration …")
def get_rollback_log(request: Request, listing: Query[LogFormat]) -> Any:
    """Newest first; CSV cells that a spreadsheet would run as a formula are quoted."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    rows = logged(within(Rollback.objects.visible_to(request.actor), inside_of(request.actor)))
    if listing.format == "csv":
        return log_file(rows)
    if listing.format != "json":
        raise Unacceptable("The format is json or csv.", field="format")
    return rest_api.page(request, rows, order="-proposed_at", render=log_row)


def published(playbook: Playbook) -> Revision:
    """Return the revision that new plans use. Raises Refused when there is none, or the playbook is retired."""
    if playbook.published is None:
        raise Refused(f"{playbook.name} has no published revision. Publish one first.", code="not_published")
    if playbook.retired_at:
        raise Refused(f"{playbook.name} is retired: {playbook.retired_because} Choose another one.", code="retired")
    return playbook.published


def find(request: Request, id: str) -> Rollback:
    """Return the rollback with what its JSON reads. Raises Missing for a foreign or unknown id alike."""
    return rest_api.find(Rollback.objects.select_related(*TOLD), request, pk=id)


def find_inside(request: Request, id: str) -> Rollback:
    """Return the rollback for somebody who may read its plan, as its page asks. Raises Missing or Forbidden."""
    rollback = find(request, id)
    may(request.actor, SEE_INTERNAL, rollback).or_refuse()
    return rollback


def fresh(rollback: Rollback) -> Rollback:
    """Return the rollback as it is now, with what its JSON reads."""
    return Rollback.objects.select_related(*TOLD).get(pk=rollback.pk)


def steered(request: Request, id: str) -> Rollback:
    """Return the rollback for a deed, which reads it anew. Raises Forbidden for a token without the scope."""
    rest_api.require_scope(request, rest_api.WRITE)
    return rest_api.find(Rollback, request, pk=id)


def _start(request: Request, rollback: Rollback, body: NewRollback) -> None:
    """Start what nobody else must approve. Raises what a vote does, with all that is missing; then nothing is kept."""
    why = f"{rollback.question.rule['because']} So to propose it is to start it"
    if rest_api.APPROVE not in request.token.scopes:
        raise Forbidden(
            f"{why}, and that needs a token with the scope approve. Nothing was proposed. Use such a token, or propose "
            "it in the browser.",
            code="scope_missing", needed=rest_api.APPROVE,
        )  # fmt: skip
    try:
        lifecycle.vote(
            rollback, by=rest_api.person_of(request), decision="approve", plan_hash=rollback.plan_hash,
            accepts=body.accepts, confirm=body.confirm,
        )  # fmt: skip
    except Unacceptable as missing:
        told = {"code": "loss_not_accepted", "losses": missing.extra["required"]} if "required" in missing.extra else {}
        raise Unacceptable(f"{why}. {missing.message} Nothing was proposed.", **{**missing.extra, **told}) from missing


def _steer(request: Request, id: str, body: Reason, verb: Callable[..., Rollback]) -> Status:
    rollback = steered(request, id)
    verb(rollback, by=rest_api.person_of(request), reason=body.reason)
    return Status(201, as_json(fresh(rollback)))
