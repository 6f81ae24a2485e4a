"""Resolves the name that a user gives for a rollback target: an ID, reference, version, commit or digest."""

from __future__ import annotations

from dataclasses import replace

from django.db import transaction

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import lock_environment
from apps.releases.identity import resolving
from apps.releases.identity.names import ReleaseName, parse_name
from apps.releases.identity.release_identity import ReleaseIdentity
from apps.releases.targets.hosted_releases import can_serve_again
from apps.releases.tracking.configuration import differ_only_in_configuration
from apps.releases.tracking.confirmation import list_candidates
from apps.releases.tracking.deployment_identity import has_unique_suffix
from apps.releases.tracking.discovery import get_or_create_listed, infer_version
from apps.releases.tracking.host import HostReport, fetch_host_report
from apps.releases.tracking.live_sync import apply_host_report
from apps.releases.tracking.merging import find_survivor
from rollback_portal.sdk.capabilities.hosting import HostedDeployment

MAX_UNSTORED_RELEASES = 10


def get_by_identifier(environment: Environment, text: str, *, query_host: bool = True) -> Deployment:
    """Return the deployment that `text` names. Raises InvalidInputError if there is none, or if it is ambiguous.

    With `query_host`, this may call the hosting provider and store a deployment that only the provider has, so do not
    call it in a transaction.
    """
    matches = _find_matches(environment, text, query_host=query_host)
    if not matches:
        advice = resolving.suggest_similar_name(environment.deployments.all(), text)
        raise InvalidInputError(
            f"target: no matching deployment found. {advice}".strip(), code="unknown_reference", field="target"
        )

    # Ignore duplicates that are waiting to be merged into another match.
    matches = [match for match in matches if find_survivor(match, matches) is None]
    _require_unambiguous(text, matches)

    # A commit or digest can match several deployments of one release. Prefer one that is not live, then one that is not
    # faulty. A faulty configuration comes last. The matches are latest first, so the latest wins a tie.
    def get_sort_key(match: Deployment) -> tuple[bool, bool, bool]:
        is_live = match.pk == environment.live_id
        is_faulty = bool(match.rolled_back_by) or match.good is False or match.has_failed_verification
        return is_faulty and match.is_configuration_change, is_live, is_faulty

    return min(matches, key=get_sort_key)


def _find_matches(environment: Environment, text: str, *, query_host: bool) -> list[Deployment]:
    """Return the deployments that `text` could name. Those that the hosting provider does not list are a fallback."""
    # `confirmed` is True if the provider lists the deployment, False if it does not, and None if that is unknown.
    matches = resolving.find_deployments(environment.deployments.exclude(confirmed=False), text)
    if not matches and query_host:
        matches = _discover(environment, text)
    unlisted_matches = resolving.find_deployments(environment.deployments.filter(confirmed=False), text)
    if not matches:
        return unlisted_matches
    # Include other builds of the same version, so that the caller reports the name as ambiguous.
    return matches + _list_separate_builds(unlisted_matches, text)


def _require_unambiguous(text: str, matches: list[Deployment]) -> None:
    """Raise InvalidInputError if `text` matches several releases, or several deployments by version or reference."""
    releases = resolving.list_releases(matches)
    if len(releases) > 1:
        raise resolving.build_ambiguity_error(text, releases, advice="Specify the deployment ID.", field="target")
    # A commit or a digest may match several deployments of one release. So may a reconfigured version.
    is_reference_or_version = any(text == match.reference or _has_version(match, text) for match in matches)
    if is_reference_or_version and not differ_only_in_configuration(matches):
        references = ", ".join(match.reference for match in matches[: resolving.MAX_LISTED_CANDIDATES])
        raise InvalidInputError(
            f"More than one deployment matches {text}, such as {references}. Specify the deployment ID or reference.",
            code="ambiguous",
            field="target",
        )


def list_unstored_releases(environment: Environment) -> list[HostedDeployment]:
    """Return the releases that the hosting provider can roll back to, but that the portal has not stored.

    Queries the provider, with a timeout and a cache.
    """
    releases = _list_unstored(environment, fetch_host_report(environment))
    return [release for release in releases if can_serve_again(release)]


def list_unstored_builds(environment: Environment) -> list[HostedDeployment]:
    """Return the latest builds that are newer than the live release, but that the portal has not stored.

    Polling stores only what goes live, so it misses a fix that was built while a rollback blocks releases. Queries the
    provider, with a timeout and a cache.
    """
    report = fetch_host_report(environment)
    live = report.deployments.get(report.live.reference) if report and report.live else None
    if live is None or live.created_at is None:
        return []
    return [
        build
        for build in _list_unstored(environment, report)
        if build.ready and not build.never_healthy and build.created_at and build.created_at > live.created_at
    ][:MAX_UNSTORED_RELEASES]


def _list_unstored(environment: Environment, report: HostReport | None) -> list[HostedDeployment]:
    if report is None or report.live is None:
        return []
    # Each candidate has the provider's entry (`hosted`), the portal's row (`deployment`) or both.
    candidates = list_candidates(environment, report)
    # Rows that were never checked against the provider are missing from the candidates, but count as stored too.
    unchecked = environment.deployments.filter(confirmed=None, reference__in=report.deployments)
    unchecked_references = set(unchecked.values_list("reference", flat=True))

    releases = []
    for candidate in candidates:
        hosted = candidate.hosted
        if hosted is None or hosted.reference == report.live.reference:
            continue
        has_unchecked_row = any(reference in unchecked_references for reference in hosted.references)
        is_stored = candidate.deployment is not None or has_unchecked_row
        if not is_stored:
            releases.append(replace(hosted, version=infer_version(hosted.reference, hosted)))
    return releases


def _list_separate_builds(deployments: list[Deployment], version: str) -> list[Deployment]:
    """Return the deployments of this version that have a real provider ID, and so may each be a different build.

    A `reference` is not a real ID if it only repeats the version or commit, or if the portal generated it.
    """
    return [
        deployment
        for deployment in deployments
        if _has_version(deployment, version)
        and ReleaseIdentity.from_deployment(deployment).has_own_reference
        and not has_unique_suffix(deployment)
    ]


def _has_version(deployment: Deployment, version: str) -> bool:
    return ReleaseIdentity.from_deployment(deployment).has_same_version(ReleaseIdentity(version))


def _discover(environment: Environment, text: str) -> list[Deployment]:
    """Ask the hosting provider for the deployments that `text` names, then store and return them."""
    report = fetch_host_report(environment, refresh=True)
    if report is None:
        return []
    if report.problem:
        if resolving.find_deployments(environment.deployments.all(), text):
            return []  # the caller can fall back to the stored, unconfirmed match
        raise InvalidInputError(
            f"target: no matching deployment is stored, and {report.host} could not be queried. {report.problem}",
            code="unknown_reference",
            field="target",
        )

    if text in report.deployments:  # keyed by the provider's IDs, of which a deployment can have several
        entries = [report.deployments[text]]
    else:
        name = parse_name(text)
        distinct_entries = dict.fromkeys(report.deployments.values())
        entries = [hosted for hosted in distinct_entries if _has_name(hosted, name)]
    if not entries:
        return []
    with transaction.atomic():
        apply_host_report(environment, report)
        locked_env = lock_environment(environment)
        return [get_or_create_listed(locked_env, hosted, report) for hosted in entries]


def _has_name(hosted: HostedDeployment, name: ReleaseName) -> bool:
    """Return True if the provider's deployment is ready and matches the name by digest, version or commit."""
    if not hosted.ready:
        return False
    matches_digest = any(map(name.has_digest, hosted.digests))  # also true for a bare image ID, without "sha256:"
    if name.digest:  # as in "app@sha256:1a2b", which must not match by version or commit
        return matches_digest
    hosted_version = parse_name(infer_version(hosted.reference, hosted))
    return name.has_same_label(hosted_version) or matches_digest or name.has_commit(hosted.commit)
