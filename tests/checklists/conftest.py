"""Checklist fixtures: an incident with one checklist of three items."""

from __future__ import annotations

from datetime import timedelta
from uuid import uuid4

import pytest
from django.utils import timezone

from apps.checklists import lifecycle
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory
from tests.incidents.stage import api_client_for, browser_for, environment, ian, mallory, stella

__all__ = ["api_client_for", "browser_for", "environment", "ian", "mallory", "stella"]

ITEMS = [
    {"text": "Compare row counts", "role": "technical-lead", "due_at": timezone.now() + timedelta(hours=1)},
    {"text": "Validate share link tokens"},
    {"text": "Review the audit log", "hint": "Look for unusual activity"},
]


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


@pytest.fixture
def checklist(incident):
    return lifecycle.create_checklist(incident, uuid4(), "Data integrity", ITEMS, by=SYSTEM)


@pytest.fixture
def item(checklist):
    return checklist.items.first()


@pytest.fixture
def tess(environment):
    """A technical lead."""
    return PersonFactory(organisation=environment.organisation, roles=["technical-lead"], name="Tess Technical")
