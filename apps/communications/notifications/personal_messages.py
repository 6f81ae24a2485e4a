"""Tell people alone what is theirs to do, by every way they have: mail, their devices, their accounts in a chat."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import Any

from apps.accounts.models import Person
from apps.accounts.people.invitations import mail_is_set_up
from apps.communications.chat.accounts import known
from apps.communications.models import BY_TELEPHONE, Device, Way
from apps.communications.notifications.scoped_channels import connection_of, connections_of
from apps.communications.people.messages import put_for
from apps.incidents.models import Incident, Severity
from apps.providers.models import Connection
from rollback_portal.sdk.shared.phone_numbers import dialled

URGENT = (Severity.P0, Severity.P1)  # nobody is woken for less


def is_urgent(incident: Incident | None) -> bool:
    """Say whether an incident is bad enough to ring in quiet hours, and to page."""
    return incident is not None and incident.severity in URGENT


class Ways:
    """By which ways each of these people can be told about something. Read once for all of them."""

    def __init__(self, people: Iterable[Person], about: Any, organisation_id: Any) -> None:
        self.people = list(people)
        keys = [person.pk for person in self.people]
        self.mail: Connection | None = connection_of("mail", about, organisation_id) if keys else None
        self.by_portal = mail_is_set_up()
        self.telephone: Connection | None = connection_of("phone", about, organisation_id) if keys else None
        self.devices: dict[Any, list[Device]] = defaultdict(list)
        for device in Device.objects.filter(person__in=keys, ended_at=None) if keys else ():
            self.devices[device.person_id].append(device)
        chats = connections_of("chat", about, organisation_id) if keys else []
        wanted = [person.pk for person in self.people if Way.CHAT not in person.ways_off]
        self.chats = [(chat, known(chat, wanted)) for chat in chats]

    def of(self, person: Person) -> list[str]:
        """Return the ways to one person in words: "mail", "Chrome on Android", "Slack"."""
        found = ["mail"] if self.may_mail(person) else []
        found += [device.name for device in self.devices_of(person)]
        return found + [chat.name for chat, accounts in self.chats if person.pk in accounts]

    def may_mail(self, person: Person) -> bool:
        """Say whether a mail can leave for somebody who wants mails."""
        return bool(person.email and (self.mail or self.by_portal)) and Way.MAIL not in person.ways_off

    def by_telephone(self, person: Person) -> Sequence[Way]:
        """Return how somebody can be woken: by a text, by a call. It takes a number with its country."""
        if self.telephone is None or not dialled(person.phone):
            return []
        return [way for way in BY_TELEPHONE if way not in person.ways_off]

    def devices_of(self, person: Person) -> Sequence[Device]:
        """Return the devices of somebody who wants notifications."""
        return [] if Way.PHONE in person.ways_off else self.devices[person.pk]


def tell(
    ways: Ways, text: str, *, reason: str, subject: str, leads_to: str,
    rings: Collection[Any] = (), wakes: Collection[Any] = (), **about: Any,
) -> int:  # fmt: skip
    """Put a mail and a notification for each of the people into the outbox; returns how many are new.

    `rings` are the ids of those whose phones make a sound in their quiet hours as well, `wakes` of those who are texted
    and called too. Chats are told by `call`.
    """
    said: dict[str, Any] = {"reason": reason, "subject": subject, "leads_to": leads_to, **about}
    made = 0
    for person in ways.people:
        loud = person.pk in rings
        if ways.may_mail(person):
            made += put_for(person, text, way=Way.MAIL, rings=loud, connection=ways.mail, **said)
        for device in ways.devices_of(person):
            made += put_for(person, text, way=Way.PHONE, rings=loud, device=device, **said)
        for way in ways.by_telephone(person) if person.pk in wakes else ():
            number = dialled(person.phone)
            made += put_for(person, text, way=way, rings=True, connection=ways.telephone, number=number, **said)
    return made
