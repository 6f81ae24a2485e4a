"""Link somebody's account in a chat to them: the chat hands out a ticket, the person confirms it while signed in.

What is pressed with that account then counts as theirs, until they end it, it runs out, or the chat's secret changes.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.conf import settings
from django.core import signing
from django.db import IntegrityError, transaction
from django.urls import reverse
from django.utils.crypto import salted_hmac

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.communications import events
from apps.communications.models import ChatAccount, Notice
from apps.communications.outbox.formats import conversing
from apps.communications.outbox.outbox import put
from apps.providers.connections import credentials
from apps.providers.connections.credentials import KeysMissing, SealBroken
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable
from rollback_portal.sdk.capabilities.chat import CallingByMail, Deed, Profile
from rollback_portal.sdk.contract import ProviderError

SALT = "communications.chat-account"
SIGNER = signing.TimestampSigner(salt=SALT, sep=".")
TICKET_LASTS = timedelta(minutes=15)
LINK_LASTS = timedelta(days=90)
OLD = "This link has expired or was changed on its way. Press the button in the chat again to get a new one."
TAKEN = "This account answers for somebody else here already. They can end that on their profile."
USED = "This link was used already. Press the button in the chat again to get a new one."


@dataclass(frozen=True)
class Ticket:
    """What a chat says of who pressed there: which account, through which connection. Works once."""

    connection: Connection
    team: str
    account: str
    name: str
    number: str


def signer_of(connection: Connection) -> str:
    """Return the fingerprint of the secret by which this chat is believed, or an empty text where there is none."""
    provider = conversing(connection)
    try:
        secret = provider.signs_by(credentials.access(connection)) if provider else ""
    except (SealBroken, KeysMissing):
        return ""
    return salted_hmac(SALT, f"{connection.provider}:{secret}", algorithm="sha256").hexdigest() if secret else ""


def address_for(connection: Connection, deed: Deed) -> str:
    """Return the address at which whoever did this can say who they are."""
    told = [str(connection.pk), deed.team, deed.user, deed.name, secrets.token_hex(16)]
    return settings.BASE_URL + reverse("communications:link_chat", args=[SIGNER.sign_object(told, compress=True)])


def read(word: str, organisation_id: UUID) -> Ticket:
    """Return the ticket that an address holds. Raises Unacceptable, saying what to do."""
    try:
        connection, team, account, name, number = SIGNER.unsign_object(word, max_age=TICKET_LASTS)
    except (signing.BadSignature, ValueError):
        raise Unacceptable(OLD, field="ticket") from None
    found = Connection.objects.filter(pk=connection, organisation_id=organisation_id).first()
    if found is None:
        elsewhere = (
            "This chat belongs to another organisation than the one you work in now. Change to it, then try again."
        )
        raise Unacceptable(elsewhere, field="ticket")
    return Ticket(found, team, account, name, number)


def profile_of(ticket: Ticket) -> Profile | None:
    """Return what the chat itself says of whose account it is, or None where it does not say. Asks the chat."""
    provider = conversing(ticket.connection)
    try:
        return provider.profile(credentials.access(ticket.connection), ticket.account) if provider else None
    except (ProviderError, SealBroken, KeysMissing):
        return None


@transaction.atomic
def link(ticket: Ticket, *, by: Person) -> ChatAccount:
    """Let an account in a chat answer for `by`. Raises Refused for a ticket that was used and an account of another."""
    now = database_now()
    held = ChatAccount.objects.filter(
        organisation_id=by.organisation_id, signer=signer_of(ticket.connection), account=ticket.account, ended_at=None
    )
    for taken in held.select_for_update():  # perhaps under another name of the same place
        if taken.person_id == by.pk or taken.expires_at <= now:
            taken.ended_at = now
            taken.save(update_fields=["ended_at"])
        elif taken.team != ticket.team:
            raise Refused(f"{TAKEN} Nothing was changed.")
    made = ChatAccount(
        organisation_id=by.organisation_id, person=by, signer=signer_of(ticket.connection), team=ticket.team,
        account=ticket.account, name=ticket.name or ticket.account, place=ticket.connection.name,
        ticket=ticket.number, expires_at=now + LINK_LASTS,
    )  # fmt: skip
    try:
        with transaction.atomic():
            made.save(force_insert=True)
    except IntegrityError as clash:
        used = "a_ticket_links_once" in str(clash)
        raise Refused(f"{USED if used else TAKEN} Nothing was changed.") from None
    record(events.CHAT_LINKED, made, by=by, account=made.name, place=made.place)
    text = f"What you press here counts as {by.name} in the Rollback Portal from now on."
    put(ticket.connection, f"{text} If that is not you, tell them.", reason=f"linked:{made.pk}", channel=made.account)
    return made


@transaction.atomic
def end(account: ChatAccount, *, by: Any) -> ChatAccount:
    """Let an account answer for nobody any more; its person's own deed, or an administrator's. Twice is once."""
    account = ChatAccount.objects.select_for_update(of=["self"]).get(pk=account.pk)
    if account.person_id != by.pk and not may(by, ADMINISTER):
        raise Forbidden("Only its person or an administrator can end this.")
    if account.ended_at is None:
        account.ended_at = database_now()
        account.save(update_fields=["ended_at"])
        record(events.CHAT_UNLINKED, account, by=by, account=account.name, place=account.place)
    return account


def whose(connection: Connection, deed: Deed) -> Person | None:
    """Return for whom the account answers that did this, or None where nobody has confirmed it."""
    found = living(connection).filter(team__in=(deed.team, *deed.teams), account=deed.user)
    newest = found.select_related("person__user").order_by("-linked_at").first()
    return newest.person if newest else None


def known(connection: Connection, people: Iterable[Any]) -> dict[Any, str]:
    """Return person id → account, for those of these people who can be called in this chat. One query."""
    wanted = list(people)
    if not wanted or conversing(connection) is None:
        return {}
    return dict(living(connection).filter(person__in=wanted, person__active=True).values_list("person_id", "account"))


def callable_as(connection: Connection, people: Iterable[Any]) -> dict[Any, str]:
    """Return person id → what calls them in this chat: an account, or a mail address where the chat knows people by it.

    Who can be called there cannot always be written to alone: that takes an account.
    """
    provider = conversing(connection)
    if not isinstance(provider, CallingByMail):
        return known(connection, people)
    rows = Person.objects.filter(pk__in=list(people), organisation_id=connection.organisation_id, active=True)
    return {one.pk: provider.account_of(one.name, one.email) for one in rows.select_related("user") if one.email}


def way_in_words(notice: Notice) -> str:
    """Return by what a message goes: the name of the connection or device, or the portal's own mail."""
    if notice.connection is not None:
        return notice.connection.name
    return notice.device.name if notice.device else "Mail"


def told_to(notice: Notice) -> str:
    """Return where a message goes: the name of the channel, or of the person whom it reaches directly."""
    if notice.person is not None:
        return notice.person.name
    if notice.connection is None:
        return ""
    if notice.channel in ("", notice.connection.settings.get("channel")):
        return notice.channel
    held = ChatAccount.objects.filter(organisation_id=notice.organisation_id, account=notice.channel)
    return held.order_by("-linked_at").values_list("person__name", flat=True).first() or notice.channel


def on_profile(person: Person) -> dict[str, Any]:
    """Return the accounts that answer for somebody now, for their profile."""
    mine = ChatAccount.objects.filter(person=person, ended_at=None, expires_at__gt=database_now())
    return {"accounts": list(mine)}


def living(connection: Connection) -> Any:
    """Return the accounts that answer for somebody in this chat now."""
    rows = ChatAccount.objects.filter(organisation_id=connection.organisation_id, signer=signer_of(connection))
    return rows.exclude(signer="").filter(ended_at=None, expires_at__gt=database_now())
