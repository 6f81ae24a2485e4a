"""Detecting which version the public URL serves."""

from __future__ import annotations

import pytest

from apps.deployments.models import Deployment
from apps.health.probes.served_version import fetch_version
from apps.releases.identity.resolving import is_reported_version
from apps.releases.tracking.serving import check_serving
from tests.incidents.factories import create_live_deployment

pytestmark = pytest.mark.core


def test_version_is_read_from_header_or_json(environment):
    assert fetch_version(environment).version == "v2.31.0"
    environment.version_endpoint = {"path": "/api/health", "json": "version"}
    assert fetch_version(environment).version == "v2.31.0"


def test_error_response_status_is_reported(environment):
    # The live release in the fixture is broken, so its health endpoint returns 500.
    assert fetch_version(environment).status == 500


def test_release_is_not_serving_until_url_reports_it(environment, restore_good_release):
    target = create_live_deployment(environment, "v2.30.4", 100)
    assert check_serving(environment, target).proof == "not_yet"
    restore_good_release()
    assert check_serving(environment, target).proof == "satisfied"


def test_unavailable_version_is_unreadable(environment, provider_simulators):
    target = create_live_deployment(environment, "v2.30.4", 100)
    provider_simulators.inject_fault("reset_before", slug="site", reads=True)
    assert check_serving(environment, target).proof == "unreadable"
    environment.version_endpoint = {"path": "/api/health", "header": "x-nothing"}
    assert check_serving(environment, target).proof == "unreadable"
    environment.version_endpoint = {}
    assert fetch_version(environment).version is None


@pytest.mark.parametrize(
    ("observed", "expected"),
    [
        ("dpl_1", True),
        ("v2.30.4", True),
        ("2.30.4", True),
        ("a1b2c3d4e5f6", True),
        ("a1b2c3d", True),
        ("A1B2C3D", True),
        ("a1b2c3", False),
        ("v2.30", False),
        ("", False),
    ],
)
def test_matches_by_reference_version_or_commit(observed, expected):
    assert (
        is_reported_version(Deployment(reference="dpl_1", version="v2.30.4", commit="a1b2c3d4e5f6"), observed)
        is expected
    )


def test_empty_commit_matches_nothing():
    assert not is_reported_version(Deployment(reference="dpl_1", version="v2", commit=""), "v1")
