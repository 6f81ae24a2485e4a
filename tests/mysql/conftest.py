import pytest

from tests.mysql.helpers import reset_database
from tests.support.mariadb import SKIP_REASON, run_mariadb


@pytest.fixture(scope="package")
def server():
    if SKIP_REASON:
        pytest.skip(SKIP_REASON)
    with run_mariadb() as client:
        yield client


@pytest.fixture
def database(server):
    return reset_database(server)
