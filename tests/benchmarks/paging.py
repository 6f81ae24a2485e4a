"""Measures the time from an alert's webhook to its page at a healthy pager, with and without 50 pagers that hang."""

from __future__ import annotations

import random
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from statistics import median

import httpx
from django.db import connections
from django.db.models.functions import Now
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue
from apps.providers.models import Connection
from rollback_portal.instance import children
from rollback_portal.instance.environment import ListenAddress
from rollback_portal.simulators import Simulators, run
from tests.accounts.factories import OrganisationFactory
from tests.benchmarks.helpers import READY_TIMEOUT_SECONDS, format_latencies, start_workers, wait_until
from tests.benchmarks.stack import BenchmarkStack
from tests.detection.support.alert_state import connect
from tests.detection.support.alerts import create_rule
from tests.detection.support.large_alert_groups import AUTHORIZATION
from tests.faults.servers import free_port
from tests.incidents.factories import create_production_environment
from tests.providers.factories import ConnectionFactory

OTHER_ORGANISATIONS = 4
PAGERS_PER_ORGANISATION = 10  # that hang; the paged organisation has them too
HANGING_PAGERS = (OTHER_ORGANISATIONS + 1) * PAGERS_PER_ORGANISATION
MAX_PHASE_SECONDS = 2.0  # the interval of the worker's polls
TARGET_RATIO = 1.5


@dataclass
class Samples:
    """Each page's latency in seconds, and the number of calls that were hanging when its alert was sent."""

    latencies: list[float] = field(default_factory=list)
    hanging_calls: list[int] = field(default_factory=list)


@dataclass
class Measurements:
    baseline: Samples = field(default_factory=Samples)
    hanging: Samples = field(default_factory=Samples)


def measure(stack: BenchmarkStack, rounds: int, pages: int) -> Measurements:
    """Page under both conditions in each round, in alternating order. Each alert declares an incident of its own."""
    port, organisation = free_port(), OrganisationFactory()
    stack.start(children.build_web(ListenAddress("127.0.0.1", port, "up"), stack.env))
    with run() as simulators, socket.create_server(("127.0.0.1", 0), backlog=4 * HANGING_PAGERS) as server:
        services = [f"service-{number:04}" for number in range(2 * rounds * pages + 1)]
        source = _create_services(organisation, services, simulators)
        hook_url = f"http://127.0.0.1:{port}/hooks/alertmanager/{source.pk}"
        pagers = _create_hanging_pagers(organisation, server, simulators)
        start_workers(stack, 1)
        wait_until(lambda: _is_listening(port), READY_TIMEOUT_SECONDS, 0.5)
        _measure_page(hook_url, services.pop(), simulators)  # warm-up

        def add_samples(samples: Samples) -> None:
            for _ in range(pages):
                time.sleep(random.uniform(0, MAX_PHASE_SECONDS))  # at any moment between two polls
                samples.hanging_calls.append(_count_calls(pagers))
                samples.latencies.append(_measure_page(hook_url, services.pop(), simulators))

        measurements = Measurements()
        for number in range(rounds):
            if number % 2 == 0:
                add_samples(measurements.baseline)
            with _hanging_calls(pagers, server, f"round-{number}"):
                add_samples(measurements.hanging)
            if number % 2 == 1:
                add_samples(measurements.baseline)
    return measurements


def _create_services(organisation: Organisation, slugs: list[str], simulators: Simulators) -> Connection:
    """Create services that share a healthy pager, and return the source of their alerts."""
    pager = ConnectionFactory(organisation=organisation, simulators=simulators, provider="pagerduty")
    environments = [create_production_environment(organisation, slug, connections={"paging": pager}) for slug in slugs]
    source = connect(environments[0], "alertmanager")
    for environment in environments:
        create_rule(environment, source, service=environment.service.slug)
    return source


def _create_hanging_pagers(paged: Organisation, server: socket.socket, simulators: Simulators) -> list[Connection]:
    base_url = f"http://127.0.0.1:{server.getsockname()[1]}"
    return [
        ConnectionFactory(organisation=organisation, simulators=simulators, provider="pagerduty", base_url=base_url)
        for organisation in (paged, *OrganisationFactory.create_batch(OTHER_ORGANISATIONS))
        for _ in range(PAGERS_PER_ORGANISATION)
    ]


def _is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def _count_calls(pagers: list[Connection]) -> int:
    return Notification.objects.filter(connection__in=pagers, state="sending").count()


@contextmanager
def _hanging_calls(pagers: list[Connection], server: socket.socket, key: str) -> Iterator[None]:
    """Keep a page and a routine message in flight to each pager. A call that times out is retried without backoff."""
    unfinished = Notification.objects.filter(connection__in=pagers, state__in=["waiting", "sending"])
    accepted: list[socket.socket] = []
    stopping = threading.Event()
    server.setblocking(False)

    def accept_calls() -> None:
        with suppress(BlockingIOError):
            while True:
                accepted.append(server.accept()[0])

    def keep_hanging() -> None:
        while not stopping.wait(0.25):
            accept_calls()
            unfinished.filter(state="waiting", next_attempt_at__gt=Now()).update(next_attempt_at=Now())
        connections.close_all()

    for pager in pagers:
        enqueue(pager, "Down", deduplication_key=f"page:{key}", scopes=(), page_level="pager")
        enqueue(pager, "Still down", deduplication_key=f"routine:{key}", scopes=())
    thread = threading.Thread(target=keep_hanging)
    thread.start()
    try:
        wait_until(lambda: len(accepted) >= 2 * len(pagers), READY_TIMEOUT_SECONDS)
        yield
    finally:
        stopping.set()
        thread.join()
        unfinished.update(state="given_up", next_attempt_at=None)
        accept_calls()
        for call in accepted:
            call.close()
    time.sleep(MAX_PHASE_SECONDS)  # the worker discards the closed calls


def _measure_page(hook_url: str, service: str, simulators: Simulators) -> float:
    """Send an alert, and return the seconds until its page is in the pager's journal."""
    alert = {
        "fingerprint": service,
        "status": "firing",
        "startsAt": timezone.now().isoformat(),
        "labels": {"alertname": f"{service} is down", "service": service},
    }

    def list_arrivals() -> list[float]:
        return [entry["received_at"] for entry in simulators.journal("pagerduty") if service in str(entry["body"])]

    with httpx.Client(headers=AUTHORIZATION, timeout=READY_TIMEOUT_SECONDS, trust_env=False) as client:
        sent_at = time.time()
        client.post(hook_url, json={"alerts": [alert]}).raise_for_status()
    wait_until(lambda: bool(list_arrivals()), READY_TIMEOUT_SECONDS, 0.25)
    return min(list_arrivals()) - sent_at


def format_table(measurements: Measurements) -> str:
    lines = ["| alert → page, milliseconds | median | p95 | max | pages | hanging calls |", "|---|---|---|---|---|---|"]
    for title, samples in (
        ("no pager hangs", measurements.baseline),
        (f"{HANGING_PAGERS} pagers hang", measurements.hanging),
    ):
        calls = f"{median(samples.hanging_calls):.0f} ({min(samples.hanging_calls)}–{max(samples.hanging_calls)})"
        lines.append(f"| {title} | {format_latencies(samples.latencies)} | {len(samples.latencies)} | {calls} |")
    ratio = median(measurements.hanging.latencies) / median(measurements.baseline.latencies)
    return "\n".join([*lines, f"\nRatio of the medians: {ratio:.2f} (target: at most {TARGET_RATIO})"])
