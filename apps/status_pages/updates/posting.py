"""Writes a status update: its row, the deadline for the next update, and its audit event."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import datetime
from itertools import zip_longest
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.accounts.permissions import Actor, Principal
from apps.approvals.models import ApprovalRequest
from apps.core.clock import database_now
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.follow_ups import FollowUp, FollowUpAction
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.status_pages import events
from apps.status_pages.models import Update
from apps.status_pages.updates.deadline import apply_update_deadline, get_next_update_at
from apps.timeline.audit_log import SYSTEM, get_events_about, record_event
from apps.timeline.models import Visibility

AUDIENCE_LABELS = {
    Visibility.INTERNAL: "the team",
    Visibility.STAKEHOLDER: "stakeholders",
    Visibility.PUBLIC: "the public",
}


def publish_update(
    incident: Incident,
    fields: Mapping[str, str | bool | datetime | None],
    *,
    by: Actor,
    next_update_minutes: int | None,
    approval_request: ApprovalRequest | None = None,
) -> Update:
    """Create an update from `fields` (audience, phase, text) as `by`. The caller must have locked the incident.

    `approval_request` is the approval, if any; Postgres verifies that the approved text matches.
    """
    next_update_at = get_next_update_at(incident, str(fields["audience"]), next_update_minutes)
    update = Update.objects.create(
        organisation_id=incident.organisation_id,
        incident=incident,
        author_id=by.pk,
        next_update_at=next_update_at,
        approval_request=approval_request,
        **fields,
    )
    apply_update_deadline(incident, update)
    record_event(
        events.UPDATE_POSTED,
        update,
        by=SYSTEM if update.is_automatic else by,
        incident=incident,
        visibility=update.audience,
        whom=AUDIENCE_LABELS[Visibility(update.audience)],
        text=update.text,
        instructions=join_notices(update.active_instructions, update.data_loss_notice),
        data_loss_notice=update.data_loss_notice or "",
        next_update_at=next_update_at,
    )
    return update


def join_notices(instructions: str, data_loss_notice: str | None) -> str:
    """Return `instructions` for the API and events. It includes the notice, as older clients read only that key."""
    return "\n\n".join(filter(None, (instructions, data_loss_notice)))


def apply_correction(
    update: Update, text: str, *, by: Principal, approval_request: ApprovalRequest | None = None
) -> Update:
    """Save the corrected text. The caller must hold the row locks and have any required approval.

    The new audit event supersedes the previous one, which is then hidden from external viewers.
    """
    versions = get_events_about(update).filter(kind__in=(events.UPDATE_POSTED.name, events.UPDATE_CORRECTED.name))
    previous_event = versions.order_by("-seq").first()
    update.text = text
    update.approval_request = approval_request
    update.corrected_at = database_now()
    update.save(update_fields=["text", "approval_request", "corrected_at"])
    record_event(
        events.UPDATE_CORRECTED,
        update,
        by=by,
        incident=update.incident_id,
        visibility=update.audience,
        revises=previous_event,
        whom=AUDIENCE_LABELS[Visibility(update.audience)],
        text=text,
    )
    return update


def lock_incident(incident_id: UUID, organisation_id: UUID) -> Incident:
    """Lock and return the incident, which serializes its updates."""
    return Incident.objects.select_for_update(no_key=True).get(pk=incident_id, organisation_id=organisation_id)


def get_updates(incident: Incident) -> QuerySet[Update]:
    """Return the updates of the incident and its visible duplicates, for every audience, newest first."""
    updates = Update.objects.filter(build_incident_filter(incident.pk, visibility=incident.viewer_visibility))
    # A duplicate's resolution would wrongly suggest that this incident is resolved.
    is_duplicate_resolution = Q(phase=IncidentState.RESOLVED) & ~Q(incident=incident)
    return updates.exclude(is_duplicate_resolution).order_by("-created_at")


def iter_commitments(incident: Incident) -> Iterable[FollowUp]:
    """Yield each announced next update as a commitment, fulfilled by the following external update."""
    external_updates = list(
        incident.updates.exclude(audience=Visibility.INTERNAL).select_related("author").order_by("created_at")
    )
    for update, next_update in zip_longest(external_updates, external_updates[1:]):
        if update.next_update_at:
            yield _build_commitment(incident, update, next_update)


def get_open_commitments(incidents: QuerySet[Incident]) -> dict[UUID, FollowUp]:
    """Return the next update that each unresolved incident has announced, by incident ID."""
    updates = Update.objects.filter(incident__in=incidents.filter(resolved_at=None).values("pk"))
    latest_updates = (
        updates.exclude(audience=Visibility.INTERNAL)
        .select_related("author", "incident")
        .order_by("incident_id", "-created_at")
        .distinct("incident_id")
    )
    return {
        update.incident_id: _build_commitment(update.incident, update, None)
        for update in latest_updates
        if update.next_update_at
    }


def _build_commitment(incident: Incident, update: Update, next_update: Update | None) -> FollowUp:
    """Return the follow-up for `update`'s promise of a next update. Posting one or resolving completes it."""
    due_at = update.next_update_at
    title = "Post the next update"
    owner = update.author_name or ""
    if next_update:
        url = f"{incident.status_url}#update-{next_update.pk}"
        return FollowUp(
            update.pk, title, owner, due_at, completed_at=next_update.created_at, evidence=next_update.text, url=url
        )
    evidence = "Incident resolved" if incident.resolved_at else ""
    url = f"{incident.get_absolute_url()}#update"
    return FollowUp(
        update.pk,
        title,
        owner,
        due_at,
        completed_at=incident.resolved_at,
        evidence=evidence,
        url=url,
        action=FollowUpAction.POST_UPDATE,
        owner_id=update.author_id,
    )


# Each audience also receives the updates for all wider audiences.
VISIBLE_AUDIENCES = {
    Visibility.INTERNAL: (Visibility.INTERNAL, Visibility.STAKEHOLDER, Visibility.PUBLIC),
    Visibility.STAKEHOLDER: (Visibility.STAKEHOLDER, Visibility.PUBLIC),
    Visibility.PUBLIC: (Visibility.PUBLIC,),
}


def list_receiving_audiences(audience: str) -> list[Visibility]:
    """Return the audiences of the routes and share links that receive an update for `audience`."""
    return [receiver for receiver, visible_audiences in VISIBLE_AUDIENCES.items() if audience in visible_audiences]
