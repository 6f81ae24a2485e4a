"""Updates for programs."""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated, Any

from django.conf import settings
from django.urls import reverse
from ninja import Field, Query, Router, Status

from apps.accounts import rest_api
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.approvals.models import Question
from apps.communications.models import Update, WaitingUpdate
from apps.communications.permissions import may_tell
from apps.communications.subscribers import subscriptions
from apps.communications.subscribers.mail_texts import address_of
from apps.communications.updates import approval, corrections, fact_check, lifecycle, unannounced_incidents
from apps.communications.updates.message_templates import ready_text
from apps.incidents.models import Incident
from apps.incidents.permissions import sees_inside
from apps.incidents.states import IncidentState
from apps.timeline.entries import moment
from apps.timeline.exceptions import Unacceptable
from apps.timeline.models import Visibility

router = Router(tags=["communications"])


class Correction(rest_api.Body):
    """What an update should have said."""

    text: str


class Silence(rest_api.Body):
    """Why the public need not know."""

    reason: str


class NewUpdate(rest_api.Body):
    """A text, or the name of a template; a text wins."""

    audience: Annotated[str, rest_api.OneOf(Visibility)]
    text: str = ""
    template: str | None = Field(None, description="The name of a message of the incident's playbook")
    phase: Annotated[str, rest_api.OneOf(IncidentState)] | None = Field(None, description="As the incident stands.")
    next_update_minutes: rest_api.Minutes | None = Field(
        None, description="When they hear more, 1 to 10080 minutes from now"
    )
    channel: str | None = Field(None, description="For internal ones: a chat channel. Without it, the template's")


@router.get("/incidents/{id}/updates", response=dict, summary="What was said")
def list_updates(request: Request, id: str, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Oldest first; internal ones only for those who see the inside."""
    incident = rest_api.find(Incident, request, pk=id)
    rows = Update.objects.filter(incident=incident).select_related("author", "incident")
    if not sees_inside(request.actor, incident):
        rows = rows.exclude(audience=Visibility.INTERNAL)
    return rest_api.page(request, rows, order="id", render=as_json)


@router.post("/incidents/{id}/following", response={201: dict}, summary="Have its updates by mail")
@rest_api.idempotent
def create_following(request: Request, id: str) -> Status:
    """What stakeholders are told goes to the address of the token's person; `url` is the page where they end it."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.find(Incident, request, pk=id)
    held = subscriptions.follow(incident, by=rest_api.person_of(request))
    return Status(201, {"id": str(held.pk), "address": held.address, "url": address_of(held)})


@router.get("/incidents/{id}/waiting-updates", response=dict, summary="Status updates waiting for approval")
def list_waiting(request: Request, id: str, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Oldest first; only for those who see the inside. `approval` is the request that others vote on."""
    incident = rest_api.find(Incident, request, pk=id)
    may(request.actor, SEE_INTERNAL, incident).or_refuse()
    return rest_api.page(request, approval.waiting_for(incident), order="created_at", render=waiting_as_json)


@router.post("/waiting-updates/{id}/withdrawal", response={200: dict}, summary="Take one's own waiting words back")
@rest_api.idempotent
def create_withdrawal(request: Request, id: str) -> Status:
    """Only while nobody has decided; nothing was told then."""
    rest_api.require_scope(request, rest_api.WRITE)
    kept = rest_api.find(WaitingUpdate, request, pk=id)
    return Status(200, waiting_as_json(approval.take_back(kept, by=rest_api.person_of(request))))


@router.post("/incidents/{id}/updates", response={201: dict, 202: dict}, summary="Tell an audience something")
@rest_api.idempotent_after_reading
def create_update(request: Request, id: str, body: NewUpdate) -> Callable[[], Status]:
    """Stakeholders read it on the status page at once; 202 with `approval` where others must approve first."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.find(Incident.objects.told(), request, pk=id)
    may_tell(request.actor, incident).or_refuse()
    text, channel = body.text, body.channel
    if not text and body.template:
        ready = ready_text(incident, body.template)
        if ready.problem:
            raise Unacceptable(
                f"{ready.problem} Nothing was told.", field="template", missing=fact_check.gaps(ready.text)
            )
        text, channel = ready.text, ready.channel if channel is None else channel
    if not text:
        raise Unacceptable("Give a text, or the name of a template.", field="text")
    return lambda: _told(request, incident, body, text, channel or "")


@router.put("/updates/{id}", response={200: dict, 202: dict}, summary="Correct an update")
def put_update(request: Request, id: str, body: Correction) -> Status:
    """Pages show it as edited; nobody is mailed again. 202 with `approval` where others must approve first."""
    rest_api.require_scope(request, rest_api.WRITE)
    held = rest_api.find(Update, request, pk=id)
    return _answer(corrections.correct(held, by=request.actor, text=body.text), 200)


@router.post("/incidents/{id}/public-silence", response={201: dict}, summary="Keep an incident from the public")
@rest_api.idempotent
def create_public_silence(request: Request, id: str, body: Silence) -> Status:
    """Nobody is asked any more to tell them. A public update later is still possible."""
    rest_api.require_scope(request, rest_api.WRITE)
    kept = unannounced_incidents.keep_from_the_public(
        rest_api.find(Incident, request, pk=id), by=request.actor, reason=body.reason
    )
    return Status(201, {"incident": str(kept.incident_id), "reason": kept.reason, "at": moment(kept.created_at)})


def _told(request: Request, incident: Incident, body: NewUpdate, text: str, channel: str) -> Status:
    outcome = lifecycle.post_update(
        incident,
        by=request.actor,
        audience=body.audience,
        text=text,
        next_update_minutes=body.next_update_minutes,
        phase=body.phase,
        channel=channel,
    )
    return _answer(outcome, 201)


def _answer(outcome: Update | Question, status: int) -> Status:
    if isinstance(outcome, Question):
        kept = WaitingUpdate.objects.select_related("author", "incident", "question").get(question=outcome)
        return Status(202, waiting_as_json(kept))
    return Status(status, as_json(Update.objects.select_related("author", "incident").get(pk=outcome.pk)))


def as_json(update: Update) -> dict[str, Any]:
    """Return an update (with its incident loaded) for the API."""
    return {
        "id": str(update.pk),
        "incident": str(update.incident_id),
        "audience": update.audience,
        "phase": update.phase,
        "text": update.text,
        "channel": update.channel or None,
        "author": update.author.name if update.author else None,
        "created_at": moment(update.created_at),
        "next_update_at": moment(update.next_update_at),
        "corrected_at": moment(update.corrected_at),
        "html_url": settings.BASE_URL + update.incident.status_url,
    }


def waiting_as_json(kept: WaitingUpdate) -> dict[str, Any]:
    """Return words that wait (with their incident, author and question loaded) for the API."""
    return {
        "id": str(kept.pk),
        "incident": str(kept.incident_id),
        "audience": kept.audience,
        "phase": kept.phase,
        "text": kept.text,
        "author": kept.author.name,
        "next_update_minutes": kept.next_update_minutes,
        "corrects": str(kept.corrects_id) if kept.corrects_id else None,
        "created_at": moment(kept.created_at),
        "approval": str(kept.question_id),
        "state": kept.question.state,
        "expires_at": moment(kept.question.expires_at),
        "html_url": settings.BASE_URL + reverse("communications:waiting", args=[kept.incident_id]),
    }
