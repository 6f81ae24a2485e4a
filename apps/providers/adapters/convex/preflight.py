"""Read-only connection check for a Convex deployment and its deploy pipeline."""

from __future__ import annotations

from apps.providers.adapters.convex import redeploy, snapshots
from apps.providers.adapters.convex.client import API, PIPELINE_API, get_deployment_url, get_pipeline_config
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

NO_REDEPLOY_SUFFIX = "so “redeploy” cannot be used."


def check_connection(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    try:
        export = snapshots.get_latest_export(access)
    except ProviderError as error:
        return [Finding("error", f"{error} Look at the deployment and its deploy key.", "sign-in")]
    snapshot_text = (
        f"{snapshots.describe_export(export)} is the newest."
        if export and export.timestamp_ns
        else "There is no snapshot yet."
    )
    findings = [
        Finding("ok", f"Signed in; the key may see snapshots. {snapshot_text}", "sign-in"),
        *_check_deployment(access),
    ]
    return [*findings, *_check_version_query(access), *_check_pipeline(access)]


def _check_deployment(access: ConnectionConfig) -> list[Finding]:
    """Report the deployment's name, so that a development deployment is not connected by mistake."""
    try:
        response = API.read(access, "/api/v1/deployment_info", base_url=get_deployment_url(access))
        payload = response.json() if response.ok else None
    except ProviderError as error:
        return [Finding("warning", f"Which deployment this is cannot be read: {error}", "deployment")]
    if not isinstance(payload, dict):  # older self-hosted versions lack this endpoint
        return [
            Finding("ok", "The deployment does not tell its name; make sure that it is the right one.", "deployment")
        ]
    if dig(payload, "kind") == "selfHosted":
        return [Finding("ok", "This is a deployment that you host yourselves, which has no name.", "deployment")]
    project, name = (
        dig(payload, "projectSlug") or dig(payload, "projectName"),
        dig(payload, "reference") or dig(payload, "name"),
    )
    kind = dig(payload, "deploymentType") or dig(payload, "type")
    display_name = "/".join(
        str(name_part) for name_part in (project, name or dig(payload, "deploymentName")) if name_part
    )
    message = f"This is the deployment {sanitise_text(display_name or 'without a name')}" + (
        f" ({sanitise_text(kind)})." if kind else "."
    )
    return [Finding("ok" if kind in (None, "prod") else "warning", message, "deployment")]


def _check_version_query(access: ConnectionConfig) -> list[Finding]:
    if not access.settings.get("version_query"):
        return [Finding("warning", f"No query tells the commit (“version_query”), {NO_REDEPLOY_SUFFIX}", "version")]
    try:
        commit = redeploy.get_running_commit(access)
    except ProviderError as error:
        return [Finding("warning", f"{error} Until then {NO_REDEPLOY_SUFFIX.removeprefix('so ')}", "version")]
    return [Finding("ok", f"The deployment runs the commit {commit[:12]}.", "version")]


def _check_pipeline(access: ConnectionConfig) -> list[Finding]:
    if not access.settings.get("pipeline"):
        return [Finding("warning", f"The connection names no pipeline, {NO_REDEPLOY_SUFFIX}", "pipeline")]
    try:
        response = PIPELINE_API.read(get_pipeline_config(access), redeploy.get_workflow_path(access))
        if not response.ok:
            raise PIPELINE_API.build_read_error(access, response, "The workflow")
        state = dig(response.json(), "state")
    except ProviderError as error:
        return [Finding("warning", f"{error} Until then {NO_REDEPLOY_SUFFIX.removeprefix('so ')}", "pipeline")]
    if state != "active":
        return [Finding("warning", f"The workflow is {sanitise_text(state)}, {NO_REDEPLOY_SUFFIX}", "pipeline")]
    message = "The workflow is there and active; whether the token may start it shows only when it does."
    return [Finding("ok", message, "pipeline")]
