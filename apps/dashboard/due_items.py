"""The follow-ups that the overview lists as due."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.urls import reverse
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY, Visibility
from apps.checklists.commitments import list_open_items
from apps.drills import reminders as drill_reminders
from apps.incidents.follow_ups import DueItem
from apps.playbooks import library, lifecycle


def list_due_items(organisation_id: UUID, visibility: Visibility = FULL_VISIBILITY) -> list[DueItem]:
    """Return the organisation's visible due follow-ups, earliest first."""
    due_items = [
        *list_open_items(organisation_id),
        *_list_due_playbook_reviews(organisation_id),
        *drill_reminders.list_follow_ups(organisation_id),
    ]
    visible_items = [due_item for due_item in due_items if visibility.includes(due_item.scope)]
    return sorted(visible_items, key=lambda due_item: due_item.due_at)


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
        )
        for playbook, definition in rows
        if playbook.review_due_at
    ]
