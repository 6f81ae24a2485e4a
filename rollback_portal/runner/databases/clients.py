"""Runs the runner's own SQL with the client in a database's container.

A shell in the container takes the credentials from that container's variables and secret files, so they are in no
command line. A client's errors can quote credentials or rows, so only their codes are reported.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import BinaryIO

from rollback_portal.runner.compose.project import Project, has_succeeded
from rollback_portal.runner.databases.containers import ServiceContainer
from rollback_portal.runner.databases.settings import REDISCOVERY_ADVICE
from rollback_portal.runner.postgres.catalogue_query import CONNECTION_FAILED_EXIT_CODE, STATEMENT_TIMEOUT_SECONDS
from rollback_portal.runner.protocol import DatabaseEngine, JobResult, JobStatus
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.runner.targets.postgres import PSQL_OPTIONS

MISSING_PROGRAM_EXIT_CODES = (126, 127)  # of a shell, and of `docker exec`
ERROR_CODE_PATTERN = re.compile(r"\bERROR:? +([0-9A-Z]{4,5})\b")  # an SQLSTATE, or MySQL's error number
# Access is denied, the password has expired, the database is unknown, or there is no socket.
MYSQL_LOGIN_ERRORS = ("1044", "1045", "1130", "1698", "1820", "1862", "1049", "2002")
TIMEOUT_ERRORS = ("55P03", "57014", "1205", "1969", "3024")
UNPATCHED_POSTGRES_ERROR = "RP001"  # raised by the runner's own script

# Sets $value from the first of the variables that is set, directly or through NAME_FILE or FILE__NAME.
LOOKUP_FUNCTION = r"""
lookup() {
    for name in "$@"; do
        eval "value=\$$name file=\${${name}_FILE:-\$FILE__$name}"
        if [ -z "$value" ] && [ -r "$file" ]; then value=$(cat "$file"); fi
        if [ -n "$value" ]; then return; fi
    done
}
"""
# An env file that the application shares can name another host, so both scripts ignore host names.
POSTGRES_LOGIN_SCRIPT = r"""
case $PGHOST in /*) ;; *) unset PGHOST ;; esac
unset PGHOSTADDR PGSERVICE
export PGUSER="${user:-postgres}" PGPASSWORD="$password" PGDATABASE="$database" PGCONNECT_TIMEOUT=5
"""
PSQL_SCRIPT = rf"""{POSTGRES_LOGIN_SCRIPT}
export PGAPPNAME=rollback-portal PGCLIENTENCODING=UTF8
export PGOPTIONS="-c search_path=pg_catalog -c default_transaction_read_only=on \
    -c statement_timeout={STATEMENT_TIMEOUT_SECONDS}s"
printf '%s\n' "$ROLLBACK_PORTAL_SQL" | psql {" ".join(PSQL_OPTIONS)} --set=VERBOSITY=sqlstate "$@"
"""
MYSQL_SCRIPT = r"""
unset MYSQL_HOST MARIADB_HOST
export MYSQL_PWD="$password"
client=$(command -v mariadb || command -v mysql) || exit 127
printf '%s\n' "$ROLLBACK_PORTAL_SQL" | "$client" --user="${user:-root}" --database="$database" --connect-timeout=5 \
    --batch --raw --skip-column-names --skip-force --skip-reconnect --binary-mode --default-character-set=utf8mb4 "$@"
"""


@dataclass(frozen=True)
class Login:
    """The container's variables that may hold a user and its password. The default user is the administrator."""

    user_variables: tuple[str, ...]
    password_variables: tuple[str, ...]
    client_options: tuple[str, ...] = ()

    def build_command(self, database_name: str, script: str) -> list[str]:
        """Return a command that runs the script with $database, $user, $password, and the client's options in $@."""
        script = (
            f"{LOOKUP_FUNCTION}database=$1; shift\n"
            f"lookup {' '.join(self.user_variables)}; user=$value\n"
            f"lookup {' '.join(self.password_variables)}; password=$value\n"
            f"{script}"
        )
        return ["sh", "-c", script, "sh", database_name, *self.client_options]


@dataclass(frozen=True)
class ClientProgram:
    name: str
    script: str
    logins: tuple[Login, ...]
    login_advice: str


POSTGRES_USERS = ("POSTGRES_USER", "POSTGRESQL_USERNAME", "POSTGRESQL_USER", "PGUSER")
POSTGRES_PASSWORDS = ("POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD", "PGPASSWORD")
PROGRAMS = {
    DatabaseEngine.POSTGRES: ClientProgram(
        "psql",
        PSQL_SCRIPT,
        logins=(
            Login(POSTGRES_USERS, POSTGRES_PASSWORDS),
            # For an image whose socket is elsewhere, or uses peer authentication.
            Login(POSTGRES_USERS, POSTGRES_PASSWORDS, ("--host=127.0.0.1",)),
        ),
        login_advice="POSTGRES_USER and POSTGRES_PASSWORD or POSTGRES_PASSWORD_FILE, and PGPORT unless it is 5432",
    ),
    DatabaseEngine.MYSQL: ClientProgram(
        "mariadb or mysql",
        MYSQL_SCRIPT,
        logins=(
            # Root comes first, because the catalogue hides the objects on which a user has no privilege.
            Login(("MARIADB_ROOT_USER", "MYSQL_ROOT_USER"), ("MARIADB_ROOT_PASSWORD", "MYSQL_ROOT_PASSWORD")),
            Login(("MARIADB_USER", "MYSQL_USER"), ("MARIADB_PASSWORD", "MYSQL_PASSWORD")),
        ),
        login_advice="MYSQL_USER and MYSQL_PASSWORD or MYSQL_PASSWORD_FILE, and MYSQL_UNIX_PORT for another socket",
    ),
}


class LoginFailedError(JobRejectedError):
    """The server accepted none of the logins for this database."""


class MissingClientError(JobRejectedError):
    """The container has no shell or no client."""


class Client:
    """The client in one running container, for one job."""

    def __init__(self, project: Project, container: ServiceContainer, engine: DatabaseEngine) -> None:
        self._project = project
        self._container = container
        self._program = PROGRAMS[engine]
        self._logins = self._program.logins

    def run_script(
        self, database_name: str, script: str, stdin: BinaryIO | None = None, stdout: BinaryIO | None = None
    ) -> JobResult:
        """Run a shell script with the login that `run_sql` has found. Its output can quote rows and credentials."""
        command = self._logins[0].build_command(database_name, script)
        options = ["--interactive"] if stdin else []
        return self._project.pipe_docker("exec", *options, self._container.id, *command, stdin=stdin, stdout=stdout)

    def run_sql(self, database_name: str, sql: str) -> str:
        """Run statements in a new session and return their output. Raises JobRejectedError."""
        service = self._container.service
        label = f"{service}:{database_name}"
        for login in self._logins:
            command = login.build_command(database_name, self._program.script)
            result = self._project.run_docker("exec", f"--env=ROLLBACK_PORTAL_SQL={sql}", self._container.id, *command)
            if has_succeeded(result):
                self._logins = (login,)
                return str(result.data["stdout"])
            if result.status is not JobStatus.FINISHED:
                raise JobRejectedError(f"Could not query {label}. {result.message}")
            if result.exit_code in MISSING_PROGRAM_EXIT_CODES:
                raise MissingClientError(
                    f"Could not start the database client in {service}. Its image needs sh, and "
                    f"{self._program.name}, on its PATH."
                )
            code = next(iter(ERROR_CODE_PATTERN.findall(result.output)), "")
            if code == UNPATCHED_POSTGRES_ERROR:
                raise JobRejectedError(
                    f"{label} cannot be read safely as a superuser. Update Postgres to at least 12.20, 13.16, 14.13, "
                    "15.8 or 16.4, or add a [postgres.NAME] table with a limited role to the runner's configuration."
                )
            if code in TIMEOUT_ERRORS:
                raise JobRejectedError(f"{label} is locked or busy (error {code}). Try again after any migration.")
            if result.exit_code != CONNECTION_FAILED_EXIT_CODE and code not in MYSQL_LOGIN_ERRORS:
                reason = f"error {code}" if code else f"exit code {result.exit_code}"
                raise JobRejectedError(
                    f"Could not query {label} ({reason}). Check that the server's version is supported, and read "
                    f"“docker compose logs {service}”."
                )
        raise LoginFailedError(
            f"Could not log in to {label}. Check that the server has started, that the database exists, and that "
            f"{service} has valid values for {self._program.login_advice}. {REDISCOVERY_ADVICE}"
        )
