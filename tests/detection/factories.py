"""Builds alerts for tests of other apps."""

from __future__ import annotations

from apps.deployments.models import Environment
from apps.detection.models import Alert
from apps.incidents.models import Incident
from tests.providers.factories import ConnectionFactory
from tests.support.conditions import store_alert


def create_firing_alert(incident: Incident, environment: Environment | None = None) -> Alert:
    """Add the firing alert “Checkout fails” to the incident, by default in its primary environment."""
    return store_alert(
        organisation=incident.organisation,
        connection=ConnectionFactory(organisation=incident.organisation, provider="alertmanager", settings={}),
        key="checkout",
        title="Checkout fails",
        incident=incident,
        environment=environment or incident.environment,
    )
