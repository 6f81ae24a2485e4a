"""The Postgres commands of a capture and a restore. They run in the database's container, as its superuser.

A command there outlives a `docker exec` that is killed, so `fence` must precede any conclusion about what it did.
"""
# ruff: noqa: S608  # statements interpolate only integers and quoted names

from __future__ import annotations

import base64
import hashlib
import json
import os
import re
import shlex
import zlib
from dataclasses import dataclass
from typing import BinaryIO, NamedTuple

from rollback_portal.runner.compose.project import Project, has_succeeded
from rollback_portal.runner.databases.clients import ERROR_CODE_PATTERN, POSTGRES_LOGIN_SCRIPT, Client
from rollback_portal.runner.databases.containers import get_containers
from rollback_portal.runner.databases.reading import RESTRICT_VIEWS_SCRIPT
from rollback_portal.runner.databases.settings import Database
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.runner.targets.postgres import CATALOGUE_SCRIPT, PSQL_OPTIONS, build_catalogue_result
from rollback_portal.stored_json import parse_stored

APPLICATION_NAME = "rollback-portal-restore"
MAX_NAME_PREFIX_LENGTH = 30  # Postgres cuts a name after 63 bytes
UNSUPPORTED_EXTENSIONS = "{citus,pg_cron,pglogical,timescaledb}"  # they need their own procedure, or a fixed name
# These options override the database's and the role's settings.
SESSION_SCRIPT = rf"""{POSTGRES_LOGIN_SCRIPT}
export PGAPPNAME={APPLICATION_NAME} PGOPTIONS="-c search_path=pg_catalog -c default_transaction_read_only=off \
    -c statement_timeout=0 -c lock_timeout=30s -c synchronous_commit=local -c role=none"
unset PGCLIENTENCODING
"""
BEGIN_EXCLUSIVE = "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT pg_advisory_xact_lock(7260010126) \\g /dev/null\n"
REASONS_BY_ERROR = {"55006": "another session is using it", "55P03": "it is locked", "53100": "the disk is full"}
OBSTACLES = {
    "current_setting('is_superuser') = 'off'": "its login is not a superuser. Name one in POSTGRES_USER",
    "pg_is_in_recovery()": "its server is a standby. Promote it",
    "EXISTS (SELECT FROM pg_replication_slots WHERE datoid = d.oid)": "it has a replication slot. Drop the slot",
    "EXISTS (SELECT FROM pg_subscription WHERE subdbid = d.oid)": "it has a subscription. Drop the subscription",
    "EXISTS (SELECT FROM pg_prepared_xacts WHERE database = datname)": "it has a prepared transaction. End it",
}


class MissingDatabaseError(JobRejectedError):
    """The service has no container, or its server does not have the database."""


@dataclass(frozen=True)
class DatabaseFacts:
    server: str  # its system identifier and major version
    oid: int
    size_bytes: int
    directory: str  # in the container
    obstacle: str | None


class LiveDatabase(NamedTuple):
    """The database that has the application's name."""

    oid: int
    is_open: bool


class PostgresServer:
    """The server of one database, for one job. Methods raise JobRejectedError, which quotes no row or credential."""

    def __init__(self, project: Project, project_name: str, database: Database) -> None:
        container = get_containers(project, project_name).get(database.service)
        if container is None:
            raise MissingDatabaseError(
                f"Service {database.service} has no container. Start it with “docker compose up -d {database.service}”."
            )
        if not container.is_running:
            raise JobRejectedError(container.stopped_message)
        self.database = database
        self._client = Client(project, container, database.engine)
        self._name = _quote(database.name)
        # A session cannot close or rename its own database.
        self._maintenance_name = "template1" if database.name == "postgres" else "postgres"
        self._client.run_sql(self._maintenance_name, "")  # finds the login

    def inspect(self) -> DatabaseFacts:
        """Describe the database. Raises JobRejectedError if it could not be restored."""
        obstacles = " ".join(f"WHEN {condition} THEN {_quote(text)}" for condition, text in OBSTACLES.items())
        output = self._query(f"""
            SELECT json_build_object(
                'server', system_identifier || '/' || current_setting('server_version_num')::int / 10000,
                'oid', d.oid::bigint, 'size_bytes', pg_database_size(d.oid), 'obstacle', CASE {obstacles} END,
                'directory', coalesce(
                    nullif(pg_tablespace_location(dattablespace), ''),
                    (SELECT setting FROM pg_settings WHERE name = 'data_directory')
                )
            ) FROM pg_database d, pg_control_system() WHERE datname = {self._name};
        """)
        if not output:
            raise MissingDatabaseError(f"The database {self.database.id} does not exist. Create it.")
        facts = parse_stored(DatabaseFacts, json.loads(output))
        if facts.obstacle:
            raise JobRejectedError(f"{self.database.id} cannot be restored, because {facts.obstacle}, and try again.")
        return facts

    def require_supported_extensions(self) -> None:
        sql = f"SELECT string_agg(extname, ', ') FROM pg_extension WHERE extname = ANY ('{UNSUPPORTED_EXTENSIONS}');"
        if names := self._client.run_sql(self.database.name, sql).strip():
            raise JobRejectedError(
                f"{self.database.id} uses {names}, which a plain dump cannot restore. Use that extension's backup "
                "procedure, and remove the restore point from your deploy script."
            )

    def find_oid(self, name: str) -> int:
        """Return 0 if there is no such database."""
        return int(self._query(f"SELECT oid FROM pg_database WHERE datname = {_quote(name)};") or 0)

    def measure_free_bytes(self, directory: str) -> int:
        output = self._run("measure its free space with df", f"df -Pk {shlex.quote(directory)}")
        return int(output.splitlines()[-1].split()[3]) * 1024

    def read_catalogue(self, name: str) -> JobResult:
        return build_catalogue_result(self._client.run_sql(name, RESTRICT_VIEWS_SCRIPT + CATALOGUE_SCRIPT).encode())

    def dump(self, file: BinaryIO) -> None:
        """Replace the file's content with a dump, and read all of it back. `pg_restore --list` accepts a cut one."""
        file.truncate(0)
        _rewind(file)
        script = 'pg_dump --format=custom --no-password --lock-wait-timeout=30s "$@"'
        self._run(f"dump {self.database.name}", script, self.database.name, stdout=file)
        os.fsync(file.fileno())
        self._read_dump("read the dump back", "--file=/dev/null", file)

    def stage(self, staging_name: str, file: BinaryIO) -> None:
        """Restore a dump into a new database, with the live one's owner, locale, grants and settings."""
        staging = _quote(staging_name)
        live = f"(SELECT *, to_jsonb(d) AS optional FROM pg_database d WHERE datname = {self._name}) live"
        create = f"""
            SELECT concat(
                format('CREATE DATABASE %I TEMPLATE template0 OWNER %s ENCODING %L LC_COLLATE %L LC_CTYPE %L ',
                    {staging}, datdba::regrole, pg_encoding_to_char(encoding), datcollate, datctype),
                format('TABLESPACE %I CONNECTION LIMIT %s', spcname, datconnlimit),
                CASE optional ->> 'datlocprovider' WHEN 'c' THEN ' LOCALE_PROVIDER libc'
                    WHEN 'i' THEN ' LOCALE_PROVIDER icu ICU_LOCALE '
                    WHEN 'b' THEN ' LOCALE_PROVIDER builtin BUILTIN_LOCALE ' END,
                quote_literal(coalesce(optional ->> 'datlocale', optional ->> 'daticulocale')),
                ' ICU_RULES ' || quote_literal(optional ->> 'daticurules')
            ), format('COMMENT ON DATABASE %I IS %L', {staging}, shobj_description(live.oid, 'pg_database'))
            FROM {live} JOIN pg_tablespace t ON t.oid = dattablespace \\gexec
            SELECT format('REVOKE ALL ON DATABASE %I FROM PUBLIC, %s', {staging}, datdba::regrole)
            FROM {live} WHERE datacl IS NOT NULL \\gexec
            SELECT format('GRANT %s ON DATABASE %I TO %s %s', privilege_type, {staging},
                CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
                CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END
            ) FROM {live}, aclexplode(datacl) \\gexec
        """
        self._execute("create a database for the restore", create)
        options = '--single-transaction --no-password --dbname="$PGDATABASE" "$@"'
        self._read_dump("restore the dump", options, file, staging_name)
        # ALTER DATABASE would quote a list such as search_path as one value, so the settings' rows are copied.
        finish = f"""
            ANALYZE;
            INSERT INTO pg_db_role_setting SELECT staged.oid, setrole, setconfig
            FROM pg_db_role_setting, {live}, pg_database staged
            WHERE setdatabase = live.oid AND staged.datname = {staging};
        """
        self._execute("analyse the restored database and copy its settings", finish, staging_name)

    def close(self, *oids: int) -> None:
        """Refuse new connections to the databases, and end their sessions."""
        condition = f"oid = ANY ({_list_oids(oids)})"
        sql = f"{BEGIN_EXCLUSIVE}{_allow_connections(condition, False)}COMMIT;\n"
        self._execute(f"close {self.database.name}", sql + _terminate(f"datid = ANY ({_list_oids(oids)})"))

    def swap(self, live_oid: int, incoming_oid: int, safety_copy_name: str) -> None:
        """Rename both databases in one transaction, unless one has been opened or renamed. They stay closed."""
        sql = f"""{_terminate(f"datid IN ({live_oid}, {incoming_oid})")}{BEGIN_EXCLUSIVE}
            SELECT format('ALTER DATABASE %I RENAME TO %I', live.datname, {_quote(safety_copy_name)}),
                format('ALTER DATABASE %I RENAME TO %I', incoming.datname, live.datname)
            FROM pg_database live, pg_database incoming
            WHERE live.oid = {live_oid} AND live.datname = {self._name} AND incoming.oid = {incoming_oid}
            AND NOT live.datallowconn AND NOT incoming.datallowconn \\gexec
            COMMIT;
            SELECT oid FROM pg_database WHERE datname = {self._name};
        """
        if self._execute(f"rename {self.database.name}", sql) != str(incoming_oid):
            raise JobRejectedError(f"{self.database.id} was opened or renamed by someone else during the restore.")

    def open(self, *oids: int) -> None:
        self._execute(f"open {self.database.name}", _allow_connections(f"oid = ANY ({_list_oids(oids)})", True))

    def fence(self, *oids: int) -> LiveDatabase:
        """End the runner's sessions, and open the database that is not live, which rules out a late `swap`."""
        sql = f"""{_terminate(f"application_name = '{APPLICATION_NAME}'")}{BEGIN_EXCLUSIVE}
            {_allow_connections(f"oid = ANY ({_list_oids(oids)}) AND datname <> {self._name}", True)}
            SELECT json_build_array(oid::bigint, datallowconn) FROM pg_database WHERE datname = {self._name};
            COMMIT;
        """
        return LiveDatabase(*json.loads(self._execute("end the runner's sessions", sql) or "[0, true]"))

    def drop(self, name: str, *, ends_sessions: bool) -> None:
        sql = f"SELECT format('DROP DATABASE IF EXISTS %I', {_quote(name)}) \\gexec"
        self._execute(f"drop {name}", _terminate(f"datname = {_quote(name)}") + sql if ends_sessions else sql)

    def _query(self, sql: str) -> str:
        return self._client.run_sql(self._maintenance_name, sql).strip()

    def _execute(self, action: str, sql: str, name: str = "") -> str:
        psql = f'PGCLIENTENCODING=UTF8 psql {" ".join(PSQL_OPTIONS)} --set=VERBOSITY=sqlstate "$@"'
        return self._run(action, f"printf '%s\\n' {shlex.quote(sql)} | {psql}", name, has_error_codes=True)

    def _read_dump(self, action: str, options: str, file: BinaryIO, name: str = "") -> None:
        _rewind(file)
        # `docker exec` can hang on input that nothing reads, and can report success if its connection is cut.
        script = f"pg_restore {options}; code=$?; cat > /dev/null; echo $code; exit $code"
        if self._run(action, script, name, stdin=file) != "0":
            raise JobRejectedError(f"Docker stopped responding while Postgres was to {action}. Try again.")

    def _run(
        self,
        action: str,
        script: str,
        name: str = "",
        *,
        stdin: BinaryIO | None = None,
        stdout: BinaryIO | None = None,
        has_error_codes: bool = False,
    ) -> str:
        result = self._client.run_script(name or self._maintenance_name, SESSION_SCRIPT + script, stdin, stdout)
        if has_succeeded(result):
            return str(result.data["stdout"]).strip()
        service = self.database.service
        if result.status is not JobStatus.FINISHED:
            raise JobRejectedError(f"Service {service} did not {action}. {result.message}")
        reason = f"exit code {result.exit_code}"
        if "no space left on device" in result.output.lower():
            reason = "the disk is full"
        elif has_error_codes and (match := ERROR_CODE_PATTERN.search(result.output)):
            reason = REASONS_BY_ERROR.get(match[1], f"error {match[1]}")
        raise JobRejectedError(
            f"Service {service} could not {action} ({reason}). For details, read “docker compose logs {service}”."
        )


def build_database_name(database: Database, label: str, point_id: str) -> str:
    """Return a name that matches RESTORE_DATABASE_PATTERN."""
    return re.sub(r"[^a-z0-9]", "_", f"{database.name.lower()[:MAX_NAME_PREFIX_LENGTH]}_{label}_{point_id}")


def compute_schema_digest(catalogue: JobResult) -> str:
    records = zlib.decompress(base64.b64decode(catalogue.data["records"])).splitlines()
    return hashlib.sha256(b"\n".join(sorted(records))).hexdigest()


def _rewind(file: BinaryIO) -> None:
    """Move the offset that a subprocess inherits, which `seek` may leave where it is."""
    os.lseek(file.fileno(), 0, os.SEEK_SET)


def _quote(text: str) -> str:
    escaped = text.replace("\\", "\\\\").replace("'", "''")
    return f"E'{escaped}'"


def _list_oids(oids: tuple[int, ...]) -> str:
    return f"ARRAY{list(oids)}::oid[]"


def _terminate(condition: str) -> str:
    sessions = f"pg_stat_activity WHERE {condition} AND pid <> pg_backend_pid()"
    return f"SELECT pg_terminate_backend(pid) FROM {sessions} \\g /dev/null\n"


def _allow_connections(condition: str, is_allowed: bool) -> str:
    statement = f"format('ALTER DATABASE %I ALLOW_CONNECTIONS {is_allowed}', datname)"
    return f"SELECT {statement} FROM pg_database WHERE {condition} AND datallowconn <> {is_allowed} \\gexec\n"
