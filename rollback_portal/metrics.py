"""What Prometheus reads at `/metrics`: whether rollbacks, approvals, messages and probes get on, read from Postgres.

The numbers are of every organisation together, so they are for whoever runs the portal: with METRICS_TOKEN alone.
`pipelines/alerts.yml` has rules for them.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime

from django.conf import settings
from django.contrib.auth.decorators import login_not_required
from django.db import DatabaseError
from django.db.models import Count, Min, QuerySet
from django.db.models.functions import Coalesce
from django.http import Http404, HttpRequest, HttpResponse
from django.utils.crypto import constant_time_compare
from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder
from prometheus_client.metrics_core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from apps.approvals.models import Question
from apps.checks.models import Probe
from apps.checks.pace import paces
from apps.communications.models import Notice
from apps.rollbacks.engine.worker import workers_alive
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import ACTIVE, RollbackState
from apps.timeline.anchors import writer
from apps.timeline.audit import daily_check
from apps.timeline.clock import database_now
from apps.timeline.database_errors import log_database_error
from rollback_portal import disk
from rollback_portal.distribution import VERSION
from rollback_portal.health import broker

logger = logging.getLogger(__name__)


@login_not_required
def metrics(request: HttpRequest) -> HttpResponse:
    """Answer Prometheus in the format that it asks for. Without a METRICS_TOKEN there is no such page."""
    given = request.headers.get("Authorization", "").removeprefix("Bearer ").strip()
    if not settings.METRICS_TOKEN or not constant_time_compare(given, settings.METRICS_TOKEN):
        raise Http404
    encode, content_type = choose_encoder(request.headers.get("Accept", ""))
    registry = CollectorRegistry()
    registry.register(Portal())
    return HttpResponse(encode(registry), content_type=content_type)


class Portal(Collector):
    """Reads everything anew each time. While Postgres is away it says that, and only what it knows without it."""

    def collect(self) -> Iterator[Metric]:
        """Yield each metric; about ten queries, each over rows that are still open."""
        yield _labelled("portal_info", "The version that runs.", ["version"], {VERSION: 1})
        if (free := disk.free_bytes()) is not None:
            yield GaugeMetricFamily("portal_disk_free_bytes", "Room left in the data directory of this machine.", free)
        try:
            found = list(_read())
        except DatabaseError as error:
            log_database_error(logger, error, "Collecting metrics")
            yield GaugeMetricFamily("portal_database_up", "Whether Postgres answers.", 0)
            return
        yield GaugeMetricFamily("portal_database_up", "Whether Postgres answers.", 1)
        yield from found

    def describe(self) -> Iterator[Metric]:
        """Say nothing beforehand, so that registering it asks nothing."""
        return iter(())


def _read() -> Iterator[Metric]:
    now = database_now()
    yield GaugeMetricFamily("portal_workers", "Workers that are alive.", workers_alive())
    yield GaugeMetricFamily("portal_broker_up", "Whether the broker answers.", int(broker() == "up"))
    runs = Rollback.objects.filter(state__in=[*ACTIVE, RollbackState.AWAITING_APPROVAL])
    since = Coalesce("approved_at", "proposed_at")  # what people took to agree is no wait of an approved one
    yield from _waiting("portal_rollbacks", "Rollbacks that have not ended", runs, "state", since, now)
    asked = Question.objects.filter(state="open")
    yield from _waiting("portal_approval_requests", "Approval requests that are open", asked, "kind", "asked_at", now)
    notices = Notice.objects.filter(state__in=["waiting", "sending"], next_attempt_at__lte=now)
    yield from _waiting("portal_messages", "Messages that should have left", notices, "state", "next_attempt_at", now)
    probe = Probe.objects.filter(next_at__lt=now).aggregate(at=Min("next_at"))["at"]
    yield _seconds("portal_probe_late_seconds", "How late the outside probe is that waits longest.", probe, now)
    slow = [pace.measured / pace.wanted for pace in paces().values() if not pace.is_kept]
    yield GaugeMetricFamily("portal_probe_slow_environments", "Environments that are asked too seldom.", len(slow))
    worst = "How many times as long as is set passes between two rounds of the slowest of them; 1 while there is none."
    yield GaugeMetricFamily("portal_probe_slowdown", worst, max(slow, default=1.0))
    with suppress(OSError):  # `doctor` says so; what is not known is left out
        late = writer.waiting_since()
        yield _seconds("portal_record_unanchored_seconds", "Age of the oldest entry without an anchor.", late, now)
    if settings.LAST_BACKUP_FILE.exists():
        made = datetime.fromisoformat(settings.LAST_BACKUP_FILE.read_text().strip())
        yield _seconds("portal_backup_age_seconds", "Age of the newest backup that `backup` made.", made, now)
    if verdict := daily_check.newest():
        whole = int(not verdict.faults)
        yield GaugeMetricFamily("portal_record_whole", "Whether the record was whole when last verified.", whole)


def _waiting(
    name: str, about: str, rows: QuerySet, label: str, since: str | Coalesce, now: datetime  # type: ignore[type-arg]
) -> Iterator[Metric]:  # fmt: skip
    """Yield how many rows there are by `label`, and how old the oldest of each is."""
    found = list(rows.order_by().values_list(label).annotate(count=Count("pk"), oldest=Min(since)))
    yield _labelled(name, f"{about}.", [label], {value: count for value, count, _ in found})
    ages = {value: max(0.0, (now - oldest).total_seconds()) for value, _, oldest in found}
    yield _labelled(f"{name}_oldest_seconds", f"{about}: age of the oldest.", [label], ages)


def _labelled(name: str, about: str, labels: list[str], values: dict[str, float]) -> Metric:
    metric = GaugeMetricFamily(name, about, labels=labels)
    for value, number in values.items():
        metric.add_metric([value], number)
    return metric


def _seconds(name: str, about: str, since: datetime | None, now: datetime) -> Metric:
    return GaugeMetricFamily(name, about, max(0.0, (now - since).total_seconds()) if since else 0.0)
