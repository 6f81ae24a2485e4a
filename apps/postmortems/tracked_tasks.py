"""Close an action item when its tracker issue is closed, either by webhook or by polling.

Tracker webhooks need an administrator and a reachable URL, so open issues are also polled periodically.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any

from apps.accounts import attempt_counter
from apps.checklists import lifecycle as checklists
from apps.checklists.models import Item
from apps.checklists.states import DONE, NOT_APPLICABLE, OPEN
from apps.communications.models import Notification
from apps.postmortems.follow_ups import CHECKLIST_TITLES, get_issue_key
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.models import Connection
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.shared.trackers import IssueStatus, SupportsIssueTracking

logger = logging.getLogger(__name__)

POLL_INTERVAL = timedelta(minutes=10)
MAX_POLLS_PER_ROUND = 20  # the rest wait for later rounds


def handle_webhook(sender: Any, *, connection: Connection, payload: Mapping[str, Any], **_: Any) -> None:
    """Close the tasks whose issues a signed webhook reports as closed. Runs in the delivery's transaction."""
    tracker = _get_tracking_provider(connection)
    if tracker is None:
        return
    # Parsing the payload makes no request, so no credentials are needed.
    config = ConnectionConfig(connection.base_url, connection.settings, {}, connection.name)
    for issue_status in tracker.standings_told(config, payload):
        if issue_status.closed:
            for item, notification in _iter_open_tasks(connection):
                if tracker.issue_at(config, notification.external_url) == issue_status.name:
                    _close_task(item, notification, issue_status)


def poll_due_issues() -> int:
    """Poll the issues of open tasks that were not polled recently. Return the number of tasks closed."""
    closed_count, poll_count = 0, 0
    for item, notification in _iter_open_tasks():
        tracker = _get_tracking_provider(notification.required_connection)
        if poll_count == MAX_POLLS_PER_ROUND:
            break
        if tracker is None or not attempt_counter.claim_first(f"issue:{notification.pk}", POLL_INTERVAL):
            continue  # already polled by another worker
        poll_count += 1
        closed_count += _poll_issue(tracker, item, notification)
    return closed_count


def _poll_issue(tracker: SupportsIssueTracking, item: Item, notification: Notification) -> bool:
    """Close the task if its issue is closed. An unreadable issue is retried in a later round."""
    try:
        config = credentials.load_config(notification.required_connection)
        issue_name = tracker.issue_at(config, notification.external_url)
        issue_status = tracker.standing(config, issue_name) if issue_name else None
    except (ProviderError, credentials.DecryptionError, credentials.EncryptionKeysError) as error:
        logger.info("Could not fetch the tracker issue for an action item: %s", error)
        return False
    return issue_status is not None and issue_status.closed and _close_task(item, notification, issue_status)


def _close_task(item: Item, notification: Notification, issue_status: IssueStatus) -> bool:
    return checklists.close_from_tracker(
        item,
        result=DONE if issue_status.done else NOT_APPLICABLE,
        closed_at=issue_status.closed_at,
        source=notification.required_connection.name,
        status=issue_status.status,
        url=notification.external_url,
    )


def _iter_open_tasks(connection: Connection | None = None) -> Iterator[tuple[Item, Notification]]:
    """Yield `(item, notice)` for each open task that has an issue, optionally for one connection only."""
    items = Item.objects.filter(state=OPEN, checklist__title__in=CHECKLIST_TITLES)
    if connection:
        items = items.filter(organisation_id=connection.organisation_id)
    open_items = {get_issue_key(item): item for item in items}
    notifications = Notification.objects.filter(reason__in=open_items, state="delivered").exclude(external_url="")
    notifications = (
        notifications.filter(connection=connection) if connection else notifications.exclude(connection=None)
    )
    for notification in notifications.select_related("connection").order_by("created_at"):
        yield open_items[notification.reason], notification


def _get_tracking_provider(connection: Connection) -> SupportsIssueTracking | None:
    try:
        provider = registry.get_provider(connection.provider)
    except registry.UnknownProviderError:
        return None
    return provider if isinstance(provider, SupportsIssueTracking) else None
