"""Reads an app's releases and dynos. A release that a rollback created is an alias of the release that it copies."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from http import HTTPStatus

from rollback_portal.adapters.heroku.client import Json, fetch_range, get_app_path
from rollback_portal.adapters.heroku.preboot import find_handover
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, ProcessStatus
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.hosting import HostState
from rollback_portal.sdk.timestamps import parse_timestamp

RELEASE_RANGE = "version ..; order=desc, max=200"  # the default order is oldest first
DYNO_RANGE = "id ..; max=1000"
ONE_OFF_DYNO_TYPES = ("run", "release", "scheduler", "advanced-scheduler")
CODE_ONLY_DESCRIPTION = "Code-only rollback to v{version}"
# The description is the API's only link from a copy to its original. It counts only if the artifacts match too.
COPY_DESCRIPTION_RE = re.compile(r"(?:Rollback|(?P<code_only>Code-only rollback)) to v(?P<version>[0-9]{1,9})")
DEPLOY_DESCRIPTION_RE = re.compile(r"(?:Deploy|Promote \S+ v[0-9]+) (?P<commit>[0-9a-f]{7,40})")
FAILURE_BY_STATUS = {
    "failed": "Heroku marked the release as failed. Check the output of the release phase.",
    "expired": "The release expired before it went live.",
}


@dataclass(frozen=True)
class App:
    """An app's latest releases by ID, newest first, and what the response headers say about the token."""

    releases: Mapping[str, Json]
    scopes: frozenset[str]  # empty if unknown
    remaining_requests: int | None

    @property
    def current(self) -> Json | None:
        """The release that dynos start with. It is not the newest if that one is pending or has failed."""
        return next((release for release in self.releases.values() if release["current"]), None)


def is_code_only(access: ConnectionConfig) -> bool:
    """Return True if the connection's rollbacks keep the current config vars."""
    return access.settings.get("rollback_mode") == "code_only"


def get_artifact(release: Json) -> dict[str, str]:
    """Return a release's build as `{"slug": id}` or `{"oci_image": id}`, the form that the create-release API takes.

    Returns {} unless the release has a slug or exactly one image.
    """
    if slug_id := dig(release, "slug", "id"):
        return {"slug": slug_id}
    artifacts = release.get("artifacts") or ()
    images = [artifact["id"] for artifact in artifacts if artifact["type"] != "slug"]
    return {"oci_image": images[0]} if len(images) == 1 else {}


def read_app_state(access: ConnectionConfig) -> HostState[App]:
    """Read the releases and dynos, with two requests, or three just after a release. Raises ProviderError."""
    path = get_app_path(access)
    releases, response = fetch_range(access, f"{path}/releases", "The releases", RELEASE_RANGE)
    releases.sort(key=lambda release: release["version"], reverse=True)
    all_dynos = fetch_range(access, f"{path}/dynos", "The dynos", DYNO_RANGE).items
    # Ignore one-off and interactive (attached) dynos.
    dynos = [dyno for dyno in all_dynos if dyno["type"] not in ONE_OFF_DYNO_TYPES and not dyno.get("attach_url")]
    app = _build_app(releases, response.headers)

    # A rollback creates a copy of a release. The returned state identifies every copy by the ID of its original.
    original_ids = _resolve_references(releases, is_code_only(access))
    current_id = app.current["id"] if app.current else ""
    current_original = original_ids.get(current_id, "")

    # Releases newer than the current one are still pending, or have failed.
    current_version = app.current["version"] if app.current else 0
    newer_releases = [release for release in releases if release["version"] > current_version]
    latest_pending = next((release for release in newer_releases if release["status"] == "pending"), None)
    pending_original = original_ids[latest_pending["id"]] if latest_pending else ""

    failures = _collect_failures(newer_releases, original_ids)
    failures.pop(current_original, None)  # a failed copy does not affect the release that is already running
    is_copy_pending = pending_original == current_original  # of the current release
    if not is_copy_pending and _has_crashed_dyno(dynos, current_id):
        failures[current_original] = "Check the app's logs."

    serving = _calculate_shares(dynos, original_ids, current_id)
    # With Heroku's preboot feature, the old dynos keep serving for a while after the new ones have started.
    handover = find_handover(access, releases, dynos, now=response.server_time)
    if handover:
        serving = {original_ids[handover.serving_id]: 100} if handover.serving_id else {}
    are_dynos_settled = all(_is_settled(dyno, current_id) for dyno in dynos)
    live_dynos = [dyno for dyno in dynos if original_ids.get(dyno["release"]["id"]) in serving]

    return HostState(
        releases=_build_releases(access, releases, original_ids),
        serving=serving,
        desired=pending_original or current_original,
        resource=app,
        is_rolling_out=bool(pending_original or handover) or not are_dynos_settled,
        failures=failures,
        problem=_describe_problem(dynos),
        is_complete=response.status != HTTPStatus.PARTIAL_CONTENT,
        processes=tuple(ProcessStatus(dyno["name"], is_crashing=dyno["state"] == "crashed") for dyno in live_dynos),
        # Heroku routes requests only to the process type "web".
        has_workers=any(dyno["type"] != "web" for dyno in dynos) if dynos else None,
    )


def _build_app(releases: Sequence[Json], headers: Mapping[str, str]) -> App:
    scopes = headers.get("oauth-scope", "").replace(",", " ").split()
    remaining = headers.get("ratelimit-remaining", "")
    return App(
        releases={release["id"]: release for release in releases},
        scopes=frozenset(scopes),
        remaining_requests=int(remaining) if remaining.isdecimal() else None,
    )


def _collect_failures(releases: Sequence[Json], references: Mapping[str, str]) -> dict[str, str]:
    """Return a failure message for each release whose latest attempt failed.

    `references` maps each release ID to its original's ID, since a rollback creates a copy. `releases` is newest first.
    """
    # Iterate oldest first, so that the latest attempt overwrites the earlier ones.
    latest_statuses = {references[release["id"]]: release["status"] for release in reversed(releases)}
    return {
        reference: FAILURE_BY_STATUS[status]
        for reference, status in latest_statuses.items()
        if status in FAILURE_BY_STATUS
    }


def _has_crashed_dyno(dynos: Sequence[Json], release_id: str) -> bool:
    return any(dyno["state"] == "crashed" and dyno["release"]["id"] == release_id for dyno in dynos)


def _resolve_references(releases: Sequence[Json], ignores_config_vars: bool) -> dict[str, str]:
    """Map each release ID to its original's ID. A rollback creates a copy; any other release is its own original."""
    by_version = {release["version"]: release for release in releases}
    original_ids: dict[str, str] = {}
    for release in reversed(releases):  # oldest first, so that originals precede their copies
        original_ids[release["id"]] = release["id"]
        copy_match = COPY_DESCRIPTION_RE.fullmatch(release["description"])
        if not copy_match:
            continue
        may_differ_in_config_vars = copy_match["code_only"]  # only the build was copied
        if may_differ_in_config_vars and not ignores_config_vars:
            continue
        original = by_version.get(int(copy_match["version"]))
        if original and get_artifact(original) == get_artifact(release):
            earliest_id = original_ids.get(original["id"])  # `original` may itself be a copy
            if earliest_id:
                original_ids[release["id"]] = earliest_id
    return original_ids


def _is_settled(dyno: Json, current_id: str) -> bool:
    return dyno["state"] == "idle" or (dyno["release"]["id"] == current_id and dyno["state"] in ("up", "crashed"))


def _calculate_shares(dynos: Sequence[Json], references: Mapping[str, str], current_id: str) -> dict[str, float]:
    """Return the percentage of web dynos that run each release, or of all dynos if the app has no web process.

    `references` maps rollback copies to their original release. An idle dyno counts for the current release, on which
    it will wake up. Crashed dynos count too, so that a broken release is still reported as serving.
    """
    traffic_dynos = [dyno for dyno in dynos if dyno["type"] == "web"] or dynos
    release_ids = [
        current_id if dyno["state"] == "idle" else dyno["release"]["id"]
        for dyno in traffic_dynos
        if dyno["state"] in ("up", "idle", "crashed")
    ]
    counts = Counter(references.get(release_id, release_id) for release_id in release_ids)
    return {reference: 100 * count / len(release_ids) for reference, count in counts.items()}


def _describe_problem(dynos: Sequence[Json]) -> str:
    if not dynos:
        return "The app has no running dynos."
    crashed_names = sorted(dyno["name"] for dyno in dynos if dyno["state"] == "crashed")
    if not crashed_names:
        return ""
    return f"Crashed dynos ({len(crashed_names)} of {len(dynos)}): {sanitise_text(', '.join(crashed_names))}."


def _get_commits_by_artifact(releases: Sequence[Json]) -> dict[tuple[str, ...], str]:
    """Return the commit of each build, keyed by the values of `get_artifact`.

    Only a deploy or a pipeline promotion names its commit. Other releases, such as config changes, reuse its build.
    """
    commits: dict[tuple[str, ...], str] = {}
    for release in releases:
        match = DEPLOY_DESCRIPTION_RE.fullmatch(release["description"])
        artifact = get_artifact(release)
        if match and artifact:
            commits[tuple(artifact.values())] = match["commit"]
    return commits


def _get_configurations(releases: Sequence[Json], references: Mapping[str, str]) -> dict[str, str]:
    """Map each release ID to that of the release that last changed its config vars or add-ons, or the oldest listed.

    Such a release keeps the previous build, and is neither a deploy nor a rollback. `releases` is newest first.
    """
    configurations: dict[str, str] = {}
    previous = None
    for release in reversed(releases):
        description = release["description"]
        sets_build = DEPLOY_DESCRIPTION_RE.fullmatch(description) or COPY_DESCRIPTION_RE.fullmatch(description)
        artifact = get_artifact(release)
        if original_configuration := configurations.get(references[release["id"]]):  # a rollback restores it
            configurations[release["id"]] = original_configuration
        elif previous and (sets_build or not artifact or artifact != get_artifact(previous)):
            configurations[release["id"]] = configurations[previous["id"]]
        else:
            configurations[release["id"]] = release["id"]
        if release["status"] == "succeeded":
            previous = release
    return configurations


def _build_releases(
    access: ConnectionConfig, releases: Sequence[Json], references: Mapping[str, str]
) -> tuple[HostedDeployment, ...]:
    """Convert Heroku releases to deployments, merging each release created by a rollback into its original.

    `references` maps each release ID to its original's ID. The copies' IDs and versions become aliases.
    """
    aliases_by_original: dict[str, list[str]] = {}
    for release in releases:
        original_id = references[release["id"]]
        aliases_by_original.setdefault(original_id, []).extend([release["id"], f"v{release['version']}"])
    commit_by_artifact = _get_commits_by_artifact(releases)
    # A code-only rollback cannot restore a configuration, so the portal must not propose that.
    configurations = {} if is_code_only(access) else _get_configurations(releases, references)

    deployments = []
    for release in releases:
        is_original = release["id"] in aliases_by_original
        if not is_original:
            continue
        artifact = get_artifact(release)
        artifact_key = tuple(artifact.values())  # a hashable form
        # A code-only rollback needs just the build. A full rollback needs Heroku to allow it.
        is_candidate = bool(artifact) if is_code_only(access) else release.get("eligible_for_rollback")
        deployment = HostedDeployment(
            reference=release["id"],
            created_at=parse_timestamp(release["created_at"]),
            ready=release["status"] == "succeeded",
            served_production=release["status"] == "succeeded",
            commit=commit_by_artifact.get(artifact_key, ""),
            message=sanitise_text(release["description"]),
            author=sanitise_text(dig(release, "user", "email")),
            is_candidate=is_candidate,
            version=f"v{release['version']}",
            aliases=tuple(alias for alias in aliases_by_original[release["id"]] if alias != release["id"]),
            configuration=configurations.get(release["id"], ""),
        )
        deployments.append(deployment)
    return tuple(deployments)
