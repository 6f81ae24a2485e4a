"""Keeps one row for each deployment that the hosting provider lists, whether it was registered before or after.

A pending row is one that the provider has not listed yet. When it matches an entry, it becomes that entry's row, or is
merged into the row that the entry already has.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from django.db.models import Q

from apps.deployments import events
from apps.deployments.event_names import get_deployment_names
from apps.deployments.models import Deployment, Environment
from apps.deployments.production import deployment_identity, matching
from apps.deployments.production.deployment_identity import MAX_REGISTRATION_LEAD
from apps.deployments.production.discovery import get_or_create_listed, infer_version
from apps.deployments.production.host import HostReport
from apps.deployments.production.live_release import SOURCE_REGISTRATION
from apps.deployments.production.matching import Candidate, Identity
from apps.deployments.production.merging import find_survivor, merge_deployments
from apps.deployments.releases.linking import link_deployment
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.outcomes import sanitise_url

MAX_UNLISTED_CANDIDATES = 50
ADOPTED_FIELDS = (
    "reference", "aliases", "immutable_id", "image_digest", "commit", "author", "summary", "deployed_at", "confirmed",
    "usable", "usable_reason", "checked_at",
)  # fmt: skip


def confirm_deployments(environment: Environment, report: HostReport) -> None:
    """Match pending rows to the report, and add the deployments that polling missed. The caller holds the row lock."""
    deployment_identity.sync_identities(environment, report)
    deployments = _load_deployments(environment, report)
    pending = [deployment for deployment in deployments if not deployment.confirmed]
    # A row that holds a listed reference has the first claim to it.
    pending.sort(key=lambda deployment: deployment.reference not in report.deployments)
    candidates = _build_candidates(environment, report, deployments)
    registered = [deployment for deployment in deployments if not deployment.discovered]
    latest = max(registered, key=lambda deployment: deployment.registered_at or deployment.created_at, default=None)
    for deployment in pending:
        is_replaced = deployment.served_at is not None and deployment.pk != environment.live_id
        match = _match_pending(deployment, candidates, may_match_by_time=deployment == latest and not is_replaced)
        if survivor := find_survivor(deployment, deployments):
            merge_deployments(survivor, deployment)
        elif match is None:
            _keep_unmatched(environment, deployment, report)
            continue
        elif match.deployment:
            merge_deployments(match.deployment, deployment)
        elif match.hosted:
            _adopt(environment, deployment, match.hosted, report)
        environment.refresh_from_db(fields=["live", "desired"])
        deployments = _load_deployments(environment, report)
        candidates = _build_candidates(environment, report, deployments)
    _discover_missed(environment, report, candidates, deployments)
    _store_provider_urls(candidates)


def list_candidates(environment: Environment, report: HostReport | None, reference: str = "") -> list[Candidate]:
    """Return what a registration may describe: the report's entries, then confirmed rows that it does not list."""
    candidates = _build_candidates(environment, report, _load_deployments(environment, report)) if report else []
    confirmed = environment.deployments.filter(confirmed=True).order_by("-deployed_at", "-pk")
    unlisted = confirmed.filter(Q(pk__in=confirmed.values("pk")[:MAX_UNLISTED_CANDIDATES]) | Q(reference=reference))
    unlisted = unlisted.exclude(pk__in=[candidate.deployment.pk for candidate in candidates if candidate.deployment])
    return candidates + [
        Candidate(
            Identity.from_deployment(deployment), tuple(deployment.aliases), deployment.deployed_at, None, deployment
        )
        for deployment in unlisted
    ]


def _list_entries(report: HostReport) -> list[HostedDeployment]:
    """Return the listed deployments, newest first, and a bare entry for each live reference that is not listed."""
    entries = list(dict.fromkeys(report.deployments.values()))
    unlisted = sorted(_get_live_references(report) - report.deployments.keys())
    return entries + [HostedDeployment(reference, None, True, None) for reference in unlisted]


def _get_live_references(report: HostReport) -> set[str]:
    return {report.live.reference, report.live.moving_to, *report.live.shares} - {""} if report.live else set()


def _load_deployments(environment: Environment, report: HostReport) -> list[Deployment]:
    """Return the rows of the report's entries and the pending rows from the period that it covers, newest first."""
    entries = _list_entries(report)
    condition = Q(reference__in=[reference for hosted in entries for reference in hosted.references])
    condition |= Q(immutable_id__in=[hosted.immutable_id for hosted in entries if hosted.immutable_id])
    if report.deployments or report.is_complete:
        oldest = min((hosted.created_at for hosted in entries if hosted.created_at), default=environment.created_at)
        condition |= Q(confirmed=False) | Q(confirmed=None, deployed_at__gte=oldest - MAX_REGISTRATION_LEAD)
    return list(environment.deployments.filter(condition).order_by("-deployed_at", "-pk"))


def _build_candidates(
    environment: Environment, report: HostReport, deployments: Sequence[Deployment]
) -> list[Candidate]:
    confirmed = [deployment for deployment in deployments if deployment.confirmed]
    confirmed.sort(key=lambda deployment: deployment.pk != environment.live_id)
    return [_build_candidate(hosted, confirmed, report) for hosted in _list_entries(report)]


def _build_candidate(hosted: HostedDeployment, confirmed: Sequence[Deployment], report: HostReport) -> Candidate:
    if hosted.immutable_id:
        related = [deployment for deployment in confirmed if deployment.immutable_id == hosted.immutable_id]
        matches = [row for row in related if not hosted.image_digest or row.image_digest == hosted.image_digest]
        matches = matches or [deployment for deployment in related if not deployment.image_digest]
    else:
        related = matches = [deployment for deployment in confirmed if deployment.reference in hosted.references]
    is_revision_number = bool(hosted.immutable_id) and not hosted.version
    version = "" if is_revision_number else infer_version(hosted.reference, hosted)
    identity = Identity(hosted.reference, version, hosted.commit, hosted.image_digest)
    if not matches:
        has_moved_tag = bool(related)
        return Candidate(identity, hosted.aliases, _estimate_time(hosted, report, has_moved_tag), hosted, None)
    deployment = matches[0]
    identity = replace(identity, image_digest=hosted.image_digest or deployment.image_digest)
    if not deployment.discovered:
        identity = replace(identity, version=deployment.version, commit=deployment.commit)
    return Candidate(identity, (*hosted.aliases, *deployment.aliases), deployment.deployed_at, hosted, deployment)


def _estimate_time(hosted: HostedDeployment, report: HostReport, has_moved_tag: bool) -> datetime | None:
    """Return the time that the entry's row would get, or None for an undated entry that is not live."""
    if hosted.created_at and not has_moved_tag:
        return hosted.created_at
    is_live = hosted.reference in report.deployments and hosted.reference in _get_live_references(report)
    return report.fetched_at if is_live else None


def _match_pending(
    deployment: Deployment, candidates: Sequence[Candidate], *, may_match_by_time: bool
) -> Candidate | None:
    claim = Identity.from_deployment(deployment)
    match = matching.match_by_evidence(claim, deployment.deployed_at, candidates)
    if match is None and may_match_by_time:
        match = matching.match_by_time(claim, deployment.deployed_at, candidates)
    if match is None or match.hosted is None or deployment.immutable_id not in ("", match.hosted.immutable_id):
        return None
    if deployment.reference in match.hosted.references:
        return match
    history_started_at = match.hosted.history_started_at
    if deployment.discovered or (
        history_started_at and history_started_at - deployment.created_at > MAX_REGISTRATION_LEAD
    ):
        return None
    # A row that has been live must not be matched to a later rebuild.
    is_other_deployment = deployment.served_at and match.get_gap(deployment.deployed_at) > MAX_REGISTRATION_LEAD
    return None if is_other_deployment else match


def _adopt(environment: Environment, deployment: Deployment, hosted: HostedDeployment, report: HostReport) -> None:
    """Make a pending row the row of an entry that has none."""
    was_unconfirmed = deployment.confirmed is False
    has_other_reference = deployment.reference not in hosted.references
    if was_unconfirmed and not hosted.immutable_id:  # it gets the same reference as if polling had come first
        has_other_reference = deployment.reference != hosted.reference
    if has_other_reference:
        fields: deployment_identity.IdentityFields = {}
        if hosted.immutable_id:  # its tag may have moved
            fields = deployment_identity.get_identity_fields(environment, hosted, deployment.version, report.fetched_at)
        reference = fields.get("reference", hosted.reference[:200])
        if environment.deployments.filter(reference=reference).exists():  # its holder could not be merged yet
            return
        deployment.replace_reference(reference)
        deployment.immutable_id = hosted.immutable_id
        deployment.deployed_at = fields.get("deployed_at") or hosted.created_at or report.fetched_at
    elif was_unconfirmed:
        deployment.deployed_at = hosted.created_at or report.fetched_at
    if has_other_reference or not hosted.immutable_id:  # otherwise `find_deployment` decides whether the tag has moved
        deployment.image_digest = deployment.image_digest or hosted.image_digest
    if len(hosted.commit) > len(deployment.commit) and hosted.commit.startswith(deployment.commit):
        deployment.commit = hosted.commit[:64]
    deployment.author = deployment.author or hosted.author[:200]
    deployment.summary = deployment.summary or hosted.message.partition("\n")[0][:300]
    if has_other_reference or was_unconfirmed:
        deployment.usable, deployment.usable_reason, deployment.checked_at = None, "", None
    deployment.confirmed = True
    deployment.save(update_fields=ADOPTED_FIELDS)
    link_deployment(deployment)
    if has_other_reference or was_unconfirmed:
        details = {"host": report.host, "reference": deployment.reference}
        record_event(events.DEPLOYMENT_CONFIRMED, deployment, details, by=SYSTEM, **get_deployment_names(deployment))


def _keep_unmatched(environment: Environment, deployment: Deployment, report: HostReport) -> None:
    """Mark a pending row as unconfirmed if the provider would have listed it, and take a listed reference from it."""
    is_listed = deployment.reference in report.deployments
    if deployment.immutable_id or (is_listed and deployment.served_at):  # it is already bound to the entry
        deployment.confirmed = True
        deployment.save(update_fields=["confirmed"])
        return
    if is_listed:
        deployment.replace_reference(deployment_identity.build_unique_reference(deployment.reference, deployment.pk))
        deployment.save(update_fields=["reference", "aliases"])
    # The provider may have deleted a deployment that was seen live.
    is_assumed_live = environment.live_id == deployment.pk and environment.live_source == SOURCE_REGISTRATION
    is_unproven = deployment.served_at is None or (is_assumed_live and bool(_get_live_references(report)))
    if deployment.confirmed is None and is_unproven and report.is_complete_since(deployment.deployed_at):
        deployment.confirmed = False
        deployment.save(update_fields=["confirmed"])


def _discover_missed(
    environment: Environment, report: HostReport, candidates: Sequence[Candidate], deployments: Sequence[Deployment]
) -> None:
    """Create rows for deployments that were made after the environment was added and replaced before a poll."""
    live_references = _get_live_references(report)
    stored_ids = {deployment.immutable_id for deployment in deployments} - {""}
    is_older_than_live = False
    for candidate in candidates:
        hosted = candidate.hosted
        assert hosted is not None
        if not live_references.isdisjoint(hosted.references):
            is_older_than_live = True
            continue
        if candidate.deployment or hosted.immutable_id in stored_ids or not hosted.ready:
            continue
        was_deployed = hosted.served_production
        if was_deployed is None:  # a newer entry may be only a build, unless it is a revision
            was_deployed = is_older_than_live or bool(hosted.immutable_id)
        if was_deployed and hosted.created_at and hosted.created_at > environment.created_at:
            deployment = get_or_create_listed(environment, hosted, report)
            if hosted.served_production and is_older_than_live:
                deployment.served_at = deployment.served_at or hosted.created_at
                deployment.save(update_fields=["served_at"])


def _store_provider_urls(candidates: Sequence[Candidate]) -> None:
    """Store the URLs of the deployments' pages at the provider, so that pages can link to them without a request."""
    changed = []
    for candidate in candidates:
        deployment = candidate.deployment
        if (
            deployment
            and candidate.hosted
            and not deployment.provider_url
            and (url := sanitise_url(candidate.hosted.page))
        ):
            deployment.provider_url = url
            changed.append(deployment)
    Deployment.objects.bulk_update(changed, ["provider_url"])
