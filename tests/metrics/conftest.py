"""Fixtures for metrics tests: an environment with incident history."""

import pytest

from tests.incidents.stage import api_client_for, browser_for, environment, ian, mallory, stella
from tests.metrics.history_builder import HistoryBuilder

__all__ = ["api_client_for", "browser_for", "environment", "ian", "mallory", "stella"]


@pytest.fixture
def history(environment):
    """A builder that inserts past incidents and rollbacks for the environment."""
    return HistoryBuilder(environment)
