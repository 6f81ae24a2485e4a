"""Reads a service's deploys as releases. A deploy that a rollback created is an alias of the deploy that it copies."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import takewhile
from typing import NamedTuple

from apps.providers.adapters.render.client import (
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
from rollback_portal.sdk.declarations import parse_timestamp
from rollback_portal.sdk.outcomes import dig, sanitise_text, sanitise_url
from rollback_portal.sdk.shared.hosting import HostState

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
    targets = _fetch_rollback_targets(access, deploys)
    references, moved_tags = _resolve_references(service, targets)

    live = next((references[deploy["id"]] for deploy in deploys if deploy["status"] == "live"), "")
    newer_deploys = list(takewhile(lambda deploy: deploy["status"] != "live", deploys))
    pending = next((references[deploy["id"]] for deploy in newer_deploys if _is_in_progress(deploy)), "")
    latest_statuses = {references[deploy["id"]]: deploy["status"] for deploy in reversed(newer_deploys)}
    failures = {
        reference: FAILURE_BY_STATUS[status]
        for reference, status in latest_statuses.items()
        if status in FAILURE_BY_STATUS and reference != live
    }
    if live in moved_tags and moved_tags[live] != pending:
        failures[moved_tags[live]] = MOVED_TAG_MESSAGE
    return HostState(
        releases=tuple(
            _build_release(service, deploy, references)
            for deploy in deploys
            if references[deploy["id"]] == deploy["id"]
        ),
        serving={live: 100} if live and not service.is_suspended else {},
        desired=pending or live,
        resource=service,
        is_rolling_out=bool(pending),
        failures=failures,
        problem=SUSPENDED_MESSAGE if service.is_suspended else "",
        is_held=service.supports_auto_deploy and service.auto_deploy_trigger == "off",
        is_complete=len(deploys) < PAGE_SIZE,
    )


def get_image_tag(deploy: Json) -> str:
    """Return the tag that names a deploy's image, or "" if it has no image or names it by digest."""
    image = dig(deploy, "image", "ref") or ""
    if not image or "@" in image:
        return ""
    return image.rpartition("/")[2].partition(":")[2] or "latest"


def has_different_digest(deploy: Json, other: Json) -> bool:
    """Return True if both deploys are known to run images, and not the same one."""
    digests = {_get_digest(deploy), _get_digest(other)}
    return len(digests) > 1 and "" not in digests


def _get_digest(deploy: Json) -> str:
    digest = dig(deploy, "image", "sha") or ""
    return f"sha256:{digest}" if digest and ":" not in digest else digest


def _is_in_progress(deploy: Json) -> bool:
    return deploy["status"] not in (*SERVED_STATUSES, *FAILURE_BY_STATUS)


def _fetch_rollback_targets(access: ConnectionConfig, deploys: Sequence[Json]) -> dict[str, str]:
    """Return the ID of the deploy that each rollback copied.

    Only events name the target. Without an event, the source identifies it, unless several deploys share that source:
    they may differ in their environment variables.
    """
    rollbacks = [deploy for deploy in deploys if deploy.get("trigger") == "rollback"]
    if not rollbacks:
        return {}
    targets = {}
    for rollback in rollbacks:
        matches = [
            deploy["id"]
            for deploy in deploys[deploys.index(rollback) + 1 :]
            if deploy.get("trigger") != "rollback"
            and deploy["status"] in SERVED_STATUSES
            and _get_source(deploy)
            and _get_source(deploy) == _get_source(rollback)
        ]
        if len(matches) == 1:
            targets[rollback["id"]] = matches[0]
    for details in list_event_details(access, "deploy_started", since=rollbacks[-1]["createdAt"]):
        if target_id := dig(details, "trigger", "rollbackTargetDeployId"):
            targets[details["deployId"]] = target_id
    return targets


def _get_source(deploy: Json) -> str:
    return dig(deploy, "commit", "id") or dig(deploy, "image", "ref") or ""


class DeployReferences(NamedTuple):
    """Each deploy's canonical reference, and the targets of rollbacks that got another image than intended."""

    references: dict[str, str]
    moved_tags: dict[str, str]


def _resolve_references(service: Service, targets: Mapping[str, str]) -> DeployReferences:
    references: dict[str, str] = {}
    moved_tags: dict[str, str] = {}
    for deploy_id, deploy in reversed(list(service.deploys.items())):
        original_id = references.get(targets.get(deploy_id, ""))
        if original_id and has_different_digest(deploy, service.deploys[original_id]):
            moved_tags[deploy_id] = original_id
            original_id = None
        references[deploy_id] = original_id or deploy_id
    return DeployReferences(references, moved_tags)


def _build_release(service: Service, deploy: Json, references: Mapping[str, str]) -> HostedDeployment:
    deploy_id, has_served = deploy["id"], deploy["status"] in SERVED_STATUSES
    dashboard_url, tag = service.settings.get("dashboardUrl"), get_image_tag(deploy)
    image = dig(deploy, "image", "ref")
    is_tag_reused = tag and any(
        get_image_tag(other) == tag and has_different_digest(deploy, other) for other in service.deploys.values()
    )
    return HostedDeployment(
        reference=deploy_id,
        created_at=parse_timestamp(deploy.get("createdAt") or ""),
        ready=has_served,
        served_production=has_served,
        commit=sanitise_text(dig(deploy, "commit", "id")),
        message=sanitise_text((dig(deploy, "commit", "message") or "").partition("\n")[0]),
        page=sanitise_url(f"{dashboard_url}/deploys/{deploy_id}"),
        version="" if is_tag_reused or tag == "latest" else sanitise_text(tag),
        aliases=tuple(alias for alias, reference in references.items() if reference == deploy_id != alias),
        image_digest=sanitise_text(_get_digest(deploy)),
        images=(ContainerImage(image),) if image else (),
    )
