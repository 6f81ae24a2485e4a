"""Reads a service's configured and observed traffic, and builds the traffic list for a switch."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.adapters.cloud_run import client
from rollback_portal.adapters.cloud_run.revisions import (
    FAILED,
    Revision,
    build_release,
    describe_condition,
    get_failure,
    get_short_name,
)
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.hosting import Goal, HostState

LATEST, REVISION = "TRAFFIC_TARGET_ALLOCATION_TYPE_LATEST", "TRAFFIC_TARGET_ALLOCATION_TYPE_REVISION"
MAX_REVISIONS = 100


@dataclass(frozen=True)
class Service:
    """What a switch needs of a service. `revisions` is keyed by short name, newest first."""

    uid: str
    etag: str
    traffic: list[dict[str, Any]]
    revisions: Mapping[str, Revision]

    @property
    def latest(self) -> str:
        """The revision that a LATEST target leads to, now or once it has started."""
        return next((name for name, revision in self.revisions.items() if not get_failure(revision)), "")

    def list_tags(self, revision_names: set[str]) -> list[str]:
        """Return the tags whose URLs lead to any of these revisions."""
        tags = []
        for target in self.traffic:
            name = self.latest if _follows_latest(target) else get_short_name(target["revision"])
            if target.get("tag") and name in revision_names:
                tags.append(target["tag"])
        return tags


def read_state(access: ConnectionConfig) -> HostState[Service]:
    """Read the service's revisions, and how traffic is configured and actually split. Raises ProviderError."""
    body = client.get_json(access, client.get_service_path(access), "The service")
    traffic = body.get("traffic") or [{"type": LATEST, "percent": 100}]
    latest_ready = get_short_name(body.get("latestReadyRevision", ""))
    # Percentages by revision name. The name is "" for traffic to the latest revision while that is unknown.
    serving = _sum_shares(body.get("trafficStatuses", ()), latest=latest_ready)
    is_serving_known = "" not in serving
    names_in_use = {*serving, *_sum_shares(traffic, latest="")}
    names_in_use.discard("")
    revisions, is_complete = _list_revisions(access, names_in_use)
    service = Service(body["uid"], body["etag"], traffic, revisions)

    follows_latest = any(_follows_latest(target) for target in traffic if target.get("percent"))
    return HostState(
        releases=tuple(build_release(access, revision) for revision in revisions.values()),
        serving=serving if is_serving_known else {},
        desired=_get_desired_revision(service),
        resource=service,
        is_rolling_out=_is_rolling_out(body),
        failures=_collect_failures(body, service, serving),
        problem=_find_problem(body, [revisions[name] for name in serving if name]),
        is_held=not follows_latest,  # traffic is pinned, so new revisions do not go live
        is_complete=is_complete,
    )


def _has_rollout_failed(body: Mapping[str, Any]) -> bool:
    condition = body.get("terminalCondition", {})
    return condition.get("state") == FAILED and not body.get("reconciling")


def _is_rolling_out(body: Mapping[str, Any]) -> bool:
    # `observedGeneration` lags during a rollout, but also stays behind for good after a failed one.
    is_behind = body.get("observedGeneration") != body["generation"] and not _has_rollout_failed(body)
    return bool(body.get("reconciling")) or is_behind


def _collect_failures(body: Mapping[str, Any], service: Service, serving: Mapping[str, float]) -> dict[str, str]:
    """Return the failure message of each failed revision. `serving` is the actual traffic percentage by revision."""
    failures = {}
    configured = _sum_shares(service.traffic, service.latest)
    is_traffic_as_configured = configured == serving
    # Any failed deployment marks the whole service as failed, even if the configured revisions are unaffected.
    if _has_rollout_failed(body) and not is_traffic_as_configured:
        failures = dict.fromkeys(configured, describe_condition(body["terminalCondition"]))
    for name, revision in service.revisions.items():
        if failure := get_failure(revision):
            failures[name] = failure  # more specific than the service's message
    return failures


def _get_desired_revision(service: Service) -> str:
    """Return the revision that is configured to get all traffic, or "" if traffic is split."""
    active_targets = [target for target in service.traffic if target.get("percent")]
    follows_latest = any(_follows_latest(target) for target in active_targets)
    has_pinned_target = any(not _follows_latest(target) for target in active_targets)
    if follows_latest and has_pinned_target:  # a split, even if both lead to the same revision for now
        return ""
    revision_names = list(_sum_shares(service.traffic, service.latest))
    return revision_names[0] if len(revision_names) == 1 else ""


def build_traffic(service: Service, goal: Goal) -> list[dict[str, Any]]:
    """Return a traffic list that sends everything to the goal's revision, or restores its split.

    The API replaces the whole list, so existing targets with a URL tag are included again, without traffic.
    """
    shares = goal.split or {goal.reference: 100}
    targets: list[dict[str, Any]] = []
    for name, percent in shares.items():
        # A LATEST target lets future deployments go live, so name the revision if they must be blocked (`goal.hold`).
        follows_latest = name == service.latest and not goal.hold
        target = {"type": LATEST} if follows_latest else {"type": REVISION, "revision": name}
        targets.append({**target, "percent": round(percent)})
    tagged = [
        {key: value for key, value in entry.items() if key != "percent"}
        for entry in service.traffic
        if entry.get("tag")
    ]
    return [*targets, *tagged]


def _follows_latest(target: Mapping[str, object]) -> bool:
    return target.get("type") == LATEST or not target.get("revision")


def _sum_shares(targets: Sequence[Mapping[str, Any]], latest: str) -> dict[str, float]:
    """Return the traffic percentage by revision name. A target that names no revision counts towards `latest`."""
    shares = Counter[str]()
    for target in targets:
        name = get_short_name(target.get("revision", "")) or latest
        shares[name] += target.get("percent", 0)
    return {name: percent for name, percent in shares.items() if percent}


def _list_revisions(access: ConnectionConfig, in_use: set[str]) -> tuple[dict[str, Revision], bool]:
    """Return the newest revisions and any older ones in use, and whether those are all."""
    path = f"{client.get_service_path(access)}/revisions"
    # The API documents that it sorts by creation time, newest first.
    page = client.get_json(access, path, "The revision list", {"pageSize": MAX_REVISIONS})
    revisions = {get_short_name(revision["name"]): revision for revision in page.get("revisions", ())}
    for name in sorted(in_use - revisions.keys(), reverse=True):
        revisions[name] = client.get_json(access, f"{path}/{quote_path_segment(name, 'a revision')}", "A revision")
    return revisions, not page.get("nextPageToken")


def _find_problem(body: Mapping[str, object], serving: Sequence[Revision]) -> str:
    if dig(body, "scaling", "scalingMode") == "MANUAL" and not dig(body, "scaling", "manualInstanceCount"):
        return "The service is disabled: it is manually scaled to zero instances."
    return next(filter(None, map(get_failure, serving)), "")
