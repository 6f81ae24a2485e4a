"""Measures the time from an alert's webhook to its page, on an idle worker and while 50 other pagers hang."""

from __future__ import annotations

import random
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from statistics import median
from uuid import uuid4

import httpx
from django.db import connections
from django.db.models.functions import Now
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.notifications.models import Notification
from apps.notifications.outbox import MESSAGE_QUEUED, PAGE_QUEUED, enqueue
from apps.people.on_call.rotations import set_rotation
from apps.providers.models import Connection
from apps.timeline.consumers import consume_events
from rollback_portal.instance import children
from rollback_portal.instance.environment import ListenAddress
from rollback_portal.simulators import Simulators, run
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.benchmarks.baseline import measure_unit_seconds
from tests.benchmarks.helpers import READY_TIMEOUT_SECONDS, format_latencies, start_workers
from tests.benchmarks.stack import BenchmarkStack
from tests.detection.support.alert_state import connect
from tests.detection.support.alerts import create_rule
from tests.detection.support.large_alert_groups import AUTHORIZATION
from tests.faults.servers import free_port
from tests.incidents.factories import create_production_environment
from tests.providers.factories import ConnectionFactory
from tests.support.waiting import wait_until

OTHER_ORGANISATIONS = 4
PAGERS_PER_ORGANISATION = 10  # that hang; the paged organisation has them too
HANGING_PAGERS = (OTHER_ORGANISATIONS + 1) * PAGERS_PER_ORGANISATION
ALERTS_PER_BATCH = 5
PAUSE_SECONDS = (1.0, 2.0)  # long enough for the worker to become idle, and out of step with its polls
TARGET_UNITS = 1.5
TARGET_RATIO = 1.5


@dataclass
class Samples:
    """Each page's latency in seconds, and the number of calls that were hanging when its alert was sent."""

    latencies: list[float] = field(default_factory=list)
    hanging_calls: list[int] = field(default_factory=list)


@dataclass
class Measurements:
    unit_seconds: float
    poll_seconds: float
    baseline: Samples = field(default_factory=Samples)
    batched: Samples = field(default_factory=Samples)
    on_call: Samples = field(default_factory=Samples)
    hanging: Samples = field(default_factory=Samples)


def measure(stack: BenchmarkStack, rounds: int, pages: int, poll_seconds: float) -> Measurements:
    """Page with and without hanging pagers in each round, in alternating order."""
    measurements = Measurements(measure_unit_seconds(rounds=5), poll_seconds)
    port, organisation = free_port(), OrganisationFactory()
    stack.env["BENCHMARK_POLL_SECONDS"] = str(poll_seconds)
    stack.start(children.build_web(ListenAddress("127.0.0.1", port, "up"), stack.env))
    with run() as simulators, socket.create_server(("127.0.0.1", 0), backlog=4 * HANGING_PAGERS) as server:
        services = [f"service-{number:04}" for number in range(2 * rounds * pages + 1)]
        on_call_services = [f"on-call-{number:04}" for number in range(rounds * pages + 1)]
        source = _create_services(organisation, services, on_call_services, simulators)
        hook_url = f"http://127.0.0.1:{port}/hooks/alertmanager/{source.pk}"
        pagers = _create_hanging_pagers(organisation, server, simulators)
        consume_events()  # or the worker would start with a backlog
        start_workers(stack, 1)
        wait_until(lambda: _is_listening(port), READY_TIMEOUT_SECONDS, 0.5)

        def add_sample(samples: Samples, service: str, provider: str = "pagerduty", alert_count: int = 1) -> None:
            time.sleep(random.uniform(*PAUSE_SECONDS))
            samples.hanging_calls.append(_count_calls(pagers))
            samples.latencies.append(_measure_page(hook_url, service, alert_count, simulators, provider))

        def add_idle_samples() -> None:
            for _ in range(pages):
                service = services.pop()
                add_sample(measurements.baseline, service)
                add_sample(measurements.batched, service, alert_count=ALERTS_PER_BATCH)
                add_sample(measurements.on_call, on_call_services.pop(), "resend")

        warm_up = Samples()
        add_sample(warm_up, services.pop())
        add_sample(warm_up, on_call_services.pop(), "resend")
        for number in range(rounds):
            if number % 2 == 0:
                add_idle_samples()
            with _hanging_calls(pagers, server, f"round-{number}"):
                for _ in range(pages):
                    add_sample(measurements.hanging, services.pop())
            if number % 2 == 1:
                add_idle_samples()
    return measurements


def _create_services(
    organisation: Organisation, slugs: list[str], on_call_slugs: list[str], simulators: Simulators
) -> Connection:
    """Create services that share a healthy pager, and others that email the user on call. Return their alert source."""
    pager = ConnectionFactory(organisation=organisation, simulators=simulators, provider="pagerduty")
    mail = ConnectionFactory(organisation=organisation, simulators=simulators, provider="resend")
    admin = PersonFactory(organisation=organisation, roles=["admin", "incident-commander"])
    set_rotation(organisation, by=admin, duty="primary", people=[admin])
    environments = [create_production_environment(organisation, slug, connections={"paging": pager}) for slug in slugs]
    for slug in on_call_slugs:
        environments.append(create_production_environment(organisation, slug, connections={"mail": mail}))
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
            if unfinished.filter(state="waiting", next_attempt_at__gt=Now()).update(next_attempt_at=Now()):
                MESSAGE_QUEUED.notify()
                PAGE_QUEUED.notify()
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
    time.sleep(max(PAUSE_SECONDS))  # the worker discards the closed calls


def _measure_page(hook_url: str, service: str, alert_count: int, simulators: Simulators, provider: str) -> float:
    """Send new alerts in one webhook, and return the seconds until their page is in the provider's journal."""
    marker = uuid4().hex[:12]
    alerts = [
        {
            "fingerprint": f"{marker}-{number}",
            "status": "firing",
            "startsAt": timezone.now().isoformat(),
            "labels": {"alertname": f"Check {marker}-{number} failed", "service": service},
        }
        for number in range(alert_count)
    ]

    def list_arrivals() -> list[float]:
        return [entry["received_at"] for entry in simulators.journal(provider) if marker in str(entry["body"])]

    with httpx.Client(headers=AUTHORIZATION, timeout=READY_TIMEOUT_SECONDS, trust_env=False) as client:
        sent_at = time.time()
        client.post(hook_url, json={"alerts": alerts}).raise_for_status()
    wait_until(lambda: bool(list_arrivals()), READY_TIMEOUT_SECONDS, 0.25)
    return min(list_arrivals()) - sent_at


def format_table(measurements: Measurements) -> str:
    lines = [
        "| alert → page, milliseconds | median | p95 | max | median, units | pages | hanging calls |",
        "|---|---|---|---|---|---|---|",
    ]
    for title, samples in (
        ("new incident, external pager", measurements.baseline),
        (f"{ALERTS_PER_BATCH} alerts join an incident, external pager", measurements.batched),
        ("new incident, email to the user on call", measurements.on_call),
        (f"new incident, external pager, {HANGING_PAGERS} others hang", measurements.hanging),
    ):
        calls = f"{median(samples.hanging_calls):.0f} ({min(samples.hanging_calls)}–{max(samples.hanging_calls)})"
        units = median(samples.latencies) / measurements.unit_seconds
        latencies = f"{format_latencies(samples.latencies)} | {units:.2f}"
        lines.append(f"| {title} | {latencies} | {len(samples.latencies)} | {calls} |")
    ratio = median(measurements.hanging.latencies) / median(measurements.baseline.latencies)
    lines += [
        f"\nThe worker polls every {measurements.poll_seconds:g} s.",
        f"One unit is {measurements.unit_seconds:.2f} s (target on an idle worker: at most {TARGET_UNITS} units).",
        f"Ratio of the medians with and without hanging pagers: {ratio:.2f} (target: at most {TARGET_RATIO})",
    ]
    return "\n".join(lines)
