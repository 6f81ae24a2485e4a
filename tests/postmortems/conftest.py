"""Postmortem test fixtures: a resolved incident and two participants."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.incidents import lifecycle
from apps.incidents.models import Incident
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.incidents.stage import api_client_for, browser_for, ian, mallory, stella
from tests.providers.factories import ConnectionFactory

__all__ = ["api_client_for", "browser_for", "ian", "mallory", "stella"]


@pytest.fixture
@shared_rows()
def environment(db, provider_simulators):
    organisation = OrganisationFactory(slug="motion-mavericks")
    tracker = ConnectionFactory(
        organisation=organisation, simulators=provider_simulators, provider="linear", name="Linear"
    )
    return create_production_environment(organisation, connections={"tracker": tracker})


@pytest.fixture
@shared_rows()
def tom(environment):
    return PersonFactory(organisation=environment.organisation, roles=["technical-lead"], name="Tom Lead")


@pytest.fixture
def incident(environment, ian):
    started_at = timezone.now() - timedelta(minutes=9)
    declared = IncidentFactory(environment=environment, by=ian, started_at=started_at, affected_users_percent=65)
    lifecycle.resolve(declared, by=ian)
    return Incident.objects.with_related().select_related("organisation").get(pk=declared.pk)
