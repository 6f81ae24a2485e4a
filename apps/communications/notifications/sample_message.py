"""A message to oneself by every way, so that nobody learns at 3 a.m. that one of them leads nowhere."""

from __future__ import annotations

from django.db import transaction

from apps.accounts.models import Person
from apps.approvals.rules.seats import listed
from apps.communications.models import Way
from apps.communications.notifications.personal_messages import Ways, tell
from apps.communications.outbox.outbox import put
from apps.timeline.ids import new_id

SUBJECT = "A trial: this is how you are told"
TEXT = "You have asked for it yourself in the Rollback Portal. Nothing is wrong."


@transaction.atomic
def send_trial(person: Person) -> str:
    """Put a trial into the outbox for each way there is to somebody; returns the ways in words, or an empty text.

    It makes a sound in quiet hours too: whoever presses the button wants to hear it.
    """
    ways, reason = Ways([person], None, person.organisation_id), f"trial:{new_id()}"
    tell(
        ways,
        TEXT,
        reason=reason,
        subject=SUBJECT,
        leads_to="/profile/notifications/",
        rings={person.pk},
        wakes={person.pk},
    )
    for chat, accounts in ways.chats:
        if account := accounts.get(person.pk):
            put(chat, f"{SUBJECT}. {TEXT}", reason=reason, channel=account, person=person, way=Way.CHAT)
    return listed([*ways.of(person), *(str(way.label) for way in ways.by_telephone(person))], "and")
