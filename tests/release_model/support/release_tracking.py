"""Helpers shared by `test_release_tracking.py` and related tests."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from apps.health.probes import http
from rollback_portal.sdk.http_client import Response
from tests.release_model.clock import Clock, install_clock
from tests.release_model.hosts.base import Host, HostContext
from tests.release_model.hosts.compose import Compose, ComposeLatest
from tests.release_model.hosts.kubernetes import Kubernetes, KubernetesLatest
from tests.release_model.hosts.own_server import ReleaseFolders
from tests.release_model.hosts.simulated import Heroku, Vercel

HOSTS = (Vercel, Heroku, Kubernetes, KubernetesLatest, Compose, ComposeLatest, ReleaseFolders)
RESPONSE_SECONDS = 0.05


@pytest.fixture
def clock(django_db_setup, django_db_blocker, provider_simulators) -> Iterator[Clock]:
    with django_db_blocker.unblock(), install_clock(provider_simulators) as installed_clock:
        yield installed_clock


@pytest.fixture(params=HOSTS, ids=lambda host_class: host_class.__name__)
def host(request, clock, tmp_path, monkeypatch) -> Host:
    """A host, and a public URL that responds as the build that it serves, with a latency that ignores machine load."""
    instance = request.param(HostContext(clock.simulators, tmp_path, monkeypatch, request))

    def fetch(url, *args, **kwargs) -> Response:
        return Response(url, 500 if instance.get_serving().is_broken else 200, {}, b"", RESPONSE_SECONDS)

    monkeypatch.setattr(http, "fetch", fetch)
    return instance
