"""The event types, and their payloads. Fields are listed explicitly, so that no audit event detail leaks into them.

A payload is built after its event, so states must come from the audit log: the subject may have changed again.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Self
from uuid import UUID

from django.conf import settings
from django.db.models import Q
from pydantic import Field, JsonValue

from apps.approvals import events as approvals
from apps.approvals.models import ApprovalRequest
from apps.core.api.responses import ResponseSchema
from apps.core.clock import format_timestamp
from apps.deployments import events as deployments
from apps.deployments.models import Deployment, Environment
from apps.incidents import events as incidents
from apps.incidents.impact import get_environments
from apps.incidents.models import Incident, Note
from apps.paging import events as paging
from apps.paging.models import Page
from apps.readiness import events as readiness
from apps.rollbacks import events as rollbacks
from apps.rollbacks.api import PlannedEffect
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.outcomes import get_planned_effects
from apps.rollbacks.states import RollbackState
from apps.timeline.audit_log import get_events_about, get_subject_kind
from apps.timeline.event_kinds import EventKind, ReasonDetails
from apps.timeline.models import Event
from apps.webhooks import events


class EventData(ResponseSchema):
    """The subject of an event."""

    id: UUID

    @classmethod
    def from_event(cls, event: Event) -> Self:
        return cls(id=UUID(event.subject_id))


class IncidentEventData(EventData):
    """An incident, with its primary service and environment."""

    reference: str
    title: str
    severity: str = Field(description="The severity immediately after this event.")
    service: str
    environment: str
    affected_environments: list[str] = Field(description="Each as `service/environment`, the primary one first.")
    is_historical: bool = Field(description="Whether the incident ended before it was declared.")
    via_assistant: bool = Field(description="Whether an assistant declared it. Review its title before publishing it.")
    merged_into_id: UUID | None = Field(description="The incident that continues. Set only in `incident.merged`.")
    html_url: str

    @classmethod
    def from_event(cls, event: Event) -> Self:
        is_about_incident = event.subject_kind == get_subject_kind(Incident)  # otherwise its note or environment
        incident_id = event.subject_id if is_about_incident else str(event.incident_id)
        incident = Incident.objects.select_related("service", "environment").get(pk=incident_id)
        environments = get_environments(incident)
        # Report the severity at the time of the event. If it has changed since, the next change has the old value.
        later_changes = get_events_about(incident).filter(kind=incidents.SEVERITY_CHANGED.name, seq__gt=event.seq or 0)
        severity = incident.severity
        if next_change := later_changes.order_by("seq").first():
            severity = incidents.SeverityChangeDetails.parse(next_change.details).before
        return cls.from_row(
            incident,
            severity=severity,
            service=incident.service.slug,
            environment=incident.environment.name,
            affected_environments=[f"{environment.service.slug}/{environment.name}" for environment in environments],
            is_historical=incident.resolved_at is not None and incident.resolved_at < incident.declared_at,
            merged_into_id=incident.merged_into_id if event.kind == incidents.MERGED.name else None,
            html_url=settings.BASE_URL + incident.get_absolute_url(),
        )


class NoteEventData(IncidentEventData):
    """An incident with a new note. The text is left out, because a delivered copy could not be edited or erased."""

    note_id: UUID | None = Field(description="Null for the note given when resolving or reopening the incident.")

    @classmethod
    def from_event(cls, event: Event) -> Self:
        note_id = UUID(event.subject_id) if event.subject_kind == get_subject_kind(Note) else None
        return cls(**IncidentEventData.from_event(event).model_dump(), note_id=note_id)


class PageEventData(EventData):
    """An acknowledged page."""

    title: str
    incident_id: UUID
    acknowledged_by_id: UUID | None = Field(description="Null if it was acknowledged or resolved at an external pager.")

    @classmethod
    def from_event(cls, event: Event) -> Self:
        page = Page.objects.get(pk=event.subject_id)
        return cls.from_row(page)


class ApprovalEventData(EventData):
    """An approval request."""

    title: str
    incident_id: UUID | None
    via_assistant: bool
    subject_id: str = Field(description="The ID of the object that needs approval, such as a rollback.")

    @classmethod
    def from_event(cls, event: Event) -> Self:
        return cls.model_validate(ApprovalRequest.objects.get(pk=event.subject_id))


class RollbackEventData(EventData):
    """A run in one environment."""

    reference: str
    title: str
    kind: str = Field(description="`rollback`, or `forward` for a roll-forward.")
    service: str
    environment: str
    previous_version: str | None
    target_version: str = Field(description="Only a stand-in unless there is an effect of kind `release`.")
    planned_effects: list[PlannedEffect] = Field(description="What the plan does, most serious first.")
    incident_id: UUID
    via_assistant: bool
    group_id: UUID | None = Field(description="The coordinated rollback that this run is part of.")
    html_url: str

    @classmethod
    def from_event(cls, event: Event) -> Self:
        runs = Rollback.objects.select_related("service", "environment", "previous", "target", "approval_request")
        run = runs.select_related("plan", "organisation").get(pk=event.subject_id)
        return cls.from_row(
            run,
            service=run.service.slug,
            environment=run.environment.name,
            previous_version=run.previous.version if run.previous else None,
            target_version=run.target.version,
            planned_effects=[PlannedEffect.model_validate(effect) for effect in get_planned_effects(run)],
            via_assistant=run.approval_request.via_assistant,
            html_url=settings.BASE_URL + run.get_absolute_url(),
        )


class RollbackGroupEventData(EventData):
    """A coordinated rollback."""

    reference: str
    title: str
    incident_id: UUID

    @classmethod
    def from_event(cls, event: Event) -> Self:
        return cls.model_validate(RollbackGroup.objects.get(pk=event.subject_id))


class FinishedRollbackGroupEventData(RollbackGroupEventData):
    """A coordinated rollback in its final state."""

    state: str = Field(description="succeeded, failed, cancelled, superseded, rejected or expired.")


class ReleaseEventData(EventData):
    """A deployment, and the reason for its verdict."""

    service: str
    environment: str
    version: str
    reason: str
    coverage: str  # what a pass rests on; empty for other verdicts, and if it is unknown

    @classmethod
    def from_event(cls, event: Event) -> Self:
        # The event's deployment may since have been merged into another as a duplicate.
        has_current_or_merged_id = Q(pk=event.subject_id) | Q(merged_ids__contains=[event.subject_id])
        matches = Deployment.objects.filter(has_current_or_merged_id, organisation=event.organisation_id)
        deployment = matches.select_related("service", "environment").earliest("pk")
        return cls(
            id=deployment.pk,
            service=deployment.service.slug,
            environment=deployment.environment.name,
            version=deployment.version,
            reason=ReasonDetails.parse(event.details).reason,
            coverage=deployment.verification_coverage if event.kind == deployments.VERIFIED.name else "",
        )


class ReadinessEventData(EventData):
    """An environment whose rollback readiness changed."""

    service: str
    environment: str
    state: str
    previous_state: str
    failing_checks: list[str] = Field(description="The checks that are not ready, including unknown ones.")

    @classmethod
    def from_event(cls, event: Event) -> Self:
        environment = Environment.objects.select_related("service").get(pk=event.subject_id)
        change = readiness.StateChangeDetails.parse(event.details)
        return cls(
            id=environment.pk,
            service=environment.service.slug,
            environment=environment.name,
            state=change.state,
            previous_state=change.previous_state,
            failing_checks=change.checks,
        )


@dataclass(frozen=True)
class EventType:
    """A public event name, and the audit event kinds that produce it."""

    name: str
    schema: type[EventData]
    kinds: list[EventKind]


EVENT_TYPES = (
    EventType("incident.declared", IncidentEventData, [incidents.DECLARED]),
    EventType("incident.severity_changed", IncidentEventData, [incidents.SEVERITY_CHANGED]),
    EventType("incident.resolved", IncidentEventData, [incidents.RESOLVED]),
    EventType("incident.reopened", IncidentEventData, [incidents.REOPENED]),
    EventType("incident.merged", IncidentEventData, [incidents.MERGED]),
    EventType("incident.closed", IncidentEventData, [incidents.CLOSED]),
    EventType("incident.renamed", IncidentEventData, [incidents.TITLE_CORRECTED]),
    EventType("incident.moved", IncidentEventData, [incidents.MOVED]),
    EventType("incident.note_added", NoteEventData, [incidents.NOTE_ADDED, incidents.NOTE_BACKDATED]),
    EventType(
        "page.acknowledged",
        PageEventData,
        [paging.PAGE_ACKNOWLEDGED, paging.PAGE_ANSWERED_BY_COMMAND, paging.PAGE_HANDLED_EXTERNALLY],
    ),
    EventType("approval.requested", ApprovalEventData, [approvals.APPROVAL_REQUESTED]),
    EventType("approval.granted", ApprovalEventData, [approvals.GRANTED, approvals.PRE_APPROVED]),
    EventType("approval.rejected", ApprovalEventData, [approvals.REJECTED]),
    EventType("approval.expired", ApprovalEventData, [approvals.EXPIRED]),
    EventType("approval.withdrawn", ApprovalEventData, [approvals.VOIDED]),
    EventType("rollback.proposed", RollbackEventData, [rollbacks.PROPOSED]),
    EventType("rollback.approved", RollbackEventData, [rollbacks.APPROVED]),
    EventType("rollback.started", RollbackEventData, [rollbacks.RUN_STARTED]),
    EventType("rollback.needs_operator", RollbackEventData, [rollbacks.NEEDS_OPERATOR]),
    EventType("rollback.succeeded", RollbackEventData, [rollbacks.SUCCEEDED]),
    EventType("rollback.failed", RollbackEventData, [rollbacks.FAILED]),
    EventType("rollback.cancelled", RollbackEventData, [rollbacks.CANCELLED, rollbacks.CANCEL_REQUESTED]),
    EventType("rollback.rejected", RollbackEventData, [rollbacks.REJECTED]),
    EventType("rollback.expired", RollbackEventData, [rollbacks.EXPIRED]),
    EventType("rollback.superseded", RollbackEventData, [rollbacks.SUPERSEDED]),
    EventType("rollback_group.proposed", RollbackGroupEventData, [rollbacks.GROUP_PROPOSED]),
    EventType("rollback_group.needs_operator", RollbackGroupEventData, [rollbacks.GROUP_NEEDS_OPERATOR]),
    EventType("rollback_group.finished", FinishedRollbackGroupEventData, list(rollbacks.GROUP_TERMINAL_EVENTS)),
    EventType("release.verified", ReleaseEventData, [deployments.VERIFIED]),
    EventType("release.verification_failed", ReleaseEventData, [deployments.VERIFICATION_FAILED]),
    EventType("release.verification_inconclusive", ReleaseEventData, [deployments.VERIFICATION_INCONCLUSIVE]),
    EventType("readiness.changed", ReadinessEventData, [readiness.STATE_CHANGED]),
)
TEST_EVENT = EventType("webhook.test", EventData, [events.TESTED])  # sent on request, without a subscription
EVENT_NAMES = [event_type.name for event_type in EVENT_TYPES]
TYPES_BY_KIND = {kind.name: event_type for event_type in (*EVENT_TYPES, TEST_EVENT) for kind in event_type.kinds}


def should_publish(event: Event) -> bool:
    """Return whether to send a webhook for the event, so that each cancelled run is announced only once.

    A request that cancels a run immediately is not followed by a CANCELLED event, so it is published instead.
    """
    if TYPES_BY_KIND[event.kind].schema is PageEventData:
        return event.incident_id is not None  # receivers require `incident_id`, which an outage's page lacks
    if event.kind != rollbacks.CANCEL_REQUESTED.name:
        return True
    run = Rollback.objects.get(pk=event.subject_id)
    has_cancelled_event = get_events_about(run).filter(kind=rollbacks.CANCELLED.name).exists()
    return run.state == RollbackState.CANCELLED and not has_cancelled_event


def build_payload(event: Event) -> dict[str, JsonValue]:
    """Return the request body for an audit event."""
    event_type = TYPES_BY_KIND[event.kind]
    return {
        "type": event_type.name,
        "timestamp": format_timestamp(event.occurred_at),
        "organisation": event.organisation.slug,
        "is_drill": hasattr(event.incident, "drill"),
        "data": event_type.schema.from_event(event).model_dump(mode="json"),
    }
