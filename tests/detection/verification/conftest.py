"""A web server on loopback as the public URL, and a team whose releases are observed under a fake clock."""

import math
import threading
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from http.server import BaseHTTPRequestHandler
from urllib.parse import urlsplit

import pytest
from django.utils import timezone

from apps.core.clock import frozen_at
from apps.deployments.models import SOURCE_HOST
from apps.deployments.services.locks import lock_environment
from apps.health.models import ReleaseObservation
from apps.health.probes import http
from apps.releases.tracking.live_release import set_live
from apps.releases.verification import contradictions, polling, retries, sampling
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.db_snapshots import shared_rows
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
        self.lock = threading.Lock()
        self.reset()

    def reset(self):
        self.status = 200
        self.body = ""
        self.next_statuses = []
        self.redirects = {}
        self.latency_seconds = 0.005
        self.latency_seconds_by_path = {}
        self.extra_headers = {}
        self.version = ""
        self.request_count = 0
        self.responses_by_url = None

    @contextmanager
    def repeating_responses(self):
        """Send each request once in the block. A sample repeats it a dozen times, while the site stays the same."""
        self.responses_by_url = None if self.next_statuses else {}
        try:
            yield
        finally:
            self.responses_by_url = None

    def respond(self, fetch, url, *args):
        if self.responses_by_url is None or urlsplit(url).port != self.server_port:
            return fetch(url, *args)
        if url in self.responses_by_url:
            with self.lock:
                self.request_count += 1
        else:
            self.responses_by_url[url] = fetch(url, *args)
        return self.responses_by_url[url]


class Team:
    """One environment with a two-minute window. The clock starts in the past and moves only in `run`."""

    def __init__(self, site, environment, admin):
        self.site = site
        self.environment = environment
        self.admin = admin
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
        with frozen_at(self.now), self.site.repeating_responses():
            # Most polls have no work for these tasks, and one query is cheaper than running them.
            if ReleaseObservation.objects.exclude(retry_at=None, review_at=None, next_metrics_at=None).exists():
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


@shared_rows(max_age_seconds=120)
def _create_environment_and_admin(public_url):
    environment = EnvironmentFactory(public_url=public_url, verification_minutes=2)
    return environment, PersonFactory(organisation=environment.organisation, roles=["admin", "incident-commander"])


def create_team(site):
    return Team(site, *_create_environment_and_admin(site.url))


@pytest.fixture(scope="package")
def site_server():
    """One server for all tests, because shared rows contain its URL."""
    with Site() as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def site(site_server, monkeypatch):
    """A request's duration is `latency_seconds`, so that no verdict depends on the machine's load."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    monkeypatch.setattr(sampling, "MAX_SAMPLE_SECONDS", math.inf)
    fetch = http.fetch

    def fetch_with_set_latency(url, *args):
        path = url.removeprefix(site_server.url)
        seconds = site_server.latency_seconds_by_path.get(path, site_server.latency_seconds)
        return replace(site_server.respond(fetch, url, *args), seconds=seconds)

    monkeypatch.setattr(http, "fetch", fetch_with_set_latency)
    site_server.reset()
    return site_server


@pytest.fixture
def team(db, site):
    return create_team(site)


@pytest.fixture(scope="package")
def verify_first_release(site_server):
    """Return a function that deploys and verifies v1. Fixtures that call it with the same page share the rows."""

    @shared_rows(max_age_seconds=120)
    def observe(environment, admin, body):
        site_server.body = body
        team = Team(site_server, environment, admin)
        release = team.deploy("v1")
        assert team.run(release).state == "verified"
        return release, team.now, site_server.request_count

    def verify(team, body=""):
        release, team.now, team.site.request_count = observe(team.environment, team.admin, body)
        team.site.body, team.site.version = body, release.version
        return release

    return verify


@pytest.fixture
def verified_release(team, verify_first_release):
    """The live release, v1, which has just passed verification."""
    return verify_first_release(team)
