"""Read-only connection check: the Lighthouse CI project exists and has builds."""

from __future__ import annotations

from rollback_portal.adapters.lighthouse.client import API, fetch_project, list_builds
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import sanitise_text


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Errors are returned as findings, not raised."""
    try:
        version_response = API.read(access, "/version")
        if not version_response.ok:
            raise API.build_read_error(access, version_response, "The server version")
        project = fetch_project(access)
        branch = access.settings.get("branch") or str(project.get("baseBranch") or "main")
        builds = list_builds(access, project["id"], branch=branch)
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]
    version = sanitise_text(version_response.body[:40].decode("utf-8", "replace"))
    name = sanitise_text(project.get("name") or project["id"])
    findings = [Finding("ok", f"Connected to Lighthouse CI {version}. Found project {name}.", "sign-in")]
    if not builds:
        message = f"No completed builds found for branch {sanitise_text(branch)}. Check the branch name."
        return [*findings, Finding("warning", message, "builds")]
    message = f"The latest build of branch {sanitise_text(branch)} ran at {sanitise_text(builds[0]['runAt'])}."
    return [*findings, Finding("ok", message, "builds")]
