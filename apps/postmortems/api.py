"""Postmortems for programs: the same verbs, and the same document."""

from __future__ import annotations

from datetime import date
from typing import Any

from django.conf import settings
from django.http import HttpResponse
from ninja import Field, Query, Router, Status

from apps.accounts import rest_api
from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.incidents.models import Incident
from apps.postmortems import evidence, follow_ups, lifecycle
from apps.postmortems.document import markdown_of
from apps.postmortems.meeting import calendar_answer, usual_time
from apps.postmortems.models import TEXTS, Postmortem, Wording
from apps.postmortems.public_version import SECTIONS, USUAL, document_for_outside
from apps.timeline import entries
from apps.timeline.entries import moment
from apps.timeline.exceptions import Missing, Unacceptable

router = Router(tags=["postmortems"])


class NewPostmortem(rest_api.Body):
    """Nothing more needs to be said."""


class NewWording(rest_api.Body):
    """Other words. What is not named stays."""

    based_on: int = Field(ge=1, le=2**31 - 1, description="The number of the revision that you changed")
    summary: str | None = None
    impact: str | None = None
    causes: str | None = None
    went_well: str | None = None
    went_badly: str | None = None
    chosen: list[int] | None = Field(None, description="The seq of each event that its timeline tells")


class Chosen(rest_api.Body):
    """Which sections."""

    sections: str = Field(",".join(USUAL), description=f"Some of {', '.join(SECTIONS)}, with commas between them")

    def named(self) -> list[str]:
        """Return the sections. Raises Unacceptable for an unknown one."""
        names = [name.strip() for name in self.sections.split(",")]
        if unknown := [name for name in names if name not in SECTIONS]:
            raise Unacceptable(f"There is no section “{unknown[0]}”.", field="sections")
        return names


class Meeting(rest_api.Body):
    """When it begins."""

    starts_at: rest_api.Moment | None = Field(None, description="Within a day after the incident where nothing is said")


class Read(rest_api.Body):
    """What was read."""

    number: int = Field(ge=1, le=2**31 - 1, description="The number of the revision that you have read")


class NewTask(rest_api.Body):
    """Something to be done so that it does not happen again."""

    text: str
    owner: str | None = Field(None, description="The id of a person")
    due_on: date | None = None
    tracked: bool = Field(False, description="Make an issue in the connected tracker too")


@router.get("/incidents/{id}/postmortem", response=dict, summary="What was learned from an incident")
def get_postmortem(request: Request, id: str) -> dict[str, Any]:
    """404 where nobody has begun it. `markdown` is the whole document."""
    return _as_json(_found(request, id))


@router.post("/incidents/{id}/postmortem", response={201: dict}, summary="Begin the post-mortem")
@rest_api.idempotent
def create_postmortem(request: Request, id: str, body: NewPostmortem | None = None) -> Status:
    """Its first draft is made of what the record knows. 409 while the incident goes on."""
    rest_api.require_scope(request, rest_api.WRITE)
    return Status(201, _as_json(lifecycle.begin(_incident(request, id), by=rest_api.person_of(request))))


@router.post("/incidents/{id}/postmortem/revisions", response={201: dict}, summary="Change the words of a post-mortem")
@rest_api.idempotent
def create_wording(request: Request, id: str, body: NewWording) -> Status:
    """409 `changed_meanwhile` with `theirs` where somebody else has changed the same part."""
    rest_api.require_scope(request, rest_api.WRITE)
    found = _found(request, id)
    words = body.model_dump(exclude={"based_on"}, exclude_none=True)
    lifecycle.revise(found, by=rest_api.person_of(request), based_on=body.based_on, words=words)
    return Status(201, _as_json(_found(request, id)))


@router.get("/incidents/{id}/postmortem/outside", response=dict, summary="The post-mortem for readers outside")
def get_outside_postmortem(request: Request, id: str, chosen: Query[Chosen]) -> dict[str, Any]:
    """Without names of people and clients, and without what is internal. Read it before you hand it out."""
    found = _found(request, id)
    return {"markdown": document_for_outside(found.incident, found.newest, chosen.named())}


@router.get("/incidents/{id}/postmortem/meeting", summary="The meeting as a calendar file")
def get_meeting(request: Request, id: str, at: Query[Meeting]) -> HttpResponse:
    """With its agenda, and whoever worked on the incident as guests. Your calendar sends the invitations."""
    incident = _incident(request, id)
    return calendar_answer(incident, at.starts_at or usual_time(incident), by=rest_api.person_of(request))


@router.post("/incidents/{id}/evidence", summary="Everything about an incident in one file")
def create_evidence(request: Request, id: str) -> HttpResponse:
    """A zip: timeline, updates, ticks, files, plans, votes, logs and the audit log of these days."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    incident = _incident(request, id)
    entries.may_read_everything(request).or_refuse()
    packed = evidence.answer(incident)
    rest_api.tell_taken(evidence.name_of(incident), by=rest_api.actor_of(request), organisation=request.organisation)
    return packed


@router.post("/incidents/{id}/postmortem/review", response={201: dict}, summary="Say that you have read a post-mortem")
@rest_api.idempotent
def review_postmortem(request: Request, id: str, body: Read) -> Status:
    """Somebody else than who wrote the newest revision."""
    rest_api.require_scope(request, rest_api.WRITE)
    return Status(
        201, _as_json(lifecycle.review(_found(request, id), by=rest_api.person_of(request), number=body.number))
    )


@router.post("/incidents/{id}/postmortem/publication", response={201: dict}, summary="Publish a post-mortem")
@rest_api.idempotent
def publish_postmortem(request: Request, id: str, body: Read) -> Status:
    """409 where nobody has read it."""
    rest_api.require_scope(request, rest_api.WRITE)
    return Status(
        201, _as_json(lifecycle.publish(_found(request, id), by=rest_api.person_of(request), number=body.number))
    )


@router.post("/incidents/{id}/postmortem/tasks", response={201: dict}, summary="Add a task to a post-mortem")
@rest_api.idempotent
def create_task(request: Request, id: str, body: NewTask) -> Status:
    """It is an item of the incident's checklists from now on, and a promise where it has a day."""
    rest_api.require_scope(request, rest_api.WRITE)
    owner = rest_api.refer(Person, request, "owner", pk=body.owner) if body.owner else None
    given = body.model_dump(exclude={"owner"})
    item = follow_ups.add_task(_found(request, id), by=rest_api.person_of(request), owner=owner, **given)
    return Status(201, {"id": str(item.pk), "text": item.text, "due_at": moment(item.due_at)})


def _incident(request: Request, id: str) -> Incident:
    incident = rest_api.find(Incident.objects.told().select_related("organisation"), request, pk=id)
    may(request.actor, SEE_INTERNAL, incident).or_refuse()
    return incident


def _found(request: Request, id: str) -> Postmortem:
    incident = _incident(request, id)
    found = Postmortem.objects.filter(incident=incident).first()
    if found is None:
        raise Missing("There is no such thing here.")
    found.incident = incident
    return found


def _as_json(postmortem: Postmortem) -> dict[str, Any]:
    newest: Wording = postmortem.newest
    return {
        "incident": str(postmortem.incident_id),
        "state": postmortem.state,
        "number": newest.number,
        **{name: getattr(newest, name) for name in TEXTS},
        "chosen": newest.chosen,
        "author": {"id": str(newest.author_id), "name": newest.author.name},
        "written_at": moment(newest.written_at),
        "reviewed_at": moment(postmortem.reviewed_at),
        "published_at": moment(postmortem.published_at),
        "markdown": markdown_of(postmortem.incident, newest),
        "html_url": settings.BASE_URL + postmortem.get_absolute_url(),
    }
