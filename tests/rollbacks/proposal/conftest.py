"""Fixtures for the proposal forms."""

import pytest

from tests.accounts.factories import PersonFactory


@pytest.fixture
def fleet(fleet):
    """The shared fleet, with an approver for the default playbook."""
    PersonFactory(organisation=fleet.organisation, name="Tess", roles=["technical-lead"])
    return fleet
