"""Messages to one person, and what became of them: taken, shown on their device, opened by them."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.conf import settings
from django.core.signing import BadSignature, Signer
from django.db import transaction
from django.urls import reverse

from apps.accounts.models import Person
from apps.communications.models import Device, Notice, Way
from apps.communications.outbox.outbox import UNSEEN, put
from apps.providers.models import Connection
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Missing
from apps.timeline.ids import new_id

RECEIPTS = Signer(salt="communications.receipt", sep=".")


def put_for(
    person: Person, text: str, *, reason: str, subject: str, leads_to: str, way: Way, rings: bool = False,
    device: Device | None = None, connection: Connection | None = None, number: str = "", **about: Any,
) -> int:  # fmt: skip
    """Put a message to one person into the outbox, once per reason and way; returns 1 when it is new.

    Its link goes through the portal, which so learns that they have opened it. Without a `connection` it goes by the
    portal's own mail, or to a `device`; texts and calls go to a `number`.
    """
    key = new_id()
    said: dict[str, Any] = {
        "id": key,
        "person": person,
        "way": way,
        "rings": rings,
        "leads_to": leads_to[:300],
        **about,
    }
    if way is not Way.PHONE:
        text = f"{text}\n\n{settings.BASE_URL}{reverse('communications:message', args=[key])}"
    if connection is not None:
        said["recipients"] = [number or person.email]
        once = f"{reason}:{person.pk}" + (f":{way}" if number else "")
        return put(connection, text, reason=once, subject=subject, **said)
    with transaction.atomic():
        _, made = Notice.objects.get_or_create(
            organisation_id=person.organisation_id, reason=reason, person=person, way=way, device=device,
            connection=None,
            defaults={
                **said, "text": text.translate(UNSEEN), "subject": " ".join(subject.translate(UNSEEN).split())[:200],
                "next_attempt_at": database_now(),
            },
        )  # fmt: skip
    return int(made)


def address_of(notice: Notice) -> str:
    """Return the whole address by which its person opens what a message is about."""
    return settings.BASE_URL + reverse("communications:message", args=[notice.pk])


def receipt_of(notice: Notice) -> str:
    """Return the path at which a device says that it has shown a message."""
    return reverse("communications:create_receipt", args=[RECEIPTS.sign(notice.pk.hex)])


def opened(notice: Notice, *, by: Person) -> str:
    """Keep that its person has opened it, the first time; returns where it leads, for whoever came by its link."""
    if notice.person_id == by.pk:
        Notice.objects.filter(pk=notice.pk, opened_at=None).update(opened_at=database_now())
    return notice.leads_to or "/"


def shown(word: str) -> None:
    """Keep that a device has shown a message. Raises Missing for a word that is not ours."""
    try:
        key = UUID(RECEIPTS.unsign(word))
    except (BadSignature, ValueError):
        raise Missing("There is no such message.") from None
    Notice.objects.filter(pk=key, shown_at=None).update(shown_at=database_now())
