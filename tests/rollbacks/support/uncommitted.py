"""A `scenario` whose transaction is rolled back, for modules that only plan, propose and read pages.

Import it in place of the committing one. It runs no eager event handler, and other threads do not see its changes.
A test that needs those, or runs the engine, adds the `transactional_db` fixture.
"""

import pytest

from tests.rollbacks.conftest import build_scenario


@pytest.fixture
def scenario(db, provider_simulators, fast_engine):
    """A service with a bad release live and an open incident."""
    return build_scenario(provider_simulators)
