"""Whose hosts are asked next. Each environment is taken by one worker, so that more workers ask no host more often."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any, TypeVar

from django.db import DatabaseError, transaction
from django.db.models import F, Prefetch, Q

from apps.deployments.models import Environment, Pin
from apps.deployments.production.host import HostSays, host_of
from apps.timeline.clock import database_now
from apps.timeline.database_errors import log_database_error

logger = logging.getLogger(__name__)

AT_ONCE = 16  # questions to hosts at the same time
MOST = 200  # environments of one round; the others follow in the next

T = TypeVar("T")


def take(clock: str, every: timedelta) -> list[Environment]:
    """Take environments whose time has come by the column `clock`, and move it on; null means as soon as possible."""
    open_pins = Prefetch("pins", Pin.objects.filter(lifted_at=None), "open_pins")
    places = Environment.objects.filter(pk__in=_claim(clock, every)).select_related("service")
    return list(places.prefetch_related("connections__connection", open_pins))


def ask_for(
    places: Sequence[Environment], ask: Callable[[Environment], HostSays | None]
) -> list[tuple[Environment, HostSays | None]]:
    """Return what the host says of each environment. Those that share a connection share one question."""
    sharing: dict[Any, Environment] = {}
    for place in places:
        sharing.setdefault(_connection_of(place), place)
    if not sharing:
        return []
    with ThreadPoolExecutor(min(AT_ONCE, len(sharing)), thread_name_prefix="hosts") as threads:
        said = dict(zip(sharing, threads.map(ask, sharing.values()), strict=True))
    return [(place, said[_connection_of(place)]) for place in places]


def keep_each(answers: Sequence[tuple[Environment, T]], keep: Callable[[Environment, T], Any]) -> None:
    """Keep one answer after the other; one that the database refuses holds up no other, and is asked for again."""
    for place, said in answers:
        try:
            keep(place, said)
        except DatabaseError as error:
            log_database_error(logger, error, f"Saving the host's state of {place}")


@transaction.atomic
def _claim(clock: str, every: timedelta) -> list[Any]:
    """Hold the rows for two statements only: rollbacks and approvals want them as well."""
    now = database_now()
    has_come = Q(**{clock: None}) | Q(**{f"{clock}__lte": now})
    due = Environment.objects.filter(has_come, connections__role="hosting").order_by(F(clock).asc(nulls_first=True))
    free = due.select_for_update(of=("self",), skip_locked=True, no_key=True)
    taken = list(free.values_list("pk", flat=True)[:MOST])
    Environment.objects.filter(pk__in=taken).update(**{clock: now + every})
    return taken


def _connection_of(environment: Environment) -> Any:
    connection = host_of(environment)
    return connection.pk if connection else None
