"""Reads the catalogue of a private Postgres database through a runner. It has no actions."""

from __future__ import annotations

from collections.abc import Mapping

from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot, DatabaseUnreachableError
from rollback_portal.sdk.check_support import ReadOnlyProvider
from rollback_portal.sdk.contract import ConnectionConfig, Field, Finding, ProviderError
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.runners import Job, JobKind
from rollback_portal.sdk.shared import runner_catalogues, runner_jobs
from rollback_portal.sdk.shared.catalogue import reader

CHECK_TIMEOUT_SECONDS = 10.0


class PostgresRunner(ReadOnlyProvider):
    """A database that only the runner's configuration names."""

    slug = "postgres_runner"
    name = "Postgres schema (runner)"
    runner_kind = JobKind.POSTGRES
    requires_runner = True
    address_schemes = ()
    roles = ("database", "data")
    settings = (
        Field(
            "target",
            "Database",
            help="NAME in the [postgres.NAME] table of the runner's configuration.",
            placeholder="shop",
        ),
    )

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Identify the database by its runner and its target's name."""
        runner_id = access.runner.runner_id if access.runner else ""
        return (Account.from_names(self.slug, target=f"{runner_id} {_get_target_name(access)}"),)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check that the self-hosted runner is configured for this database and can log in to it."""
        try:
            response = _run_job(access, "check", CHECK_TIMEOUT_SECONDS)
        except ProviderError as error:
            return [Finding.from_error(error, "sign-in")]
        version = sanitise_text(str(response.get("server_version")))
        return [Finding("ok", f"The runner connected to the database (Postgres {version}).", "sign-in")]

    def read_catalogue(self, access: ConnectionConfig) -> CatalogueSnapshot:
        """Read the database schema through the self-hosted runner, which has its own query. Raises ProviderError."""
        return runner_catalogues.parse_response(_run_job(access, "catalogue", reader.READ_TIMEOUT_SECONDS))


def _get_target_name(access: ConnectionConfig) -> str:
    return str(access.settings.get("target", "")).strip()


def _run_job(access: ConnectionConfig, operation: str, timeout_seconds: float) -> Mapping[str, object]:
    name = _get_target_name(access)
    runner_jobs.describe_target(access, JobKind.POSTGRES, name)  # raises if it is unknown
    job = Job(JobKind.POSTGRES, name, operation, read_only=True, timeout_seconds=timeout_seconds)
    result = runner_jobs.get_runner(access).run(job)
    if result.exit_code == reader.CONNECTION_FAILED_EXIT_CODE:
        raise DatabaseUnreachableError(result.message)
    return runner_jobs.get_job_data(job, result)
