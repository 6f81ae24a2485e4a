"""Close an action item when its tracker issue is closed, either by webhook or by polling.

Tracker webhooks need an administrator and a reachable URL, so open issues are also polled periodically.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from datetime import timedelta
from itertools import islice
from operator import attrgetter
from typing import Any, NamedTuple

from apps.accounts.authentication import claim_first_attempt
from apps.checklists import lifecycle as checklists
from apps.checklists.models import Item
from apps.checklists.states import DONE, NOT_APPLICABLE, OPEN
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import load_rows, process_each
from apps.notifications.models import Notification
from apps.postmortems.follow_ups import get_action_items, get_issue_key
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.models import Connection
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.shared.trackers import IssueStatus, SupportsIssueTracking

logger = logging.getLogger(__name__)

POLL_INTERVAL = timedelta(minutes=10)
MAX_POLLS_PER_ROUND = 20  # the rest wait for later rounds


class TrackedTask(NamedTuple):
    """An open task and the notification that created its issue."""

    item: Item
    notification: Notification


def handle_webhook(sender: object, *, connection: Connection, payload: Mapping[str, Any], **_: object) -> None:
    """Close the post-mortem action items whose tracker issues a webhook reports as closed.

    The webhook is signed, and this runs in its delivery's transaction.
    """
    tracker = _get_tracking_provider(connection)
    if tracker is None:
        return
    # Parsing the payload makes no request, so no credentials are needed.
    config = ConnectionConfig(connection.base_url, connection.settings, {}, connection.name)
    for issue_status in tracker.parse_issue_statuses(config, payload):
        if not issue_status.closed:
            continue
        for task in _iter_open_tasks(connection):
            issue_url = task.notification.external_url
            issue_name = tracker.issue_at(config, issue_url)
            if issue_name == issue_status.name:
                _close_task(task.item, task.notification, issue_status)


@periodic_task("sync tracker issues", interval_seconds=60)
def poll_due_issues() -> int:
    """Poll the issues of open tasks that were not polled recently. Return the number of tasks closed."""
    claimed_tasks = list(islice(filter(_claim_poll, _iter_open_tasks()), MAX_POLLS_PER_ROUND))
    return sum(process_each(claimed_tasks, _poll_issue, key=attrgetter("item.pk"), lease=POLL_INTERVAL))


def _claim_poll(task: TrackedTask) -> bool:
    """Reserve this interval's poll of the task's issue. Return False if it is taken or the tracker cannot be polled."""
    if _get_tracking_provider(task.notification.required_connection) is None:
        return False
    return claim_first_attempt(f"issue:{task.notification.pk}", POLL_INTERVAL)


def _poll_issue(task: TrackedTask) -> bool:
    """Close the task and return True if its tracker issue is closed. A failed request is retried at the next poll."""
    item, notification = task
    tracker = _get_tracking_provider(notification.required_connection)
    assert tracker is not None  # `_claim_poll` has checked this
    try:
        config = load_config(notification.required_connection)
        issue_name = tracker.issue_at(config, notification.external_url)
        issue_status = tracker.fetch_issue_status(config, issue_name) if issue_name else None
    except (ProviderError, DecryptionError, EncryptionKeysError) as error:
        logger.info("Could not fetch the tracker issue for a follow-up: %s", error)
        return False
    if issue_status is None or not issue_status.closed:
        return False
    return _close_task(item, notification, issue_status)


def _close_task(item: Item, notification: Notification, issue_status: IssueStatus) -> bool:
    """Close an action item because its tracker issue was closed, and return whether the item changed.

    `notification` is the outgoing message that created the issue.
    """
    return checklists.close_from_tracker(
        item,
        result=DONE if issue_status.done else NOT_APPLICABLE,
        closed_at=issue_status.closed_at,
        source=notification.required_connection.name,
        status=issue_status.status,
        url=notification.external_url,
    )


def _iter_open_tasks(connection: Connection | None = None) -> Iterator[TrackedTask]:
    """Yield each open postmortem action item that has a tracker issue, optionally for one tracker connection only."""
    items = get_action_items().filter(state=OPEN)
    if connection:
        items = items.filter(organisation_id=connection.organisation_id)
    items_by_key = {get_issue_key(item): item for item in load_rows(items)}
    # The notification that created an item's issue has the item's key and the issue's URL.
    notifications = Notification.objects.filter(deduplication_key__in=items_by_key, state="delivered").exclude(
        external_url=""
    )
    if connection:
        notifications = notifications.filter(connection=connection)
    else:
        notifications = notifications.exclude(connection=None)
    for notification in load_rows(notifications.select_related("connection").order_by("created_at")):
        yield TrackedTask(items_by_key[notification.deduplication_key], notification)


def _get_tracking_provider(connection: Connection) -> SupportsIssueTracking | None:
    try:
        provider = registry.get_provider(connection.provider)
    except registry.UnknownProviderError:
        return None
    return provider if isinstance(provider, SupportsIssueTracking) else None
