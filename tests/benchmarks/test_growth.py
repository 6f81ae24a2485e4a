"""Cost of timeline pages and stream catch-up as the audit log grows.

`EVENTS=20000 pytest tests/benchmarks -s` prints the ratios. Only query and row counts are asserted, never timings.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from statistics import median
from typing import Any

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.incidents import lifecycle
from apps.incidents.timeline import streams
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.models import Event
from tests.deployments.factories import EnvironmentFactory

SMALL, LARGE = 200, int(os.environ.get("EVENTS", "3000"))
ROUNDS = 5


@pytest.fixture
def incident(transactional_db: None) -> Any:
    """An incident with nothing but its declaration."""
    environment = EnvironmentFactory()
    from tests.accounts.factories import PersonFactory

    rae = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    return lifecycle.declare(
        environment.organisation,
        by=rae,
        title="Slow",
        severity="P2",
        service=environment.service,
        environment=environment,
    )


def append_events(incident: Any, count: int) -> None:
    """Append events until the incident has `count`."""
    missing = count - Event.objects.for_incident(incident.pk).count()
    now = timezone.now()
    for start in range(0, missing, 1000):
        with transaction.atomic():
            Event.objects.bulk_create(
                Event(
                    organisation_id=incident.organisation_id,
                    kind="test.noted",
                    text=f"Line {number}",
                    actor_name="Rae",
                    subject_kind="incident",
                    subject_id=str(incident.pk),
                    incident=incident,
                    occurred_at=now,
                )
                for number in range(start, min(start + 1000, missing))
            )


def measure(work: Callable[[], Any]) -> tuple[float, int]:
    """Return the median duration of `work` in milliseconds, and its query count."""
    with CaptureQueriesContext(connection) as queries:
        work()
    times = []
    for _ in range(ROUNDS):
        started_at = time.perf_counter()
        work()
        times.append((time.perf_counter() - started_at) * 1000)
    return median(times), len(queries)


def test_timeline_page_uses_two_queries_at_any_size(incident: Any) -> None:
    # The lambdas read `middle` and `latest_seq`, which the loop below sets for each size.
    scenarios: dict[str, Callable[[], Any]] = {
        "newest page": lambda: list(streams.get_visible_events(incident.pk, streams.INTERNAL).order_by("-seq")[:50]),
        "page from the middle": lambda: list(
            streams.get_visible_events(incident.pk, streams.INTERNAL).after(middle)[:50]
        ),
        "new events": lambda: list(streams.get_visible_events(incident.pk, streams.INTERNAL).after(latest_seq)[:50]),
    }
    timings: dict[str, list[float]] = {name: [] for name in scenarios}
    for size in (SMALL, LARGE):
        append_events(incident, size)
        latest_seq = Event.objects.for_incident(incident.pk).order_by("-seq").values_list("seq", flat=True)[0]
        middle = latest_seq - size // 2
        for name, scenario in scenarios.items():
            milliseconds, queries = measure(scenario)
            assert queries == 2  # merged duplicates, and the events
            timings[name].append(milliseconds)
    for name, (small, large) in timings.items():
        print(f"\n{name}: {large / small:.2f} times as long with {LARGE // SMALL} times the events", end="")
    # The bulk-inserted events must still form a valid hash chain.
    started_at = time.perf_counter()
    checked, fault = verify_chain(incident.organisation_id)
    assert fault is None
    assert checked >= LARGE
    print(f"\naudit log verified: {checked / (time.perf_counter() - started_at):.0f} entries per second")
