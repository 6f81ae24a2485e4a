"""Approval of maintenance announcements, where the rules require approval for external updates."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from uuid import UUID

from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.accounts.permissions import Principal
from apps.approvals import requests
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import Fact, StaleRequestError
from apps.approvals.rules import OTHER_REQUESTER_ID, PolicyDecision, evaluate_policy
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.deployments.models import ReleaseWindow
from apps.notifications.time_format import format_local_time
from apps.status_pages.maintenance.publishing import Announcement, describe_publication, publish, save_revision
from apps.status_pages.models import Component, Maintenance, PendingMaintenance
from apps.status_pages.updates.approval import UPDATE_REQUEST_KIND
from apps.timeline.audit_log import System

KIND = "maintenance.announcement"
MAX_TEXT_LENGTH = 300  # of a request's title and reason


def get_required_approval(components: Sequence[Component], *, by: Principal) -> PolicyDecision | None:
    """Return the policy decision for announcing work on these components, or None if it needs no approval."""
    policy_decision = evaluate_policy(
        components[0].organisation_id,
        kind=UPDATE_REQUEST_KIND,
        environments=[component.environment for component in components],
        requester_id=str(by.pk or OTHER_REQUESTER_ID),
    )
    return None if policy_decision.needs_no_approval else policy_decision


def request_approval(
    organisation: Organisation,
    fields: Mapping[str, object],
    components: Sequence[Component],
    *,
    by: Principal,
    policy_decision: PolicyDecision,
    maintenance: Maintenance | None = None,
    window: ReleaseWindow | None = None,
) -> ApprovalRequest:
    """Request approval for the announcement in `fields`, or return the requester's identical open request.

    `maintenance` is the published announcement that it revises, and `window` the release window that it is based on.
    Raises ForbiddenError unless `by` is a person.
    """
    if not isinstance(by, Person):
        raise ForbiddenError(
            "This announcement requires approval, which only a user can request. Use a personal token."
        )

    content = {name: _to_json_value(value) for name, value in fields.items()}
    content["maintenance"] = str(maintenance.pk) if maintenance else None
    content["window"] = str(window.pk) if window else None
    if maintenance:
        content["base_revision"] = maintenance.revision
    open_requests = ApprovalRequest.objects.filter(
        organisation=organisation, kind=KIND, state=ApprovalState.OPEN, requester=by
    )
    existing = open_requests.filter(content_hash=requests.hash_content(content)).first()
    if existing:
        return existing

    approval_request = requests.request_approval(
        organisation=organisation,
        kind=KIND,
        title=f"Announce maintenance: {fields['title']}"[:MAX_TEXT_LENGTH],
        subject=maintenance or organisation,
        requester=by,
        content=content,
        environment=components[0].environment,  # a request can have only one environment, so use the first
        rule_reason=policy_decision.explanation[:MAX_TEXT_LENGTH],
        **policy_decision.as_request_kwargs(),
    )
    PendingMaintenance.objects.create(
        organisation=organisation, approval_request=approval_request, maintenance=maintenance, author=by, fields=content
    )
    return approval_request


def publish_approved(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Publish exactly the approved announcement, attributed to its author.

    Raises ApplicationError if it has ended, a component was removed or archived, or the maintenance was cancelled or
    revised.
    """
    pending = PendingMaintenance.objects.select_related("author", "organisation").get(approval_request=approval_request)
    announcement = Announcement(
        title=pending.fields["title"],
        text=pending.fields["text"],
        starts_at=datetime.fromisoformat(pending.fields["starts_at"]),
        ends_at=datetime.fromisoformat(pending.fields["ends_at"]),
        component_ids=tuple(UUID(component_id) for component_id in pending.fields["parts"]),
    )
    components = Component.objects.active().filter(organisation=pending.organisation, pk__in=announcement.component_ids)
    is_component_missing = components.count() != len(announcement.component_ids)
    if announcement.ends_at <= timezone.now() or is_component_missing:
        raise ApplicationError(
            "The maintenance window has passed or a component is no longer on the status page. Nothing was "
            "published. Create a new announcement."
        )

    if pending.maintenance_id is None:  # a new announcement rather than a revision
        window_id = pending.fields["window"]
        window = ReleaseWindow.objects.filter(pk=window_id).first() if window_id else None
        publish(pending.organisation, announcement, by=pending.author, window=window)
        return

    queryset = Maintenance.objects.select_for_update(of=("self",)).select_related("organisation")
    maintenance = queryset.get(pk=pending.maintenance_id)
    if maintenance.cancelled_at:
        raise ApplicationError("The maintenance has been cancelled. Nothing was changed.")
    # Requests from earlier versions have no base revision.
    if pending.fields.get("base_revision", maintenance.revision) != maintenance.revision:
        raise StaleRequestError(
            "The maintenance has been edited since this request was made. Nothing was changed. Reject it, and ask the "
            "requester to submit the change again."
        )
    save_revision(maintenance, announcement, by=pending.author)


def list_facts(approval_request: ApprovalRequest) -> list[Fact]:
    """Return the text and times for approvers, as the public would see them."""
    pending = PendingMaintenance.objects.select_related("organisation").get(approval_request=approval_request)
    start_text = format_local_time(pending.organisation, datetime.fromisoformat(pending.fields["starts_at"]))
    end_text = format_local_time(pending.organisation, datetime.fromisoformat(pending.fields["ends_at"]))
    component_ids = pending.fields["parts"]
    component_names = Component.objects.filter(pk__in=component_ids).values_list("name", flat=True)
    return [
        Fact("Title", pending.fields["title"]),
        Fact("Message", pending.fields["text"] or "None (title only)"),
        Fact("Schedule", f"{start_text} to {end_text}"),
        Fact("Affected components", ", ".join(component_names)),
        Fact("On approval", describe_publication(pending.organisation_id)),
    ]


def _to_json_value(value: object) -> object:
    if isinstance(value, datetime):
        return value.isoformat()
    if isinstance(value, tuple):
        return [str(element) for element in value]
    return str(value) if isinstance(value, UUID) else value
