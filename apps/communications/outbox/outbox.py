"""Put a message where it waits for its channel: a row per message and reason, delivered by `delivering`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from django.db import transaction

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.communications import events
from apps.communications.models import LivingNotice, Loudness, Notice, Shows
from apps.communications.outbox.formats import conversing
from apps.deployments.validation import HIDING
from apps.incidents.models import Incident
from apps.incidents.terms import severity_named
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from rollback_portal.sdk.capabilities.chat import EVERYBODY, PRESENT

HEAD = "incident:"  # how the reason of a thread's head begins
CORRECTED = "corrected:"  # and that of a word on a page that is already there


# Characters that turn text around or hide in it: our pages show them, a mailbox or a chat would obey them.
UNSEEN = {ord(one): "\n" if one in "\u2028\u2029" else None for one in HIDING}


def put(connection: Connection, text: str, *, reason: str, subject: str = "", shows: str = "", **about: Any) -> int:
    """Put a message into the outbox, once per reason and connection. Returns 1 when it is new.

    `about`: the incident, question, route or update it belongs to; for mails whom they go to; for chats a channel of
    its own, who alone sees it (`recipients`) and whom it calls (`mentions`). What `shows` something is changed in place
    for as long as that changes, where the channel can do so. Where people talk, an incident has one thread. The subject
    becomes one line: another one would be another header.
    """
    incident, alone = about.get("incident"), "channel" in about
    if Notice.objects.filter(organisation_id=connection.organisation_id, reason=reason, connection=connection).exists():
        return 0
    with transaction.atomic():
        if incident is not None and not alone and shows != Shows.INCIDENT and conversing(connection):
            begin_thread(connection, incident)
        notice, made = Notice.objects.get_or_create(
            organisation_id=connection.organisation_id,
            reason=reason,
            connection=connection,
            defaults={
                "channel": str(connection.settings.get("channel") or "")[:120],
                **about,
                "text": text.translate(UNSEEN),
                "subject": " ".join(subject.translate(UNSEEN).split())[:200],
                "next_attempt_at": database_now(),
            },
        )
        if made and shows and conversing(connection):
            LivingNotice.objects.create(
                organisation_id=connection.organisation_id, notice=notice, shows=shows, look_at=database_now()
            )
    return int(made)


def begin_thread(connection: Connection, incident: Incident) -> int:
    """Put the head of the incident's thread into the outbox, once. Returns 1 when it is new.

    A head that has been waiting since the channel went away is tried again now: something has to follow it.
    """
    reason = f"{HEAD}{incident.pk}"
    text = f"{incident.reference} {incident.severity} {incident.title}"
    calls = list(called_at(incident.severity, incident.organisation_id))
    made = put(connection, text, reason=reason, shows=Shows.INCIDENT, incident=incident, mentions=calls)
    if not made:
        late = Notice.objects.filter(connection=connection, reason=reason, state="waiting")
        late.update(next_attempt_at=database_now())
    return made


@transaction.atomic
def change_loudness(
    organisation: Organisation, *, by: Any, everybody: Iterable[str], present: Iterable[str]
) -> Loudness:
    """Say when all in a channel are called, and when only those who are there. Raises Forbidden or Unacceptable."""
    may(by, ADMINISTER).or_refuse()
    given = {
        name: sorted({severity_named(organisation.pk, one) for one in severities})
        for name, severities in (("everybody", everybody), ("present", present))
    }
    kept, _ = Loudness.objects.update_or_create(organisation=organisation, defaults=given)
    record(events.LOUDNESS_CHANGED, kept, by=by, everybody=_words(kept.everybody), present=_words(kept.present))
    return kept


def loudness_of(organisation_id: Any) -> Loudness:
    """Return what was said, or that nobody is called."""
    return Loudness.objects.filter(organisation_id=organisation_id).first() or Loudness(organisation_id=organisation_id)


def called_at(severity: str, organisation_id: Any) -> tuple[str, ...]:
    """Return which part of a channel is called at this severity: everybody, those present, or nobody."""
    said = loudness_of(organisation_id)
    if severity in said.everybody:
        return (EVERYBODY,)
    return (PRESENT,) if severity in said.present else ()


def _words(severities: Sequence[str]) -> str:
    return ", ".join(severities) or "none"
