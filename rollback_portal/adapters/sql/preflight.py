"""Read-only connection check: does the database role have the privileges that scripts need?"""

from __future__ import annotations

from datetime import datetime

from psycopg.rows import dict_row

from rollback_portal.adapters.sql.client import DISABLED_MESSAGE, describe_database, is_enabled
from rollback_portal.adapters.sql.queries import read_only_connection
from rollback_portal.sdk.check_support import build_expiry_finding
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError

ROLE_INFO_QUERY = """
SELECT current_user AS role, current_setting('server_version') AS version, pg_is_in_recovery() AS standby,
       current_setting('default_transaction_read_only') = 'on' AS read_only,
       has_database_privilege(current_database(), 'CREATE') AS may_copy,
       (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) AS superuser,
       (SELECT nullif(rolvaliduntil, 'infinity') FROM pg_roles WHERE rolname = current_user) AS until
"""


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    try:
        with (
            read_only_connection(access, requires_scripts=False) as connection,
            connection.cursor(row_factory=dict_row) as cursor,
        ):
            role_info = cursor.execute(ROLE_INFO_QUERY).fetchone() or {}
            # Ask the client library: behind a pooler, the server would report on the pooler's connection instead.
            encrypted = connection.pgconn.ssl_in_use
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]
    text = f"Connected to {describe_database(access)} as {role_info['role']} (Postgres {role_info['version']})."
    return [
        Finding("ok", text, "sign-in"),
        *_check_write_access(role_info),
        *_check_security(role_info, encrypted),
        *check_password_expiry(role_info["until"]),
    ]


def _check_write_access(role_info: dict[str, object]) -> list[Finding]:
    """Report whether the role can write to the database and create the schemas that hold safety copies."""
    if not is_enabled():  # SQL scripts are turned off for this installation, so write access is not needed
        return [Finding("ok", f"The connection only reads the schema. {DISABLED_MESSAGE}", "scripts-disabled")]
    if role_info["standby"]:
        return [Finding("error", "This server is a standby. Connect to the primary.", "rights", may_write=False)]
    if role_info["read_only"]:
        return [
            Finding("error", "The role is read-only (default_transaction_read_only is on).", "rights", may_write=False)
        ]
    if role_info["may_copy"]:
        return [Finding("ok", "The role can create schemas, which safety copies require.", "rights")]
    text = (
        "The role cannot create schemas, so safety copies are unavailable. Run GRANT CREATE ON DATABASE for this role."
    )
    return [Finding("warning", text, "rights")]


def _check_security(role_info: dict[str, object], encrypted: bool) -> list[Finding]:
    findings = []
    if role_info["superuser"]:
        text = (
            "The role is a superuser, so scripts could read files and run commands on the server. Use a dedicated role."
        )
        findings.append(Finding("warning", text, "superuser"))
    if not encrypted:
        findings.append(Finding("warning", "The connection is not encrypted.", "tls"))
    return findings


def check_password_expiry(valid_until: datetime | None) -> list[Finding]:
    """Report when the role's password expires (VALID UNTIL)."""
    return [build_expiry_finding("role's password", valid_until)] if valid_until else []
