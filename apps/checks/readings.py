"""Numbers out of the outside probe: the series of the chart and the few figures beside it. Reads only."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple
from uuid import UUID

from django.db import connection
from django.db.models import Count, Q, Sum
from django.utils import timezone

from apps.checks.models import ProbeRound
from apps.deployments.models import Environment
from apps.incidents.health import Measurement
from apps.incidents.page.chart import Point, Readings

POINTS = 240  # at most so many points in a chart
ROUND = timedelta(seconds=10)  # the usual probe
NOW = timedelta(seconds=60)  # "now" is the newest round, and where that is small others of the last minute
LOOKED_AT = 6  # rounds of the last minute, by the usual probe
LAST = timedelta(seconds=9)  # the newest round alone
ENOUGH = 20  # requests that tell a share of failures; fewer are said as "1 of 6"
SILENCE = timedelta(seconds=60)  # without a round for so long the line of the chart breaks off
FRESH = timedelta(seconds=90)  # an older newest round is not "now" any more, unless the probe asks more seldom
BEFORE = timedelta(hours=1)  # "before the release" is the hour before it went live


def error_series(environment: Environment, since: datetime, until: datetime | None = None) -> list[Point]:
    """Return (moment, failed percent) from `since` on, oldest first, thinned to what a chart can show.

    Where nothing was measured for a while, a point without a value keeps the line from pretending.
    """
    until = until or timezone.now()
    bucket = max(ROUND.total_seconds(), (until - since).total_seconds() / POINTS)
    with connection.cursor() as cursor:
        cursor.execute(
            """SELECT max(at), 100.0 * sum(failures) / nullif(sum(requests), 0) FROM checks_proberound
               WHERE environment_id = %s AND at >= %s AND at <= %s
               GROUP BY date_bin(make_interval(secs => %s), at, %s) ORDER BY 1""",
            [environment.pk, since, until, bucket, since],
        )
        found = [(at, float(percent)) for at, percent in cursor.fetchall() if percent is not None]
    return list(_with_gaps(found, max(SILENCE, timedelta(seconds=4 * bucket))))


def lately(environments: Iterable[Any], since: datetime) -> dict[Any, tuple[float, int]]:
    """Return by environment which share of the requests since then failed (0 to 100) and in how many rounds.

    Where none was made, it is missing.
    """
    rounds = ProbeRound.objects.filter(environment__in=list(environments), at__gte=since).values("environment")
    totals = rounds.annotate(
        failed=Sum("failures"), made=Sum("requests"), bad=Count("pk", filter=Q(failures__gt=0))
    ).order_by()
    return {one["environment"]: (100.0 * one["failed"] / one["made"], one["bad"]) for one in totals if one["made"]}


class Share(NamedTuple):
    """How many requests were made of late and how many failed; `at` is the newest round."""

    made: int
    failed: int
    at: datetime

    @property
    def percent(self) -> float:
        """Failed requests, 0 to 100."""
        return 100.0 * self.failed / self.made


def measurements(environments: Collection[Environment], now: datetime) -> Iterator[tuple[UUID, Measurement]]:
    """Hold the newest rounds of each environment against its limit. One query."""
    with connection.cursor() as cursor:
        cursor.execute(
            """SELECT e.id, r.at, r.requests, r.failures FROM deployments_environment e CROSS JOIN LATERAL
                 (SELECT at, requests, failures FROM checks_proberound
                  WHERE environment_id = e.id ORDER BY at DESC LIMIT %s) r
               WHERE e.id = ANY(%s) ORDER BY r.at DESC""",
            [LOOKED_AT, [one.pk for one in environments]],
        )
        found = defaultdict(list)
        for pk, *one in cursor.fetchall():
            found[pk].append(Share(one[1], one[2], one[0]))
    for environment in environments:
        if share := _newest(found[environment.pk], environment.live_since):
            limit = environment.error_limit_percent
            text = f"{in_words(share)} (limit {limit:g} %)"
            yield environment.pk, Measurement(share.percent, limit, text, share.at, _is_old(environment, share.at, now))


def in_words(share: Share) -> str:
    """Say a share of failed requests; where few were made, by their numbers."""
    if share.made < ENOUGH:
        return f"{share.failed} of {share.made} requests failed"
    return f"{share.percent:.3g} % of requests fail"


def _newest(rounds: Sequence[Share], live_since: datetime | None) -> Share | None:
    """Add up the newest rounds until they tell a share; none of them is much older than the newest.

    What another release answered tells nothing of the one that is live, as soon as that was asked itself.
    """
    rounds = [one for one in rounds if live_since and one.at >= live_since] or rounds
    made = failed = 0
    for one in rounds:
        if made >= ENOUGH or rounds[0].at - one.at >= NOW:
            break
        made, failed = made + one.made, failed + one.failed
    return Share(made, failed, rounds[0].at) if made else None


def _is_old(environment: Environment, at: datetime, now: datetime) -> bool:
    """Say whether a round cannot tell how it is now: the next ones should have come since, or its clock was ahead."""
    every = (environment.probe or {}).get("every_seconds")
    seldom = timedelta(seconds=2.5 * min(every, 3600)) if isinstance(every, int | float) else FRESH
    return now - at > max(FRESH, seldom) or at > max(now, timezone.now()) + FRESH


def readings(environment: Environment, before: datetime | None = None, now: datetime | None = None) -> Readings:
    """Return the figures beside the chart. `before` is when the suspect release went live. Two queries."""
    now = now or timezone.now()
    rounds = list(ProbeRound.objects.filter(environment=environment).order_by("-at")[:LOOKED_AT])
    if not rounds:
        return Readings(None, None, None, None, "", None, stale=True)
    newest = rounds[0]
    share = _newest([Share(one.requests, one.failures, one.at) for one in rounds], environment.live_since)
    with connection.cursor() as cursor:
        cursor.execute(
            """SELECT max(slowest_ms) FILTER (WHERE at > %(recent)s),
                      percentile_cont(0.5) WITHIN GROUP (ORDER BY 100.0 * failures / nullif(requests, 0))
                        FILTER (WHERE at < %(before)s),
                      percentile_cont(0.5) WITHIN GROUP (ORDER BY slowest_ms) FILTER (WHERE at < %(before)s)
               FROM checks_proberound WHERE environment_id = %(environment)s
                 AND (at > %(recent)s OR (at >= %(from)s AND at < %(before)s))""",
            {
                "environment": environment.pk,
                "recent": newest.at - LAST,
                "before": before or newest.at - LAST,
                "from": (before or newest.at - LAST) - BEFORE,
            },
        )
        slowest, before_percent, before_slowest = cursor.fetchone()
    return Readings(
        share.percent if share else None,
        before_percent,
        slowest,
        None if before_slowest is None else round(before_slowest),
        newest.version,
        newest.at,
        stale=_is_old(environment, newest.at, now),
        detail=newest.detail,
    )


def _with_gaps(points: list[tuple[datetime, float]], longest: timedelta) -> Iterator[Point]:
    before: datetime | None = None
    for at, percent in points:
        if before and at - before > longest:
            yield before + longest, None
        yield at, percent
        before = at
