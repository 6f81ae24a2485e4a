"""A web server on loopback as the public URL, and a team whose releases are observed under a fake clock."""

import math
import threading
from dataclasses import replace
from datetime import timedelta
from http.server import BaseHTTPRequestHandler

import pytest
from django.utils import timezone

from apps.core.clock import frozen_at
from apps.deployments.models import SOURCE_HOST
from apps.deployments.services.locks import lock_environment
from apps.health.probes import http
from apps.releases.tracking.live_release import set_live
from apps.releases.verification import contradictions, polling, retries, sampling
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.support.servers import LocalThreadingHTTPServer


class SiteHandler(BaseHTTPRequestHandler):
    def do_GET(self):
        site = self.server
        with site.lock:
            site.request_count += 1
            status = site.next_statuses.pop() if site.next_statuses else site.status
        body = site.body.encode()
        if self.path in site.redirects:
            self.send_response(302)
            self.send_header("Location", site.redirects[self.path])
        else:
            self.send_response(status)
        for name, value in {"X-Version": site.version, **site.extra_headers}.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args):
        """Keep the test output quiet."""


class Site(LocalThreadingHTTPServer):
    request_queue_size = 64  # a round's connections arrive together

    def __init__(self):
        super().__init__(("127.0.0.1", 0), SiteHandler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.status = 200
        self.body = ""
        self.next_statuses = []
        self.redirects = {}
        self.latency_seconds = 0.005
        self.latency_seconds_by_path = {}
        self.extra_headers = {}
        self.lock = threading.Lock()
        self.version = ""
        self.request_count = 0


class Team:
    """One environment with a two-minute window. The clock starts in the past and moves only in `run`."""

    def __init__(self, site):
        self.site = site
        self.environment = EnvironmentFactory(public_url=site.url, verification_minutes=2)
        self.admin = PersonFactory(organisation=self.environment.organisation, roles=["admin", "incident-commander"])
        self.now = timezone.now() - timedelta(hours=3)

    def deploy(self, version):
        self.now += timedelta(seconds=1)
        self.site.version = version
        return DeploymentFactory(environment=self.environment, version=version, deployed_at=self.now)

    def put_live_again(self, deployment):
        self.site.version = deployment.version
        set_live(lock_environment(self.environment), deployment, since=self.now, source=SOURCE_HOST)

    def configure(self, **fields):
        type(self.environment).objects.filter(pk=self.environment.pk).update(**fields)

    def poll(self):
        with frozen_at(self.now):
            retries.retry_unmeasured()
            contradictions.review_verdicts()
            polling.read_due_metrics()
            polling.check_due_releases()

    def run(self, deployment, seconds=130, step=15):
        """Poll every `step` seconds, and return the deployment's verdict."""
        for _ in range(0, seconds, step):
            self.poll()
            self.now += timedelta(seconds=step)
        deployment.refresh_from_db()
        return deployment.verification

    def list_events(self, deployment):
        events = Event.objects.filter(subject_id=str(deployment.pk), kind__startswith="release.")
        return list(events.order_by("pk").values_list("kind", flat=True))


@pytest.fixture
def site(monkeypatch):
    """The requests are real. Their duration is `latency_seconds`, so that no verdict depends on the machine's load."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    monkeypatch.setattr(sampling, "MAX_SAMPLE_SECONDS", math.inf)
    fetch = http.fetch
    with Site() as server:

        def fetch_with_set_latency(url, *args):
            seconds = server.latency_seconds_by_path.get(url.removeprefix(server.url), server.latency_seconds)
            return replace(fetch(url, *args), seconds=seconds)

        monkeypatch.setattr(http, "fetch", fetch_with_set_latency)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def team(db, site):
    return Team(site)
