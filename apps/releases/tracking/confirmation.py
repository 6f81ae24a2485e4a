"""Keeps one row for each deployment that the hosting provider lists, whether it was registered before or after.

A row is unconfirmed until the provider lists it. When it matches an entry, it becomes that entry's row, or is
merged into the row that the entry already has.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.core.array_lookups import EqualsAny
from apps.core.compiled_queries import compiled_query
from apps.deployments import events
from apps.deployments.models import SOURCE_REGISTRATION, Deployment, Environment
from apps.deployments.services import get_deployment_names
from apps.releases.identity import matching
from apps.releases.identity.linking import link_deployment
from apps.releases.identity.matching import Candidate
from apps.releases.identity.release_identity import ReleaseIdentity
from apps.releases.tracking import deployment_identity
from apps.releases.tracking.deployment_identity import MAX_REGISTRATION_LEAD
from apps.releases.tracking.discovery import get_or_create_listed, infer_version
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.merging import find_survivor, merge_deployments
from apps.releases.tracking.variable_snapshots import store_hosted_configuration
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.outcomes import sanitise_url

MAX_UNLISTED_CANDIDATES = 50
ADOPTED_FIELDS = (
    "reference", "aliases", "immutable_id", "image_digest", "commit", "author", "summary", "deployed_at", "confirmed",
    "usable", "usable_reason", "checked_at",
)  # fmt: skip


def confirm_deployments(environment: Environment, report: HostReport) -> None:
    """Reconcile the stored deployments (rows) with the hosting provider's list (entries).

    A row is unconfirmed until it is matched to an entry, as when CI registers it first. Entries that polling missed get
    a new row. The caller holds the environment's row lock.
    """
    deployment_identity.sync_identities(environment, report)
    deployments = _load_deployments(environment, report)
    unconfirmed = [deployment for deployment in deployments if not deployment.confirmed]
    # Process the rows whose reference the provider lists first, so that no other row is matched to that entry.
    unconfirmed.sort(key=lambda deployment: deployment.reference not in report.deployments)
    entries = _build_candidates(environment, report, deployments)
    last_registered = _find_last_registered(deployments)

    for deployment in unconfirmed:
        # Closeness in time is weak evidence, so it is accepted only for the latest registration.
        is_no_longer_live = deployment.served_at is not None and deployment.pk != environment.live_id
        may_match_by_time = deployment == last_registered and not is_no_longer_live
        match = _match_unconfirmed(deployment, entries, may_match_by_time=may_match_by_time)
        postponed_merge_target = find_survivor(deployment, deployments)
        if postponed_merge_target:  # this row was found to be a duplicate earlier, but could not be merged then
            merge_deployments(postponed_merge_target, deployment)
        elif match is None:
            _update_unmatched(environment, deployment, report)
            continue
        elif match.deployment:  # the provider's entry already has a row, so this one is a duplicate
            merge_deployments(match.deployment, deployment)
        elif match.hosted:  # the entry has no row yet, so this one becomes its row
            _adopt(environment, deployment, match.hosted, report)
        # The rows have changed, so reload them before the next match.
        environment.refresh_from_db(fields=["live", "desired"])
        deployments = _load_deployments(environment, report)
        entries = _build_candidates(environment, report, deployments)

    _discover_missed(environment, report, entries, deployments)
    _store_provider_urls(entries)
    for entry in entries:
        if entry.deployment and entry.hosted:
            _replace_moving_reference(environment, entry.deployment, entry.hosted)
            deployment_identity.store_other_digests(entry.deployment, entry.hosted)
            store_hosted_configuration(entry.deployment, entry.hosted)


def _replace_moving_reference(environment: Environment, deployment: Deployment, hosted: HostedDeployment) -> None:
    """Give the provider's reference to a deployment that is stored under its version, as a registration can be.

    That alias passes to the next configuration of the version, which would inherit this deployment's verdict.
    """
    has_moving_reference = hosted.configuration and hosted.version == deployment.reference != hosted.reference
    if has_moving_reference and not environment.deployments.filter(reference=hosted.reference).exists():
        deployment.replace_reference(hosted.reference)
        deployment.save(update_fields=["reference", "aliases"])


def _find_last_registered(deployments: Sequence[Deployment]) -> Deployment | None:
    """Return the deployment most recently registered by a user or pipeline, as opposed to discovered by polling."""
    registered = [deployment for deployment in deployments if not deployment.discovered]
    return max(registered, key=lambda deployment: deployment.registered_at or deployment.created_at, default=None)


def list_candidates(
    environment: Environment, report: HostReport | None, references: Sequence[str] = ()
) -> list[Candidate]:
    """Return the known deployments to match a new registration against, so that it is not stored twice.

    The provider's entries come first, followed by stored deployments that it listed in the past.
    """
    candidates: list[Candidate] = []
    if report:
        candidates = _build_candidates(environment, report, _load_deployments(environment, report))
    listed_ids = [candidate.deployment.pk for candidate in candidates if candidate.deployment]

    for row in _fetch_confirmed(environment.pk, list(references), listed_ids):
        row.environment = environment
        identity = ReleaseIdentity.from_deployment(row)
        candidates.append(Candidate(identity, tuple(row.aliases), row.deployed_at, hosted=None, deployment=row))
    return candidates


@compiled_query
def _fetch_confirmed(environment_id: UUID, references: list[str], excluded_ids: list[UUID]) -> QuerySet[Deployment]:
    confirmed = Deployment.objects.filter(environment=environment_id, confirmed=True).order_by("-deployed_at", "-pk")
    recent_ids = confirmed.values("pk")[:MAX_UNLISTED_CANDIDATES]
    recent_or_same_reference = confirmed.filter(Q(pk__in=recent_ids) | Q(EqualsAny("reference", references)))
    return recent_or_same_reference.exclude(EqualsAny("pk", excluded_ids))


def _list_entries(report: HostReport) -> list[HostedDeployment]:
    """Return the provider's deployments, newest first, then a placeholder for each live one that its list omits."""
    entries = list(dict.fromkeys(report.deployments.values()))  # a deployment can appear under several references
    unlisted = sorted(_get_live_references(report) - report.deployments.keys())
    # Only their references are known. None stands for an unknown value.
    return entries + [
        HostedDeployment(reference, created_at=None, ready=True, served_production=None) for reference in unlisted
    ]


def _get_live_references(report: HostReport) -> set[str]:
    """Return the references of the deployments that serve traffic or are being rolled out."""
    if not report.live:
        return set()
    # `moving_to` is the target of a rollout, and `shares` has the references between which traffic is split.
    references = [report.live.reference, report.live.moving_to, *report.live.shares]
    return {reference for reference in references if reference}


def _load_deployments(environment: Environment, report: HostReport) -> list[Deployment]:
    """Load the stored deployments that the provider's report lists, plus those not yet matched to it, newest first."""
    entries = _list_entries(report)
    references = [reference for hosted in entries for reference in hosted.references]
    immutable_ids = [hosted.immutable_id for hosted in entries if hosted.immutable_id]
    condition = Q(reference__in=references) | Q(immutable_id__in=immutable_ids)
    has_usable_list = bool(report.deployments) or report.is_complete  # an empty list counts only if it is complete
    if has_usable_list:
        creation_times = [hosted.created_at for hosted in entries if hosted.created_at]
        oldest = min(creation_times, default=environment.created_at)
        # A pipeline may register a deployment shortly before the provider creates it.
        earliest_match_at = oldest - MAX_REGISTRATION_LEAD
        missing_from_earlier_report = Q(confirmed=False)
        recent_and_undecided = Q(confirmed=None, deployed_at__gte=earliest_match_at)
        condition |= missing_from_earlier_report | recent_and_undecided
    return list(environment.deployments.filter(condition).order_by("-deployed_at", "-pk"))


def _build_candidates(
    environment: Environment, report: HostReport, deployments: Sequence[Deployment]
) -> list[Candidate]:
    confirmed = [deployment for deployment in deployments if deployment.confirmed]
    confirmed.sort(key=lambda deployment: deployment.pk != environment.live_id)  # the live deployment first
    return [_build_candidate(hosted, confirmed, report) for hosted in _list_entries(report)]


def _build_candidate(hosted: HostedDeployment, confirmed: Sequence[Deployment], report: HostReport) -> Candidate:
    """Pair the provider's entry `hosted` with the stored deployment in `confirmed` that represents it, if any."""
    if hosted.immutable_id:
        rows_with_same_id = [row for row in confirmed if row.immutable_id == hosted.immutable_id]
    else:
        rows_with_same_id = [row for row in confirmed if row.reference in hosted.references]
    rows_with_same_image = _filter_by_image(rows_with_same_id, hosted)
    identity = _build_hosted_identity(hosted)
    if not rows_with_same_image:
        # The same ID with another image means that a mutable tag, such as "latest", has moved.
        has_moved_tag = bool(rows_with_same_id)
        deployed_at = _estimate_time(hosted, report, has_moved_tag=has_moved_tag)
        return Candidate(identity, hosted.aliases, deployed_at, hosted, deployment=None)

    deployment = rows_with_same_image[0]
    identity = replace(identity, image_digest=hosted.image_digest or deployment.image_digest)
    if not deployment.discovered:  # a user or pipeline registered it, and their values override the provider's
        identity = replace(identity, version=deployment.version, commit=deployment.commit)
    return Candidate(identity, (*hosted.aliases, *deployment.aliases), deployment.deployed_at, hosted, deployment)


def _filter_by_image(rows: list[Deployment], hosted: HostedDeployment) -> list[Deployment]:
    """Narrow one revision's rows to those with the image that the provider reports, or else an unknown image.

    A revision can have run several images, because a tag such as "latest" can move.
    """
    is_revision_with_digest = hosted.immutable_id and hosted.image_digest
    if not is_revision_with_digest:
        return rows
    listed = _build_hosted_identity(hosted)
    with_same_digest = [row for row in rows if listed.has_same_digest(ReleaseIdentity.from_deployment(row))]
    without_digest = [row for row in rows if not row.image_digest]
    return with_same_digest or without_digest


def _build_hosted_identity(hosted: HostedDeployment) -> ReleaseIdentity:
    # Providers set `immutable_id` if their references are reusable revision numbers, which do not identify a version.
    has_only_revision_number = bool(hosted.immutable_id) and not hosted.version
    version = "" if has_only_revision_number else infer_version(hosted.reference, hosted)
    return ReleaseIdentity(
        version, hosted.commit, hosted.image_digest, hosted.reference, frozenset(hosted.other_digests)
    )


def _estimate_time(hosted: HostedDeployment, report: HostReport, has_moved_tag: bool) -> datetime | None:
    """Estimate when a deployment that the provider lists was made, or return None if that is unknown."""
    # If a tag such as "latest" now points to a newer image, `created_at` is too early: it dates the first image.
    if hosted.created_at and not has_moved_tag:
        return hosted.created_at
    is_listed = hosted.reference in report.deployments  # otherwise `hosted` is only a placeholder
    if is_listed and hosted.reference in _get_live_references(report):
        return report.fetched_at  # an upper bound, since it is already live
    return None


def _match_unconfirmed(
    deployment: Deployment, candidates: Sequence[Candidate], *, may_match_by_time: bool
) -> Candidate | None:
    """Return the provider's entry for a stored deployment that has not been matched to one yet, or None."""
    identity = ReleaseIdentity.from_deployment(deployment)
    # Compare the reference, image digest, commit and version first.
    match = matching.match_by_evidence(identity, deployment.deployed_at, candidates)
    if match is None and may_match_by_time:
        match = matching.match_by_time(identity, deployment.deployed_at, candidates)
    if match is None or match.hosted is None:
        return None
    has_conflicting_id = deployment.immutable_id and deployment.immutable_id != match.hosted.immutable_id
    if has_conflicting_id:
        return None
    if deployment.reference in match.hosted.references:
        return match
    return match if _may_match_other_reference(deployment, match, match.hosted) else None


def _may_match_other_reference(deployment: Deployment, match: Candidate, hosted: HostedDeployment) -> bool:
    """Return whether a stored deployment can be the provider's entry `hosted`, although their references differ."""
    # A pipeline may register a reference of its own, but a row discovered by polling got it from the provider.
    if deployment.discovered:
        return False
    # Reject a row from before the provider restarted its numbering, allowing for pipelines that register a bit early.
    history_started_at = hosted.history_started_at
    if history_started_at and history_started_at - deployment.created_at > MAX_REGISTRATION_LEAD:
        return False
    if deployment.served_at is None:  # it has never been live
        return True
    # An entry from a very different time is a separate deployment of the same code.
    time_difference = match.get_gap(deployment.deployed_at)
    return time_difference <= MAX_REGISTRATION_LEAD


def _adopt(environment: Environment, deployment: Deployment, hosted: HostedDeployment, report: HostReport) -> None:
    """Mark a stored deployment as confirmed by the provider's entry `hosted`, and copy missing details from it."""
    was_reported_missing = deployment.confirmed is False  # as opposed to None, which means undecided
    if was_reported_missing and not hosted.immutable_id:
        needs_new_reference = deployment.reference != hosted.reference  # even an alias is replaced
    else:
        needs_new_reference = deployment.reference not in hosted.references  # an alias is good enough

    if needs_new_reference:
        was_reference_free = _adopt_reference(environment, deployment, hosted, report)
        if not was_reference_free:  # another row has it, so this one stays unconfirmed
            return
    elif was_reported_missing:
        deployment.deployed_at = hosted.created_at or report.fetched_at

    # The image tag may have moved since this row was stored. `find_deployment` checks that, and stores the digest.
    may_run_other_image = bool(hosted.immutable_id) and not needs_new_reference
    if not may_run_other_image:
        deployment.image_digest = deployment.image_digest or hosted.image_digest
    _fill_commit_details(deployment, hosted)

    is_correction = needs_new_reference or was_reported_missing
    if is_correction:  # discard the last check of whether it can be rolled back to
        deployment.usable = None
        deployment.usable_reason = ""
        deployment.checked_at = None
    deployment.confirmed = True
    deployment.save(update_fields=ADOPTED_FIELDS)
    link_deployment(deployment)  # to its release
    if is_correction:
        details = {"host": report.host, "reference": deployment.reference}
        record_event(events.DEPLOYMENT_CONFIRMED, deployment, details, by=SYSTEM, **get_deployment_names(deployment))


def _adopt_reference(
    environment: Environment, deployment: Deployment, hosted: HostedDeployment, report: HostReport
) -> bool:
    """Copy the reference, immutable ID and time from the provider's entry `hosted` to `deployment`, without saving.

    Returns False and changes nothing if another stored deployment has that reference.
    """
    overrides: deployment_identity.IdentityFields = {}
    if hosted.immutable_id:
        # If a moved image tag made one revision run two images, the second needs a reference and a time of its own.
        overrides = deployment_identity.get_identity_fields(environment, hosted, deployment.version, report.fetched_at)
    reference = overrides.get("reference", hosted.reference[:200])  # truncated to fit the column
    if environment.deployments.filter(reference=reference).exists():
        return False
    deployment.replace_reference(reference)
    deployment.immutable_id = hosted.immutable_id
    deployment.deployed_at = overrides.get("deployed_at") or hosted.created_at or report.fetched_at
    return True


def _fill_commit_details(deployment: Deployment, hosted: HostedDeployment) -> None:
    """Complete an abbreviated commit and a missing author or summary, truncated to their columns. Does not save."""
    deployment.commit = ReleaseIdentity.from_deployment(deployment).complete_commit(hosted.commit[:64])
    deployment.author = deployment.author or hosted.author[:200]
    subject_line, _, _ = hosted.message.partition("\n")
    deployment.summary = deployment.summary or subject_line[:300]


def _update_unmatched(environment: Environment, deployment: Deployment, report: HostReport) -> None:
    """Update `confirmed` on a stored deployment that matched no entry in the provider's report.

    It becomes True if the provider once had the deployment, and False if the provider never did. It is unchanged if
    that is unclear.
    """
    is_reference_listed = deployment.reference in report.deployments
    served_under_listed_reference = is_reference_listed and deployment.served_at is not None
    if deployment.immutable_id or served_under_listed_reference:  # only the provider assigns immutable IDs
        deployment.confirmed = True
        deployment.save(update_fields=["confirmed"])
        return
    if is_reference_listed:  # it belongs to another deployment, so give this one a unique reference
        deployment.replace_reference(deployment_identity.build_unique_reference(deployment.reference, deployment.pk))
        deployment.save(update_fields=["reference", "aliases"])

    if _was_seen_live(environment, deployment, report):  # it existed, so the provider may just have deleted it
        return
    if deployment.confirmed is None and report.is_complete_since(deployment.deployed_at):  # it would have been listed
        deployment.confirmed = False
        deployment.save(update_fields=["confirmed"])


def _was_seen_live(environment: Environment, deployment: Deployment, report: HostReport) -> bool:
    """Return whether a deployment that is missing from the provider's report has ever been live."""
    is_live_according_to_ci = environment.live_id == deployment.pk and environment.live_source == SOURCE_REGISTRATION
    if is_live_according_to_ci and _get_live_references(report):
        return False  # the provider serves another deployment, so `served_at` rests only on CI's claim
    return deployment.served_at is not None


def _discover_missed(
    environment: Environment, report: HostReport, candidates: Sequence[Candidate], deployments: Sequence[Deployment]
) -> None:
    """Store the provider's deployments that polling missed because they were replaced between two polls."""
    live_references = _get_live_references(report)
    stored_ids = {deployment.immutable_id for deployment in deployments if deployment.immutable_id}
    is_older_than_live = False
    for candidate in candidates:  # the provider's entries, newest first, each with its stored deployment if any
        hosted = candidate.hosted
        assert hosted is not None
        is_live = any(reference in live_references for reference in hosted.references)
        if is_live:
            is_older_than_live = True  # applies to all remaining entries
            continue
        is_stored = candidate.deployment is not None or hosted.immutable_id in stored_ids
        if is_stored or not hosted.ready:
            continue
        if not _was_deployed(hosted, is_older_than_live=is_older_than_live):
            continue
        # Ignore deployments that may date from before the environment was added to the portal.
        if hosted.created_at is None or hosted.created_at <= environment.created_at:
            continue

        deployment = get_or_create_listed(environment, hosted, report)
        if hosted.served_production and is_older_than_live:  # the provider confirms that it was once live
            deployment.served_at = deployment.served_at or hosted.created_at
            deployment.save(update_fields=["served_at"])


def _was_deployed(hosted: HostedDeployment, *, is_older_than_live: bool) -> bool:
    """Return whether a provider's entry was deployed, and not merely built. Infer it if the provider does not say."""
    if hosted.served_production is not None:
        return hosted.served_production
    is_workload_revision = bool(hosted.immutable_id)  # a revision exists only once it has been deployed
    return is_older_than_live or is_workload_revision


def _store_provider_urls(candidates: Sequence[Candidate]) -> None:
    """Store the URLs of the deployments' pages at the provider, so that pages can link to them without a request."""
    changed = []
    for candidate in candidates:
        deployment = candidate.deployment
        if deployment is None or candidate.hosted is None or deployment.provider_url:
            continue
        if url := sanitise_url(candidate.hosted.page):
            deployment.provider_url = url
            changed.append(deployment)
    Deployment.objects.bulk_update(changed, ["provider_url"])
