"""Renders the simulated application as a Cloud Run service and its revisions."""

from __future__ import annotations

from uuid import NAMESPACE_URL, uuid5

from apps.providers.simulation.hosted_app import APP_NAME, HostedApp, Record, RolloutStatus
from apps.providers.simulation.timestamps import format_iso_millis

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
    """Return the status of the rollout that created the revision. One created without traffic is ready at once."""
    for rollout in app.rollouts:
        if rollout["release"] == release["number"] and rollout["started"] == release["created"]:
            status = app.get_status(rollout)
            return status if status in CONDITION_STATES else RolloutStatus.SUCCEEDED
    return RolloutStatus.SUCCEEDED


def get_latest_ready(app: HostedApp) -> Record:
    return next(release for release in list_releases(app) if get_startup_status(app, release) not in CONDITION_STATES)


def get_generation(app: HostedApp) -> int:
    return len(app.rollouts) + len(app.releases)


def get_etag(app: HostedApp) -> str:
    return f'"{get_generation(app)}-{int(app.state["held"])}"'


def render_revision(app: HostedApp, release: Record) -> dict[str, object]:
    name = f"{SERVICE}/revisions/{get_revision_name(app, release)}"
    retired = {"type": "Active", "state": "CONDITION_FAILED", "severity": "INFO", "revisionReason": "RETIRED"}
    return {
        "name": name,
        "uid": str(uuid5(NAMESPACE_URL, name)),
        "createTime": format_iso_millis(release["created"]),
        "labels": {"commit-sha": release["commit"]},
        "containers": [_render_container(release)],
        "conditions": [
            _render_condition(get_startup_status(app, release)),
            *([] if release["number"] in app.serving else [retired]),
        ],
    }


def render_service(app: HostedApp) -> dict[str, object]:
    """Render the service. As in proto3 JSON, default values are left out and 64-bit numbers are strings."""
    status, generation = app.get_status(app.rollouts[0]), get_generation(app)
    return {
        "name": SERVICE,
        "uid": str(uuid5(NAMESPACE_URL, SERVICE)),
        "generation": str(generation),
        "observedGeneration": str(generation if status is RolloutStatus.SUCCEEDED else generation - 1),
        "template": {"containers": [_render_container(app.releases[0])]},
        "traffic": _render_traffic(app, app.rollouts[0], app.releases[0]),
        "trafficStatuses": _render_traffic(app, app.serving_rollout, get_latest_ready(app)),
        "terminalCondition": _render_condition(status),
        "latestReadyRevision": f"{SERVICE}/revisions/{get_revision_name(app, get_latest_ready(app))}",
        "latestCreatedRevision": f"{SERVICE}/revisions/{get_revision_name(app, app.releases[0])}",
        "uri": f"https://{APP_NAME}.run.example",
        "etag": get_etag(app),
        **({"reconciling": True} if status is RolloutStatus.IN_PROGRESS else {}),
    }


def _render_traffic(app: HostedApp, rollout: Record, latest: Record) -> list[dict[str, object]]:
    latest_numbers = () if app.state["held"] else (latest["number"], get_latest_ready(app)["number"])
    targets = [
        {"type": LATEST, "percent": int(percent)}
        if number in latest_numbers
        else {"type": REVISION, "revision": get_revision_name(app, app.get_release(number)), "percent": int(percent)}
        for number, percent in rollout["shares"]
    ]
    return [*targets, *app.state["tags"]]


def _render_container(release: Record) -> dict[str, object]:
    secret = {"name": "DATABASE_URL", "valueSource": {"secretKeyRef": {"secret": "database", "version": "latest"}}}
    return {
        "image": f"{REGION}-docker.pkg.dev/{PROJECT}/apps/{APP_NAME}:{release['version']}@{release['digest']}",
        "env": [*({"name": name, "value": value} for name, value in release["variables"].items()), secret],
        "ports": [{"name": "http1", "containerPort": 8080}],
    }


def _render_condition(status: RolloutStatus) -> dict[str, str]:
    failure = {"message": "The container failed to start."} if status is RolloutStatus.FAILED else {}
    return {"type": "Ready", "state": CONDITION_STATES.get(status, "CONDITION_SUCCEEDED"), **failure}
