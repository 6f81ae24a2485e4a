"""Workers: a release is a version, and a rollback is a new deployment that gives one version all traffic."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from rollback_portal.adapters.cloudflare import durable_objects
from rollback_portal.adapters.cloudflare.bindings import Bindings, describe_changes, list_secrets
from rollback_portal.adapters.cloudflare.client import (
    API,
    fetch_result,
    get_account_path,
    get_project_name,
    get_result,
    parse_result,
)
from rollback_portal.adapters.cloudflare.project import Project, ProjectState
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.contract import ConnectionConfig, Parameter, ResolvedParameters
from rollback_portal.sdk.outcomes import dig, sanitise_text, sanitise_url
from rollback_portal.sdk.shared.hosting import ChangeSender, Consequence, Effect, Goal, HostState, NextAction
from rollback_portal.sdk.timestamps import parse_timestamp
from rollback_portal.text import join_names

ApiObject = Mapping[str, Any]  # a version or deployment from the Cloudflare API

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
    response = API.read(access, f"{path}/deployments", {"per_page": PAGE_SIZE})
    history = parse_result(access, response, "The Worker")["deployments"]
    deployable = fetch_result(access, f"{path}/versions", "The list of versions", {"deployable": "true"})["items"]
    traffic_by_version = _get_shares(history[0]) if history else {}  # the newest deployment is the active one

    deployable_by_id = {version["id"]: version for version in deployable}
    versions = list(deployable_by_id.values())
    for version_id in traffic_by_version:
        if version_id not in deployable_by_id:  # newer uploads have pushed this live version off the list
            versions.append(_fetch_version(access, version_id))
    versions.sort(key=lambda version: version["number"], reverse=True)

    releases = _parse_versions(versions, history, deployable_ids=set(deployable_by_id))
    secret_change_ids = [version["id"] for version in versions if _get_annotation(version, "triggered_by") == "secret"]
    sole_live_id = next(iter(traffic_by_version)) if len(traffic_by_version) == 1 else ""
    # Durable Objects (stateful Workers) may keep running the old version for a few minutes after a deployment.
    may_still_run_old_version = False
    if sole_live_id and durable_objects.may_defer_update(history[0], now=response.server_time):
        may_still_run_old_version = durable_objects.are_defined_in(_fetch_version(access, sole_live_id))
    return HostState(
        releases=tuple(releases),
        serving=traffic_by_version,
        desired=sole_live_id,
        resource=Project(secret_changes=frozenset(secret_change_ids)),
        is_rolling_out=may_still_run_old_version,
        is_complete=len(deployable) < PAGE_SIZE,
    )


def _parse_versions(
    versions: list[ApiObject], history: list[ApiObject], deployable_ids: set[str]
) -> list[HostedDeployment]:
    """Convert Worker versions to releases. `history` lists the recent deployments, newest first."""
    deployed_ids = {version_id for deployment in history for version_id in _get_shares(deployment)}
    history_start = history[-1]["created_on"] if history else ""
    releases = []
    for version in versions:
        was_deployed = version["id"] in deployed_ids
        is_deployable = version["id"] in deployable_ids
        releases.append(_parse_version(version, was_deployed, history_start, is_deployable))
    return releases


def review(access: ConnectionConfig, state: ProjectState, goal: Goal) -> ResolvedParameters:
    """Return the risks and parameters for deploying the target Worker version, or why that is not possible."""
    live_ids = [version_id for version_id in state.shares if version_id != goal.reference]  # those with traffic
    target = _fetch_version(access, goal.reference)
    live_versions = [_fetch_version(access, version_id) for version_id in live_ids]
    if any(_get_migration_tag(version) != _get_migration_tag(target) for version in live_versions):
        refusal = (
            f"Cloudflare cannot deploy {goal.label}, because a Durable Object migration was applied between it and the "
            "live version. Choose a version from after the migration, or deploy a fix."
        )
        return ResolvedParameters(refusals=(refusal,))

    target_bindings = _get_bindings(target)
    live_bindings = [_get_bindings(version) for version in live_versions]
    risks = describe_changes(goal.label, target_bindings, live_bindings)
    target_secrets = list_secrets(target_bindings)
    secret_names_differ = any(list_secrets(bindings) != target_secrets for bindings in live_bindings)
    have_secrets_changed = _crosses_secret_change(state, goal) or secret_names_differ
    resolved = _resolve_force(goal, risks, target_secrets, have_secrets_changed=have_secrets_changed)

    # Durable Objects (stateful Workers) need a warning: they either restart, or keep running the old version a while.
    is_rollout_complete = goal.is_reached(state)
    if is_rollout_complete or not durable_objects.are_defined_in(target):
        return resolved
    is_already_rolling_out = goal.is_requested(state)
    if is_already_rolling_out:  # deployed outside the portal, so the step only waits
        notes = [("warning", durable_objects.DEFERRED_UPDATE_MESSAGE)]
        return replace(resolved, notes=notes, rollout_seconds=durable_objects.DEFAULT_UPDATE_DELAY.total_seconds())
    return replace(resolved, notes=[("warning", durable_objects.RESTART_WARNING)])


def list_next_actions(state: ProjectState, goal: Goal) -> list[Consequence]:
    """Return what happens if the team deploys, edits a secret or scales up after the rollback."""
    secret_change = Consequence(NextAction.SECRET_CHANGE, Effect.KEEPS)  # the restored version stays live
    newest_release = state.releases[0]
    if goal.reference != newest_release.reference:
        # Cloudflare rejects secret edits unless the newest version is deployed. `advice` follows a sentence saying so.
        advice = (
            "So does a pipeline that uploads secrets before it deploys, as wrangler-action does. "
            "Deploy the fix first, without your pipeline's secrets step."
        )
        secret_change = Consequence(NextAction.SECRET_CHANGE, Effect.FAILS, advice)
    return [
        Consequence(NextAction.GIT_DEPLOY, Effect.REPLACES),
        Consequence(NextAction.CLI_DEPLOY, Effect.REPLACES),
        secret_change,
        Consequence(NextAction.SCALE_UP, Effect.NOT_APPLICABLE),
    ]


def _resolve_force(
    goal: Goal, risks: list[str], secrets: set[str], *, have_secrets_changed: bool
) -> ResolvedParameters:
    """Add the `force` parameter and its risk if needed. Cloudflare requires it when the version's secrets differ."""
    force_setting = goal.parameters.get(FORCE.name)  # None if the playbook step does not set it
    if have_secrets_changed and force_setting is False:
        refusal = f"Secrets differ between {goal.label} and the live version, and the step sets “force” to false."
        return ResolvedParameters(refusals=(refusal,))
    needs_force = have_secrets_changed or force_setting
    if not needs_force:
        return ResolvedParameters(risks=risks)
    force_risk = f"{goal.label} is deployed with “force”, which overrides Cloudflare's check for changed secrets."
    if secrets:
        names = join_names(sorted(map(sanitise_text, secrets)))
        force_risk += f" These secrets may get the values that it was uploaded with: {names}."
    return ResolvedParameters({FORCE.name: True}, risks=[*risks, force_risk])


def switch(access: ConnectionConfig, goal: Goal, changes: ChangeSender) -> None:
    """Deploy the version to all traffic, which also ends a gradual deployment. An undo restores the split."""
    shares = goal.split or {goal.reference: 100}
    message = f"{sanitise_text(changes.attempt.reason)} {durable_objects.IMMEDIATE_UPDATE_MARKER}"
    changes.send(
        "POST",
        f"{_get_script_path(access)}/deployments",
        query={"force": "true" if goal.parameters.get(FORCE.name) else None},
        body={
            "strategy": "percentage",
            "versions": [{"version_id": version_id, "percentage": percent} for version_id, percent in shares.items()],
            "annotations": {"workers/message": message},
            "code_update_strategy": {"mode": "immediate"},
        },
        operation=f"deploy {goal.label}",
        done="Cloudflare restored the split." if goal.split else f"Cloudflare deployed {goal.label} to all traffic.",
        confirms=lambda body: dig(get_result(body), "id"),
    )


def _get_script_path(access: ConnectionConfig) -> str:
    return f"{get_account_path(access)}/workers/scripts/{get_project_name(access)}"


def _fetch_version(access: ConnectionConfig, reference: str) -> Any:
    path = f"{_get_script_path(access)}/versions/{quote_path_segment(reference, 'a version ID')}"
    return fetch_result(access, path, "The version")


def _get_shares(deployment: ApiObject) -> dict[str, float]:
    return {share["version_id"]: share["percentage"] for share in deployment["versions"] if share["percentage"] > 0}


def _get_annotation(version: Mapping[str, object], name: str) -> str:
    return sanitise_text(dig(version, "annotations", f"workers/{name}"))


def _get_migration_tag(version: Mapping[str, object]) -> str:
    return dig(version, "resources", "script_runtime", "migration_tag") or ""


def _get_bindings(version: ApiObject) -> Bindings:
    return {binding["name"]: binding for binding in version["resources"].get("bindings") or ()}


def _crosses_secret_change(state: ProjectState, goal: Goal) -> bool:
    """Return True if a secret was changed in a version between the target and those that now have traffic."""
    newest_first = [release.reference for release in state.releases]
    positions = [newest_first.index(version_id) for version_id in (goal.reference, *state.shares)]
    newest_position = min(positions)
    oldest_position = max(positions)
    # Exclude the oldest version: if it changed a secret, the newer ones have that change too.
    crossed_ids = newest_first[newest_position:oldest_position]
    return any(version_id in state.resource.secret_changes for version_id in crossed_ids)


def _parse_version(version: ApiObject, was_deployed: bool, history_start: str, is_deployable: bool) -> HostedDeployment:
    """Convert a Worker version from the API. `was_deployed` covers only the deployments since `history_start`."""
    tag = _get_annotation(version, "tag")
    message = _get_annotation(version, "message")
    commit = COMMIT_RE.search(f"{tag} {message}")
    created_on = version["metadata"]["created_on"]
    may_have_unlisted_deployment = not was_deployed and created_on < history_start
    has_readable_tag = tag and not COMMIT_RE.fullmatch(tag)  # not just a commit hash
    return HostedDeployment(
        reference=version["id"],
        created_at=parse_timestamp(created_on),
        ready=True,
        served_production=None if may_have_unlisted_deployment else was_deployed,  # None means unknown
        commit=commit[0] if commit else "",
        message=message,
        author=sanitise_text(version["metadata"].get("author_email")),
        is_candidate=is_deployable,
        version=tag if has_readable_tag else version["id"][:8],  # as the dashboard shortens it
    )
