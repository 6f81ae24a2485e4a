"""An open and a protected ntfy server, and a team to page."""

import platform

import pytest

from tests.communications.support.paging import Team
from tests.deployments.factories import EnvironmentFactory
from tests.ntfy.server import run_ntfy


@pytest.fixture(autouse=True)
def allow_loopback(monkeypatch):
    if (platform.system(), platform.machine()) != ("Linux", "x86_64"):
        pytest.skip("ntfy is pinned only for Linux on x86-64")
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")


@pytest.fixture
def server(tmp_path):
    with run_ntfy(tmp_path, is_protected=False) as url:
        yield url


@pytest.fixture
def protected_server(tmp_path):
    with run_ntfy(tmp_path, is_protected=True) as url:
        yield url


@pytest.fixture
def team(transactional_db):
    return Team.create(EnvironmentFactory())
