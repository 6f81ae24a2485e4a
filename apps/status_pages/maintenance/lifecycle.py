"""Maintenance lifecycle: announce, revise and cancel. Subscribers are notified of each change."""

from __future__ import annotations

from collections.abc import Collection
from datetime import timedelta
from typing import NamedTuple

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import Principal, may
from apps.approvals.models import ApprovalRequest
from apps.approvals.outdated_requests import lock_rules_shared
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.locks import advisory_lock
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.models import ReleaseWindow
from apps.status_pages import events
from apps.status_pages.maintenance import approval
from apps.status_pages.maintenance.publishing import Announcement, get_model_fields, publish, save_revision
from apps.status_pages.models import Component, Maintenance
from apps.timeline.audit_log import record_event

MAX_DURATION = timedelta(days=14)
MAX_START_OFFSET = timedelta(days=366)  # more suggests a mistyped year
MAX_TEXT_LENGTH = 4000


@transaction.atomic
def announce(
    organisation: Organisation, announcement: Announcement, *, by: Principal, window: ReleaseWindow | None = None
) -> Maintenance | ApprovalRequest:
    """Announce planned maintenance publicly, optionally based on a release window.

    If external updates require approval, return the approval request and publish nothing yet. An identical announcement
    for the same components returns the existing maintenance. Raises ForbiddenError or InvalidInputError.
    """
    lock_rules_shared(organisation.pk)  # blocks changes to the approval rules until commit
    advisory_lock(f"maintenance:{organisation.pk}")  # so that concurrent identical announcements are deduplicated
    cleaned, components = _validate_announcement(organisation, announcement, by=by)
    if cleaned.ends_at <= timezone.now():
        raise InvalidInputError("The end time is in the past. Nothing was published.", field="ends_at")
    for existing in _get_uncancelled(organisation).filter(**get_model_fields(cleaned)):
        if get_current_announcement(existing).component_ids == cleaned.component_ids:
            return existing
    if policy_decision := approval.get_required_approval(components, by=by):
        return approval.request_approval(
            organisation, cleaned.as_stored_fields(), components, by=by, policy_decision=policy_decision, window=window
        )
    return publish(organisation, cleaned, by=by, window=window)


@transaction.atomic
def revise(maintenance: Maintenance, announcement: Announcement, *, by: Principal) -> Maintenance | ApprovalRequest:
    """Change the text or schedule. The previous revision stays in the audit log; identical input is a no-op.

    Raises ForbiddenError, InvalidInputError, or ApplicationError if the maintenance was cancelled or has ended.
    """
    lock_rules_shared(maintenance.organisation_id)  # blocks changes to the approval rules until commit
    maintenance = _lock(maintenance)
    cleaned, components = _validate_announcement(maintenance.organisation, announcement, by=by)
    _require_not_ended(maintenance)
    if get_current_announcement(maintenance) == cleaned:
        return maintenance
    if policy_decision := approval.get_required_approval(components, by=by):
        return approval.request_approval(
            maintenance.organisation,
            cleaned.as_stored_fields(),
            components,
            by=by,
            policy_decision=policy_decision,
            maintenance=maintenance,
        )
    return save_revision(maintenance, cleaned, by=by)


@transaction.atomic
def cancel(maintenance: Maintenance, *, by: Principal) -> Maintenance:
    """Cancel the maintenance; subscribers who were notified of it are notified again. Idempotent.

    Raises ForbiddenError, or ApplicationError if it has already ended.
    """
    maintenance = _lock(maintenance)
    component_links = maintenance.components.select_related("component__environment")
    _require_permission(by, [link.component for link in component_links])
    if maintenance.cancelled_at is None:
        _require_not_ended(maintenance)
        maintenance.cancelled_at = timezone.now()
        maintenance.revision += 1
        maintenance.save(update_fields=["cancelled_at", "changed_at", "revision"])
        record_event(events.MAINTENANCE_CANCELLED, maintenance, by=by, visibility="public", title=maintenance.title)
    return maintenance


def get_current_announcement(maintenance: Maintenance) -> Announcement:
    component_ids = tuple(sorted(maintenance.components.values_list("component_id", flat=True)))
    return Announcement(maintenance.title, maintenance.text, maintenance.starts_at, maintenance.ends_at, component_ids)


class ValidAnnouncement(NamedTuple):
    """A normalised announcement and the components that it names."""

    announcement: Announcement
    components: list[Component]


def _validate_announcement(
    organisation: Organisation, announcement: Announcement, *, by: Principal
) -> ValidAnnouncement:
    """Check the user's permission, the components and the times. Raises ForbiddenError or InvalidInputError."""
    queryset = Component.objects.active().filter(organisation=organisation, pk__in=announcement.component_ids)
    components = list(queryset.select_related("environment__service"))
    has_unknown_component = len(components) != len(set(announcement.component_ids))
    if not components or has_unknown_component:
        raise InvalidInputError("Select the affected status page components.", field="components")
    _require_permission(by, components)
    if abs(announcement.starts_at - timezone.now()) > MAX_START_OFFSET:
        raise InvalidInputError("The start time must be within one year of today.", field="starts_at")
    if not announcement.starts_at < announcement.ends_at <= announcement.starts_at + MAX_DURATION:
        raise InvalidInputError("The end time must be after the start time and within 14 days of it.", field="ends_at")

    title = clean_multiline_text(announcement.title, "title", limit=200)
    cleaned = Announcement(
        title=" ".join(title.split()),
        text=clean_multiline_text(announcement.text, "text", limit=MAX_TEXT_LENGTH, required=False),
        starts_at=announcement.starts_at,
        ends_at=announcement.ends_at,
        component_ids=tuple(sorted(component.pk for component in components)),
    )
    return ValidAnnouncement(cleaned, components)


def _require_permission(by: Principal, components: Collection[Component]) -> None:
    """Require permission to communicate for every component, or organisation-wide if there are none."""
    for component in components:
        may(by, COMMUNICATE, component.environment).raise_if_denied()
    if not components:
        may(by, COMMUNICATE).raise_if_denied()


def _require_not_ended(maintenance: Maintenance) -> None:
    state = maintenance.get_state(timezone.now())
    if state in ("cancelled", "over"):
        state_text = "was cancelled" if state == "cancelled" else "has ended"
        raise ApplicationError(
            f"“{maintenance.title}” {state_text}. Nothing was changed. Schedule new maintenance instead.", code=state
        )


def _get_uncancelled(organisation: Organisation) -> QuerySet[Maintenance]:
    return Maintenance.objects.filter(organisation=organisation, cancelled_at=None)


def _lock(maintenance: Maintenance) -> Maintenance:
    return Maintenance.objects.select_for_update(of=("self",)).select_related("organisation").get(pk=maintenance.pk)
