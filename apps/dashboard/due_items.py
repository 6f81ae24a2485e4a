"""The checklist items, playbook reviews and drills that the overview lists."""

from __future__ import annotations

from collections import defaultdict
from datetime import datetime, timedelta
from typing import NamedTuple
from uuid import UUID

from django.db.models import Q, QuerySet
from django.db.models.functions import Coalesce
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permission_codes import CHECK_OFF_ITEMS, EDIT_PLAYBOOKS
from apps.accounts.permissions import Visibility, filter_by_visibility, get_scope
from apps.checklists.models import Item, ItemKind
from apps.checklists.states import OPEN
from apps.dashboard.ownership import Ownership
from apps.drills import reminders as drill_reminders
from apps.incidents.follow_ups import DueItem
from apps.incidents.models import Incident
from apps.playbooks import library, lifecycle
from apps.rollbacks.models import Rollback


class OpenItem(NamedTuple):
    """A checklist item. After a merge, `incident_id` is the surviving incident."""

    pk: UUID
    text: str
    due_at: datetime | None
    owner_id: UUID | None
    role: str
    incident_id: UUID


def get_open_items(organisation_id: UUID, visibility: Visibility) -> QuerySet[Item]:
    """Return the visible open checklist items that have an assignee, a due time or, until resolution, a role."""
    # A due playbook review is listed on its own.
    has_role = ~Q(role="") & ~Q(kind=ItemKind.PLAYBOOK_REVIEW) & Q(checklist__incident__resolved_at=None)
    is_assigned_or_due = Q(owner__isnull=False) | Q(due_at__isnull=False) | has_role
    return get_visible_items(organisation_id, visibility).filter(is_assigned_or_due, state=OPEN)


def get_visible_items(organisation_id: UUID, visibility: Visibility) -> QuerySet[Item]:
    """Return the checklist items whose incident and run are visible."""
    items = Item.objects.filter(organisation_id=organisation_id)
    if not visibility.unrestricted:
        runs = filter_by_visibility(Rollback.objects.filter(organisation_id=organisation_id), visibility)
        items = items.filter(Q(checklist__rollback_id=None) | Q(checklist__rollback_id__in=runs.values("pk")))
    return filter_by_visibility(items, visibility)


def get_items_by_incident(ownership: Ownership, visibility: Visibility) -> dict[Incident, list[OpenItem]]:
    """Return the checklist items that the viewer is responsible for, earliest first."""
    open_items = get_open_items(ownership.viewer.organisation_id, visibility).order_by("due_at", "position", "pk")
    survivor_id = Coalesce("checklist__incident__merged_into", "checklist__incident")
    items = [OpenItem(*row) for row in open_items.values_list("pk", "text", "due_at", "owner", "role", survivor_id)]
    incidents = Incident.objects.only("number", "title", "resolved_at", "commander", "service", "environment")
    incidents_by_id = filter_by_visibility(incidents, visibility).in_bulk({item.incident_id for item in items})

    items_by_incident = defaultdict(list)
    for item in items:
        incident = incidents_by_id.get(item.incident_id)
        if incident and ownership.is_responsible(
            CHECK_OFF_ITEMS,
            get_scope(incident),
            assignee_id=item.owner_id,
            role=item.role,
            commander_id=incident.commander_id,
        ):
            items_by_incident[incident].append(item)
    return items_by_incident


def list_due_items(organisation_id: UUID) -> list[DueItem]:
    """Return the playbook reviews and drills that are due soon."""
    return [*_list_due_playbook_reviews(organisation_id), *drill_reminders.list_follow_ups(organisation_id)]


def _list_due_playbook_reviews(organisation_id: UUID) -> list[DueItem]:
    """Return playbook reviews that are overdue or due within a week."""
    cutoff = timezone.now() + timedelta(days=lifecycle.REVIEW_AFTER_USE_DAYS)
    rows = library.with_definitions(library.get_available(organisation_id).filter(review_due_at__lte=cutoff))
    return [
        DueItem(
            f"Review the playbook “{playbook.name}”",
            playbook.review_due_at,
            definition.owner,
            reverse("playbooks:playbook", args=[playbook.slug]),
            permission=EDIT_PLAYBOOKS,
        )
        for playbook, definition in rows
        if playbook.review_due_at
    ]
