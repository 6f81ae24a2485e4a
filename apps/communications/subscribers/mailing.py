"""Mail an update to everybody who subscribed: a hundred in one message, each with a way out of their own.

Addresses live in subscriptions. A message holds those that it goes to only until it is settled.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet, Sum
from django.urls import reverse

from apps.accounts.visibility import sees
from apps.communications import events
from apps.communications.models import ChosenPart, Component, Heard, Link, Notice, StatusPage, Subscription, Update
from apps.communications.outbox.outbox import put
from apps.communications.status_page import shared_links
from apps.communications.subscribers import mail_texts, subscriptions
from apps.communications.subscribers.mail_texts import address_of
from apps.communications.updates.posting import HEARS
from apps.incidents.states import IncidentState
from apps.providers import registry
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from apps.timeline.models import Visibility
from rollback_portal.sdk.capabilities.inbound_events import Reporting
from rollback_portal.sdk.contract import Outcome, OutcomeKind

REASON = "subscribers:"  # how the reason of such a message begins
AT_ONCE = 100  # addresses in one message
UNREADABLE = (None, 400, 422)  # how a whole message is refused because of one address, by us or the mail service


@transaction.atomic
def mail_subscribers(update: Update) -> int:
    """Put an update into the outbox for everybody who subscribed to it; returns how many they are. Done once."""
    rows = Update.objects.select_for_update(of=("self",), skip_locked=True).filter(pk=update.pk, mailed_at=None)
    found = rows.select_related("incident__organisation").first()
    if found is None:
        return 0
    Update.objects.filter(pk=found.pk).update(mailed_at=database_now())
    mail = subscriptions.mail_of(found.incident.organisation)
    if mail is None:
        return 0
    readers = [one for one in _readers(found) if _still_sees(one, found)]
    by_page: dict[str, list[Subscription]] = defaultdict(list)
    for one in readers:
        by_page[_page(found, one)].append(one)
    for page, subscribed in by_page.items():
        subject, text = mail_texts.news(found, page)
        for begin in range(0, len(subscribed), AT_ONCE):
            those = subscribed[begin : begin + AT_ONCE]
            put(
                mail, text, reason=f"{REASON}{found.pk}:{those[0].pk}", incident=found.incident, update=found,
                subject=subject, recipients=[one.address for one in those], leaving=[address_of(one) for one in those],
                subscribers=len(those),
            )  # fmt: skip
    if readers:
        words = "1 subscriber" if len(readers) == 1 else f"{len(readers)} subscribers"
        told = [
            Heard(organisation_id=found.organisation_id, subscription=one, incident=found.incident) for one in readers
        ]
        Heard.objects.bulk_create(told, ignore_conflicts=True)
        record(events.MAILED, found, by=SYSTEM, incident=found.incident, readers=words)
    return len(readers)


def _readers(update: Update) -> QuerySet[Subscription]:
    """Return who hears these words, each address once: by a link, by the page that is open, or since they heard before.

    Whoever heard that something is wrong hears that it is over, whatever they chose or became of the page since.
    """
    near = [own for own, heard in HEARS.items() if update.audience in heard]
    living = shared_links.living(Link.objects.filter(incident=update.incident, audience__in=near))
    hearing = Q(incident=update.incident, link__in=living)
    if update.audience != Visibility.INTERNAL:
        hearing |= Q(incident=update.incident, person__isnull=False)
    if update.audience == Visibility.PUBLIC:
        hearing |= _of_the_page(update)
    if update.phase == IncidentState.RESOLVED:
        before = Exists(Heard.objects.filter(subscription=OuterRef("pk"), incident=update.incident))
        still = Q(link__revoked_at=None, link__audience__in=near)
        hearing |= before & (still | Q(link=None) if update.audience == Visibility.PUBLIC else still)
    rows = Subscription.objects.filter(organisation_id=update.organisation_id, paused_at=None)
    rows = rows.filter(hearing, confirmed_at__isnull=False).select_related("link", "person")
    return rows.order_by("address", F("incident").desc(nulls_last=True)).distinct("address")


def _of_the_page(update: Update) -> Q:
    """Choose the subscribers of the status page, if it is open and the incident stands on it."""
    place = Component.objects.filter(environment=update.incident.environment_id)
    if not StatusPage.objects.filter(organisation_id=update.organisation_id, open=True).exists() or not place.exists():
        return Q(pk__in=[])
    chosen = ChosenPart.objects.filter(subscription=OuterRef("pk"))
    all_or_this = ~Exists(chosen) | Exists(chosen.filter(component__in=place))
    return Q(link=None, person=None) & (Q(incident=update.incident) | Q(incident=None) & all_or_this)


def _still_sees(reader: Subscription, update: Update) -> bool:
    """Say whether somebody with an account may still read what they subscribed to."""
    return reader.person is None or (reader.person.active and sees(reader.person, update.incident))


def _page(update: Update, reader: Subscription) -> str:
    """Return where a reader sees how it stands; who came by a link that has ended sees nothing any more."""
    if reader.link:
        return "" if reader.link.over else shared_links.address_of(reader.link)
    if reader.person:
        return settings.BASE_URL + update.incident.status_url
    slug = update.incident.organisation.slug
    return f"{settings.BASE_URL}{reverse('communications:public', args=[slug])}#incident-{update.incident_id}"


def leave_out(notice: Notice, outcome: Outcome) -> None:
    """Leave out whom a server has taken the mail for already: only the others get it next time."""
    taken = set(outcome.evidence.get("taken") or ())
    if outcome.kind is OutcomeKind.SUCCEEDED or not taken:
        return
    left = [number for number, one in enumerate(notice.recipients) if one not in taken]
    notice.leaving = [notice.leaving[number] for number in left] if notice.leaving else []
    notice.recipients = [notice.recipients[number] for number in left]


def settle(notice: Notice, outcome: Outcome) -> bool:
    """Forget the addresses of a message that is settled; returns whether its end is worth telling.

    A message that was refused as a whole goes out again in two halves, so that one address silences nobody else. Of a
    whole crowd only the first failure is told.
    """
    worth = False
    if outcome.kind is OutcomeKind.REJECTED and outcome.status in UNREADABLE and notice.subscribers > 1:
        _halve(notice)
    elif outcome.kind is not OutcomeKind.SUCCEEDED and notice.update_id:
        others = Notice.objects.filter(update=notice.update_id, subscribers__gt=0, state="given_up")
        worth = not others.exclude(pk=notice.pk).exists()
    if notice.subscribers and (gone := outcome.evidence.get("gone")):
        subscriptions.pause(notice.organisation_id, gone, "The mail server says that there is no such address")
    for address in notice.recipients:
        notice.last_error = notice.last_error.replace(address, "an address")
    notice.recipients, notice.leaving = [], []
    return worth


def how_many(incident_id: UUID) -> dict[str, int]:
    """Return how many mails about an incident subscribers were sent, are on their way, and could not be sent."""
    rows = Notice.objects.filter(incident=incident_id, subscribers__gt=0).order_by("state").values_list("state")
    found = dict(rows.annotate(mails=Sum("subscribers")))
    under_way = found.pop("waiting", 0) + found.pop("sending", 0)
    return {**found, "on_its_way": under_way} if found or under_way else {}


def hear(sender: Any, *, connection: Connection, event: str, told: dict[str, Any], **more: Any) -> None:
    """Pause the addresses of which a mail service reports that they take no mails, or want none."""
    provider = registry.provider(connection.provider)
    if isinstance(provider, Reporting) and (gone := provider.undeliverable(event, told)):
        subscriptions.pause(connection.organisation_id, gone, f"{provider.name} reports: {event.rpartition('.')[2]}")


def _halve(notice: Notice) -> None:
    """Put both halves into the outbox in the place of a message, which counts nobody any more."""
    middle = len(notice.recipients) // 2
    for name, half in (("a", slice(None, middle)), ("b", slice(middle, None))):
        those = notice.recipients[half]
        put(
            notice.through, notice.text, reason=f"{notice.reason}{name}", incident=notice.incident,
            update=notice.update, subject=notice.subject, recipients=those, leaving=notice.leaving[half],
            subscribers=len(those),
        )  # fmt: skip
    notice.subscribers = 0
