"""Helpers shared by `test_external_messages.py` and related tests."""

from __future__ import annotations

import pytest

from apps.accounts.models import Person
from apps.approvals.models import Rule
from apps.incidents.models import Incident
from tests.accounts.factories import PersonFactory


@pytest.fixture
def rule(incident: Incident) -> Rule:
    return Rule.objects.create(
        organisation=incident.organisation,
        name="Review external messages",
        kinds=["message.external"],
        required_approvers={"all_of": ["client-success-lead"]},
        due_minutes=5,
    )


@pytest.fixture
def cleo(incident: Incident) -> Person:
    return PersonFactory(organisation=incident.organisation, name="Cleo", roles=["client-success-lead"])
