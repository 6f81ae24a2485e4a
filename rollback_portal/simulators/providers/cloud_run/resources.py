"""Renders the simulated application as a Cloud Run service and its revisions."""

from __future__ import annotations

from uuid import NAMESPACE_URL, uuid5

from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record, RolloutStatus
from rollback_portal.simulators.shared.timestamps import format_iso_millis

from .auth import PROJECT

REGION = "europe-west1"
LOCATION = f"projects/{PROJECT}/locations/{REGION}"
SERVICE = f"{LOCATION}/services/{APP_NAME}"
LATEST, REVISION = "TRAFFIC_TARGET_ALLOCATION_TYPE_LATEST", "TRAFFIC_TARGET_ALLOCATION_TYPE_REVISION"
CONDITION_STATES = {RolloutStatus.IN_PROGRESS: "CONDITION_RECONCILING", RolloutStatus.FAILED: "CONDITION_FAILED"}


def get_revision_name(app: HostedApp, release: Record) -> str:
    return f"{APP_NAME}-{release['number']:05d}-{release['commit'][:3]}"


def list_releases(app: HostedApp) -> list[Record]:
    """Return the releases that have not been deleted, newest first. One with traffic cannot be deleted."""
    in_use = {*app.serving, *dict(app.rollouts[0]["shares"])}
    return [release for release in app.releases if release["available"] or release["number"] in in_use]


def get_startup_status(app: HostedApp, release: Record) -> RolloutStatus:
    """Return whether the release's Cloud Run revision is still starting, has failed to start, or is ready."""
    for rollout in app.rollouts:
        has_created_revision = rollout["release"] == release["number"] and rollout["started"] == release["created"]
        if has_created_revision:
            status = app.get_status(rollout)
            is_starting_or_failed = status in CONDITION_STATES  # a cancelled rollout still leaves a ready revision
            return status if is_starting_or_failed else RolloutStatus.SUCCEEDED
    return RolloutStatus.SUCCEEDED  # created without traffic, so it was ready immediately


def get_latest_ready(app: HostedApp) -> Record:
    return next(release for release in list_releases(app) if get_startup_status(app, release) not in CONDITION_STATES)


def get_generation(app: HostedApp) -> int:
    return len(app.rollouts) + len(app.releases)


def get_etag(app: HostedApp) -> str:
    return f'"{get_generation(app)}-{int(app.state["held"])}"'


def render_revision(app: HostedApp, release: Record) -> dict[str, object]:
    name = f"{SERVICE}/revisions/{get_revision_name(app, release)}"
    conditions = [_render_condition(get_startup_status(app, release))]
    if release["number"] not in app.serving:
        retired = {"type": "Active", "state": "CONDITION_FAILED", "severity": "INFO", "revisionReason": "RETIRED"}
        conditions.append(retired)
    return {
        "name": name,
        "uid": str(uuid5(NAMESPACE_URL, name)),
        "createTime": format_iso_millis(release["created"]),
        "labels": {"commit-sha": release["commit"]},
        "containers": [_render_container(release)],
        "conditions": conditions,
    }


def render_service(app: HostedApp) -> dict[str, object]:
    """Render the service. As in proto3 JSON, default values are left out and 64-bit numbers are strings."""
    latest_rollout = app.rollouts[0]
    latest_created = app.releases[0]
    latest_ready = get_latest_ready(app)
    status = app.get_status(latest_rollout)
    generation = get_generation(app)
    observed_generation = generation if status is RolloutStatus.SUCCEEDED else generation - 1  # lags until success
    service: dict[str, object] = {
        "name": SERVICE,
        "uid": str(uuid5(NAMESPACE_URL, SERVICE)),
        "generation": str(generation),
        "observedGeneration": str(observed_generation),
        "template": {"containers": [_render_container(latest_created)]},
        "traffic": _render_traffic(app, latest_rollout, latest=latest_created),  # as requested
        "trafficStatuses": _render_traffic(app, app.serving_rollout, latest=latest_ready),  # as actually served
        "terminalCondition": _render_condition(status),
        "latestReadyRevision": f"{SERVICE}/revisions/{get_revision_name(app, latest_ready)}",
        "latestCreatedRevision": f"{SERVICE}/revisions/{get_revision_name(app, latest_created)}",
        "uri": f"https://{APP_NAME}.run.example",
        "etag": get_etag(app),
    }
    if status is RolloutStatus.IN_PROGRESS:
        service["reconciling"] = True
    return service


def _render_traffic(app: HostedApp, rollout: Record, latest: Record) -> list[dict[str, object]]:
    """Render a rollout's traffic split as Cloud Run traffic targets, followed by the targets that only define a tag."""
    is_traffic_pinned = app.state["held"]  # if so, every target names its revision and none follows the latest
    # `latest` may still be starting, so the newest ready revision also counts as the latest.
    latest_numbers = () if is_traffic_pinned else (latest["number"], get_latest_ready(app)["number"])
    targets: list[dict[str, object]] = []
    for release_number, percent in rollout["shares"]:
        if release_number in latest_numbers:
            targets.append({"type": LATEST, "percent": int(percent)})
        else:
            name = get_revision_name(app, app.get_release(release_number))
            targets.append({"type": REVISION, "revision": name, "percent": int(percent)})
    return [*targets, *app.state["tags"]]


def _render_container(release: Record) -> dict[str, object]:
    secret = {"name": "DATABASE_URL", "valueSource": {"secretKeyRef": {"secret": "database", "version": "latest"}}}
    variables = [{"name": name, "value": value} for name, value in release["variables"].items()]
    return {
        "image": f"{REGION}-docker.pkg.dev/{PROJECT}/apps/{APP_NAME}:{release['version']}@{release['digest']}",
        "env": [*variables, secret],
        "ports": [{"name": "http1", "containerPort": 8080}],
    }


def _render_condition(status: RolloutStatus) -> dict[str, str]:
    failure = {"message": "The container failed to start."} if status is RolloutStatus.FAILED else {}
    return {"type": "Ready", "state": CONDITION_STATES.get(status, "CONDITION_SUCCEEDED"), **failure}
