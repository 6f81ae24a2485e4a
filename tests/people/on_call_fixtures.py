"""A primary schedule with two members."""

from datetime import time
from zoneinfo import ZoneInfo

import pytest
from django.utils import timezone

from apps.accounts.models import Organisation, Person, Role
from apps.people.on_call import rotations
from tests.accounts.factories import PersonFactory


@pytest.fixture
def theo(team: Organisation) -> Person:
    return PersonFactory(organisation=team, name="Theo", roles=["on-call-engineer"])


@pytest.fixture
def beth(team: Organisation) -> Person:
    return PersonFactory(organisation=team, name="Beth", roles=["on-call-engineer"])


@pytest.fixture
def rotation(team: Organisation, ada: Person, theo: Person, beth: Person):
    """A weekly primary schedule that starts today: Theo is on call and Beth is next."""
    role = Role.objects.get(organisation=team, slug="on-call-engineer")
    today = timezone.now().astimezone(ZoneInfo(team.time_zone)).date()
    fields = {"people": [theo, beth], "role": role, "first_day": today, "hands_over_at": time(0)}
    return rotations.set_rotation(team, by=ada, duty="primary", **fields)
