"""REST API for postmortems, with the same operations and document as the web interface."""

from __future__ import annotations

from datetime import date
from typing import Self
from uuid import UUID

from django.conf import settings
from django.http import HttpResponse
from ninja import Field, Query, Router, Status

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility, may
from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.incidents.api import IncidentParticipant
from apps.incidents.duplicates import get_unmerged_or_404
from apps.incidents.impact import copy_for_viewer
from apps.incidents.models import Incident
from apps.people.audit_log import may_read_audit_log
from apps.postmortems import evidence, follow_ups, lifecycle, staleness
from apps.postmortems.document import export_markdown
from apps.postmortems.html_as_text import escape_html
from apps.postmortems.meeting import build_calendar_response, get_default_start
from apps.postmortems.models import Postmortem
from apps.postmortems.permissions import require_full_history
from apps.postmortems.public_version import DEFAULT_SECTIONS, SECTIONS, render_public_document
from apps.postmortems.states import PostmortemState
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["postmortems"])


class NewPostmortem(rest_api.Body):
    """No fields are required."""


class NewPostmortemRevision(rest_api.Body):
    """A new revision. Omitted fields are unchanged, except that out-of-date generated text is updated."""

    based_on: int = Field(ge=1, le=2**31 - 1, description="Number of the revision that you edited")
    summary: str | None = None
    impact: str | None = None
    causes: str | None = None
    went_well: str | None = None
    went_badly: str | None = None
    timeline_events: list[int] | None = Field(None, description="The `seq` of each event to include in the timeline")


class PostmortemSections(rest_api.Body):
    """The sections to include."""

    sections: str = Field(
        ",".join(DEFAULT_SECTIONS), description=f"Comma-separated list of sections: {', '.join(SECTIONS)}"
    )

    def get_section_names(self) -> list[str]:
        """Return the section names. Raises `InvalidInputError` for an unknown section."""
        names = [name.strip() for name in self.sections.split(",")]
        if unknown := [name for name in names if name not in SECTIONS]:
            raise InvalidInputError(f"Unknown section “{unknown[0]}”.", field="sections")
        return names


class PostmortemMeeting(rest_api.Body):
    """The start time of the meeting."""

    starts_at: rest_api.Timestamp | None = Field(None, description="Defaults to a time within a day after the incident")


class ReviewedPostmortemRevision(rest_api.Body):
    """The revision that the caller has read."""

    number: int = Field(ge=1, le=2**31 - 1, description="Number of the revision that you reviewed")


class NewActionItem(rest_api.Body):
    """A follow-up to prevent a recurrence."""

    text: str
    owner: str | None = Field(None, description="User ID")
    due_on: date | None = None
    tracked: bool = Field(False, description="Also create an issue in the connected issue tracker")


class PostmortemResponse(rest_api.ResponseSchema):
    """A post-mortem with the content of its latest revision."""

    incident: UUID
    state: PostmortemState
    number: int = Field(description="The revision number.")
    summary: str
    impact: str
    causes: str
    went_well: str
    went_badly: str
    timeline_events: list[int] = Field(description="The `seq` of each event in the timeline.")
    author: IncidentParticipant
    written_at: rest_api.PreciseTimestamp
    reviewed_at: rest_api.PreciseTimestamp | None
    published_at: rest_api.PreciseTimestamp | None
    markdown: str = Field(description="The whole document. It is frozen when the revision is reviewed.")
    out_of_date: bool = Field(description="Whether the incident has changed, so that a new revision is needed.")
    changes: list[str] = Field(description="What has changed since the revision, oldest first.")
    html_url: str

    @classmethod
    def from_model(cls, postmortem: Postmortem) -> Self:
        revision = postmortem.latest_revision
        changes = staleness.list_changes(postmortem.incident, revision)
        return cls.from_row(
            revision,
            incident=postmortem.incident_id,
            state=PostmortemState(postmortem.state),
            timeline_events=revision.event_seqs,
            author=IncidentParticipant.model_validate(revision.author),
            reviewed_at=postmortem.reviewed_at,
            published_at=postmortem.published_at,
            markdown=export_markdown(postmortem.incident, revision),
            out_of_date=bool(changes),
            changes=changes,
            html_url=settings.BASE_URL + postmortem.get_absolute_url(),
        )


class PublicPostmortemResponse(rest_api.ResponseSchema):
    """The redacted version of a post-mortem."""

    markdown: str
    out_of_date: bool = Field(description="Whether the incident has changed since this text was written.")


class ActionItemResponse(rest_api.ResponseSchema):
    """A follow-up. `id` is that of its checklist item."""

    id: UUID
    text: str
    due_at: rest_api.PreciseTimestamp | None


@router.get("/incidents/{id}/postmortem", response=PostmortemResponse, summary="Get a post-mortem")
def get_postmortem(request: Request, id: str) -> PostmortemResponse:
    """Returns 404 if the post-mortem has not been started. `markdown` contains the whole document."""
    return PostmortemResponse.from_model(_get_postmortem(request, id))


@router.post("/incidents/{id}/postmortem", response={201: PostmortemResponse}, summary="Start a post-mortem")
@rest_api.idempotent
def create_postmortem(request: Request, id: str, body: NewPostmortem | None = None) -> Status[PostmortemResponse]:
    """The first draft is generated from the incident's timeline. Returns 409 while the incident is unresolved."""
    rest_api.require_scope(request, rest_api.WRITE)
    lifecycle.start(_get_incident(request, id), by=rest_api.require_person(request))
    return Status(201, PostmortemResponse.from_model(_get_postmortem(request, id)))


@router.post(
    "/incidents/{id}/postmortem/revisions", response={201: PostmortemResponse}, summary="Create a post-mortem revision"
)
@rest_api.idempotent
def create_wording(request: Request, id: str, body: NewPostmortemRevision) -> Status[PostmortemResponse]:
    """Returns 409 `changed_meanwhile`, with the other text in `theirs`, if another user changed the same section.

    Changes to different sections, and to the selection of timeline events, are merged.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    postmortem = _get_postmortem(request, id)
    changes = body.model_dump(exclude={"based_on", "timeline_events"}, exclude_none=True)
    if body.timeline_events is not None:
        changes[lifecycle.TIMELINE_FIELD] = body.timeline_events
    lifecycle.revise(postmortem, by=rest_api.require_person(request), based_on=body.based_on, changes=changes)
    return Status(201, PostmortemResponse.from_model(_get_postmortem(request, id)))


@router.get(
    "/incidents/{id}/postmortem/public",
    response=PublicPostmortemResponse,
    summary="Get the public version of a post-mortem",
)
def get_public_postmortem(request: Request, id: str, selection: Query[PostmortemSections]) -> PublicPostmortemResponse:
    """Names of people and clients, and internal details, are redacted. Review the result before sharing it."""
    postmortem = _get_postmortem(request, id)
    markdown = render_public_document(postmortem.incident, postmortem.latest_revision, selection.get_section_names())
    return PublicPostmortemResponse(markdown=escape_html(markdown), out_of_date=staleness.is_out_of_date(postmortem))


@router.get("/incidents/{id}/postmortem/meeting", summary="Download the meeting invitation (iCalendar)")
def get_meeting(request: Request, id: str, at: Query[PostmortemMeeting]) -> HttpResponse:
    """Includes the agenda, with the incident's participants as attendees. Your calendar sends the invitations."""
    incident = _get_incident(request, id)
    return build_calendar_response(
        incident, at.starts_at or get_default_start(incident), by=rest_api.require_person(request)
    )


@router.post("/incidents/{id}/evidence", summary="Export incident evidence")
def create_evidence(request: Request, id: str) -> HttpResponse:
    """A ZIP archive of the timeline, updates, checklist results, files, plans, approvals, logs and audit log."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    incident = _get_incident(request, id)
    may_read_audit_log(request).raise_if_denied()
    response = evidence.build_response(incident)
    rest_api.record_download(
        evidence.get_filename(incident), by=rest_api.get_actor(request), organisation=request.organisation
    )
    return response


@router.post(
    "/incidents/{id}/postmortem/review", response={201: PostmortemResponse}, summary="Mark a post-mortem as reviewed"
)
@rest_api.idempotent
def review_postmortem(request: Request, id: str, body: ReviewedPostmortemRevision) -> Status[PostmortemResponse]:
    """The latest revision's author can review it only under self-approval. Returns 409 if it is out of date."""
    rest_api.require_scope(request, rest_api.WRITE)
    postmortem = lifecycle.review(_get_postmortem(request, id), by=rest_api.require_person(request), number=body.number)
    return Status(201, PostmortemResponse.from_model(postmortem))


@router.post(
    "/incidents/{id}/postmortem/publication", response={201: PostmortemResponse}, summary="Publish a post-mortem"
)
@rest_api.idempotent
def publish_postmortem(request: Request, id: str, body: ReviewedPostmortemRevision) -> Status[PostmortemResponse]:
    """Returns 409 if the post-mortem is out of date or unreviewed. Under self-approval, it needs no review."""
    rest_api.require_scope(request, rest_api.WRITE)
    postmortem = lifecycle.publish(
        _get_postmortem(request, id), by=rest_api.require_person(request), number=body.number
    )
    return Status(201, PostmortemResponse.from_model(postmortem))


@router.post(
    "/incidents/{id}/postmortem/tasks", response={201: ActionItemResponse}, summary="Add a post-mortem follow-up"
)
@rest_api.idempotent
def create_task(request: Request, id: str, body: NewActionItem) -> Status[ActionItemResponse]:
    """The follow-up is added to the incident's checklists. With a due date, it is also tracked until it is done."""
    rest_api.require_scope(request, rest_api.WRITE)
    owner = rest_api.resolve_reference(Person, request, "owner", pk=body.owner) if body.owner else None
    task_fields = body.model_dump(exclude={"owner"})
    item = follow_ups.add_task(
        _get_postmortem(request, id), by=rest_api.require_person(request), owner=owner, **task_fields
    )
    return Status(201, ActionItemResponse.model_validate(item))


def _get_incident(request: Request, id: str) -> Incident:
    incident = get_unmerged_or_404(request, id, Incident.objects.with_related().select_related("organisation"))
    may(request.actor, SEE_INTERNAL, incident).raise_if_denied()
    incident = copy_for_viewer(incident, get_internal_visibility(request.actor))
    require_full_history(incident)
    return incident


def _get_postmortem(request: Request, id: str) -> Postmortem:
    incident = _get_incident(request, id)
    postmortem = Postmortem.objects.filter(incident=incident).first()
    if postmortem is None:
        raise NotFoundError("Post-mortem not found.")
    postmortem.incident = incident
    return postmortem
