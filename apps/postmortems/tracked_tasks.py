"""Close a task here when its issue is closed in the tracker: at once by a webhook, else when it is looked at next.

A tracker's webhooks need an administrator there and an address that it can reach, so every open issue is also read now
and then.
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
from apps.communications.models import Notice
from apps.postmortems.follow_ups import LIST, reason_of
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.models import Connection
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.shared.trackers import Standing, Tracking

logger = logging.getLogger(__name__)

LOOKED_AT_EVERY = timedelta(minutes=10)
LOOKS_IN_A_ROUND = 20  # the rest is looked at in the next ones


def hear(sender: Any, *, connection: Connection, told: Mapping[str, Any], **_: Any) -> None:
    """Close the tasks whose issues a signed delivery tells to be closed, in the transaction that takes it."""
    tracker = _tracker(connection)
    if tracker is None:
        return
    access = Access(connection.base_url, connection.settings, {}, connection.name)  # to ask nobody no secret is needed
    for standing in tracker.standings_told(access, told):
        if standing.closed:
            for item, notice in _open_tasks(connection):
                if tracker.issue_at(access, notice.external_url) == standing.name:
                    _close(item, notice, standing)


def look_due() -> int:
    """Read the issues of open tasks that nobody has looked at for a while; returns how many tasks were closed."""
    closed, looks = 0, 0
    for item, notice in _open_tasks():
        tracker = _tracker(notice.through)
        if looks == LOOKS_IN_A_ROUND:
            break
        if tracker is None or not attempt_counter.is_first(f"issue:{notice.pk}", LOOKED_AT_EVERY):
            continue  # another worker has looked
        looks += 1
        closed += _looked_at(tracker, item, notice)
    return closed


def _looked_at(tracker: Tracking, item: Item, notice: Notice) -> bool:
    """Close a task where its issue is closed. What cannot be read is looked at again later."""
    try:
        access = credentials.access(notice.through)
        name = tracker.issue_at(access, notice.external_url)
        standing = tracker.standing(access, name) if name else None
    except (ProviderError, credentials.SealBroken, credentials.KeysMissing) as error:
        logger.info("The issue of a task could not be read: %s", error)
        return False
    return standing is not None and standing.closed and _close(item, notice, standing)


def _close(item: Item, notice: Notice, standing: Standing) -> bool:
    return checklists.close_as_told(
        item, result=DONE if standing.done else NOT_APPLICABLE, at=standing.closed_at, source=notice.through.name,
        status=standing.status, url=notice.external_url,
    )  # fmt: skip


def _open_tasks(connection: Connection | None = None) -> Iterator[tuple[Item, Notice]]:
    """Yield the open tasks that have an issue, through this connection where one is given, with how it was made."""
    items = Item.objects.filter(state=OPEN, checklist__title=LIST)
    if connection:
        items = items.filter(organisation_id=connection.organisation_id)
    open_items = {reason_of(item): item for item in items}
    sent = Notice.objects.filter(reason__in=open_items, state="delivered").exclude(external_url="")
    sent = sent.filter(connection=connection) if connection else sent.exclude(connection=None)
    for notice in sent.select_related("connection").order_by("created_at"):
        yield open_items[notice.reason], notice


def _tracker(connection: Connection) -> Tracking | None:
    try:
        provider = registry.provider(connection.provider)
    except registry.UnknownProvider:
        return None
    return provider if isinstance(provider, Tracking) else None
