"""Read-only connection check for a Convex deployment and its deploy pipeline."""

from __future__ import annotations

from rollback_portal.adapters.convex import redeploy, snapshots
from rollback_portal.adapters.convex.client import API, PIPELINE_API, get_deployment_url, get_pipeline_config
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

NO_REDEPLOY_MESSAGE = "The “redeploy” action is unavailable."


def check_connection(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Never raises."""
    try:
        export = snapshots.get_latest_export(access)
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in", "Check the deployment name and deploy key.")]
    snapshot_text = "No snapshots yet."
    if export and export.timestamp_ns:
        snapshot_text = f"{snapshots.describe_export(export)} is the latest."
    sign_in = Finding("ok", f"Authenticated. The deploy key can read snapshots. {snapshot_text}", "sign-in")
    return [sign_in, *_check_deployment(access), *_check_version_query(access), *_check_pipeline(access)]


def _check_deployment(access: ConnectionConfig) -> list[Finding]:
    """Report the deployment's name, so that a development deployment is not connected by mistake."""
    try:
        response = API.read(access, "/api/v1/deployment_info", base_url=get_deployment_url(access))
        payload = response.json() if response.ok else None
    except ProviderError as error:
        return [Finding("warning", f"Could not identify the deployment: {error}", "deployment")]
    if not isinstance(payload, dict):  # older self-hosted versions lack this endpoint
        message = "The deployment did not report its name. Confirm that this is the correct deployment."
        return [Finding("ok", message, "deployment")]
    if dig(payload, "kind") == "selfHosted":
        return [Finding("ok", "Connected to a self-hosted deployment, which has no name.", "deployment")]

    project = dig(payload, "projectSlug") or dig(payload, "projectName")
    name = dig(payload, "reference") or dig(payload, "name") or dig(payload, "deploymentName")
    kind = dig(payload, "deploymentType") or dig(payload, "type")
    name_parts = [str(part) for part in (project, name) if part]
    display_name = sanitise_text("/".join(name_parts) or "(unnamed)")
    kind_suffix = f" ({sanitise_text(kind)})" if kind else ""
    level = "ok" if kind in (None, "prod") else "warning"
    return [Finding(level, f"Connected to deployment {display_name}{kind_suffix}.", "deployment")]


def _check_version_query(access: ConnectionConfig) -> list[Finding]:
    if not access.settings.get("version_query"):
        return [
            Finding("warning", f"No version query (“version_query”) is configured. {NO_REDEPLOY_MESSAGE}", "version")
        ]
    try:
        commit = redeploy.get_running_commit(access)
    except ProviderError as error:
        return [Finding("warning", f"{error} {NO_REDEPLOY_MESSAGE}", "version")]
    return [Finding("ok", f"The deployment is running commit {commit[:12]}.", "version")]


def _check_pipeline(access: ConnectionConfig) -> list[Finding]:
    if not access.settings.get("pipeline"):
        return [Finding("warning", f"No pipeline is configured. {NO_REDEPLOY_MESSAGE}", "pipeline")]
    try:
        response = PIPELINE_API.read(get_pipeline_config(access), redeploy.get_workflow_path(access))
        if not response.ok:
            raise PIPELINE_API.build_read_error(access, response, "The workflow")
        state = dig(response.json(), "state")
    except ProviderError as error:
        return [Finding("warning", f"{error} {NO_REDEPLOY_MESSAGE}", "pipeline")]
    if state != "active":
        return [Finding("warning", f"The workflow is {sanitise_text(state)}. {NO_REDEPLOY_MESSAGE}", "pipeline")]
    message = "The workflow is active. The token's permission to run it cannot be verified until the first run."
    return [Finding("ok", message, "pipeline")]
