"""Planned maintenance on the status page, for programs."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.urls import reverse
from django.utils import timezone
from ninja import Field, Query, Router, Status

from apps.accounts import rest_api
from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request
from apps.approvals.models import Question
from apps.communications.maintenance import lifecycle
from apps.communications.maintenance.publishing import Announcement
from apps.communications.models import Component, Maintenance
from apps.deployments.models import ReleaseWindow
from apps.timeline.entries import moment
from apps.timeline.exceptions import Unacceptable

router = Router(tags=["communications"])


class Work(rest_api.Body):
    """What customers read, when it is, and what it affects."""

    title: str = Field("", description="Needed unless a release window gives it")
    text: str = Field("", description="What customers notice")
    starts_at: rest_api.Moment | None = None
    ends_at: rest_api.Moment | None = None
    parts: list[str] = Field([], max_length=200, description="Names of parts of the status page")


class NewWork(Work):
    """The same; a release window gives whatever is left out."""

    window: str | None = Field(None, description="The id of a release window")


@router.get("/maintenance", response=dict, summary="Planned maintenance")
def list_maintenance(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Oldest first, also what is over or was cancelled."""
    may_somewhere(request.actor, COMMUNICATE).or_refuse()
    rows = Maintenance.objects.filter(organisation=request.organisation).prefetch_related("parts__component")
    return rest_api.page(request, rows, order="id", render=as_json)


@router.post("/maintenance", response={201: dict, 202: dict}, summary="Announce planned maintenance")
@rest_api.idempotent
def create_maintenance(request: Request, body: NewWork) -> Status:
    """On the status page and to its subscribers at once; 202 with `approval` where others must approve first."""
    rest_api.require_scope(request, rest_api.WRITE)
    window = rest_api.refer(ReleaseWindow, request, "window", pk=body.window) if body.window else None
    given = _given(request, body, window)
    return _answer(lifecycle.announce(request.organisation, given, by=request.actor, window=window), created=True)


@router.put("/maintenance/{id}", response={200: dict, 202: dict}, summary="Change announced maintenance")
def put_maintenance(request: Request, id: str, body: Work) -> Status:
    """Sending the same again changes nothing."""
    rest_api.require_scope(request, rest_api.WRITE)
    found = rest_api.find(Maintenance, request, pk=id)
    return _answer(lifecycle.change(found, _given(request, body, None), by=request.actor))


@router.delete("/maintenance/{id}", response={204: None}, summary="Cancel announced maintenance")
def delete_maintenance(request: Request, id: str) -> Status:
    """It stays on the status page as cancelled. A second call changes nothing."""
    rest_api.require_scope(request, rest_api.WRITE)
    lifecycle.cancel(rest_api.find(Maintenance, request, pk=id), by=request.actor)
    return Status(204, None)


def as_json(one: Maintenance) -> dict[str, Any]:
    """Return planned maintenance for programs."""
    page = settings.BASE_URL + reverse("communications:public", args=[one.organisation.slug])
    return {
        "id": str(one.pk),
        "title": one.title,
        "text": one.text,
        "state": one.stage(timezone.now()),
        "starts_at": moment(one.starts_at),
        "ends_at": moment(one.ends_at),
        "parts": [part.component.name for part in one.parts.all()],
        "window": str(one.window_id) if one.window_id else None,
        "cancelled_at": moment(one.cancelled_at),
        "html_url": f"{page}#maintenance-{one.pk}",
    }


def _given(request: Request, body: Work, window: ReleaseWindow | None) -> Announcement:
    starts_at, ends_at = (getattr(body, name) or getattr(window, name, None) for name in ("starts_at", "ends_at"))
    if starts_at is None or ends_at is None:
        raise Unacceptable("Say when it begins and ends.", field="starts_at" if starts_at is None else "ends_at")
    rows = Component.objects.filter(organisation=request.organisation)
    if window and not body.parts:
        parts = list(rows.filter(environment=window.environment_id))
    else:
        parts = [rest_api.refer(rows, request, "parts", name=name) for name in body.parts]
    title = body.title or (window.name if window else "")
    return Announcement(title, body.text, starts_at, ends_at, tuple(part.pk for part in parts))


def _answer(made: Maintenance | Question, *, created: bool = False) -> Status:
    if isinstance(made, Question):
        return Status(202, {"approval": str(made.pk), "html_url": settings.BASE_URL + made.url})
    return Status(201 if created else 200, as_json(made))
