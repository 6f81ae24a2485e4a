"""One project and one Postgres server for each module. A test starts with `shop.reset()`."""

import pytest

from tests.runners.docker.restore_points.shop import PASSWORD, SECRET, open_shop


@pytest.fixture(scope="module")
def shared_shop(engine):
    with open_shop(engine) as shop:
        yield shop


@pytest.fixture
def shop(shared_shop):
    """Fails the test if a row or a credential has reached the portal or the runner's log."""
    yield shared_shop
    traffic = f"{shared_shop.portal.requests} {shared_shop.runner.log}"
    assert "restore_points" in traffic
    assert SECRET not in traffic
    assert PASSWORD not in traffic
