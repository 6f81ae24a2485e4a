"""Opens incidents at external pagers, and acknowledges and resolves them, whatever the notification rules are.

A trigger is the notification that opens one. Its `pager_state` is the last state that was queued for the pager.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Unpack

from django.db import transaction
from django.db.models import Q, QuerySet

from apps.accounts.permissions import Scope
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.incidents.models import Incident
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import CORRECTION_PREFIX, NotificationFields, RelatedObjects, enqueue
from apps.paging.models import PageState
from apps.paging.pagerduty_incidents import list_pager_slugs
from apps.providers.models import Connection
from apps.timeline.consumers import EVENT_RECORDED
from rollback_portal.sdk.contract import ActionCall

PAGERDUTY_KEY_PREFIX = "rollback-portal-"  # the adapter's deduplication key is this prefix and the trigger's ID
ACTION_BY_STATE: dict[str, str] = {PageState.ACKNOWLEDGED: "acknowledge", PageState.RESOLVED: "resolve"}

# Conditions on a notification. A merged incident is stored as resolved, but continues in its survivor.
_IS_OWN_INCIDENT_RESOLVED = Q(incident__merged_into=None, incident__resolved_at__isnull=False)
_IS_SURVIVOR_RESOLVED = Q(incident__merged_into__resolved_at__isnull=False)
_IS_INCIDENT_RESOLVED = _IS_OWN_INCIDENT_RESOLVED | _IS_SURVIVOR_RESOLVED
# A trigger follows its page, which stays open if the incident is reopened before a worker closes it.
_IS_RESOLVED = Q(page__resolved_at__isnull=False) | (Q(page=None) & _IS_INCIDENT_RESOLVED)
_IS_ACKNOWLEDGED = Q(page__acknowledged_at__isnull=False)


def enqueue_trigger(
    pager: Connection,
    text: str,
    *,
    deduplication_key: str,
    scopes: Sequence[Scope],
    subject: str,
    **related: Unpack[RelatedObjects],
) -> int:
    """Queue a page at an external pager. Return 1, or 0 if it was already queued."""
    fields: NotificationFields = {**related}
    incident = related.get("incident")
    # Track the page's state only if it must be resolved at the pager later. A generic HTTP endpoint keeps no state.
    is_open = not incident.resolved_at if isinstance(incident, Incident) else related.get("page") is not None
    if is_open and pager.provider in list_pager_slugs():
        fields["pager_state"] = PageState.TRIGGERED
    return enqueue(pager, text, deduplication_key=deduplication_key, scopes=scopes, subject=subject, **fields)


def is_obsolete(notification: Notification) -> bool:
    """Return whether a queued page, or a queued acknowledgement or resolution of one, is no longer needed."""
    if original_page := notification.trigger:
        # This acknowledges or resolves a page, and is obsolete if a later change has been queued for that page.
        return notification.pager_state != original_page.pager_state
    is_page = bool(notification.page_level or notification.pager_state)
    is_resolved_or_acknowledged = _IS_INCIDENT_RESOLVED | _IS_RESOLVED | _IS_ACKNOWLEDGED
    return is_page and Notification.objects.filter(is_resolved_or_acknowledged, pk=notification.pk).exists()


def get_outdated_triggers() -> QuerySet[Notification]:
    """Return the pages that were acknowledged or resolved in the portal, but not yet at their external pager."""
    open_triggers = Notification.objects.filter(
        trigger=None,  # the page itself, as opposed to a later change to it
        pager_state__in=[PageState.TRIGGERED, PageState.ACKNOWLEDGED],
        state__in=["delivered", "given_up"],  # delivery has ended, so a resolution cannot overtake the page
    )
    # Forward only acknowledgements by portal users: one team's response at its pager must not silence another's.
    is_acknowledged_here = Q(pager_state=PageState.TRIGGERED, page__acknowledged_by__isnull=False)
    return open_triggers.filter(_IS_RESOLVED | is_acknowledged_here)


@periodic_task("update external pagers", interval_seconds=2, due=[get_outdated_triggers], wake_on=EVENT_RECORDED)
def queue_state_changes() -> int:
    """Queue the outstanding acknowledgements and resolutions, and return how many."""
    return sum(process_each(get_outdated_triggers(), _queue_state_change))


@transaction.atomic
def _queue_state_change(trigger: Notification) -> int:
    """Queue a call that acknowledges or resolves the pager incident opened by `trigger`. Return the number queued."""
    outdated = get_outdated_triggers().filter(pk=trigger.pk)
    if outdated.select_for_update(of=("self",), no_key=True).first() is None:  # another worker was first
        return 0
    new_state = PageState.RESOLVED if outdated.filter(_IS_RESOLVED).exists() else PageState.ACKNOWLEDGED
    Notification.objects.filter(pk=trigger.pk).update(pager_state=new_state)
    failed_without_retry = trigger.delivered_at is None and trigger.attempts <= 1
    if failed_without_retry:  # the pager never opened an incident, so there is nothing to update
        return 0
    return enqueue(
        trigger.required_connection,
        f"{new_state.label}: {trigger.subject}",
        deduplication_key=f"{CORRECTION_PREFIX}{new_state}:{trigger.pk}",
        kind=NotificationKind.PAGER_UPDATE,
        scopes=(),
        scope_ids=trigger.scope_ids,
        incident=trigger.incident,
        page=trigger.page,
        trigger=trigger,
        pager_state=new_state,
    )


def build_state_change_call(trigger: Notification, new_state: str) -> ActionCall:
    """Return the provider call that acknowledges or resolves what the trigger opened."""
    action = ACTION_BY_STATE[new_state]
    if trigger.required_connection.provider == "pagerduty":  # the key works with only a routing key, unlike the ID
        return ActionCall(action, {"key": f"{PAGERDUTY_KEY_PREFIX}{trigger.pk}"})
    return ActionCall(action, {"incident": trigger.external_reference})
