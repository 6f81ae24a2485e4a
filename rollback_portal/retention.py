"""Throws away what has served its time. The record stays, and with it plans, votes, attempts and what people wrote.

`KEEP_DAYS` changes how long: `log-lines=90,request-answers=2`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from allauth.usersessions.models import UserSession
from django.conf import settings
from django.contrib.sessions.models import Session
from django.core.exceptions import ImproperlyConfigured
from django.db import connection
from django.db.models import QuerySet

from apps.accounts.models import IdempotentAnswer
from apps.providers.models import Delivery, Receipt
from apps.rollbacks.models import LogLine, RowCount
from apps.timeline.clock import database_now

AT_ONCE = 5_000  # rows of one statement, so that nobody waits for it
FOR_EVER = 36_500  # days; no calendar goes back as far as some people write for “never”
# There are millions of them, and their index begins with the environment.
OLD_ROUNDS = """
    DELETE FROM checks_proberound WHERE id IN (
        SELECT old.id FROM deployments_environment AS place CROSS JOIN LATERAL (
            SELECT id FROM checks_proberound WHERE environment_id = place.id AND at < %(before)s LIMIT %(most)s) AS old
        LIMIT %(most)s)
"""


@dataclass(frozen=True)
class Passing:
    """Something that is thrown away after some days. `throw` takes at most `AT_ONCE` rows and says how many it took.

    With fewer than the `least` days the portal would lose what it works with.
    """

    days: int
    throw: Callable[[datetime], int]
    least: int = 0


def throw_away() -> int:
    """Throw away everything whose time is up. Returns how many rows that were. Safe to repeat, and beside another."""
    kept, gone = days_kept(), 0
    now = database_now()  # a machine whose clock has jumped must not throw away what all others keep
    for name, passing in PASSING.items():
        before = now - timedelta(days=kept[name])
        while taken := passing.throw(before):
            gone += taken
    return gone


def days_kept() -> Mapping[str, int]:
    """Return for how many days each is kept, as this installation has it. Raises ImproperlyConfigured."""
    given: dict[str, int] = {}
    for said in settings.KEEP_DAYS:
        name, _, days = said.partition("=")
        if name.strip() not in PASSING or not days.strip().isdecimal():
            known = ", ".join(PASSING)
            raise ImproperlyConfigured(f"KEEP_DAYS: “{said}” is not understood. Write name=days; names are {known}.")
        if int(days) < (least := PASSING[name.strip()].least):
            raise ImproperlyConfigured(f"KEEP_DAYS: “{said}” is too short. The least is {least}.")
        given[name.strip()] = min(int(days), FOR_EVER)
    return {name: given.get(name, passing.days) for name, passing in PASSING.items()}


def _sessions(before: datetime) -> int:
    ended = _delete(Session.objects.filter(expire_date__lt=before))
    alive = Session.objects.values("session_key")
    return ended + _delete(UserSession.objects.filter(created_at__lt=before).exclude(session_key__in=alive))


def _tries(before: datetime) -> int:
    """Tries of passwords, codes and tokens are counted in Django's cache table, which forgets only what is read."""
    with connection.cursor() as cursor:
        cursor.execute(
            "DELETE FROM django_cache WHERE cache_key IN "
            "(SELECT cache_key FROM django_cache WHERE expires < %s LIMIT %s)",
            [before, AT_ONCE],
        )
        return int(cursor.rowcount)


def _delivered_bytes(before: datetime) -> int:
    return _delete(Receipt.objects.filter(kept_at__lt=before))


def _deliveries(before: datetime) -> int:
    return _delete(Delivery.objects.filter(taken_at__lt=before))


def _probe_rounds(before: datetime) -> int:
    with connection.cursor() as cursor:
        cursor.execute(OLD_ROUNDS, {"before": before, "most": AT_ONCE})
        return int(cursor.rowcount)


def _row_counts(before: datetime) -> int:
    return _delete(RowCount.objects.filter(counted_at__lt=before))


def _log_lines(before: datetime) -> int:
    return _delete(LogLine.objects.filter(rollback__finished_at__lt=before))


def _answers(before: datetime) -> int:
    return _delete(IdempotentAnswer.objects.filter(created_at__lt=before))


def _delete(rows: QuerySet) -> int:  # type: ignore[type-arg]
    return rows.model._base_manager.filter(pk__in=list(rows.values_list("pk", flat=True)[:AT_ONCE])).delete()[0]


PASSING: Mapping[str, Passing] = {
    "sessions": Passing(0, _sessions),  # after their end
    "counted-tries": Passing(0, _tries),  # after their end
    "request-answers": Passing(7, _answers),  # what a repeated Idempotency-Key gets
    "delivered-bytes": Passing(30, _delivered_bytes),  # bodies of webhooks
    "deliveries": Passing(400, _deliveries, least=7),  # that a webhook was taken; its sender may repeat it for days
    "probe-rounds": Passing(8, _probe_rounds, least=1),  # “before the release” is a median of at most a week
    "row-counts": Passing(30, _row_counts, least=1),  # what a database held before a release
    "log-lines": Passing(400, _log_lines),  # what a rollback sent and got, after its end
}
