"""The outside probe: ask the public addresses from time to time and keep what came back, round by round.

Claim (a short transaction) → ask (no transaction) → store (a short transaction). A claim moves the environment's next
time forward, so that many workers make one round and share the work. Nobody waits for a slow address but its own round.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.db import connection, transaction

from apps.checks import events, http, readings, served_version
from apps.checks.models import Probe, ProbeRound
from apps.deployments.models import Environment
from apps.deployments.production.live_sync import believe_addresses
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now

EVERY_SECONDS, LEAST_SECONDS = 10.0, 2.0
# How often an environment is to be asked: SQL about the row `e`, for whatever somebody has written there.
WANTED = f"""least(3600, greatest({LEAST_SECONDS}, CASE WHEN jsonb_typeof(e.probe->'every_seconds') = 'number'
             THEN (e.probe->>'every_seconds')::float ELSE {EVERY_SECONDS} END))"""
TOGETHER_SECONDS = 0.5  # what ends within this time is written down together
MOST = 2 * http.AT_ONCE  # environments under way in one process; the others are left to other workers
STEADY = timedelta(seconds=60)  # errors count as risen or fallen when they are so over this long


@dataclass(frozen=True, eq=False)
class Round:
    """One round that is under way. `version` is the request that tells the version, where the environment says how.

    It is one of those of a visitor where they ask the same address.
    """

    environment: Environment
    at: datetime
    visits: Sequence[Future[http.Asked]]
    version: Future[http.Asked] | None

    @property
    def asked(self) -> list[Future[http.Asked]]:
        """Every request."""
        return [*self.visits, self.version] if self.version else list(self.visits)

    @property
    def is_over(self) -> bool:
        """Whether every address has answered or given up."""
        return all(one.done() for one in self.asked)


def probe_due() -> int:
    """Make a round for every environment whose time has come; return how many rounds were stored.

    Call it every other second from each worker, in a thread of its own: it returns when nothing is due any more.
    """
    under_way: list[Round] = []
    stored = 0
    with ThreadPoolExecutor(http.AT_ONCE, thread_name_prefix="probe") as threads:
        while True:
            if len(under_way) < MOST:
                now = database_now()
                under_way += [_begin(place, threads, now) for place in claim(now, MOST - len(under_way))]
            if not under_way:
                return stored
            wait([one for each in under_way for one in each.asked], TOGETHER_SECONDS)
            over = [each for each in under_way if each.is_over]
            under_way = [each for each in under_way if each not in over]
            stored += len(_store(over))


def probe(environment: Environment) -> ProbeRound | None:
    """Make one round now and return it; None when the environment has no public address."""
    if not environment.public_url:
        return None
    with ThreadPoolExecutor(http.AT_ONCE, thread_name_prefix="probe") as threads:
        begun = _begin(environment, threads, database_now())
    return _store([begun])[0]


def claim(now: datetime, most: int) -> list[Environment]:
    """Take environments that are due, the longest waiting first, so that no other process makes the same round.

    The next time follows from the last one, not from now: who comes a second late does not fall behind each time.
    """
    _register_new(now)
    with connection.cursor() as cursor:
        cursor.execute(
            f"""WITH due AS (
                  SELECT p.id, make_interval(secs => {WANTED}) AS wanted
                  FROM checks_probe p JOIN deployments_environment e ON e.id = p.environment_id
                  WHERE p.next_at <= %(now)s AND e.public_url <> ''
                  ORDER BY p.next_at LIMIT %(most)s FOR NO KEY UPDATE OF p SKIP LOCKED)
                UPDATE checks_probe SET next_at = greatest(next_at + due.wanted, %(now)s + due.wanted / 2)
                FROM due WHERE due.id = checks_probe.id RETURNING environment_id""",  # nosec B608 # only our own numbers are put in
            {"now": now, "most": most},
        )
        taken = [row[0] for row in cursor.fetchall()]
    rows = Environment.objects.filter(pk__in=taken).select_related("service", "live")
    return list(rows.prefetch_related("connections__connection")) if taken else []


def _register_new(now: datetime) -> None:
    new = Environment.objects.filter(probes=None).exclude(public_url="")
    Probe.objects.bulk_create(
        [Probe(organisation_id=place.organisation_id, environment=place, next_at=now) for place in new],
        ignore_conflicts=True,
    )


def _begin(environment: Environment, threads: Executor, now: datetime) -> Round:
    visited = http.addresses(environment)
    visits = [threads.submit(http.visit, url) for url in visited]
    version = None
    if environment.serving:
        url = http.address(environment, environment.serving)
        version = visits[visited.index(url)] if url in visited else threads.submit(http.visit, url)
    return Round(environment, now, visits, version)


def _store(rounds: Sequence[Round]) -> list[ProbeRound]:
    """Keep what came back, all of it with one statement, and tell where it changes something."""
    made = ProbeRound.objects.bulk_create([_as_row(each) for each in rounds])
    places = {each.environment.pk: each.environment for each in rounds}
    believe_addresses([(places[row.environment_id], row.version, row.at) for row in made if row.version])
    _tell_of_changes(places)
    return made


def _as_row(ended: Round) -> ProbeRound:
    asked = [one.result() for one in ended.visits]
    answers = [one for one in asked if one.was_looked_up]
    failed = [one for one in answers if one.failed]
    told = ended.version.result().answer if ended.version else None
    version = served_version.read(told, ended.environment.serving).version if told else None
    return ProbeRound(
        organisation_id=ended.environment.organisation_id,
        environment=ended.environment,
        at=ended.at,
        requests=len(answers),
        failures=len(failed),
        slowest_ms=max((round(one.answer.seconds * 1000) for one in answers if one.answer), default=None),
        version=version or "",
        detail=failed[0].words[:300] if failed else "" if answers else asked[0].words[:300],
    )


def _tell_of_changes(places: Mapping[Any, Environment]) -> None:
    """Look with two queries at what all of them measured lately, and at those alone that seem to have changed."""
    now = database_now()
    measured = readings.lately(places, now - STEADY)
    for pk, was_failing in Probe.objects.filter(environment__in=list(places)).values_list("environment", "failing"):
        if pk in measured and _fails(places[pk], *measured[pk], was_failing) != was_failing:
            _tell_of_a_change(places[pk], now)


def _fails(environment: Environment, percent: float, bad_rounds: int, was_failing: bool) -> bool:
    return percent > environment.error_limit_percent and bad_rounds >= (1 if was_failing else 2)


@transaction.atomic
def _tell_of_a_change(environment: Environment, now: datetime) -> None:
    """Record that errors rose above the limit or fell below it, once, when they have been so for a while."""
    clock = Probe.objects.select_for_update(no_key=True).filter(environment=environment).first()
    measured = readings.lately([environment.pk], now - STEADY).get(environment.pk)
    if clock is None or measured is None:
        return
    failing = _fails(environment, *measured, clock.failing)
    if failing == clock.failing:
        return
    clock.failing = failing
    clock.save(update_fields=["failing"])
    record(
        events.ERRORS_ROSE if failing else events.ERRORS_FELL,
        environment,
        by=SYSTEM,
        incident=_incident_of(environment),
        environment=str(environment),
        limit=f"{environment.error_limit_percent:g} %",
        percent=f"{measured[0]:.1f} %",
    )


def _incident_of(environment: Environment) -> Any:
    found = Incident.objects.active().filter(environment=environment).order_by("-started_at")
    return found.values_list("pk", flat=True).first()
