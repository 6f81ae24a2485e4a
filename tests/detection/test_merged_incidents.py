"""Alerts follow a duplicate incident into its survivor."""

from __future__ import annotations

from typing import Any

import pytest

from apps.detection.models import Alert
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.providers.models import Connection
from tests.accounts.factories import PersonFactory
from tests.detection.support.alerts import environment, post_alert, source
from tests.incidents.factories import IncidentFactory, create_production_environment

pytestmark = pytest.mark.core

__all__ = ["environment", "source"]


def test_later_deliveries_reach_the_survivor(environment: Any, source: Connection) -> None:
    post_alert(source)
    duplicate = Incident.objects.get()
    survivor = IncidentFactory(environment=create_production_environment(environment.organisation, slug="api"))
    commander = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    merging.merge(duplicate, survivor, by=commander)
    post_alert(source, start_time="03:05")
    post_alert(source, key="f2")
    post_alert(source, status="resolved")
    assert Incident.objects.unmerged().get() == survivor
    assert [alert.incident for alert in Alert.objects.all()] == [survivor, survivor]
    assert survivor.events.filter(kind="alert.ended").count() == 1
