"""Reading a private database's catalogue through a runner, with the real `psql`."""

import base64
import json
import os
import shutil
import zlib

import pytest

from apps.providers.connections.credentials import load_config
from apps.providers.registry import get_provider
from rollback_portal.runner.agent.reporting import MAX_RESULT_BYTES
from rollback_portal.runner.protocol import Job, JobKind, JobResult, JobStatus
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError
from rollback_portal.runner.targets.postgres import parse_target
from rollback_portal.sdk import ConnectionConfig, ProviderError
from rollback_portal.sdk.capabilities.catalogue import DatabaseUnreachableError
from rollback_portal.sdk.shared.catalogue import reader
from tests.accounts.factories import OrganisationFactory
from tests.adapters.support import databases
from tests.providers.factories import ConnectionFactory
from tests.runners.in_process import InProcessRunner
from tests.sdk.catalogue import shop
from tests.sdk.catalogue.helpers import take_snapshot

PROVIDER = get_provider("postgres_runner")
PSQL = shutil.which("psql")
needs_psql = pytest.mark.skipif(PSQL is None, reason="psql is not installed")


@pytest.fixture
def database():
    with databases.scratch_database(f"runner_catalogue_{os.getpid()}") as connection:
        yield connection


def build_table(database_name, psql=PSQL):
    parameters = {"host": "127.0.0.1", "port": 5432, **databases.get_connection_params()}
    return f"""
    [postgres.shop]
    database = "{database_name}"
    psql = "{psql}"
    set = {{ PGHOST = "{parameters["host"]}", PGPORT = "{parameters["port"]}", PGUSER = "{parameters["user"]}" }}
    environment = ["PGPASSWORD"]
    """


@pytest.fixture
def runner(tmp_path, monkeypatch):
    monkeypatch.setenv("PGPASSWORD", databases.get_password())
    return InProcessRunner(tmp_path)


@pytest.fixture
def access(runner):
    return ConnectionConfig("", {"target": "shop"}, {}, runner=runner)


@needs_psql
def test_runner_reads_the_same_snapshot_without_naming_the_database(database, runner, access):
    database.execute(shop.SCHEMA)
    database.execute(
        """CREATE TABLE "line\nbreak \u2028 :é" (); CREATE TABLE alembic_version AS SELECT 'a1' version_num"""
    )
    runner.configure(build_table(database.info.dbname))

    assert PROVIDER.read_catalogue(access) == take_snapshot(database)

    assert [finding.level for finding in PROVIDER.check_connection(access)] == ["ok"]
    assert database.info.dbname not in repr((runner.get_status(), runner.jobs, runner.results))
    assert [path.name for path in runner.directory.iterdir()] == ["runner.toml"]


@needs_psql
def test_large_catalogue_passes_through_a_real_runner(database, start_runner):
    # Random labels do not compress, so the result exceeds the limit for other jobs.
    expression = "'CREATE TYPE e' || n || ' AS ENUM (' || string_agg(quote_literal(gen_random_uuid()), ',') || ')'"
    query = f"SELECT {expression} FROM generate_series(1, 100) n, generate_series(1, 400) GROUP BY n"
    database.execute(";".join(statement for (statement,) in database.execute(query)))
    expected = take_snapshot(database)
    assert len(base64.b64encode(zlib.compress(expected.to_json().encode()))) > MAX_RESULT_BYTES
    organisation = OrganisationFactory()
    variables = {"PGPASSWORD": databases.get_password()}
    runner, _ = start_runner(build_table(database.info.dbname), organisation, variables=variables)
    connection = ConnectionFactory(
        organisation=organisation, provider=PROVIDER.slug, settings={"target": "shop"}, runner=runner.pk
    )

    assert PROVIDER.read_catalogue(load_config(connection)).fingerprint == expected.fingerprint


@needs_psql
def test_failed_login_is_reported_without_the_password(runner, access):
    runner.configure(build_table("no_such_database"))
    (finding,) = PROVIDER.check_connection(access)
    assert finding.level == "error"
    assert "no_such_database" in finding.message
    assert databases.get_password() not in finding.message
    with pytest.raises(DatabaseUnreachableError) as raised:
        PROVIDER.read_catalogue(access)
    assert databases.get_password() not in str(raised.value)


def test_failed_query_is_not_an_outage(runner, access):
    runner.configure(build_table("shop", psql="/bin/false"))
    with pytest.raises(ProviderError) as raised:
        PROVIDER.read_catalogue(access)
    assert not isinstance(raised.value, DatabaseUnreachableError)


def test_missing_psql_is_named(runner, access):
    runner.configure(build_table("shop", psql="/nonexistent/psql"))
    with pytest.raises(ProviderError, match="/nonexistent/psql"):
        PROVIDER.read_catalogue(access)


def test_runner_without_the_table_gets_no_job(runner, access):
    with pytest.raises(ProviderError, match=r"\[postgres\.shop\]"):
        PROVIDER.read_catalogue(access)
    assert runner.jobs == []


@pytest.mark.parametrize(
    ("operation", "arguments"), [("query", {}), ("catalogue", {"database": "other"}), ("check", {"sql": "SELECT 1"})]
)
def test_portal_cannot_choose_the_database_or_the_query(operation, arguments):
    with pytest.raises(JobRejectedError):
        parse_target("shop", {"database": "shop"}).prepare(Job(JobKind.POSTGRES, "shop", operation, arguments))


@pytest.mark.parametrize(
    "table", [{}, {"database": ""}, {"database": "postgresql://db/shop"}, {"database": "shop", "psql": "psql"}]
)
def test_invalid_table_is_named(table):
    with pytest.raises(ConfigurationError, match=r"\[postgres\.shop\]"):
        parse_target("shop", table)


RECORDS = zlib.compress(json.dumps(["schema", ["public"], "", {}]).encode())


@pytest.mark.parametrize(
    "changed_fields",
    [
        {"query_version": 0},
        {"records": None},
        {"records": "not compressed"},
        {"records": base64.b64encode(RECORDS[:-2]).decode()},
        {"records": base64.b64encode(zlib.compress(b" " * 2000)).decode()},
    ],
)
def test_invalid_result_is_a_provider_error(runner, access, monkeypatch, changed_fields):
    runner.configure(build_table("shop", psql="/usr/bin/psql"))
    fields = {"query_version": reader.QUERY_VERSION, "records": base64.b64encode(RECORDS).decode()}
    monkeypatch.setattr(reader, "MAX_CATALOGUE_BYTES", 1000)
    monkeypatch.setattr(runner, "run", lambda job: JobResult(JobStatus.FINISHED, exit_code=0, data=fields))
    assert PROVIDER.read_catalogue(access).objects

    fields.update(changed_fields)

    with pytest.raises(ProviderError):
        PROVIDER.read_catalogue(access)
