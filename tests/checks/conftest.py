"""Check fixtures: the Motion Mavericks portal, with its broken release live in the simulators."""

from __future__ import annotations

import socket

import pytest

from tests.db_snapshots import shared_rows
from tests.incidents.factories import create_production_environment
from tests.runners.support.private_site import serve_site

GOOD_DEPLOYMENT_ID = "dpl_4Hc9nWbK"


@pytest.fixture
@shared_rows()
def environment(db, provider_simulators):
    """Production, with its public URL on the simulated site, where the broken release v2.31.0 is live."""
    site = f"{provider_simulators.get_url('site')}/motion-mavericks"
    return create_production_environment(
        public_url=site, version_endpoint={"path": "/api/health", "header": "x-version"}
    )


@pytest.fixture
def restore_good_release(provider_simulators):
    """Return a function that switches to the good release directly at the provider."""

    def restore():
        provider_simulators.run_action("vercel", "move", project="prj_portal", deployment=GOOD_DEPLOYMENT_ID)
        provider_simulators.advance(60)

    return restore


@pytest.fixture
def site(tmp_path, monkeypatch):
    """A site on loopback, to which every host name resolves."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *args, **kwargs: resolve("127.0.0.1", *args, **kwargs))
    with serve_site(tmp_path) as server:
        yield server


@pytest.fixture
def shop(db, site):
    """Production, with `site` as its public URL."""
    return create_production_environment(public_url=f"http://shop.test:{site.server_port}")
