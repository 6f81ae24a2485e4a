"""REST API for rollbacks: propose, read, replan, approve, pause, resume, cancel, and the rollback log."""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated
from uuid import UUID

from django.http import HttpResponse
from ninja import Field, Query, Router, Status

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import (
    filter_by_visibility,
    get_internal_visibility,
    get_visibility,
    may,
    may_in_any_scope,
)
from apps.approvals.requests import Ballot
from apps.approvals.rules import DECISIONS
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.incidents.api import SelectedEnvironment, resolve_selected_environment
from apps.incidents.duplicates import build_incident_filter, get_unmerged_or_404
from apps.incidents.impact import focus_on_environment
from apps.incidents.models import Incident
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook, Revision
from apps.releases.tracking import poll_host_now
from apps.rollbacks import commands, paused_runs, proposals
from apps.rollbacks.api.log import RollbackLogRow, build_log_csv_response, get_log_queryset, serialize_log_rows
from apps.rollbacks.api.schemas.rollbacks import RollbackResponse, RollbackSummaryResponse
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning import backup_choices
from apps.rollbacks.planning.available_playbooks import select_only_applicable
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.states import RollbackState
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["rollbacks"], by_alias=True)
RESPONSE_RELATIONS = (  # related objects that `RollbackResponse` reads
    *("service", "environment", "target", "previous", "requester"),
    *("approval_request", "plan", "revision__playbook", "incident"),
)

RequestReason = Annotated[
    str,
    Field(
        max_length=proposals.MAX_REQUEST_REASON_LENGTH,
        description="Why the run is needed. Approvers see it. It is not part of the plan, and cannot be changed.",
    ),
]


class NewRollback(SelectedEnvironment):
    """The playbook to run and its target.

    The default target is the latest eligible deployment before the incident. An environment that is not yet affected
    is added to the incident.
    """

    playbook: str | None = Field(
        None,
        description="Slug of a published playbook. Defaults to the only one that applies, unless it can lose data.",
    )
    target: str | None = Field(None, description="Deployment id, reference or version")
    inputs: dict[str, object] = {}
    reason: str = Field(
        "", max_length=500, description="Justification for a target that was rolled back or has a missing image."
    )
    request_reason: RequestReason = ""
    repair_schema: bool = Field(
        False, description="Run the SQL in `schema.repair`, if there is any, before the switch. It needs approval."
    )
    restore_database: bool = Field(
        False, description="Also restore a Compose project's database to the target's newest restore point that fits."
    )
    skip_hooks: bool = Field(False, description="Start a Compose project's services without their `pre_start` hooks.")
    accepts: list[str] = Field(
        [], description="For self-approval: the exact text of each data loss warning and risk in the plan."
    )
    confirm: str = Field(
        "", description="For self-approval: the service's name or slug, if the plan requires confirmation."
    )


class NewUndo(rest_api.Body):
    """An undo takes no target or playbook. It always returns to the release that the rollback replaced."""

    request_reason: RequestReason = ""
    accepts: list[str] = Field(
        [], description="For self-approval: the exact text of each data loss warning and risk in the plan."
    )
    confirm: str = Field(
        "", description="For self-approval: the service's name or slug, if the plan requires confirmation."
    )


class NewVote(rest_api.Body):
    """An approval or rejection of a plan."""

    decision: Annotated[str, rest_api.OneOf(DECISIONS)]
    plan_hash: str
    role: str | None = None
    note: str = Field("", max_length=2000)
    accepts: list[str] = Field([], description="The exact text of each data loss warning and risk in the plan.")
    confirm: str = Field("", description="The service's name or slug, if the plan requires confirmation.")

    def to_ballot(self) -> Ballot:
        return Ballot(
            self.decision,
            self.plan_hash,
            role=self.role or "",
            note=self.note,
            accepts=self.accepts,
            confirm=self.confirm,
        )


class RollbackAction(rest_api.Body):
    """The reason for the action, which is recorded in the audit log."""

    reason: str = Field("", max_length=1000)


class RollbackListing(rest_api.Listing):
    """Filters for the list of rollbacks, latest first."""

    state: Annotated[str, rest_api.OneOf(RollbackState, filter=True)] | None = None
    service: str | None = None
    incident: str | None = None
    number: int | None = Field(None, description="The number in the reference, such as 7 for RB-7.")


class BackupQuery(SelectedEnvironment):
    """The playbook that restores the backup."""

    playbook: str = Field("", description="Required. Slug of a published playbook.")


class RollbackLogListing(rest_api.Listing):
    """The output format of the log: json or csv."""

    format: str = "json"


class RestorableBackup(rest_api.ResponseSchema):
    """A backup that the provider can restore."""

    reference: str = Field(description="The value for the playbook's input.")
    created_at: rest_api.PreciseTimestamp = Field(validation_alias="made_at")
    contents: str = Field(validation_alias="holds", description="Its contents, if known.")


class BackupsResponse(rest_api.ResponseSchema):
    """The backups by input name. An input whose backups cannot be listed is omitted."""

    inputs: dict[str, list[RestorableBackup]]


@router.post("/incidents/{id}/rollbacks", response={201: RollbackResponse}, summary="Propose a rollback")
@rest_api.idempotent_after_reading
def create_rollback(request: Request, id: str, body: NewRollback) -> Callable[[], Status[RollbackResponse]]:
    """Reads provider state, stores the plan and requests approval.

    If no other approver is required, the run starts immediately. This counts as an approval: if it changes production
    or loses data, it also needs the `approve` scope, and `accepts` and `confirm` as for an approval. Without them, no
    proposal is created.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    incident = get_unmerged_or_404(request, id, Incident.objects.select_related("service", "environment__service"))
    revision = None
    if body.playbook is not None:
        playbook = rest_api.resolve_reference(Playbook, request, "playbook", slug=body.playbook)
        revision = require_published_revision(playbook)
    environment = resolve_selected_environment(request, incident, body.service, body.environment)
    may_propose(person, environment).raise_if_denied()

    environment = poll_host_now(environment)  # refresh the live release before choosing a target
    # An incident can span several environments. Choose the playbook and target from a copy that has this as primary.
    incident_in_environment = focus_on_environment(incident, environment)
    if revision is None:
        revision = require_published_revision(select_only_applicable(incident_in_environment))
    target = proposals.select_target(incident_in_environment, revision, body.target)
    proposal_input, draft = proposals.prepare(
        incident,
        by=person,
        revision=revision,
        target=target,
        inputs=body.inputs,
        environment=environment,
        reason=body.reason,
        request_reason=body.request_reason,
        repair_schema=body.repair_schema,
        restore_database=body.restore_database,
        skip_hooks=body.skip_hooks,
    )

    def commit() -> Status[RollbackResponse]:
        """Store the proposal. `idempotent_after_reading` calls this once the provider reads above are done."""
        rollback = proposals.propose(proposals.with_fallback_reason(proposal_input), draft)
        # If the policy requires no approver but the run is waiting, it needs only the requester's own approval.
        if draft.policy_decision.needs_no_approval and rollback.state == RollbackState.AWAITING_APPROVAL:
            _start_self_approved(request, rollback, body)
        return Status(201, build_response(request, rollback))

    return commit


@router.get("/incidents/{id}/backups", response=BackupsResponse, summary="List restorable backups")
def get_backups(request: Request, id: str, query: Query[BackupQuery]) -> BackupsResponse:
    """Lists backups for each input that takes one, latest first. The list is fetched live from the provider."""
    incident = get_unmerged_or_404(request, id, Incident.objects.select_related("environment"))
    environment = resolve_selected_environment(request, incident, query.service, query.environment)
    may_propose(request.actor, environment).raise_if_denied()
    playbook = rest_api.resolve_reference(Playbook, request, "playbook", slug=query.playbook)
    definition = get_definition(require_published_revision(playbook))
    backups_by_input = backup_choices.fetch_backups(environment, definition)
    return BackupsResponse.model_validate({"inputs": backups_by_input})


@router.get("/rollbacks", response=rest_api.Page[RollbackSummaryResponse], summary="List rollbacks")
def list_rollbacks(request: Request, listing: Query[RollbackListing]) -> rest_api.Page[RollbackSummaryResponse]:
    """Returns rollbacks, newest first. Filters are combined with AND. Requires permission to view internal details."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    rollbacks = filter_by_visibility(Rollback.objects.visible_to(request.actor), get_internal_visibility(request.actor))
    rollbacks = rollbacks.select_related(
        "service", "environment", "target", "group__joint_approval", "plan", "organisation", "approval_request"
    )
    if listing.state:
        rollbacks = rollbacks.filter(state=listing.state)
    if listing.number is not None:
        rollbacks = rollbacks.filter(number=listing.number)
    if listing.service:
        rollbacks = rollbacks.filter(service__slug__or_former=listing.service)
    if listing.incident:
        incident = rest_api.resolve_reference(Incident, request, "incident", pk=listing.incident)
        rollbacks = rollbacks.filter(build_incident_filter(incident.pk))
    return rest_api.paginate(request, rollbacks, order="-proposed_at", render=RollbackSummaryResponse.from_model)


@router.get("/rollbacks/{id}", response=RollbackResponse, summary="Get a rollback")
def get_rollback(request: Request, id: str) -> RollbackResponse:
    """Includes steps and attempts. Returns 404 if the ID is unknown or belongs to another organisation."""
    return RollbackResponse.from_model(find_internal_rollback(request, id), request.actor)


@router.get("/rollbacks/{id}/plan", response=PlanDocument, summary="Get the canonical plan")
def get_plan(request: Request, id: str) -> HttpResponse:
    """`plan_hash` is the SHA-256 of these bytes."""
    return HttpResponse(bytes(find_internal_rollback(request, id).plan.canonical), content_type="application/json")


@router.post("/rollbacks/{id}/plans", response={201: RollbackResponse}, summary="Regenerate the plan")
@rest_api.idempotent_after_reading
def create_plan(request: Request, id: str) -> Callable[[], Status[RollbackResponse]]:
    """Creates a new approval request and clears earlier approvals.

    If the approval expired while the run was paused and nothing had been sent, the run is cancelled and the response is
    a new run.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    rollback = find_rollback(request, id)
    proposal_input, draft = proposals.prepare_replan(rollback, by=person)

    def commit() -> Status[RollbackResponse]:
        replanned = proposals.replan(rollback, proposal_input, draft)
        return Status(201, build_response(request, replanned))

    return commit


@router.post("/rollbacks/{id}/takeover", response={201: RollbackResponse}, summary="Take over an automatic proposal")
@rest_api.idempotent_after_reading
def create_takeover(request: Request, id: str) -> Callable[[], Status[RollbackResponse]]:
    """Cancels the proposal and returns a new run with the same playbook and target, which the caller requests.

    Those who were involved in the original can approve the new run. Needs permission to propose and to cancel.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    rollback = find_rollback(request, id)
    proposal = proposals.prepare_takeover(rollback, by=person)
    return lambda: Status(201, build_response(request, proposals.take_over(rollback, proposal)))


@router.post("/rollbacks/{id}/undo", response={201: RollbackResponse}, summary="Undo a restore or a harmful rollback")
@rest_api.idempotent_after_reading
def create_undo(request: Request, id: str, body: NewUndo) -> Callable[[], Status[RollbackResponse]]:
    """Proposes a run that returns to the replaced release. It is approved and started like any other proposal.

    A repeated request returns the same run. The response is 409 `undo_unavailable` unless the outcome is still worse
    or, for a restore, unless its safety copy exists and no other release has gone live.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    rollback = find_rollback(request, id)
    proposal = proposals.prepare_undo(rollback, by=person, request_reason=body.request_reason)

    def commit() -> Status[RollbackResponse]:
        undo = proposals.propose_undo(rollback, proposal)
        if proposal.draft.policy_decision.needs_no_approval and undo.state == RollbackState.AWAITING_APPROVAL:
            _start_self_approved(request, undo, body)
        return Status(201, build_response(request, undo))

    return commit


@router.post("/rollbacks/{id}/flag-restorations", response={201: RollbackResponse}, summary="Turn flags back on")
@rest_api.idempotent_after_reading
def create_flag_restoration(request: Request, id: str) -> Callable[[], Status[RollbackResponse]]:
    """Proposes a run that turns on the flags that this run turned off. It waits to be approved or started.

    A repeated request returns the same run. The response is 409 `no_flags_to_restore` if there are none.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    rollback = find_rollback(request, id)
    proposal = proposals.prepare_flag_restoration(rollback, by=person)

    def commit() -> Status[RollbackResponse]:
        restoration = proposals.propose_flag_restoration(rollback, proposal)
        return Status(201, build_response(request, restoration))

    return commit


@router.post("/rollbacks/{id}/approvals", response={201: RollbackResponse}, summary="Approve or reject a plan")
@rest_api.idempotent
def create_approval(request: Request, id: str, body: NewVote) -> Status[RollbackResponse]:
    """Acts as the token's owner. The last required approval starts the run; if none is required, any approval does."""
    rest_api.require_scope(request, rest_api.APPROVE)
    person = rest_api.require_person(request)
    rollback = rest_api.get_or_404(Rollback, request, pk=id)
    commands.submit_ballot(rollback, body.to_ballot(), by=person)
    return Status(201, build_response(request, rollback))


@router.post("/rollbacks/{id}/pause", response={201: RollbackResponse}, summary="Pause a rollback")
@rest_api.idempotent
def create_pause(request: Request, id: str, body: RollbackAction) -> Status[RollbackResponse]:
    """Pauses before the next step. A request that is already in flight is allowed to finish.

    A run in `needs_operator` keeps that state, with `pause_requested` set. It starts no step until it is resumed.
    """
    return _apply_control_action(request, id, body, commands.pause)


@router.post("/rollbacks/{id}/resume", response={201: RollbackResponse}, summary="Resume a rollback")
@rest_api.idempotent
def create_resumption(request: Request, id: str, body: RollbackAction) -> Status[RollbackResponse]:
    """The next step's target is checked again first.

    If the approval expired while the run was waiting, it stays paused and `approval` is a request that one
    more user must approve. If nothing had been sent by then, the response is 409 `agreement_over`: update the plan.
    """
    rollback = find_rollback_for_write(request, id)
    rollback = commands.resume(rollback, by=rest_api.require_person(request), reason=body.reason)
    approval_request = paused_runs.get_open_resume_requests(rollback).first()
    approval_id = approval_request.pk if approval_request else None
    return Status(201, build_response(request, rollback, approval=approval_id))


@router.post("/rollbacks/{id}/cancellation", response={201: RollbackResponse}, summary="Cancel a rollback")
@rest_api.idempotent
def create_cancellation(request: Request, id: str, body: RollbackAction) -> Status[RollbackResponse]:
    """No new requests are sent. Changes that were already applied are kept and reported."""
    return _apply_control_action(request, id, body, commands.cancel)


@router.get(
    "/rollback-log",
    response=rest_api.Page[RollbackLogRow],
    summary="Export the rollback log",
    openapi_extra={"responses": {200: {"content": {"text/csv": {"schema": {"type": "string"}}}}}},
)
def get_rollback_log(
    request: Request, listing: Query[RollbackLogListing]
) -> rest_api.Page[RollbackLogRow] | HttpResponse:
    """Latest first. CSV cells that a spreadsheet would evaluate as a formula are escaped."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    visible = filter_by_visibility(Rollback.objects.visible_to(request.actor), get_internal_visibility(request.actor))
    rollbacks = get_log_queryset(visible, get_visibility(request.actor))
    if listing.format == "csv":
        return build_log_csv_response(rollbacks)
    if listing.format != "json":
        raise InvalidInputError("Invalid format: expected json or csv.", field="format")
    page = rest_api.get_keyset_page(request, rollbacks, order="-proposed_at")
    return rest_api.Page(items=serialize_log_rows(page.rows), next=page.next_cursor)


def require_published_revision(playbook: Playbook) -> Revision:
    """Return the revision for new plans. Raises `ApplicationError` if there is none or the playbook is retired."""
    if playbook.published is None:
        raise ApplicationError(
            f"{playbook.name} has no published revision. Publish a revision first.", code="not_published"
        )
    if playbook.retired_at:
        raise ApplicationError(
            f"{playbook.name} is retired: {playbook.retirement_reason} Select another playbook.", code="retired"
        )
    return playbook.published


def find_rollback(request: Request, id: str) -> Rollback:
    """Load a rollback with its related objects. Raises `NotFoundError` for an unknown or another tenant's ID."""
    return rest_api.get_or_404(Rollback.objects.select_related(*RESPONSE_RELATIONS), request, pk=id)


def find_internal_rollback(request: Request, id: str) -> Rollback:
    """Load a rollback for an actor who may view internal details. Raises `NotFoundError` or `ForbiddenError`."""
    rollback = find_rollback(request, id)
    may(request.actor, SEE_INTERNAL, rollback).raise_if_denied()
    return rollback


def build_response(request: Request, rollback: Rollback, *, approval: UUID | None = None) -> RollbackResponse:
    """Reload the rollback after an action. `approval` is the approval request that the action is waiting for."""
    rollback = Rollback.objects.select_related(*RESPONSE_RELATIONS).get(pk=rollback.pk)
    return RollbackResponse.from_model(rollback, request.actor, approval=approval)


def find_rollback_for_write(request: Request, id: str) -> Rollback:
    """Load a rollback for an action that locks and reloads it. Raises `ForbiddenError` without the write scope."""
    rest_api.require_scope(request, rest_api.WRITE)
    return rest_api.get_or_404(Rollback, request, pk=id)


def _start_self_approved(request: Request, rollback: Rollback, body: NewRollback | NewUndo) -> None:
    """Start a run that needs no other approver, by casting the requester's own approval.

    Raises ForbiddenError or InvalidInputError if that approval is refused, which also discards the proposal.
    """
    rule_explanation = rollback.approval_request.rule["because"]
    explanation = f"{rule_explanation} Proposing this plan also starts the run"
    if rest_api.APPROVE not in request.token.scopes:
        raise ForbiddenError(
            f"{explanation}, which requires the approve scope. Nothing was proposed. Use a token with that "
            "scope, or propose the rollback in the web UI.",
            code="scope_missing",
            needed=rest_api.APPROVE,
        )

    ballot = Ballot("approve", rollback.plan_hash, accepts=body.accepts, confirm=body.confirm)
    try:
        commands.submit_ballot(rollback, ballot, by=rest_api.require_person(request))
    except InvalidInputError as error:
        details = dict(error.extra)
        if "required" in details:
            # "required" lists both the data losses and the risks to accept. Report the losses separately.
            losses = [text for text in details["required"] if text not in details["risks"]]
            details["code"] = "loss_not_accepted" if losses else "risk_not_accepted"
            details["losses"] = losses
        raise InvalidInputError(
            f"{explanation}. {as_sentence(error.message)} Nothing was proposed.", **details
        ) from error


def _apply_control_action(
    request: Request, id: str, body: RollbackAction, action: Callable[..., Rollback]
) -> Status[RollbackResponse]:
    rollback = find_rollback_for_write(request, id)
    action(rollback, by=rest_api.require_person(request), reason=body.reason)
    return Status(201, build_response(request, rollback))
