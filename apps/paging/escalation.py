"""Sends a page to one escalation level after another. The caller holds the page's lock."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from uuid import UUID

from apps.accounts.models import Person
from apps.accounts.permissions import get_scope
from apps.core.clock import database_now
from apps.notifications.kinds import NotificationKind
from apps.notifications.outbox import RelatedObjects
from apps.notifications.personal_messages import RecipientChannels, notify_people, send_direct_messages
from apps.paging import events, external_pagers, failure_notices, messages, recipients
from apps.paging.models import Page, PageLevel
from apps.paging.state_text import describe_state
from apps.people.on_call import list_on_call
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.text import join_names

ACKNOWLEDGEMENT_TIMEOUT = timedelta(minutes=5)
REPEAT_INTERVAL = timedelta(minutes=15)
MAX_REPEATS = 3


def send_to_pagers(page: Page, pagers: Sequence[Connection]) -> None:
    """Hand the page to external pagers, which have their own escalation policies."""
    names = []
    state_text = describe_state(page.environment_id, database_now())
    for pager in pagers:
        is_queued = external_pagers.enqueue_trigger(
            pager,
            messages.format_body_with_link(page, state_text),
            deduplication_key=page.deduplication_key,
            kind=NotificationKind.ALERT if page.incident_id else NotificationKind.OTHER,
            scopes=[get_scope(page)],
            subject=messages.format_subject(page),
            incident=page.incident,
            page=page,
            page_level=PageLevel.PAGER,
            state_text=state_text,
        )
        if is_queued:
            names.append(pager.name)
    _record_recipients(page, PageLevel.PAGER, names)


def escalate(page: Page) -> None:
    """Page the next escalation level that has someone to page.

    The last level is the administrators. Reaching it records a warning, and from there the page repeats.
    """
    if page.level == PageLevel.ADMINISTRATORS:
        _repeat(page)
        return
    levels = list(PageLevel)
    later_levels = levels[levels.index(PageLevel(page.level)) + 1 :]
    for next_level in later_levels:
        people = _list_new_recipients(page, next_level)
        is_last_level = next_level == PageLevel.ADMINISTRATORS
        if people or is_last_level:
            break

    page.level = next_level
    page.escalates_at = database_now() + (REPEAT_INTERVAL if is_last_level else ACKNOWLEDGEMENT_TIMEOUT)
    page.save(update_fields=["level", "escalates_at"])
    if is_last_level:
        _record_warning(page)
    send_to_people(page, next_level, people)


def follow_schedule(page: Page) -> bool:
    """Page whoever has taken over a duty that the page has reached. Return False if its current duty is now vacant."""
    if page.escalates_at is None:  # it is at an external pager, or has used up its repeats
        return True
    shifts, paged_ids = list_on_call(page.organisation_id), _get_paged_ids(page)
    for level in recipients.ON_CALL_LEVELS:
        if any(shift.rotation.duty == level and shift.person.pk not in paged_ids for shift in shifts):
            send_to_people(page, level, _list_new_recipients(page, level))
        if level == page.level:
            return bool(_list_reachable(page, level))
    return True


def _repeat(page: Page) -> None:
    """Page everyone who is now on call, and the administrators, again."""
    page.repeat_count += 1
    is_last_repeat = page.repeat_count >= MAX_REPEATS
    page.escalates_at = None if is_last_repeat else database_now() + REPEAT_INTERVAL
    page.save(update_fields=["repeat_count", "escalates_at"])
    for level in (*recipients.ON_CALL_LEVELS, PageLevel.ADMINISTRATORS):
        send_to_people(page, level, _list_new_recipients(page, level))
    if is_last_repeat:
        record_event(
            events.PAGE_EXHAUSTED,
            page,
            by=SYSTEM,
            incident=page.incident,
            title=page.display_title,
            limit=MAX_REPEATS,
        )


def _list_reachable(page: Page, level: PageLevel) -> list[Person]:
    members = recipients.list_reachable(level, page.environment, page.sender)
    return [person for person in members if recipients.can_see_page(person, page)]


def _list_new_recipients(page: Page, level: PageLevel) -> list[Person]:
    """Return the level's members who can be paged, except those who already have the page or its latest repeat."""
    paged_ids = _get_paged_ids(page)
    return [person for person in _list_reachable(page, level) if person.pk not in paged_ids]


def _get_paged_ids(page: Page) -> set[UUID | None]:
    notifications = page.notifications.all()
    if page.repeat_count:
        notifications = notifications.filter(deduplication_key__startswith=_get_deduplication_key(page))
    return set(notifications.values_list("person", flat=True))


def _get_deduplication_key(page: Page) -> str:
    return f"page:{page.pk}:repeat-{page.repeat_count}" if page.repeat_count else f"page:{page.pk}"


def send_to_people(page: Page, level: PageLevel, people: Sequence[Person]) -> None:
    """Queue the page on all their personal channels, overriding quiet hours."""
    if not people:
        return
    channels = RecipientChannels(people, page.environment, page.organisation_id)
    person_ids = {person.pk for person in people}
    deduplication_key = _get_deduplication_key(page)
    explanation = _explain_routing(page, level)
    if page.repeat_count:
        explanation += f" This is repeat {page.repeat_count} of {MAX_REPEATS}."
    state_text = describe_state(page.environment_id, database_now())
    related: RelatedObjects = {"incident": page.incident, "page": page, "page_level": level, "state_text": state_text}
    adopted = failure_notices.adopt_notices(page, level, people, explanation)
    notify_people(
        channels,
        f"{messages.format_body(page, state_text)}\n{explanation}",
        deduplication_key=deduplication_key,
        scopes=[get_scope(page)],
        subject=messages.format_subject(page),
        link_url=page.subject_url,
        urgent_ids=person_ids,
        phone_alert_ids=person_ids,
        skip=adopted,
        **related,
    )
    text = f"{messages.format_body_with_link(page, state_text)}\n{explanation}"
    send_direct_messages(
        channels,
        lambda person: text,
        deduplication_key=deduplication_key,
        scopes=[get_scope(page)],
        skip=adopted,
        **related,
    )
    paged_ids = _get_paged_ids(page)
    _record_recipients(page, level, [person.name for person in people if person.pk in paged_ids])


def _explain_routing(page: Page, level: PageLevel) -> str:
    if page.target_role:
        return f"You are paged in your role as {page.target_role.name}."
    if page.target_person_id:
        return "Only you received this page."
    if level != PageLevel.ADMINISTRATORS:
        return f"You are the {level.label}."
    if page.sender_id:
        return "You are paged because no other on-call responder is available."
    return "You are paged as an administrator, because no on-call responder is available."


def _record_recipients(page: Page, level: PageLevel, names: Sequence[str]) -> None:
    if names and not page.is_direct:
        # At the last level, a manual page can go to responders who are not administrators.
        label = "fallback" if page.sender_id and level == PageLevel.ADMINISTRATORS else str(level.label)
        details = {"names": join_names(names, "and"), "level": label, "title": page.display_title}
        record_event(events.PAGE_ROUTED, page, details, by=SYSTEM, incident=page.incident)


def _record_warning(page: Page) -> None:
    if page.sender_id and not page.notifications.exists():  # no one on call was tried, as the sender knows
        return
    attempts = page.notifications.exclude(page_level="")
    if attempts.filter(state="delivered").exists():
        kind = events.PAGE_UNANSWERED
    elif attempts.exists() or any(
        recipients.list_members(level, page.environment) for level in recipients.ON_CALL_LEVELS
    ):
        kind = events.PAGE_UNDELIVERED
    else:
        kind = events.PAGE_UNASSIGNED
    record_event(kind, page, by=SYSTEM, incident=page.incident, title=page.display_title)
