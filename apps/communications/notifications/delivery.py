"""Deliver what waits: claim one (a transaction) → send it (none) → settle (a transaction, only while the claim holds).

At least once: before a message that may have been sent is sent again, its marker is looked for; where that cannot be
read, the message waits a while first. A channel that is down delays nothing but its own messages.
"""

from __future__ import annotations

import logging
from datetime import timedelta
from uuid import uuid4

from django.db import transaction
from django.db.models import Exists, OuterRef, Q

from apps.accounts.models import Person
from apps.communications import events
from apps.communications.chat.accounts import told_to, way_in_words
from apps.communications.models import Notice, Shows, Way
from apps.communications.notifications import dispatcher
from apps.communications.notifications.send_methods import OVER, SendMethod, way_for
from apps.communications.outbox.formats import conversing
from apps.communications.outbox.outbox import HEAD
from apps.communications.subscribers import mailing
from apps.providers.connections import credentials
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from apps.timeline.event_kinds import Kind
from rollback_portal.sdk.contract import Outcome, OutcomeKind, Seen, Sending

logger = logging.getLogger(__name__)

LEASE = timedelta(seconds=30)  # longer than a call may take; how long a message waits whose process died with it
CALL_SECONDS = 10.0
BACK_OFF_SECONDS = (2, 5, 15, 60, 120, 300, 600, 900)
MOST_ATTEMPTS = 12
MOST_ATTEMPTS_OF_A_HEAD = 200  # it is tried again for each message that waits to stand under it
REFERENCES = ("ts", "incident", "id")
LONGEST_ADDRESS = 500
LOOKS = 6  # after so many tries a message is sent although nobody could see whether it is there already
# What was told about an incident arrives in the order it was told, also after an outage. The mails of one update to
# its subscribers do not wait for each other.
_EARLIER = Notice.objects.filter(
    organisation_id=OuterRef("organisation_id"), connection=OuterRef("connection"), incident=OuterRef("incident"),
    update__isnull=False, state__in=["waiting", "sending"], created_at__lt=OuterRef("created_at"),
).exclude(update=OuterRef("update"), subscribers__gt=0)  # fmt: skip
# The head of a thread comes before what stands in it.
_HEAD = Notice.objects.filter(
    organisation_id=OuterRef("organisation_id"), connection=OuterRef("connection"), incident=OuterRef("incident"),
    channel=OuterRef("channel"), living__shows=Shows.INCIDENT, state__in=["waiting", "sending"],
).exclude(pk=OuterRef("pk"))  # fmt: skip
_BEFORE_ITS_TURN = (Q(update__isnull=False) & Exists(_EARLIER)) | Exists(_HEAD)


def deliver_due() -> int:
    """Put missed messages into the outbox and send what is due; returns how many were delivered. Safe to do twice."""
    dispatcher.sweep()
    delivered = 0
    while notice := _claim():  # what was delivered lets those go that waited for their turn
        delivered += _settle(notice, _send(notice))
    return delivered


def take_back(connection: Connection, name: str, why: str) -> None:
    """Say of a message that was delivered to a service that it has not reached its person. `name` is the service's."""
    rows = Notice.objects.filter(connection=connection, external_reference=name)
    rows.update(state="given_up", last_error=why[:500])


def give_up(person: Person, why: str) -> None:
    """Deliver nothing more to somebody."""
    rows = Notice.objects.filter(person=person, state__in=["waiting", "sending"])
    rows.update(state="given_up", next_attempt_at=None, last_error=why)


def _claim() -> Notice | None:
    """Take one that is due, a crowd's mails last. A claim runs out, so what a process died with is taken again."""
    now = database_now()
    with transaction.atomic():
        rows = Notice.objects.select_for_update(skip_locked=True, of=("self",))
        due = rows.select_related("connection", "question", "device", "person__user", "person__organisation")
        due = due.filter(state__in=["waiting", "sending"], next_attempt_at__lte=now).exclude(_BEFORE_ITS_TURN)
        notice = due.order_by("subscribers", "next_attempt_at", "created_at").first()
        if notice is not None:
            notice.unsent = notice.unsent and notice.state == "waiting"  # who died while sending may have sent it
            notice.state = "sending"
            notice.attempts += 1
            notice.next_attempt_at = now + LEASE
            notice.save(update_fields=["state", "unsent", "attempts", "next_attempt_at"])
    return notice


def _hold(notice: Notice) -> bool:
    """Make the claim last again from now on; False when somebody else has taken the message over."""
    mine = Notice.objects.filter(pk=notice.pk, state="sending", attempts=notice.attempts)
    return bool(mine.update(next_attempt_at=database_now() + LEASE))


def _send(notice: Notice) -> Outcome:
    """Send once, or find that it was sent before. Never raises for what a provider or a key does.

    Looking through a long channel may take longer than the claim lasts, so it is asked for again before anything goes.
    """
    sending = Sending(
        str(notice.pk), str(uuid4()), str(notice.pk), notice.reason, CALL_SECONDS, permit=lambda: _hold(notice)
    )
    try:
        way = way_for(notice)
        if notice.attempts > 1 and way.look and not notice.unsent:
            seen = way.look(sending)
            if seen.seen is Seen.DESIRED:
                page = str(seen.readings.get("page") or "")
                return Outcome(OutcomeKind.SUCCEEDED, seen.summary, evidence=dict(seen.readings), external_url=page)
            if seen.seen is Seen.UNREADABLE:
                return _send_blindly(way, sending, notice, seen.summary)
        return way.send(sending)
    except (credentials.SealBroken, credentials.KeysMissing) as broken:
        return Outcome(OutcomeKind.NOT_SENT, str(broken))


def _send_blindly(way: SendMethod, sending: Sending, notice: Notice, why: str) -> Outcome:
    """Wait while it may be readable soon; then rather tell people twice than never, and say so before it is sent."""
    if notice.attempts <= LOOKS:
        return Outcome(OutcomeKind.AMBIGUOUS, why)
    with transaction.atomic():
        _tell(notice, events.SENT_BLINDLY, why)
    return way.send(sending)


@transaction.atomic
def _settle(notice: Notice, outcome: Outcome) -> bool:
    """Write what came of it. Who lost the claim meanwhile writes only that the message is there: that stays true."""
    rows = Notice.objects.select_for_update(of=("self",)).select_related("connection", "incident", "person", "device")
    held = rows.filter(pk=notice.pk, state__in=["waiting", "sending"]).first()
    mine = held is not None and held.state == "sending" and held.attempts == notice.attempts
    if held is None or not (mine or outcome.kind is OutcomeKind.SUCCEEDED):
        return False
    mailing.leave_out(held, outcome)
    nothing_left = outcome.kind in (OutcomeKind.NOT_SENT, OutcomeKind.RETRY_LATER)
    held.unsent = nothing_left and (notice.attempts == 1 or notice.unsent)
    held.last_error = "" if outcome.kind is OutcomeKind.SUCCEEDED else outcome.message[:500]
    if outcome.kind is OutcomeKind.SUCCEEDED:
        held.state, held.delivered_at, held.next_attempt_at = "delivered", database_now(), None
        held.external_reference, held.external_url = _reference(outcome), _page(outcome)
        _end(held, outcome, events.DELIVERED)
    elif _hopeless(held, outcome):
        held.state, held.next_attempt_at = "given_up", None
        _end(held, outcome, events.GIVEN_UP)
    else:
        held.state = "waiting"
        held.next_attempt_at = database_now() + timedelta(seconds=_wait(held, outcome))
        _spare_mail_server(held, outcome)
    held.save()
    return held.state == "delivered"


def _spare_mail_server(notice: Notice, outcome: Outcome) -> None:
    """Let the other mails wait as long: a server that does not answer would hold up every channel, once for each."""
    if notice.connection_id or notice.device_id or outcome.kind is not OutcomeKind.NOT_SENT:
        return
    mails = Notice.objects.filter(connection=None, way=Way.MAIL, state="waiting").exclude(pk=notice.pk)
    due = mails.filter(next_attempt_at__lt=notice.next_attempt_at).select_for_update(skip_locked=True)
    Notice.objects.filter(pk__in=list(due.values_list("pk", flat=True))).update(
        next_attempt_at=notice.next_attempt_at, last_error=notice.last_error
    )


def _end(notice: Notice, outcome: Outcome, what: Kind) -> None:
    """Tell how it ended. That a crowd was mailed was told at once for all of them; their addresses are told nowhere."""
    if not notice.subscribers or mailing.settle(notice, outcome):
        _tell(notice, what, notice.last_error)


def _reference(outcome: Outcome) -> str:
    """Return the provider's own name of the message, by which later ones follow it."""
    return next((str(outcome.evidence[name])[:200] for name in REFERENCES if outcome.evidence.get(name)), "")


def _page(outcome: Outcome) -> str:
    """Return the address where the provider shows it, if that can be followed."""
    address = outcome.external_url
    return address if address.startswith(("https://", "http://")) and len(address) <= LONGEST_ADDRESS else ""


def _hopeless(notice: Notice, outcome: Outcome) -> bool:
    refused = outcome.kind is OutcomeKind.REJECTED and not outcome.retryable
    most = MOST_ATTEMPTS_OF_A_HEAD if notice.reason.startswith(HEAD) else MOST_ATTEMPTS
    return refused or notice.attempts >= most


def _wait(notice: Notice, outcome: Outcome) -> float:
    usual = BACK_OFF_SECONDS[min(notice.attempts, len(BACK_OFF_SECONDS)) - 1]
    return max(usual, outcome.retry_after_seconds or 0)


def _tell(notice: Notice, what: Kind, why: str) -> None:
    if notice.connection is None:
        if what is events.DELIVERED or why == OVER:
            return  # who was told alone stands beside what they were asked
    elif notice.recipients and conversing(notice.connection):
        return  # a whisper is between the portal and one person, and may hold a key that is theirs alone
    record(
        what,
        notice,
        by=SYSTEM,
        incident=notice.incident_id,
        channel=_whom(notice),
        message=notice.text.split("\n")[0][:200],
        why=why,
        attempts=notice.attempts,
    )


def _whom(notice: Notice) -> str:
    """Return who was told and how: "Slack #incidents", or "Mia Castellano, by Resend,"."""
    way, told = way_in_words(notice), told_to(notice)
    return f"{told}, by {way}," if notice.person else " ".join(filter(None, (way, told)))
