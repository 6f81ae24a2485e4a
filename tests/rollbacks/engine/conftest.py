"""Fixtures for the engine's tests."""

import pytest

from tests.rollbacks.support.shared_setup import create_approved_run


@pytest.fixture
def rollback(scenario):
    """An approved run whose only step rolls back the hosting."""
    return create_approved_run(scenario)
