"""A scratch database whose catalogue the tests read."""

import os

import pytest

from rollback_portal.sdk.contract import ConnectionConfig
from tests.adapters.support import databases


@pytest.fixture
def database():
    """An autocommit connection to an empty database."""
    with databases.scratch_database(f"catalogue_{os.getpid()}") as connection:
        yield connection


@pytest.fixture
def access(database, allow_loopback, monkeypatch):
    """A SQL connection to `database`, on an installation where SQL scripts are disabled."""
    monkeypatch.delenv("SQL_SCRIPTS", raising=False)
    relay = databases.start_relay()
    url = f"postgresql://127.0.0.1:{relay.port}/{database.info.dbname}"
    settings = {"user": databases.get_user(), "tls": "disable"}
    yield ConnectionConfig(url, settings, {"password": databases.get_password()})
    relay.close()
