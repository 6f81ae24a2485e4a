"""Mails for whoever asks for them: an address is asked first whether it wants any, and it can leave at any time."""

from __future__ import annotations

import hashlib
from collections.abc import Collection
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.core.exceptions import ValidationError
from django.core.validators import EmailValidator
from django.db import transaction
from django.db.models import Q, QuerySet
from django.utils import timezone

from apps.accounts import attempt_counter
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.rest_api import TooOften
from apps.communications import events
from apps.communications.models import ChosenPart, Component, Link, StatusPage, Subscription
from apps.communications.outbox.outbox import put
from apps.communications.subscribers import mail_texts
from apps.communications.subscribers.mail_texts import address_of, named
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable

WITHIN = timedelta(days=1)  # so long an address has to agree
AGAIN = timedelta(minutes=10)  # who asks once more within them has the mail already
WINDOW = timedelta(hours=1)
FROM_ONE_PLACE, OF_ONE_ADDRESS, OF_ALL = 20, 5, 500  # askings in a window; those of all count while nobody agreed
KEPT_AFTER = timedelta(days=30)  # what was about one incident ends so long after it
LONGEST_ADDRESS = 254


def mail_of(organisation: Organisation) -> Connection | None:
    """Return the connection by which subscribers are mailed, or None where nobody can subscribe."""
    page = StatusPage.objects.select_related("mail").filter(organisation=organisation).first()
    return page.mail if page else None


def count_from(place: str) -> None:
    """Count one more asking from a network address. Raises TooOften, before anything is kept."""
    key = f"subscribing:{hashlib.sha256(place.encode()).hexdigest()}"
    if attempt_counter.counted(key) >= FROM_ONE_PLACE:
        raise _too_often(f"{FROM_ONE_PLACE} addresses were entered from here within an hour.")
    attempt_counter.count(key, WINDOW)


@transaction.atomic
def ask(
    organisation: Organisation, address: str, *, parts: Collection[UUID] = (),
    incident: Incident | None = None, link: Link | None = None,
) -> Subscription:  # fmt: skip
    """Mail an address whether it wants to hear of this; until it agrees, nothing else is sent to it.

    What somebody has agreed to changes only by their own link, so whoever types a known address learns and changes
    nothing. Raises Unacceptable for what is no address, TooOften, or Refused where nobody can subscribe.
    """
    address, mail, now = _address(address), mail_of(organisation), timezone.now()
    if mail is None:
        raise Refused(f"{organisation.name} sends no mails from here. Nothing was kept.")
    mine = Subscription.objects.filter(organisation=organisation, address=address, incident=incident)
    if lately := mine.filter(asked_at__gt=now - AGAIN).first():
        return lately
    _slow_down(organisation, address)
    held, _ = Subscription.objects.select_for_update().update_or_create(
        organisation=organisation, address=address, incident=incident, defaults={"asked_at": now}
    )
    if held.confirmed_at is None:
        held.link = link
        held.save(update_fields=["link"])
        _choose(held, parts)
    subject, text = mail_texts.question(held)
    reason = f"subscription:{held.pk}:{now:%Y%m%d%H%M%S%f}"
    put(mail, text, reason=reason, subject=subject, recipients=[address], subscribers=1)
    return held


@transaction.atomic
def follow(incident: Incident, *, by: Person) -> Subscription:
    """Mail somebody with an account what stakeholders are told of an incident. Doing it twice changes nothing.

    Their address is known to be theirs, so it is not asked. Raises Refused where no mails are sent.
    """
    if mail_of(incident.organisation) is None:
        raise Refused(f"{incident.organisation.name} sends no mails from here. Nothing was kept.")
    now = timezone.now()
    held, _ = Subscription.objects.update_or_create(
        organisation_id=incident.organisation_id, address=_address(by.email), incident=incident,
        defaults={"person": by, "paused_at": None, "paused_because": ""},
        create_defaults={"person": by, "asked_at": now, "confirmed_at": now},
    )  # fmt: skip
    return held if held.confirmed_at else agree(held)


@transaction.atomic
def agree(subscription: Subscription, parts: Collection[UUID] = ()) -> Subscription:
    """Note that the address wants to hear, and of which parts. Also ends a pause; doing it twice changes nothing."""
    held = Subscription.objects.select_for_update(of=("self",)).get(pk=subscription.pk)
    held.confirmed_at = held.confirmed_at or timezone.now()
    held.paused_at, held.paused_because = None, ""
    held.save(update_fields=["confirmed_at", "paused_at", "paused_because"])
    _choose(held, parts)
    return held


def leave(word: str) -> None:
    """Forget the subscription that a link names. Doing it twice changes nothing; raises Missing for a broken link."""
    Subscription.objects.filter(pk=named(word)).delete()


@transaction.atomic
def erase(subscription: Subscription, *, by: Any) -> None:
    """Forget an address with everything it had subscribed to; the record says that, and not which. Raises Forbidden."""
    may(by, ADMINISTER).or_refuse()
    rows = Subscription.objects.filter(organisation_id=subscription.organisation_id, address=subscription.address)
    if rows.delete()[0]:
        record(events.ERASED, subscription, by=by)


def pause(organisation_id: UUID, addresses: Collection[str], because: str) -> int:
    """Send no more to addresses that take no mails, until they agree again. Returns how many were not paused yet."""
    rows = Subscription.objects.filter(organisation_id=organisation_id, paused_at=None)
    rows = rows.filter(address__in=[address.lower() for address in addresses])
    return rows.update(paused_at=timezone.now(), paused_because=because[:200])


def followed_by(person: Person, incident: Incident) -> str:
    """Return the page where somebody ends the mails that they get about an incident, or an empty text without any."""
    held = Subscription.objects.filter(person=person, incident=incident, paused_at=None).first()
    return address_of(held) if held else ""


def of_organisation(organisation: Organisation) -> QuerySet[Subscription]:
    """Return everybody who has asked, with what they chose."""
    rows = Subscription.objects.filter(organisation=organisation).select_related("incident")
    return rows.prefetch_related("parts__component")


def about(subscription: Subscription) -> str:
    """Return in words what somebody hears of."""
    if subscription.incident:
        return f"{subscription.incident.reference} {subscription.incident.title}"
    return ", ".join(one.component.name for one in subscription.parts.all()) or "everything"


def tidy() -> int:
    """Forget who never agreed, and who asked about one incident that has long been over. Returns how many."""
    now = timezone.now()
    silent = Q(confirmed_at=None, asked_at__lt=now - WITHIN)
    over = Q(incident__state=IncidentState.RESOLVED, incident__resolved_at__lt=now - KEPT_AFTER)
    return Subscription.objects.filter(silent | over).delete()[0]


def _address(given: str) -> str:
    address = given.strip().lower()
    try:
        EmailValidator(allowlist=())(address)
    except ValidationError:
        raise Unacceptable("This is not a whole mail address, such as name@example.com.", field="address") from None
    if len(address) > LONGEST_ADDRESS or not address.isascii():
        raise Unacceptable("Mails cannot be sent to this address. Enter another one.", field="address")
    return address


def _slow_down(organisation: Organisation, address: str) -> None:
    """Let nobody fill a stranger's mailbox, nor use up the mails that subscribers need."""
    lately = Subscription.objects.filter(organisation=organisation, asked_at__gt=timezone.now() - WINDOW)
    if lately.filter(address=address).count() >= OF_ONE_ADDRESS:
        raise _too_often("This address was entered several times within an hour. Look at the mails that it has.")
    if lately.filter(confirmed_at=None).count() >= OF_ALL:
        raise _too_often("Very many people are asking for mails at the moment.")


def _too_often(why: str) -> TooOften:
    return TooOften(f"{why} Nothing was sent. Try again in an hour.", retry_after=int(WINDOW.total_seconds()))


def _choose(held: Subscription, parts: Collection[UUID]) -> None:
    """Keep the chosen parts. All of them is the same as none: it holds for parts that are added later too."""
    known = set(Component.objects.filter(organisation_id=held.organisation_id).values_list("pk", flat=True))
    chosen = known & set(parts)
    if held.incident_id or chosen == known:
        chosen = set()
    held.parts.exclude(component__in=chosen).delete()
    rows = [ChosenPart(organisation_id=held.organisation_id, subscription=held, component_id=one) for one in chosen]
    ChosenPart.objects.bulk_create(rows, ignore_conflicts=True)
