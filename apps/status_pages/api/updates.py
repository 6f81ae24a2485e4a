"""REST API for incident status updates."""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated

from django.db.models import Q
from ninja import Field, Query, Router, Status

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility, may
from apps.approvals.models import ApprovalRequest
from apps.core.exceptions import InvalidInputError
from apps.incidents.duplicates import build_incident_filter, get_unmerged_or_404
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.playbooks.definition import escape_reserved
from apps.status_pages.api.schemas import (
    IncidentSubscriptionResponse,
    PendingUpdateResponse,
    StatusPageExclusionResponse,
    StatusUpdateResponse,
)
from apps.status_pages.models import PendingUpdate, Update
from apps.status_pages.permissions import may_post_update
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.subscribers.email_texts import get_subscription_url
from apps.status_pages.updates import approval, corrections, fact_check, instructions, lifecycle, unannounced_incidents
from apps.status_pages.updates.deadline import NOT_SCHEDULED
from apps.status_pages.updates.message_templates import render_template
from apps.status_pages.updates.posting import get_updates
from apps.timeline.models import Visibility
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["communications"])


class UpdateCorrection(rest_api.Body):
    """The corrected text of an update."""

    text: str


class StatusPageExclusion(rest_api.Body):
    """The reason for not publishing the incident."""

    reason: str


class NewUpdate(rest_api.Body):
    """A status update, given as text or as a template name. `text` takes precedence."""

    audience: Annotated[str, rest_api.OneOf(Visibility)] | None = Field(
        None, description="Required unless `audiences` is given"
    )
    audiences: list[Annotated[str, rest_api.OneOf(Visibility)]] = Field(
        [], max_length=3, description="Posts to each of these. The response describes the update for the widest"
    )
    text: str = ""
    instructions: str = Field(
        "", description="What readers need to do. Shown until it is withdrawn or the incident is resolved"
    )
    data_loss_notice: str = Field("", description="Which data was lost. It stays when the instructions are withdrawn")
    subject: str | None = Field(
        None,
        description="Email subject. Defaults to the template's subject, or else the phase and the incident's title",
    )
    template: str | None = Field(None, description="Name of a message template in the incident's playbook")
    phase: Annotated[str, rest_api.OneOf(IncidentState)] | None = Field(
        None,
        description="Defaults to the incident's current state, which also replaces `resolved` while it is open. "
        "To announce the end, resolve the incident",
    )
    next_update_minutes: rest_api.Minutes | None = Field(
        None,
        description="Minutes until the next update (1 to 10080), or 0 or null for no deadline. "
        "If omitted, the interval of the template's playbook, or else of the severity",
    )
    channel: str | None = Field(None, description="Chat channel for team updates. Defaults to the template's channel")


@router.get("/incidents/{id}/updates", response=rest_api.Page[StatusUpdateResponse], summary="List status updates")
def list_updates(request: Request, id: str, listing: Query[rest_api.Listing]) -> rest_api.Page[StatusUpdateResponse]:
    """Oldest first. Internal updates are included only for callers with internal visibility."""
    incident = get_unmerged_or_404(request, id)
    is_visible_internally = build_incident_filter(incident.pk, visibility=get_internal_visibility(request.actor))
    is_external = ~Q(audience=Visibility.INTERNAL)
    updates = get_updates(incident).filter(is_external | is_visible_internally).select_related("author", "incident")
    return rest_api.paginate(request, updates, order="id", render=StatusUpdateResponse.from_model)


@router.post(
    "/incidents/{id}/subscription",
    response={201: IncidentSubscriptionResponse},
    summary="Subscribe to incident updates by email",
)
@rest_api.idempotent
def create_incident_subscription(request: Request, id: str) -> Status[IncidentSubscriptionResponse]:
    """Emails stakeholder updates to the token's owner. `url` is the unsubscribe page."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id)
    subscription = subscriptions.follow_incident(incident, by=rest_api.require_person(request))
    url = get_subscription_url(subscription)
    return Status(201, IncidentSubscriptionResponse(id=subscription.pk, address=subscription.email, url=url))


@router.get(
    "/incidents/{id}/pending-updates",
    response=rest_api.Page[PendingUpdateResponse],
    summary="List status updates pending approval",
)
def list_pending_updates(
    request: Request, id: str, listing: Query[rest_api.Listing]
) -> rest_api.Page[PendingUpdateResponse]:
    """Oldest first. Requires internal visibility. `approval` is the id of the approval request."""
    incident = get_unmerged_or_404(request, id)
    may(request.actor, SEE_INTERNAL, incident).raise_if_denied()
    return rest_api.paginate(
        request, approval.get_pending(incident), order="created_at", render=PendingUpdateResponse.from_model
    )


@router.post(
    "/pending-updates/{id}/withdrawal",
    response={200: PendingUpdateResponse},
    summary="Withdraw your pending status update",
)
@rest_api.idempotent
def withdraw_pending_update(request: Request, id: str) -> Status[PendingUpdateResponse]:
    """Possible only while the approval request is undecided. Nothing is published."""
    rest_api.require_scope(request, rest_api.WRITE)
    pending_update = rest_api.get_or_404(PendingUpdate, request, pk=id)
    pending_update = approval.withdraw(pending_update, by=rest_api.require_person(request))
    return Status(200, PendingUpdateResponse.from_model(pending_update))


@router.post(
    "/incidents/{id}/updates",
    response={201: StatusUpdateResponse, 202: PendingUpdateResponse},
    summary="Post a status update",
)
@rest_api.idempotent_after_reading
def create_update(
    request: Request, id: str, body: NewUpdate
) -> Callable[[], Status[StatusUpdateResponse | PendingUpdateResponse]]:
    """Posts it to its audience immediately, or returns 202 with `approval` if approval is required."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id, Incident.objects.with_related())
    may_post_update(request.actor, incident).raise_if_denied()

    text = body.text
    channel = body.channel
    subject = body.subject
    minutes = (body.next_update_minutes or NOT_SCHEDULED) if "next_update_minutes" in body.model_fields_set else None
    if not text and body.template:
        template = render_template(
            incident, body.template, is_public=Visibility.PUBLIC in (body.audience, *body.audiences)
        )
        if template.problem:
            raise InvalidInputError(
                f"{template.problem} The update was not posted.",
                field="template",
                missing=fact_check.find_placeholders(f"{template.subject} {template.text}"),
            )
        text = escape_reserved(template.text)
        if channel is None:
            channel = template.channel
        if subject is None:
            subject = escape_reserved(template.subject)
        if minutes is None and template.audience != Visibility.INTERNAL and not incident.resolved_at:
            minutes = template.cadence_minutes
    if not text:
        raise InvalidInputError("Either text or template is required.", field="text")

    # The decorator runs the returned function in a transaction.
    return lambda: _post_update(request, incident, body, text, channel or "", subject or "", minutes)


@router.put(
    "/updates/{id}", response={200: StatusUpdateResponse, 202: PendingUpdateResponse}, summary="Edit a status update"
)
@with_edit_lock
def put_update(
    request: Request, id: str, body: UpdateCorrection
) -> Status[StatusUpdateResponse | PendingUpdateResponse]:
    """Pages mark the update as edited; no email is resent. Returns 202 with `approval` if approval is required."""
    rest_api.require_scope(request, rest_api.WRITE)
    update = rest_api.get_or_404(Update, request, pk=id)
    outcome = corrections.correct_update(update, by=request.actor, text=body.text)
    return _build_response(outcome, status=200)


@router.post(
    "/updates/{id}/instructions/withdrawal",
    response={200: StatusUpdateResponse},
    summary="Withdraw the instructions of a status update",
)
@rest_api.idempotent
def withdraw_update_instructions(request: Request, id: str) -> Status[StatusUpdateResponse]:
    """Removes them from status pages and later messages. Needs no approval and sends no message.

    The update's data loss notice stays.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    update = rest_api.get_or_404(Update, request, pk=id)
    # After a merge, the permission to withdraw is checked on the survivor, which may belong to another service.
    may(request.actor, SEE_INTERNAL, update.incident).raise_if_denied()
    instructions.withdraw_instructions(update, by=request.actor)
    update.refresh_from_db()
    return Status(200, StatusUpdateResponse.from_model(update))


@router.post(
    "/updates/{id}/data-loss-notice/withdrawal",
    response={200: StatusUpdateResponse},
    summary="Withdraw the data loss notice of a status update",
)
@rest_api.idempotent
def withdraw_data_loss_notice(request: Request, id: str) -> Status[StatusUpdateResponse]:
    """Removes it from status pages and later messages. Needs no approval and sends no message."""
    rest_api.require_scope(request, rest_api.WRITE)
    update = rest_api.get_or_404(Update, request, pk=id)
    may(request.actor, SEE_INTERNAL, update.incident).raise_if_denied()
    instructions.withdraw_data_loss_notice(update, by=request.actor)
    update.refresh_from_db()
    return Status(200, StatusUpdateResponse.from_model(update))


@router.post(
    "/incidents/{id}/status-page-exclusion",
    response={201: StatusPageExclusionResponse},
    summary="Mark an incident as not public",
)
@rest_api.idempotent
def exclude_from_status_page(
    request: Request, id: str, body: StatusPageExclusion
) -> Status[StatusPageExclusionResponse]:
    """Stops the reminders to post a public update. A public update can still be posted later."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id)
    decision = unannounced_incidents.mark_not_public(incident, by=request.actor, reason=body.reason)
    response = StatusPageExclusionResponse(
        incident=decision.incident_id, reason=decision.reason, at=decision.created_at
    )
    return Status(201, response)


def _post_update(
    request: Request, incident: Incident, body: NewUpdate, text: str, channel: str, subject: str, minutes: int | None
) -> Status[StatusUpdateResponse | PendingUpdateResponse]:
    outcome = lifecycle.post_to_audiences(
        incident,
        body.audiences if body.audience is None else [body.audience, *body.audiences],
        by=request.actor,
        text=text,
        next_update_minutes=minutes,
        phase=body.phase,
        channel=channel,
        subject=subject,
        instructions=body.instructions,
        data_loss_notice=body.data_loss_notice,
    )
    return _build_response(outcome, 201)


def _build_response(
    outcome: Update | ApprovalRequest, status: int
) -> Status[StatusUpdateResponse | PendingUpdateResponse]:
    """Return the update, or 202 with the pending update if it needs approval."""
    if isinstance(outcome, ApprovalRequest):
        pending_update = PendingUpdate.objects.select_related("author", "incident", "approval_request").get(
            approval_request=outcome
        )
        return Status(202, PendingUpdateResponse.from_model(pending_update))
    update = Update.objects.select_related("author", "incident").get(pk=outcome.pk)
    return Status(status, StatusUpdateResponse.from_model(update))


def as_json(update: Update) -> dict[str, object]:
    """Serialize an update for the evidence bundle."""
    return StatusUpdateResponse.from_model(update).model_dump(mode="json")
