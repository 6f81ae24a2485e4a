"""Read Vercel environment variables: production's current ones, and those a deployment was built with.

Names, types and timestamps come from the project's variable list, and a deployment's names from its `env` field. Values
come from `env/pull`, which normally refuses a finished deployment. Sensitive variables never reveal their value. System
variables added by Vercel are omitted.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from rollback_portal.adapters.vercel import client
from rollback_portal.adapters.vercel.client import API
from rollback_portal.sdk.api_client import AccessDeniedError, quote_path_segment
from rollback_portal.sdk.capabilities.variables import Variable, compute_fingerprint
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.pagination import Page, iter_items
from rollback_portal.sdk.timestamps import parse_timestamp

PRODUCTION = "production"
MAX_PAGES = 20
FRAMEWORK_PREFIXES = "NEXT_PUBLIC|NUXT_ENV|REACT_APP|GATSBY|VITE|PUBLIC|VUE_APP|REDWOOD_ENV|SANITY_STUDIO"
SYSTEM_VARIABLE_RE = re.compile(rf"VERCEL|(({FRAMEWORK_PREFIXES})_)?VERCEL_.+|TURBO_.+|NX_DAEMON")  # injected by Vercel
UNREADABLE_KINDS = ("sensitive", "secret")
HIDDEN_VARIABLES_MESSAGE = (
    "Vercel hides production variables from this token. Use the token of a team owner, or view the variables in Vercel."
)
# Vercel requires a user to reauthenticate before it shows the variables, which a token cannot do.
REAUTH_ERROR_CODES = ("challenge_required", "challenge_required_email_otp", "user_auth_required")


@dataclass(frozen=True)
class ProjectVariable:
    """A project's environment variable. `targets` are the environments that share its value."""

    id: str
    name: str
    kind: str
    targets: tuple[str, ...]
    changed_at: datetime | None
    comment: str = ""

    @property
    def readable(self) -> bool:
        """Whether Vercel reveals the value."""
        return self.kind not in UNREADABLE_KINDS


def fetch_snapshot(
    access: ConnectionConfig, fingerprint_key: bytes, project_variables: Sequence[ProjectVariable], deployment: str
) -> list[Variable]:
    """Return the current production variables, or a deployment's, sorted by name. Raises ProviderError."""
    variables_by_name = {variable.name: variable for variable in project_variables}
    if deployment:
        built_values = fetch_deployment_values(access, deployment)
        return _snapshot_deployment(access, fingerprint_key, deployment, variables_by_name, built_values)
    values = fetch_project_values(access, project_variables)
    snapshot = []
    for name in sorted({*variables_by_name, *values}):
        variable = variables_by_name.get(name)  # None for a variable that the team shares with the project
        fingerprint = compute_fingerprint(fingerprint_key, name, values[name]) if name in values else ""
        snapshot.append(Variable(name, fingerprint, variable.changed_at if variable else None))
    return snapshot


def fetch_metadata(access: ConnectionConfig, deployment: str) -> tuple[list[Variable], list[Variable]]:
    """Return a deployment's variables and the project's own, without reading any value. Raises ProviderError."""
    variables_by_name = {variable.name: variable for variable in list_production_variables(access)}
    built = _snapshot_deployment(access, b"", deployment, variables_by_name, None)
    return built, [Variable(name, "", variable.changed_at) for name, variable in variables_by_name.items()]


def list_production_variables(access: ConnectionConfig) -> list[ProjectVariable]:
    """Return the project's production variables, excluding branch-specific ones. Raises ProviderError."""
    path = f"/v10/projects/{client.get_project_segment(access)}/env"
    query = client.get_team_query(access)

    def fetch_page(cursor: int | None) -> Page[ProjectVariable, int | None]:
        response = API.read(access, path, {**query, "until": cursor})
        body = response.json() if response.ok else None
        rows = dig(body, "envs")
        if not isinstance(rows, list):
            raise _build_read_error(access, response, "The environment variable list")
        if dig(body, "hiddenProductionEnvCount"):  # the hidden ones would look deleted
            raise AccessDeniedError(HIDDEN_VARIABLES_MESSAGE)
        production_variables = [variable for variable in map(_parse_variable, rows) if variable is not None]
        return Page(production_variables, dig(body, "pagination", "next"))

    limit_error = "The project has more environment variables than the portal can load."
    return list(iter_items(fetch_page, start=None, max_pages=MAX_PAGES, limit_error=limit_error))


def fetch_project_values(access: ConnectionConfig, project_variables: Sequence[ProjectVariable]) -> dict[str, str]:
    """Return the readable variables' values by name, in bulk or else individually. Raises ProviderError."""
    readable_variables = [variable for variable in project_variables if variable.readable]
    try:
        pulled_values = pull_values(access, f"{client.get_project_segment(access)}/{PRODUCTION}")
    except AccessDeniedError:
        pulled_values = {}  # the token may still read them individually
    sensitive_names = {variable.name for variable in project_variables if not variable.readable}
    values_by_name = {name: value for name, value in pulled_values.items() if name not in sensitive_names}
    for variable in readable_variables:
        if variable.name in values_by_name:
            continue
        value = _fetch_value(access, variable)
        if value is not None:
            values_by_name[variable.name] = value
    return values_by_name


def fetch_deployment_values(access: ConnectionConfig, deployment: str) -> dict[str, str] | None:
    """Return the variables that a deployment was built with, or None if Vercel refuses. Raises ProviderError."""
    try:
        return pull_values(access, quote_path_segment(deployment, "a deployment ID"))
    except AccessDeniedError as error:
        if error.category is ErrorCategory.CREDENTIALS:
            raise
        return None


def pull_values(access: ConnectionConfig, source_path: str) -> dict[str, str]:
    """Return the `env/pull` values of a project environment or a deployment. Raises ProviderError."""
    response = API.read(access, f"/v3/env/pull/{source_path}", client.get_team_query(access))
    body = response.json() if response.ok else None
    if not isinstance(dig(body, "env"), dict):
        raise _build_read_error(access, response, "The environment variable values")
    build_env = dig(body, "buildEnv") or {}
    merged_env = {**build_env, **dig(body, "env")}
    return {
        str(name): value
        for name, value in merged_env.items()
        if isinstance(value, str) and not _is_system_variable(str(name))
    }


def _snapshot_deployment(
    access: ConnectionConfig,
    fingerprint_key: bytes,
    deployment: str,
    variables_by_name: dict[str, ProjectVariable],
    values: dict[str, str] | None,
) -> list[Variable]:
    """Return the variables that a deployment was built with, each with a fingerprint (keyed hash) of its value.

    `variables_by_name` holds the project's current variables. An unreadable value gets an empty fingerprint.
    """
    path = f"/v13/deployments/{quote_path_segment(deployment, 'a deployment ID')}"
    body = API.read_json(access, path, f"Deployment {deployment}", client.get_team_query(access))
    built_at = parse_timestamp(dig(body, "createdAt") or dig(body, "created"), allow_epoch=True)
    listed_names = dig(body, "env")
    if not isinstance(listed_names, list):
        listed_names = []
    if values is None and not listed_names:  # a complete list normally includes system variables
        raise AccessDeniedError(f"Vercel did not report the variables of {deployment}.")
    values = values or {}
    names = {name for name in listed_names if isinstance(name, str) and not _is_system_variable(name)}

    snapshot = []
    for name in sorted({*names, *values}):
        variable = variables_by_name.get(name)
        # Vercel omits sensitive values or returns them empty, and the type of a deleted variable is unknown.
        is_readable = name in values and (variable.readable if variable else bool(values[name]))
        fingerprint = compute_fingerprint(fingerprint_key, name, values[name]) if is_readable else ""
        snapshot.append(_build_variable_as_of(name, fingerprint, variable, built_at))
    return snapshot


def _build_variable_as_of(
    name: str, value_fingerprint: str, variable: ProjectVariable | None, built_at: datetime | None
) -> Variable:
    """Return a variable as of `built_at`. If it has changed since, its earlier change time is unknown."""
    changed_at = variable.changed_at if variable else None
    if changed_at is None or built_at is None or changed_at > built_at:
        return Variable(name, value_fingerprint, None)
    return Variable(name, value_fingerprint, changed_at)


def _fetch_value(access: ConnectionConfig, variable: ProjectVariable) -> str | None:
    path = f"/v1/projects/{client.get_project_segment(access)}/env/{quote_path_segment(variable.id, 'a variable ID')}"
    response = API.read(access, path, client.get_team_query(access))
    value = dig(response.json(), "value") if response.ok else None
    return value if isinstance(value, str) else None


def _parse_variable(row: object) -> ProjectVariable | None:
    """Parse a listed variable if it applies to all of production. `target` may be a string or a list."""
    raw_targets = dig(row, "target") or []
    targets = (raw_targets,) if isinstance(raw_targets, str) else tuple(str(target) for target in raw_targets)
    if PRODUCTION not in targets or dig(row, "gitBranch"):
        return None
    name = dig(row, "key")
    if not isinstance(name, str) or _is_system_variable(name):
        return None

    changed_at = parse_timestamp(dig(row, "updatedAt") or dig(row, "createdAt"), allow_epoch=True)
    # `visibility` (config or secret) takes precedence; older variables only have a `type`.
    kind = str(dig(row, "visibility") or dig(row, "type") or "")
    variable_id = str(dig(row, "id") or "")
    comment = str(dig(row, "comment") or "")
    return ProjectVariable(variable_id, name, kind, targets, changed_at, comment)


def _build_read_error(access: ConnectionConfig, response: Response, subject: str) -> ProviderError:
    if client.get_error_code(response) in REAUTH_ERROR_CODES:
        text = "Vercel requires a recent interactive sign-in and does not accept tokens."
        return AccessDeniedError(f"{subject} could not be read: {text} View the variables in the Vercel dashboard.")
    return API.build_read_error(access, response, subject)


def _is_system_variable(name: str) -> bool:
    return bool(SYSTEM_VARIABLE_RE.fullmatch(name))
