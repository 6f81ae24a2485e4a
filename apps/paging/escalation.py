"""Sends a page to one escalation level after another. The caller holds the incident's lock."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta

from apps.accounts.models import Person
from apps.accounts.scopes import get_scope
from apps.approvals.rules.slots import join_names
from apps.core.clock import database_now
from apps.notifications.models import PersonalChannel
from apps.notifications.outbox import RelatedObjects, enqueue
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.paging import events, external_pagers, messages, recipients
from apps.paging.models import Page, PageLevel
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, record_event

ACKNOWLEDGEMENT_TIMEOUT = timedelta(minutes=5)


def send_to_pagers(page: Page, pagers: Sequence[Connection]) -> None:
    """Hand the page to external pagers, which have their own escalation policies."""
    for pager in pagers:
        external_pagers.enqueue_trigger(
            pager,
            messages.format_body_with_link(page),
            reason=page.deduplication_key,
            scopes=[get_scope(page)],
            subject=messages.format_subject(page),
            incident=page.incident,
            page=page,
            page_level=PageLevel.PAGER,
        )
    _record_recipients(page, [pager.name for pager in pagers])


def escalate(page: Page) -> None:
    """Page the next escalation level that has someone to page.

    The last level is the administrators. Reaching it records a warning and ends the escalation.
    """
    levels = list(PageLevel)
    later_levels = levels[levels.index(PageLevel(page.level)) + 1 :]
    for next_level in later_levels:
        people = _list_new_recipients(page, next_level)
        is_last_level = next_level == PageLevel.ADMINISTRATORS
        if people or is_last_level:
            break

    page.level = next_level
    if is_last_level:
        page.escalates_at = None
        _record_warning(page)
    else:
        page.escalates_at = database_now() + ACKNOWLEDGEMENT_TIMEOUT
    page.save(update_fields=["level", "escalates_at"])
    if people:
        _send_to_people(page, people)


def _list_new_recipients(page: Page, level: PageLevel) -> list[Person]:
    """Return the level's members who can be paged, except those who were paged at an earlier level."""
    paged_ids = set(page.notifications.values_list("person", flat=True))
    return [
        person
        for person in recipients.list_members(level, page.environment)
        if person.pk not in paged_ids
        and recipients.can_see_page(person, page)
        and recipients.has_channel(person, page.environment)
    ]


def _send_to_people(page: Page, people: Sequence[Person]) -> None:
    """Queue the page on all their personal channels, overriding quiet hours."""
    channels = RecipientChannels(people, page.environment, page.organisation_id)
    person_ids = {person.pk for person in people}
    deduplication_key = f"page:{page.pk}"
    related: RelatedObjects = {"incident": page.incident, "page": page, "page_level": page.level}
    if page.level == PageLevel.ADMINISTRATORS:
        explanation = "You are paged as an administrator, because no one on call has responded."
    else:
        explanation = f"You are the {page.get_level_display()}."
    notify_people(
        channels,
        f"{messages.format_body(page)}\n{explanation}",
        reason=deduplication_key,
        scopes=[get_scope(page)],
        subject=messages.format_subject(page),
        link_url=page.incident.get_absolute_url(),
        urgent_ids=person_ids,
        phone_alert_ids=person_ids,
        **related,
    )
    for chat, accounts in channels.chats:
        for person_id, account in accounts.items():
            enqueue(
                chat,
                f"{messages.format_body_with_link(page)}\n{explanation}",
                reason=f"{deduplication_key}:{person_id}",
                scopes=[get_scope(page)],
                channel=account,
                person_id=person_id,
                delivery_channel=PersonalChannel.CHAT,
                **related,
            )
    _record_recipients(page, [person.name for person in people])


def _record_recipients(page: Page, names: Sequence[str]) -> None:
    details = {"names": join_names(names, "and"), "level": page.get_level_display(), "title": page.title}
    record_event(events.PAGE_ROUTED, page, details, by=SYSTEM, incident=page.incident)


def _record_warning(page: Page) -> None:
    was_delivered = page.notifications.exclude(page_level="").filter(state="delivered").exists()
    kind = events.PAGE_UNANSWERED if was_delivered else events.PAGE_UNDELIVERED
    record_event(kind, page, by=SYSTEM, incident=page.incident, title=page.title)
