"""Finding and reading a project's databases on a real engine. The containers run this machine's database servers."""

import os
import shutil
import sqlite3
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from rollback_portal.distribution import ROOT
from rollback_portal.instance.binaries import ensure_database_binaries
from rollback_portal.instance.privileges import DatabaseUser
from rollback_portal.runner.databases import reading
from rollback_portal.runner.databases.clients import LoginFailedError, MissingClientError
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.sdk.shared.catalogue import reader
from tests.compose.engine_specs import PODMAN, SYSTEM_DOCKER
from tests.runners.docker.database_runner import Runner
from tests.runners.docker.host import build_service

PASSWORD = 'dummy $HOME "pass*word'
SCHEMA = """
CREATE TABLE django_migrations (app varchar(50), name varchar(50));
INSERT INTO django_migrations VALUES ('shop', '0001');
"""
POSTGRES = {
    "port": 5432,
    "variables": {"POSTGRES_USER": "owner", "POSTGRES_PASSWORD_FILE": "/setup/password", "PGHOST": "pooler.invalid"},
    "sql": f"CREATE DATABASE shop; CREATE DATABASE stats;\n\\connect shop\n{SCHEMA}",
    "script": """
        initdb --no-sync --username=owner --pwfile=/setup/password --auth=scram-sha-256 /tmp/data
        pg_ctl --pgdata=/tmp/data --options='-k /tmp/data' start
        PGPASSWORD=$(cat /setup/password) psql --host=/tmp/data --file=/setup/schema.sql postgres owner
    """,
}
MARIADB = {
    "port": 3306,
    "variables": {"MYSQL_USER": "owner", "MYSQL_PASSWORD_FILE": "/setup/password", "MYSQL_UNIX_PORT": "/tmp/socket"},
    "sql": f"""
        CREATE DATABASE shop; CREATE DATABASE stats; USE shop; {SCHEMA}
        CREATE USER owner IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON shop.* TO owner; GRANT ALL ON stats.* TO owner;
    """,
    "script": """
        mariadb-install-db --datadir=/tmp/data --skip-test-db --skip-name-resolve --auth-root-socket-user=nobody
        mariadbd --datadir=/tmp/data --skip-networking &
        until mariadb --user=nobody --execute='SELECT 1'; do kill -0 $!; sleep 0.1; done
        mariadb --user=nobody < /setup/schema.sql
    """,
}


def start_server(project, server):
    setup = project.directory / "setup"
    setup.mkdir()
    (setup / "password").write_text(f"{PASSWORD}\n")
    (setup / "schema.sql").write_text(server["sql"])
    (setup / "start").write_text(f"{server['script']}\ntouch /tmp/ready; sleep 9999")
    # Postgres has its installation path compiled in, and the virtual environment may be a link to it.
    postgres = ensure_database_binaries(ROOT / ".data-test", DatabaseUser()).resolve()
    programs = filter(os.path.exists, ("/usr", "/bin", "/lib", "/lib64", "/etc/passwd", postgres.parent))
    project.import_image("custom:1", "1", port=server["port"])
    service = build_service(
        "custom:1",
        network_mode="none",
        user="65534",
        entrypoint=["sh", "-e", "/setup/start"],
        environment={"PATH": f"{postgres}:/usr/sbin:/usr/bin", **server["variables"]},
        volumes=["./setup:/setup:ro", *(f"{path}:{path}:ro" for path in programs)],
        tmpfs=["/tmp"],
        healthcheck={"test": ["CMD", "test", "-e", "/tmp/ready"], "interval": "500ms", "retries": 240},
    )
    project.write_services(db=service)
    project.up()


@pytest.mark.skip_engines(PODMAN, reason="Podman cannot list processes without cgroups, which this set-up turns off.")
@pytest.mark.parametrize("server", [POSTGRES, MARIADB], ids=["Postgres", "MariaDB"])
def test_server_in_a_custom_image_is_read_with_its_secret_file(project, server):
    if server is MARIADB and not shutil.which("mariadbd", path="/usr/sbin"):
        pytest.skip("MariaDB is not installed.")
    start_server(project, server)
    runner = Runner(project, db="data_store")
    discovery = runner.discover()
    assert ([database.id for database in discovery.databases], discovery.problems) == (["db:shop", "db:stats"], [])
    shop, stats = discovery.databases
    assert runner.list_migrations(shop) == ["shop.0001"]
    assert runner.list_migrations(stats) == []

    (project.directory / "setup/password").write_text("dummy-outdated")
    with pytest.raises(LoginFailedError) as error:
        runner.read(shop)
    commands = project.docker("events", "--since=0", "--until=0s", "--filter=event=exec_create")
    assert "PASSWORD" in commands
    assert "dummy" not in f"{error.value} {commands} {runner.context.output.get_excerpt()}"

    project.docker("compose", "stop", "--timeout=0")
    assert runner.read(shop).exit_code == reader.CONNECTION_FAILED_EXIT_CODE
    assert len(runner.discover().problems) == 1
    with pytest.raises(JobRejectedError):
        Runner(project, db="application").read(shop)


@pytest.mark.engines(SYSTEM_DOCKER)  # only Postgres decides this
@pytest.mark.parametrize("has_limited_role", [True, False])
def test_unpatched_postgres_is_refused_only_if_a_role_could_gain_privileges(project, monkeypatch, has_limited_role):
    script = reading.RESTRICT_VIEWS_SCRIPT.replace("restrict_nonsystem_relation_kind", "missing_setting")
    monkeypatch.setattr(reading, "RESTRICT_VIEWS_SCRIPT", script)
    start_server(project, {**POSTGRES, "sql": SCHEMA + "CREATE ROLE app LOGIN;" * has_limited_role})
    runner = Runner(project, db="data_store")
    [database] = runner.discover().databases

    if has_limited_role:
        with pytest.raises(JobRejectedError, match="superuser"):
            runner.read(database)
    else:
        assert runner.list_migrations(database) == ["shop.0001"]


def test_sqlite_is_read_from_a_shared_volume_without_a_running_container(project):
    project.import_image("shop:1", "1")
    project.write_services(
        web=build_service("shop:1", volumes=["/data"]), worker=build_service("shop:1", volumes_from=["web"])
    )
    project.up()
    volume = Path(project.docker("inspect", "--format={{(index .Mounts 0).Source}}", f"{project.directory.name}-web-1"))
    (volume / "thumbnails.db").write_bytes(bytes(4096))
    (volume / "state").mkdir()
    runner = Runner(project, web="application", worker="application")
    with closing(sqlite3.connect(volume / "state/shop")) as connection:
        connection.executescript(f"PRAGMA journal_mode = WAL; {SCHEMA}")
        (database,) = runner.discover().databases
        assert database.id == "web:/data/state/shop"
        with pytest.raises(MissingClientError):
            runner.read(replace(database, engine="postgres"))
        project.docker("compose", "stop", "--timeout=0")
        assert runner.list_migrations(database) == ["shop.0001"]
