"""Pages: a release is a successful production deployment, and one endpoint switches to an older or a newer one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from rollback_portal.adapters.cloudflare.bindings import Bindings, describe_changes, list_secrets
from rollback_portal.adapters.cloudflare.client import fetch_result, get_account_path, get_project_name, get_result
from rollback_portal.adapters.cloudflare.project import Project, ProjectState
from rollback_portal.sdk.api_client import Query, quote_path_segment
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.capabilities.variables import fingerprint_variables
from rollback_portal.sdk.contract import ConnectionConfig, ResolvedParameters
from rollback_portal.sdk.outcomes import dig, sanitise_text, sanitise_url
from rollback_portal.sdk.shared.hosting import ChangeSender, Consequence, Effect, Goal, HostState, NextAction
from rollback_portal.sdk.timestamps import parse_timestamp
from rollback_portal.text import join_names

PRODUCT = "pages"
# Cloudflare rejects larger pages with 400.
PROJECTS_PAGE_SIZE, DEPLOYMENTS_PAGE_SIZE = 10, 25
MAX_PROJECT_PAGES = 10
MAX_DEPLOYMENT_PAGES = 10
NEXT_ACTIONS = (
    Consequence(NextAction.GIT_DEPLOY, Effect.REPLACES),
    Consequence(NextAction.CLI_DEPLOY, Effect.UNKNOWN),
    Consequence(NextAction.SECRET_CHANGE, Effect.UNKNOWN),
    Consequence(NextAction.SCALE_UP, Effect.NOT_APPLICABLE),
)
CACHE_NOTE = "A custom domain may serve the replaced files until you purge its cache."


class History(NamedTuple):
    """A project's production deployments that were not skipped."""

    deployments: list[Any]
    is_complete: bool


def list_projects(access: ConnectionConfig) -> list[DiscoveredResource]:
    """List the account's Pages projects."""
    projects: list[Any] = []
    for page in range(1, MAX_PROJECT_PAGES + 1):
        query = {"page": page, "per_page": PROJECTS_PAGE_SIZE}
        projects += fetch_result(access, f"{get_account_path(access)}/pages/projects", "The list of projects", query)
        if len(projects) < page * PROJECTS_PAGE_SIZE:  # this page was not full, so it is the last
            break
    settings = {"account_id": access.settings["account_id"], "product": PRODUCT}
    return [
        DiscoveredResource(
            sanitise_text(project["name"]), {**settings, "name": project["name"]}, _get_public_url(project), "Pages"
        )
        for project in projects
    ]


def read_state(access: ConnectionConfig) -> ProjectState:
    """Read the project's live ("canonical") deployment and its latest production deployments."""
    path = _get_project_path(access)
    project = fetch_result(access, path, "The project")
    live = project["canonical_deployment"]
    history = _fetch_history(access, live)
    deployed_by_id = {entry["id"]: entry for entry in history.deployments if _is_deployed(entry)}
    if live and _is_deployed(live):  # it may be too old to be on this page
        deployed_by_id[live["id"]] = live
    live_id = live["id"] if live and live["id"] in deployed_by_id else ""
    newest_first = sorted(deployed_by_id.values(), key=lambda entry: entry["created_on"], reverse=True)
    # Cloudflare does not document whether `canonical_deployment` follows a rollback. If not, it stays on the newest.
    if live_id and live_id == newest_first[0]["id"]:
        live_id = _find_domain_holder(project, newest_first) or live_id
    return HostState(
        releases=tuple(_parse_deployment(access, entry) for entry in newest_first),
        serving={live_id: 100} if live_id else {},  # percent of traffic
        desired=live_id,
        resource=Project(
            variables={deployment_id: _get_variables(entry) for deployment_id, entry in deployed_by_id.items()},
            is_building=any(entry["latest_stage"]["status"] in ("idle", "active") for entry in history.deployments),
        ),
        is_complete=history.is_complete,
    )


def _find_domain_holder(project: Mapping[str, Any], deployments: Sequence[Mapping[str, Any]]) -> str:
    """Return the ID of the only deployment that has any of the project's domains as an alias, or ""."""
    urls = {f"https://{domain}" for domain in project.get("domains") or ()}
    holder_ids = [entry["id"] for entry in deployments if urls.intersection(entry.get("aliases") or ())]
    return holder_ids[0] if len(holder_ids) == 1 else ""


def _fetch_history(access: ConnectionConfig, live: Mapping[str, Any] | None) -> History:
    """List production deployments, page by page, until a successful one older than `live` is found.

    One page may not be enough, because skipped and failed builds can fill it.
    """
    path = f"{_get_project_path(access)}/deployments"
    deployments: list[Any] = []
    for number in range(1, MAX_DEPLOYMENT_PAGES + 1):
        query: Query = {"env": "production", "page": number, "per_page": DEPLOYMENTS_PAGE_SIZE}
        page = fetch_result(access, path, "The list of deployments", query)
        deployments += [entry for entry in page if entry["environment"] == "production" and not entry["is_skipped"]]
        if len(page) < DEPLOYMENTS_PAGE_SIZE:
            return History(deployments, is_complete=True)
        # Stopping early is safe only if the newest come first, and Cloudflare does not document the order.
        is_newest_first = page[0]["created_on"] >= page[-1]["created_on"]
        older_than_live = [entry for entry in deployments if not live or entry["created_on"] < live["created_on"]]
        if is_newest_first and any(map(_is_deployed, older_than_live)):
            break
    return History(deployments, is_complete=False)


def review(state: ProjectState, goal: Goal) -> ResolvedParameters:
    """Return the risks of switching to a deployment: changed variables, outdated secrets and a build in progress."""
    variables_by_deployment = state.resource.variables
    target_variables = variables_by_deployment[goal.reference]
    secrets = list_secrets(target_variables)
    notes = [("ok", CACHE_NOTE)]
    if secrets and goal.reference != state.live:
        message = f"Cloudflare does not report whether these secrets have changed since {goal.label} was built"
        notes.append(("warning", f"{message}: {join_names(sorted(map(sanitise_text, secrets)))}."))
    if state.resource.is_building:
        notes.append(("warning", f"A production build is in progress. It will replace {goal.label}."))
    live_variables = [variables_by_deployment[reference] for reference in state.shares]  # those with traffic
    risks = describe_changes(goal.label, target_variables, live_variables)
    return ResolvedParameters(notes=notes, risks=risks)


def switch(access: ConnectionConfig, goal: Goal, changes: ChangeSender) -> None:
    """Make the deployment the production deployment."""
    changes.send(
        "POST",
        f"{_get_project_path(access)}/deployments/{quote_path_segment(goal.reference, 'a deployment ID')}/rollback",
        operation=f"switch production to {goal.label}",
        done=f"Cloudflare switched production to {goal.label}.",
        confirms=lambda body: dig(get_result(body), "id") == goal.reference,
    )


def _get_project_path(access: ConnectionConfig) -> str:
    return f"{get_account_path(access)}/pages/projects/{get_project_name(access)}"


def _get_public_url(project: Mapping[str, Any]) -> str:
    """Return the URL of a custom domain, or else of the pages.dev subdomain."""
    domains = sorted(project.get("domains") or (), key=lambda domain: domain.endswith(".pages.dev"))
    return sanitise_url(f"https://{domains[0]}") if domains else ""


def _is_deployed(deployment: Mapping[str, Any]) -> bool:
    stage = deployment["latest_stage"]
    return (stage["name"], stage["status"]) == ("deploy", "success")


def _get_variables(deployment: Mapping[str, Any]) -> Bindings:
    return {name: variable for name, variable in (deployment.get("env_vars") or {}).items() if variable}


def _parse_deployment(access: ConnectionConfig, deployment: Mapping[str, Any]) -> HostedDeployment:
    source = dig(deployment, "deployment_trigger", "metadata") or {}
    return HostedDeployment(
        reference=deployment["id"],
        created_at=parse_timestamp(deployment["created_on"]),
        ready=True,
        served_production=True,
        url=sanitise_url(deployment.get("url")),
        immutable_url=sanitise_url(deployment.get("url")),
        commit=sanitise_text(source.get("commit_hash")),
        branch=sanitise_text(source.get("branch")),
        message=sanitise_text(source.get("commit_message")),
        is_candidate=True,
        version=sanitise_text(deployment.get("short_id")),
        variables=fingerprint_variables(access, _get_variables(deployment).items()),
    )
