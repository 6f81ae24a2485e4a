"""Reads a private Postgres catalogue with `psql`. The portal cannot choose the database or the query."""

from __future__ import annotations

import base64
import tempfile
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from rollback_portal.runner.config.tables import ENVIRONMENT_KEYS, ProcessEnvironment, Table
from rollback_portal.runner.postgres import catalogue_query
from rollback_portal.runner.protocol import Job, JobResult, JobStatus
from rollback_portal.runner.targets.base import JobContext, JobRejectedError, PreparedJob

KEYS = ("title", "database", "psql")
DEFAULT_PSQL = "/usr/bin/psql"
CHECK_TIMEOUT_SECONDS = 10.0
PSQL_OPTIONS = ("--no-psqlrc", "--no-password", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1")
DEFAULT_VARIABLES = {"PGAPPNAME": "rollback-portal", "PGCONNECT_TIMEOUT": "5"}
CATALOGUE_SCRIPT = (
    "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;"
    f"{catalogue_query.SETTINGS_STATEMENTS}{catalogue_query.CATALOGUE_QUERY};\n"
    "ROLLBACK;\n"
)
CHECK_SCRIPT = "SHOW server_version;\n"


class ConnectionFailedError(JobRejectedError):
    """psql could not connect to the database, or lost the connection."""


@dataclass(frozen=True)
class PostgresTarget:
    """A `[postgres.NAME]` table. The host, the role and its password are libpq variables such as `PGHOST`."""

    title: str
    database: str
    psql: str
    environment: ProcessEnvironment
    secrets: tuple[str, ...]

    def describe(self) -> dict[str, object]:
        """Return the title and a feature flag. The database's name and address stay on the runner."""
        return {"title": self.title}

    def prepare(self, job: Job) -> PreparedJob:
        """Accept `check` and `catalogue`, which are read-only and have no arguments."""
        if job.operation == "check" and not job.arguments:
            return PreparedJob(self._check, read_only=True, timeout_seconds=CHECK_TIMEOUT_SECONDS)
        if job.operation == "catalogue" and not job.arguments:
            return PreparedJob(
                self._read_catalogue, read_only=True, timeout_seconds=catalogue_query.READ_TIMEOUT_SECONDS
            )
        raise JobRejectedError(f"“{self.title}” does not support this operation or its arguments.")

    def _check(self, context: JobContext) -> JobResult:
        version = self._run_script(CHECK_SCRIPT, context).decode(errors="replace").strip()
        return JobResult(JobStatus.FINISHED, exit_code=0, data={"server_version": version})

    def _read_catalogue(self, context: JobContext) -> JobResult:
        try:
            return build_catalogue_result(self._run_script(CATALOGUE_SCRIPT, context))
        except ConnectionFailedError as error:
            return JobResult(JobStatus.FINISHED, str(error), exit_code=catalogue_query.CONNECTION_FAILED_EXIT_CODE)

    def _run_script(self, script: str, context: JobContext) -> bytes:
        """Run SQL with psql and return its output, through a file because a schema dump can exceed the stdout limit."""
        variables = {**DEFAULT_VARIABLES, **self.environment.variables}
        variables["PGDATABASE"] = self.database
        variables["PGCLIENTENCODING"] = "UTF8"
        with tempfile.TemporaryDirectory(dir=context.state_directory) as directory:
            script_path = Path(directory, "script.sql")
            output_path = Path(directory, "output")
            script_path.write_text(script, encoding="utf-8")
            argv = [self.psql, *PSQL_OPTIONS, "--set=VERBOSITY=terse", "--file=script.sql", "--output=output"]
            result = context.run(argv, directory, variables)
            if result.status is not JobStatus.FINISHED or result.exit_code != 0:
                reason = result.message or " ".join(result.output.split())
                has_no_connection = result.exit_code == catalogue_query.CONNECTION_FAILED_EXIT_CODE
                error_class = ConnectionFailedError if has_no_connection else JobRejectedError
                raise error_class(f"Could not query “{self.title}”. {reason}")
            if output_path.stat().st_size > catalogue_query.MAX_CATALOGUE_BYTES:
                max_megabytes = catalogue_query.MAX_CATALOGUE_BYTES // 1024**2
                raise JobRejectedError(f"The catalogue of “{self.title}” is larger than {max_megabytes} MB.")
            return output_path.read_bytes()


def build_catalogue_result(records: bytes) -> JobResult:
    """Return the result of a `catalogue` job, given one JSON record per line."""
    compressed = zlib.compress(records)
    data = {"query_version": catalogue_query.QUERY_VERSION, "records": base64.b64encode(compressed).decode()}
    return JobResult(JobStatus.FINISHED, exit_code=0, data=data)


def parse_target(name: str, table: Mapping[str, object]) -> PostgresTarget:
    """Build the target from its table. Raises ConfigurationError."""
    values = Table(f"postgres.{name}", table, (*KEYS, *ENVIRONMENT_KEYS))
    database = values.get_text("database")
    if not database or "://" in database:
        raise values.build_error("database", "a database name, not a URL")
    environment = values.get_environment()
    return PostgresTarget(
        title=values.get_text("title", name),
        database=database,
        psql=values.get_path("psql", DEFAULT_PSQL),
        environment=environment,
        secrets=environment.secrets,
    )
