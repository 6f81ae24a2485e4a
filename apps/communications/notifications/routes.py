"""Who hears what: an update goes along every route of its audience, each message once, in the order it was told."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django.conf import settings
from django.core.exceptions import ValidationError
from django.core.validators import validate_email
from django.db import IntegrityError, transaction
from django.db.models import Q
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.communications import events
from apps.communications.chat.role_mentions import called_in
from apps.communications.models import Moment, Notice, Route, Update
from apps.communications.notifications.scoped_channels import connection_of
from apps.communications.outbox.formats import sends_mails, way_of
from apps.communications.outbox.outbox import put
from apps.communications.permissions import may_tell
from apps.communications.time_words import clock
from apps.communications.updates.playbook_words import entries_opened
from apps.communications.updates.posting import HEARS, WHOM
from apps.deployments.models import Service
from apps.incidents.models import Client, Incident
from apps.incidents.plain_text import plain
from apps.incidents.states import IncidentState
from apps.providers import registry
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused, Unacceptable
from apps.timeline.models import Visibility

UNASSESSED = (IncidentState.INVESTIGATING,)


@transaction.atomic
def send_along(update: Update) -> int:
    """Put an update into the outbox for every route that hears it now; returns how many are new. Done once."""
    rows = Update.objects.select_for_update(of=("self",), skip_locked=True).filter(pk=update.pk, routed_at=None)
    found = rows.select_related("incident").first()
    if found is None:
        return 0
    made = sum(_put(route, found) for route in routes_for(found.incident, found.audience) if _now(route, found))
    Update.objects.filter(pk=found.pk).update(routed_at=database_now())
    return made + _put_into_channel(found) + _resolve_entries(found)


def send_by_hand(update: Update, route: Route, *, by: Any) -> int:
    """Tell those behind a route that would not have heard it. Raises Forbidden, or Unacceptable for the inside."""
    may_tell(by, update.incident).or_refuse()
    if route not in routes_for(update.incident, update.audience):
        raise Unacceptable(f"These words were not written for {route.name}. Nothing was sent.", field="route")
    return _put(route, update)


def routes_for(incident: Incident, audience: str) -> list[Route]:
    """Return the routes on which words to this audience can be heard, by name."""
    hearing = [own for own, heard in HEARS.items() if audience in heard]
    rows = Route.objects.filter(organisation_id=incident.organisation_id, audience__in=hearing, retired_at=None)
    rows = rows.filter(Q(service=None) | Q(service_id=incident.service_id)).select_related("connection")
    rows = rows.filter(Q(client=None) | Q(client__in=incident.affected.exclude(client=None).values("client")))
    return [route for route in rows if incident.externally_visible or not route.only_visible]


def _now(route: Route, update: Update) -> bool:
    """Whoever heard the first word hears the last one, whatever the route says."""
    if update.phase == IncidentState.RESOLVED:
        return (
            Notice.objects.filter(route=route, incident=update.incident_id).exists() or route.moment == Moment.AT_ONCE
        )
    if route.moment == Moment.ASSESSED:
        return update.phase not in UNASSESSED
    return route.moment == Moment.AT_ONCE


def catch_up(incident: Incident) -> int:
    """Tell the newest words to those whose time has come: the cause is known, or they were marked as affected.

    Returns how many messages are new.
    """
    newest = incident.updates.exclude(audience=Visibility.INTERNAL).order_by("-created_at").first()
    if newest is None:
        return 0
    assessed = incident.state not in UNASSESSED
    waiting = [
        one
        for one in routes_for(incident, newest.audience)
        if (one.moment == Moment.ASSESSED and assessed) or (one.moment == Moment.AT_ONCE and one.client_id)
    ]
    told = set(Notice.objects.filter(incident=incident, route__in=waiting).values_list("route_id", flat=True))
    return sum(_put(route, newest) for route in waiting if route.pk not in told)


def _put(route: Route, update: Update) -> int:
    incident = update.incident
    link = f"{settings.BASE_URL}{incident.status_url}" if route.audience == Visibility.INTERNAL else ""
    text = "\n".join(filter(None, (f"{update.phase_words}: {incident.title}", update.text, _promise(update), link)))
    return put(
        route.connection, text, reason=f"update:{update.pk}:{route.pk}", incident=incident, route=route, update=update,
        subject=f"{update.phase_words}: {incident.title}"[:200], recipients=route.recipients,
        mentions=called_in(route.connection, update.text) if update.audience == Visibility.INTERNAL else [],
    )  # fmt: skip


def _put_into_channel(update: Update) -> int:
    """Post words to the team in the channel that they name, unless a route has just brought them there."""
    chat = connection_of("chat", update.incident, update.organisation_id) if update.channel else None
    if chat is None or update.audience != Visibility.INTERNAL:
        return 0
    usual = str(chat.settings.get("channel") or "").lstrip("#") == update.channel.lstrip("#")
    if usual and Notice.objects.filter(update=update, connection=chat).exists():
        return 0
    elsewhere = {} if usual else {"channel": update.channel}
    return put(
        chat, update.text, reason=f"update:{update.pk}:channel", incident=update.incident, update=update,
        mentions=called_in(chat, update.text), **elsewhere,
    )  # fmt: skip


def _resolve_entries(update: Update) -> int:
    """Write the last word on each entry that a playbook has opened at a public status page."""
    if update.phase != IncidentState.RESOLVED or update.audience != Visibility.PUBLIC:
        return 0
    made = 0
    for entry in entries_opened(update.incident):
        there = Connection.objects.filter(pk=entry.connection_id, organisation_id=update.organisation_id).first()
        if there:
            made += put(
                there, update.text, reason=f"update:{update.pk}:{entry.reference}"[:120], incident=update.incident,
                update=update, subject=update.incident.title, channel=entry.reference,
            )  # fmt: skip
    return made


def _promise(update: Update) -> str:
    if update.next_update_at is None:
        return ""
    return f"Next update by {clock(update.incident.organisation, update.next_update_at)}."


MOST_RECIPIENTS = 100


@transaction.atomic
def make_route(
    organisation: Organisation, *, by: Any, name: str, audience: str, connection: Connection,
    recipients: Sequence[str] = (), moment: str = Moment.AT_ONCE, only_visible: bool = False,
    service: Service | None = None, client: Client | None = None,
) -> Route:  # fmt: skip
    """Let a group hear what is told to an audience. Raises Forbidden, Unacceptable, or Refused for a name in use."""
    may(by, ADMINISTER).or_refuse()
    if audience not in Visibility.values:
        raise Unacceptable("The audience is internal, stakeholder or public.", field="audience")
    if moment not in Moment.values:
        raise Unacceptable(f"The moment is one of {', '.join(Moment.values)}.", field="moment")
    provider = registry.provider(connection.provider)
    if way_of(provider) is None:
        raise Unacceptable(f"{provider.name} cannot receive notifications.", field="connection")
    addresses = _addresses(recipients)
    if sends_mails(provider.slug) != bool(addresses):
        words = "Say to which addresses the mails go." if not addresses else f"{provider.name} sends no mails."
        raise Unacceptable(words, field="recipients")
    try:
        with transaction.atomic():
            route = Route.objects.create(
                organisation=organisation, name=plain(name, "name", limit=120), audience=audience, moment=moment,
                connection=connection, recipients=addresses, only_visible=only_visible, service=service,
                client=client,
            )  # fmt: skip
    except IntegrityError:
        raise Refused(f"There is a route called “{name.strip()}” already. Nothing was made.") from None
    whom = WHOM[Visibility(audience)]
    record(events.ROUTE_MADE, route, by=by, name=route.name, whom=whom, connection=connection.name)
    return route


@transaction.atomic
def retire_route(route: Route, *, by: Any) -> Route:
    """Tell this group nothing more by itself; what waits in the outbox still goes. Twice changes nothing."""
    may(by, ADMINISTER).or_refuse()
    route = Route.objects.select_for_update().get(pk=route.pk)
    if route.retired_at is None:
        route.retired_at = timezone.now()
        route.save(update_fields=["retired_at"])
        record(events.ROUTE_RETIRED, route, by=by, name=route.name)
    return route


def _addresses(given: Sequence[str]) -> list[str]:
    found = list(dict.fromkeys(each.strip() for each in given if each.strip()))
    if len(found) > MOST_RECIPIENTS:
        raise Unacceptable(f"One route takes {MOST_RECIPIENTS} addresses. Make another one.", field="recipients")
    for address in found:
        try:
            validate_email(address)
        except ValidationError:
            raise Unacceptable(f"“{address[:80]}” is not a mail address.", field="recipients") from None
    return found
