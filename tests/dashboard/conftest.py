"""Fixtures for the overview and the service page."""

import pytest
from django.utils import timezone

from apps.deployments.models import Environment
from tests.accounts.factories import PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.incidents.factories import record_probe_round
from tests.readiness.reporting.conftest import store_check
from tests.rollbacks.conftest import scenario

__all__ = ["scenario", "store_check"]


def create_regions(service, names):
    """Add healthy environments, all running the same release, to a service."""
    for name in names:
        environment = EnvironmentFactory(service=service, name=name)
        DeploymentFactory(environment=environment, version="v3.7.1", commit="a" * 40, hours_ago=9, good=True)
        DeploymentFactory(environment=environment, version="v3.8.0", commit="b" * 40, hours_ago=1)
        record_probe_round(environment, failures=0)
    environments = Environment.objects.filter(service=service, name__in=names)
    environments.update(live_source="host", live_seen_at=timezone.now())
    service.deployments.update(verification_state="verified", verification_reason="No regression found.")
    return list(environments.order_by("created_at"))


@pytest.fixture
def add_regions(db):
    return create_regions


@pytest.fixture
@shared_rows(max_age_seconds=5)  # the live release goes stale after 30 seconds
def regions(db):
    return create_regions(ServiceFactory(slug="uploads", name="Uploads API"), ["eu", "us", "ap"])


@pytest.fixture
def commander(regions):
    return PersonFactory(organisation=regions[0].organisation, roles=["incident-commander"])
