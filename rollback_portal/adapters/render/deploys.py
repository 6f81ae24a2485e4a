"""Reads a service's deploys as releases. A deploy that a rollback created is an alias of the deploy that it copies."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import takewhile
from typing import NamedTuple

from rollback_portal.adapters.render.client import (
    API,
    PAGE_SIZE,
    Json,
    fetch_page,
    get_service_path,
    list_event_details,
)
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text, sanitise_url
from rollback_portal.sdk.shared.hosting import HostState
from rollback_portal.sdk.timestamps import parse_timestamp

TRIGGER_SETTING = "auto_deploy_trigger"
SERVED_STATUSES = ("live", "deactivated")
FAILURE_BY_STATUS = {
    "build_failed": "The build failed.",
    "pre_deploy_failed": "The pre-deploy command failed.",
    "update_failed": "The new instances did not become healthy.",
    "canceled": "The deploy was cancelled.",
}
SUSPENDED_MESSAGE = "The service is suspended. Resume it in Render."
MOVED_TAG_MESSAGE = "Render pulled the tag again and got a different image."


@dataclass(frozen=True)
class Service:
    """A service's settings, and its latest deploys by ID, newest first."""

    settings: Json
    deploys: Mapping[str, Json]

    @property
    def is_suspended(self) -> bool:
        """Whether the service is stopped."""
        return bool(self.settings["suspended"] == "suspended")

    @property
    def supports_auto_deploy(self) -> bool:
        """Whether Render builds the service from a repository. A prebuilt image is only deployed on request."""
        return not self.settings.get("imagePath")

    @property
    def auto_deploy_trigger(self) -> str:
        """One of commit, checksPass and off."""
        return self.settings.get("autoDeployTrigger") or ("commit" if self.settings["autoDeploy"] == "yes" else "off")


def read_service_state(access: ConnectionConfig) -> HostState[Service]:
    """Read the service and its deploys. Raises ProviderError."""
    path = get_service_path(access)
    settings = API.read_json(access, path, "The service")
    deploys = [entry["deploy"] for entry in fetch_page(access, f"{path}/deploys", "The deploys")]
    service = Service(settings, {deploy["id"]: deploy for deploy in deploys})

    # A rollback creates a copy of a deploy. A release is identified by the ID of the original deploy.
    rollback_targets = _fetch_rollback_targets(access, deploys)
    original_ids, intended_ids = _resolve_references(service, rollback_targets)
    originals = [deploy for deploy in deploys if original_ids[deploy["id"]] == deploy["id"]]

    live_id = next((original_ids[deploy["id"]] for deploy in deploys if deploy["status"] == "live"), "")
    newer_than_live = list(takewhile(lambda deploy: deploy["status"] != "live", deploys))  # listed newest first
    pending_id = next((original_ids[deploy["id"]] for deploy in newer_than_live if _is_in_progress(deploy)), "")

    failures = _collect_failures(newer_than_live, original_ids)
    failures.pop(live_id, None)  # a failed redeploy of the live release does not make that release a failure
    # If an image tag was reused, a rollback deploys the wrong image. Its target counts as failed until it is retried.
    intended_id = intended_ids.get(live_id)
    if intended_id and intended_id != pending_id:
        failures[intended_id] = MOVED_TAG_MESSAGE

    is_auto_deploy_on = service.supports_auto_deploy and service.auto_deploy_trigger != "off"
    return HostState(
        releases=tuple(_build_release(service, deploy, original_ids) for deploy in originals),
        serving={live_id: 100} if live_id and not service.is_suspended else {},  # percent of traffic
        desired=pending_id or live_id,
        resource=service,
        is_rolling_out=bool(pending_id),
        failures=failures,
        problem=SUSPENDED_MESSAGE if service.is_suspended else "",
        is_held=service.supports_auto_deploy and not is_auto_deploy_on,  # new releases do not go live automatically
        is_complete=len(deploys) < PAGE_SIZE,
        health_path=sanitise_text(dig(settings, "serviceDetails", "healthCheckPath")),
        # The settings that a rollback overwrites, and that undoing it restores.
        team_settings={TRIGGER_SETTING: service.auto_deploy_trigger} if is_auto_deploy_on else {},
    )


def _collect_failures(newest_first: Sequence[Json], original_ids: Mapping[str, str]) -> dict[str, str]:
    """Return a failure message for each release whose latest deploy failed.

    A rollback copies a deploy, so `original_ids` maps each deploy's ID to the original that identifies its release.
    """
    latest_statuses = {}
    for deploy in reversed(newest_first):  # later deploys overwrite earlier ones
        release_id = original_ids[deploy["id"]]
        latest_statuses[release_id] = deploy["status"]
    return {
        release_id: FAILURE_BY_STATUS[status]
        for release_id, status in latest_statuses.items()
        if status in FAILURE_BY_STATUS
    }


def get_image_tag(deploy: Json) -> str:
    """Return the tag that names a deploy's image, or "" if it has no image or names it by digest."""
    image = dig(deploy, "image", "ref") or ""
    if not image or "@" in image:
        return ""
    _, _, name_and_tag = image.rpartition("/")
    _, _, tag = name_and_tag.partition(":")
    return tag or "latest"


def has_different_digest(deploy: Json, other: Json) -> bool:
    """Return True if both deploys are known to run images, and not the same one."""
    digest = _get_digest(deploy)
    other_digest = _get_digest(other)
    if not digest or not other_digest:
        return False
    return digest != other_digest


def _get_digest(deploy: Json) -> str:
    digest = dig(deploy, "image", "sha") or ""
    return f"sha256:{digest}" if digest and ":" not in digest else digest


def _is_in_progress(deploy: Json) -> bool:
    return deploy["status"] not in (*SERVED_STATUSES, *FAILURE_BY_STATUS)


def _fetch_rollback_targets(access: ConnectionConfig, deploys: Sequence[Json]) -> dict[str, str]:
    """Map each rollback's deploy ID to the ID of the deploy that it restored."""
    candidates = [deploy for deploy in deploys if _may_be_rollback(deploy, deploys)]  # newest first
    if not candidates:
        return {}
    events = list_event_details(access, "deploy_started", since=candidates[-1]["createdAt"])
    rollback_ids = {deploy["id"] for deploy in candidates if deploy["trigger"] == "rollback"}
    rollback_ids.update(details["deployId"] for details in events if dig(details, "trigger", "rollback"))

    # Infer the target from its commit or image. Several matches are ambiguous: their environment variables may differ.
    targets = {}
    for deploy in candidates:
        matches = _list_same_source_ids(deploy, deploys) - rollback_ids
        if deploy["id"] in rollback_ids and len(matches) == 1:
            targets[deploy["id"]] = matches.pop()

    # Where an event names the target, it overrides the inference.
    for details in events:
        if target_id := dig(details, "trigger", "rollbackTargetDeployId"):
            targets[details["deployId"]] = target_id
    return targets


def _may_be_rollback(deploy: Json, deploys: Sequence[Json]) -> bool:
    """Render does not document whether a rollback through its API has the trigger `rollback` or `api`."""
    if deploy.get("trigger") == "api":  # a pipeline's deploys have it too, but usually with a new commit or image
        return not _get_source(deploy) or bool(_list_same_source_ids(deploy, deploys))
    return deploy.get("trigger") == "rollback"


def _list_same_source_ids(deploy: Json, deploys: Sequence[Json]) -> set[str]:
    """Return the IDs of the older deploys that have served the same commit or image."""
    source = _get_source(deploy)
    served = [older for older in deploys[deploys.index(deploy) + 1 :] if older["status"] in SERVED_STATUSES]
    return {older["id"] for older in served if source and _get_source(older) == source}


def _get_source(deploy: Json) -> str:
    return dig(deploy, "commit", "id") or dig(deploy, "image", "ref") or ""


class DeployReferences(NamedTuple):
    """Each deploy's canonical reference, and the targets of rollbacks that got another image than intended."""

    references: dict[str, str]
    moved_tags: dict[str, str]


def _resolve_references(service: Service, targets: Mapping[str, str]) -> DeployReferences:
    """Trace each deploy to the original that it copies. `targets` maps each rollback to the deploy it restored."""
    original_ids: dict[str, str] = {}
    moved_tags: dict[str, str] = {}  # rollback ID to the original that it failed to restore
    for deploy_id, deploy in reversed(list(service.deploys.items())):  # oldest first, so originals precede copies
        target_id = targets.get(deploy_id, "")
        original_id = original_ids.get(target_id)
        if not original_id:  # not a rollback to a known deploy, so it is an original itself
            original_ids[deploy_id] = deploy_id
        elif has_different_digest(deploy, service.deploys[original_id]):
            # The image tag has moved, so the rollback pulled another image and is not a copy.
            original_ids[deploy_id] = deploy_id
            moved_tags[deploy_id] = original_id
        else:
            original_ids[deploy_id] = original_id
    return DeployReferences(original_ids, moved_tags)


def _build_release(service: Service, deploy: Json, references: Mapping[str, str]) -> HostedDeployment:
    """Convert an original Render deploy. `references` maps each deploy ID, including copies, to its original's ID."""
    deploy_id = deploy["id"]
    has_served = deploy["status"] in SERVED_STATUSES
    dashboard_url = service.settings.get("dashboardUrl")
    image = dig(deploy, "image", "ref")
    commit_message = dig(deploy, "commit", "message") or ""
    commit_subject, _, _ = commit_message.partition("\n")
    copy_ids = [alias for alias, reference in references.items() if reference == deploy_id and alias != deploy_id]
    return HostedDeployment(
        reference=deploy_id,
        created_at=parse_timestamp(deploy.get("createdAt") or ""),
        ready=has_served,
        served_production=has_served,
        commit=sanitise_text(dig(deploy, "commit", "id")),
        message=sanitise_text(commit_subject),
        page=sanitise_url(f"{dashboard_url}/deploys/{deploy_id}"),
        version=_get_version(service, deploy),
        aliases=tuple(copy_ids),
        image_digest=sanitise_text(_get_digest(deploy)),
        images=(ContainerImage(image),) if image else (),
    )


def _get_version(service: Service, deploy: Json) -> str:
    """Return the deploy's image tag, or "" if it has none or the tag does not identify a single image."""
    tag = get_image_tag(deploy)
    if tag in ("", "latest"):
        return ""
    same_tag = [other for other in service.deploys.values() if get_image_tag(other) == tag]
    is_tag_reused = any(has_different_digest(deploy, other) for other in same_tag)
    return "" if is_tag_reused else sanitise_text(tag)
