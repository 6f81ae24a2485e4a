"""Fixtures for the proposal forms."""

import pytest

from tests.accounts.factories import PersonFactory
from tests.rollbacks.support.shared_setup import shared_setup


@pytest.fixture
def fleet(fleet):
    """The shared fleet, with an approver for the default playbook."""
    _create_approver(fleet)
    return fleet


@shared_setup
def _create_approver(fleet):
    PersonFactory(organisation=fleet.organisation, name="Tess", roles=["technical-lead"])
