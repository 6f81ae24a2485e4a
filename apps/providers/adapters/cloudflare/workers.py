"""Workers: a release is a version, and a rollback is a new deployment that gives one version all traffic."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from apps.providers.adapters.cloudflare.bindings import Bindings, describe_changes, format_names, list_secrets
from apps.providers.adapters.cloudflare.client import fetch_result, get_account_path, get_project_name, get_result
from apps.providers.adapters.cloudflare.project import Project, ProjectState
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.contract import ConnectionConfig, Parameter, ResolvedParameters
from rollback_portal.sdk.declarations import parse_timestamp
from rollback_portal.sdk.outcomes import dig, sanitise_text, sanitise_url
from rollback_portal.sdk.shared.hosting import ChangeSender, Goal, HostState

PRODUCT = "workers"
PAGE_SIZE = 100  # also the number of versions that can be deployed
COMMIT_RE = re.compile(r"\b[0-9a-f]{40}\b")
FORCE = Parameter(
    "force",
    "Deploy despite changed secrets",
    kind="yes_no",
    required=False,
    help="Workers only. If this is not set, the plan sets it when it finds that secrets have changed.",
)


def list_projects(access: ConnectionConfig) -> list[DiscoveredResource]:
    """List the account's Workers, each with a custom domain if it has one."""
    path = f"{get_account_path(access)}/workers"
    scripts = fetch_result(access, f"{path}/scripts", "The list of Workers")
    domains = fetch_result(access, f"{path}/domains", "The list of custom domains")
    # Reversed, so that a Worker's first domain wins.
    urls = {domain["service"]: sanitise_url(f"https://{domain['hostname']}") for domain in reversed(domains)}
    settings = {"account_id": access.settings["account_id"], "product": PRODUCT}
    names = [script["id"] for script in scripts]
    return [
        DiscoveredResource(sanitise_text(name), {**settings, "name": name}, urls.get(name, ""), "Worker")
        for name in names
    ]


def read_state(access: ConnectionConfig) -> ProjectState:
    """Read the Worker's versions and how traffic is split between them."""
    path = _get_script_path(access)
    history = fetch_result(access, f"{path}/deployments", "The Worker", {"per_page": PAGE_SIZE})["deployments"]
    deployable = fetch_result(access, f"{path}/versions", "The list of versions", {"deployable": "true"})["items"]
    serving = _get_shares(history[0]) if history else {}  # the newest deployment's traffic percentage by version ID
    deployable_by_id = {version["id"]: version for version in deployable}
    # Uploads that were never deployed can push a version that still serves off the list.
    unlisted = [_fetch_version(access, reference) for reference in serving if reference not in deployable_by_id]
    newest_first = sorted([*deployable_by_id.values(), *unlisted], key=lambda version: version["number"], reverse=True)

    deployed_ids = {reference for deployment in history for reference in _get_shares(deployment)}
    history_start = history[-1]["created_on"] if history else ""
    releases = []
    secret_changes = set()  # the versions that were created by changing a secret
    for version in newest_first:
        was_deployed = version["id"] in deployed_ids
        is_deployable = version["id"] in deployable_by_id
        releases.append(_parse_version(version, was_deployed, history_start, is_deployable))
        if _get_annotation(version, "triggered_by") == "secret":
            secret_changes.add(version["id"])
    return HostState(
        releases=tuple(releases),
        serving=serving,
        desired=next(iter(serving)) if len(serving) == 1 else "",  # none while traffic is split
        resource=Project(secret_changes=frozenset(secret_changes)),
        is_complete=len(deployable) < PAGE_SIZE,
    )


def review(access: ConnectionConfig, state: ProjectState, goal: Goal) -> ResolvedParameters:
    """Return the risks of deploying the target Worker version, or the reason why that is not possible.

    If secrets differ from the live version's, Cloudflare requires the `force` parameter, so it is added to the plan.
    """
    replaced = [reference for reference in state.shares if reference != goal.reference]  # those with traffic now
    target = _fetch_version(access, goal.reference)
    serving = [_fetch_version(access, reference) for reference in replaced]
    if any(_get_migration_tag(version) != _get_migration_tag(target) for version in serving):
        refusal = (
            f"Cloudflare cannot deploy {goal.label}, because a Durable Object migration was applied between it and the "
            "live version. Choose a version from after the migration, or deploy a fix."
        )
        return ResolvedParameters(refusals=(refusal,))

    bindings = _get_bindings(target)
    serving_bindings = [_get_bindings(version) for version in serving]
    risks = describe_changes(goal.label, bindings, serving_bindings)
    secrets = list_secrets(bindings)
    secret_names_differ = any(list_secrets(current) != secrets for current in serving_bindings)
    have_secrets_changed = _crosses_secret_change(state, goal) or secret_names_differ

    force_setting = goal.parameters.get(FORCE.name)  # None if the playbook step does not set it
    if have_secrets_changed and force_setting is False:
        refusal = f"Secrets differ between {goal.label} and the live version, and the step sets “force” to false."
        return ResolvedParameters(refusals=(refusal,))
    needs_force = have_secrets_changed or force_setting
    if not needs_force:
        return ResolvedParameters(risks=risks)
    force_risk = f"{goal.label} is deployed with “force”, which overrides Cloudflare's check for changed secrets."
    if secrets:
        force_risk += f" These secrets may get the values that it was uploaded with: {format_names(secrets)}."
    return ResolvedParameters({FORCE.name: True}, risks=[*risks, force_risk])


def switch(access: ConnectionConfig, goal: Goal, changes: ChangeSender) -> None:
    """Deploy the version to all traffic, which also ends a gradual deployment."""
    changes.send(
        "POST",
        f"{_get_script_path(access)}/deployments",
        query={"force": "true" if goal.parameters.get(FORCE.name) else None},
        body={
            "strategy": "percentage",
            "versions": [{"version_id": goal.reference, "percentage": 100}],
            "annotations": {"workers/message": sanitise_text(changes.attempt.reason)},
        },
        operation=f"deploy {goal.label}",
        done=f"Cloudflare deployed {goal.label} to all traffic.",
        confirms=lambda body: dig(get_result(body), "id"),
    )


def _get_script_path(access: ConnectionConfig) -> str:
    return f"{get_account_path(access)}/workers/scripts/{get_project_name(access)}"


def _fetch_version(access: ConnectionConfig, reference: str) -> Any:
    path = f"{_get_script_path(access)}/versions/{quote_path_segment(reference, 'a version ID')}"
    return fetch_result(access, path, "The version")


def _get_shares(deployment: Mapping[str, Any]) -> dict[str, float]:
    return {share["version_id"]: share["percentage"] for share in deployment["versions"] if share["percentage"] > 0}


def _get_annotation(version: Mapping[str, object], name: str) -> str:
    return sanitise_text(dig(version, "annotations", f"workers/{name}"))


def _get_migration_tag(version: Mapping[str, object]) -> str:
    return dig(version, "resources", "script_runtime", "migration_tag") or ""


def _get_bindings(version: Mapping[str, Any]) -> Bindings:
    return {binding["name"]: binding for binding in version["resources"].get("bindings") or ()}


def _crosses_secret_change(state: ProjectState, goal: Goal) -> bool:
    """Return True if a secret was changed in a version between the target and those that now have traffic."""
    references = [release.reference for release in state.releases]
    positions = [references.index(reference) for reference in (goal.reference, *state.shares)]
    # Releases are listed newest first. The slice leaves out the oldest, whose own change all the others already have.
    crossed_versions = references[min(positions) : max(positions)]
    return any(reference in state.resource.secret_changes for reference in crossed_versions)


def _parse_version(
    version: Mapping[str, Any], was_deployed: bool, history_start: str, is_deployable: bool
) -> HostedDeployment:
    """Convert a Worker version from the API.

    `was_deployed` covers only the deployments since `history_start`, so an older version may have served without it.
    """
    tag = _get_annotation(version, "tag")
    message = _get_annotation(version, "message")
    commit = COMMIT_RE.search(f"{tag} {message}")
    created_on = version["metadata"]["created_on"]
    is_history_known = was_deployed or created_on >= history_start
    is_version_tag = tag and not COMMIT_RE.fullmatch(tag)
    return HostedDeployment(
        reference=version["id"],
        created_at=parse_timestamp(created_on),
        ready=True,
        served_production=was_deployed if is_history_known else None,
        commit=commit[0] if commit else "",
        message=message,
        author=sanitise_text(version["metadata"].get("author_email")),
        is_candidate=is_deployable,
        version=tag if is_version_tag else version["id"][:8],  # as the dashboard shortens it
    )
