"""CPU time per monitored environment, compared with a bare `httpx` loop that makes the same requests.

Every environment has its own Vercel connection and a public URL, and nothing changes. The simulators are too slow for
hundreds of environments, so a server replays their responses.
"""

from __future__ import annotations

import copy
import threading
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from http.server import BaseHTTPRequestHandler
from statistics import median
from typing import Any

import httpx
from django.db import transaction
from django.utils import timezone

from apps.checks import probe
from apps.checks.models import Probe
from apps.deployments.models import Deployment, Environment, EnvironmentConnection, FreezeSwitch
from apps.providers.connections import credentials
from apps.providers.encryption import encrypt
from apps.providers.models import Connection
from apps.releases.targets import probe as target_probe
from apps.releases.tracking import host_polling
from rollback_portal.simulators import Simulators
from tests.benchmarks.footprint import CpuUsage, measure_cpu
from tests.benchmarks.helpers import start_workers
from tests.benchmarks.stack import BenchmarkStack
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.support.servers import LocalThreadingHTTPServer

TARGET_RATIO = 3
WARM_UP_SECONDS = 15
FORWARDED_HEADERS = ("content-type", "x-deployment-id")


class ReplayServer(LocalThreadingHTTPServer):
    """Forwards the first GET of each path to the simulators and repeats that response. Records all requests."""

    daemon_threads = True
    request_queue_size = 512

    def __init__(self, upstream_url: str) -> None:
        super().__init__(("127.0.0.1", 0), _ReplayHandler)
        self.url, self.upstream_url = f"http://127.0.0.1:{self.server_port}", upstream_url
        self.responses: dict[str, bytes] = {}
        self.requests: list[tuple[str, dict[str, str]]] = []

    def get_response(self, path: str, headers: dict[str, str]) -> bytes:
        self.requests.append((path, headers))
        if path not in self.responses:
            response = httpx.get(self.upstream_url + path, headers=headers, trust_env=False)
            lines = [f"HTTP/1.1 {response.status_code} Replayed", f"content-length: {len(response.content)}"]
            lines += [f"{name}: {response.headers[name]}" for name in FORWARDED_HEADERS if name in response.headers]
            self.responses[path] = "\r\n".join([*lines, "", ""]).encode() + response.content
        return self.responses[path]


class _ReplayHandler(BaseHTTPRequestHandler):
    server: ReplayServer
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.wfile.write(self.server.get_response(self.path, dict(self.headers)))


@contextmanager
def replay_server(upstream_url: str) -> Iterator[ReplayServer]:
    with ReplayServer(upstream_url) as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        yield server
        server.shutdown()


@dataclass(frozen=True)
class Round:
    """One window: its number of requests, and the CPU seconds of the portal and of the bare loop."""

    request_count: int
    portal: CpuUsage
    bare_seconds: float


def create_template(simulators: Simulators, server_url: str) -> Environment:
    """Create an environment whose releases are all discovered and confirmed."""
    versions = ("v1.0.0", "v1.1.0")
    simulators.run_action("site", "join", organisation="shop", versions=versions)
    account = simulators.run_action("vercel", "join", organisation="shop", versions=versions)
    hosting = ConnectionFactory(
        base_url=f"{server_url}/vercel", settings=account["settings"], credentials=account["credentials"]
    )
    environment = EnvironmentFactory(
        service__organisation=hosting.organisation,
        public_url=f"{server_url}/site/shop",
        version_endpoint={"path": "/health", "header": "x-deployment-id"},
        connections={"hosting": hosting},
    )
    host_polling.poll_due()
    target_probe.probe_due_environments()
    probe.run_due_probes()
    environment.refresh_from_db()
    assert environment.live, environment.host_report
    return environment


def _clone(row: Any, **fields: Any) -> Any:
    clone = copy.copy(row)
    for name, value in {"pk": uuid.uuid4(), **fields}.items():
        setattr(clone, name, value)
    return clone


@transaction.atomic
def copy_environment(template: Environment, count: int) -> None:
    """Add `count` copies, with their polls spread evenly over the intervals."""
    link, now = template.connections.get(), timezone.now()
    secrets, template_probe = credentials.load_config(link.connection).credentials, template.probes.get()
    deployments = list(template.deployments.all())
    rows: dict[Any, list[Any]] = {
        model: [] for model in (Connection, Environment, Deployment, EnvironmentConnection, FreezeSwitch, Probe)
    }
    for number in range(count):
        hosting = _clone(link.connection, name=f"Hosting {number}")
        hosting.encrypted_credentials = encrypt(dict(secrets), credentials.get_encryption_context(hosting))
        environment = _clone(template, name=f"region-{number}", live=None)
        environment.next_targets_poll_at = now + target_probe.PROBE_INTERVAL * number / count
        environment.next_poll_at = due_at = now + host_polling.POLL_INTERVAL * number / count
        copies = (
            hosting,
            environment,
            *(_clone(deployment, environment=environment) for deployment in deployments),
            _clone(template.freeze_switch, environment=environment),
            _clone(link, environment=environment, connection=hosting),
            _clone(template_probe, environment=environment, next_at=due_at),
        )
        for row in copies:
            rows[type(row)].append(row)
    for model, model_rows in rows.items():
        model.objects.bulk_create(model_rows, batch_size=500)  # Postgres allows 65,535 parameters
    for deployment in rows[Deployment]:
        if deployment.reference == template.live.reference:
            Environment.objects.filter(pk=deployment.environment_id).update(live=deployment)


def time_bare_loop(server_url: str, requests: list[tuple[str, dict[str, str]]]) -> float:
    """Return the CPU time of sending the requests. Like the portal, it opens a new connection for each probe."""
    no_keep_alive = httpx.Limits(max_keepalive_connections=0)
    with httpx.Client(trust_env=False) as api, httpx.Client(trust_env=False, limits=no_keep_alive) as visitor:
        started_at = time.thread_time()
        for path, headers in requests:
            (visitor if path.startswith("/site/") else api).get(server_url + path, headers=headers)
        return time.thread_time() - started_at


def _measure_round(stack: BenchmarkStack, server: ReplayServer, seconds: float) -> Round:
    server.requests.clear()
    usage = measure_cpu(stack.pid, seconds)
    requests = list(server.requests)
    return Round(len(requests), usage, time_bare_loop(server.url, requests))


def measure(stack: BenchmarkStack, environment_count: int, seconds: float, rounds: int) -> list[Round]:
    """Monitor the environments with one worker, and repeat each window's requests in the bare loop."""
    simulators = Simulators()
    simulators.start()
    try:
        with replay_server(simulators.get_url("vercel").removesuffix("/vercel")) as server:
            template = create_template(simulators, server.url)
            start_workers(stack, 1)
            copy_environment(template, environment_count - 1)
            time.sleep(WARM_UP_SECONDS)  # until every environment has been polled
            results = [_measure_round(stack, server, seconds) for _ in range(rounds)]
            stale = Environment.objects.filter(live_seen_at__lt=timezone.now() - timedelta(seconds=30))
            assert not stale.exists(), "the worker fell behind"
            return results
    finally:
        simulators.stop()


def format_table(environment_count: int, seconds: float, rounds: list[Round]) -> str:
    """Format medians per environment and minute."""
    scale = 60 / seconds / environment_count
    ratios = [sum(result.portal) / result.bare_seconds for result in rounds]
    cpu_columns = zip(*((*result.portal, result.bare_seconds) for result in rounds), strict=True)
    return (
        "| requests | worker (ms) | Postgres (ms) | bare loop (ms) | ratio | target |\n|---|---|---|---|---|---|\n"
        f"| {median(result.request_count for result in rounds) * scale:.1f} | "
        + " | ".join(f"{median(column) * scale * 1000:.1f}" for column in cpu_columns)
        + f" | {median(ratios):.1f} ({min(ratios):.1f}–{max(ratios):.1f}) | {TARGET_RATIO} |"
    )
