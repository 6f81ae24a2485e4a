"""Finds or creates the row for a deployment that the hosting provider or the public URL reports."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import datetime, timedelta

from django.utils import timezone

from apps.core.clock import is_recent
from apps.deployments.models import SHORT_COMMIT_LENGTH, Deployment, Environment
from apps.deployments.validation import MAX_CLOCK_SKEW
from apps.providers.registry import get_provider
from apps.releases.identity.linking import link_deployment
from apps.releases.tracking import deployment_identity
from apps.releases.tracking.host import HostReport, get_hosting_connection, is_unfit
from apps.releases.tracking.variable_snapshots import store_hosted_configuration
from apps.timeline.clock_state import JUMP_THRESHOLD
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.outcomes import sanitise_url

VERSION_RE = re.compile(r"v?\d+(?:\.\d+)+[\w.+-]*", re.ASCII)
BACKDATE_PER_POSITION = timedelta(milliseconds=1)


def get_or_create_release(
    environment: Environment, reference: str, hosted: HostedDeployment | None, observed_at: datetime
) -> Deployment:
    """Return the stored deployment for an observed release, creating one if CI has not registered it.

    `hosted` is the hosting provider's entry for it, if any. Call `sync_identities` first to store the provider's IDs.
    """
    if hosted and hosted.immutable_id:  # more reliable than a reference, such as a revision number, which can be reused
        existing = deployment_identity.find_deployment(environment, hosted)
    else:
        references = hosted.references if hosted else (reference,)
        existing = _find_registered(environment, references)
    deployment = existing or _create_discovered_release(environment, reference, hosted, observed_at)
    if hosted:
        deployment_identity.store_other_digests(deployment, hosted)
        store_hosted_configuration(deployment, hosted)
    return deployment


def _create_discovered_release(
    environment: Environment, reference: str, hosted: HostedDeployment | None, observed_at: datetime
) -> Deployment:
    """Store a release that CI has not registered.

    `hosted` is the hosting provider's entry for it, if any. Its text is truncated to fit the columns.
    """
    version = infer_version(reference, hosted)[:100]
    fields: deployment_identity.IdentityFields = {
        "reference": reference[:200],
        "version": version,
        "commit": "",
        "deployed_at": observed_at,
    }
    subject_line = ""
    if hosted:
        fields["commit"] = hosted.commit[:64]
        fields["deployed_at"] = hosted.created_at or observed_at
        # Adds the provider's ID and image digest. Overrides the values above if a second image reuses the reference.
        fields |= deployment_identity.get_identity_fields(environment, hosted, version, observed_at)
        subject_line, _, _ = hosted.message.partition("\n")
    fields["deployed_at"] = date_new_deployment(environment, fields["deployed_at"])
    has_provider = hosted is not None or get_hosting_connection(environment) is not None
    deployment = Deployment.objects.create(
        organisation_id=environment.organisation_id,
        service_id=environment.service_id,
        environment=environment,
        author=hosted.author[:200] if hosted else "",
        summary=subject_line[:300],
        provider_url=sanitise_url(hosted.page) if hosted else "",
        discovered=True,
        confirmed=True if has_provider else None,  # None: there is no provider to confirm that it exists
        **fields,
    )
    link_deployment(deployment)  # sets `deployment.release`
    return deployment


def date_new_deployment(environment: Environment, deployed_at: datetime) -> datetime:
    """Return the time to store, so that a deployment made just now sorts last even if the clock was set back.

    Rollback targets and the migrations between two releases depend on that order.
    """
    now = timezone.now()
    if not is_recent(deployed_at, now, MAX_CLOCK_SKEW):
        return deployed_at
    future = environment.deployments.filter(deployed_at__gt=now + JUMP_THRESHOLD)
    # A host whose clock is ahead also gives future times, and in the right order. `created_at` is by the portal's.
    if not future.filter(created_at__gt=now + JUMP_THRESHOLD).exists():
        return deployed_at
    return max(deployed_at, future.latest("deployed_at").deployed_at + timedelta(seconds=1))


def get_or_create_listed(environment: Environment, hosted: HostedDeployment, report: HostReport) -> Deployment:
    """Get or create the deployment for an entry in the provider's list. The caller holds the environment's lock.

    An undated entry that is listed as older than the live one is backdated, so that sorting by time keeps that order.
    """
    deployment = get_or_create_release(environment, hosted.reference, hosted, report.fetched_at)
    live = environment.live
    if hosted.created_at is not None or live is None:
        return deployment
    references = list(report.deployments)  # keyed by reference, newest first
    if live.reference not in references or deployment.reference not in references:
        return deployment
    positions_after_live = references.index(deployment.reference) - references.index(live.reference)
    is_older_than_live = positions_after_live > 0
    if is_older_than_live:
        backdated_at = live.deployed_at - positions_after_live * BACKDATE_PER_POSITION
        deployment.deployed_at = min(deployment.deployed_at, backdated_at)
        deployment.save(update_fields=["deployed_at"])
    return deployment


def store_previous_release(environment: Environment, report: HostReport) -> None:
    """Store the release before the live one, so that a newly connected self-hosted server has a rollback target.

    The release is not marked as good or as having served. The caller holds the environment's lock.
    """
    live = environment.live
    connection = get_hosting_connection(environment)
    if live is None or connection is None:
        return
    is_self_hosted = get_provider(connection.provider).requires_runner
    if not is_self_hosted:
        return
    live_entry = report.find(live)
    earlier_deployments = environment.deployments.filter(deployed_at__lt=live.deployed_at)
    if live_entry is None or earlier_deployments.exists():
        return
    entries = list(dict.fromkeys(report.deployments.values()))  # newest first
    older_entries = entries[entries.index(live_entry) + 1 :]
    # An entry is unfit if the provider reports that it never served, or was never healthy.
    previous = next((entry for entry in older_entries if entry.ready and not is_unfit(entry)), None)
    if previous is not None:
        get_or_create_listed(environment, previous, report)


def _find_registered(environment: Environment, references: Sequence[str]) -> Deployment | None:
    """Return the deployment with one of these references, preferring the live one, then the latest."""
    matches = list(environment.deployments.filter(reference__in=references).order_by("-deployed_at", "-pk"))
    for deployment in matches:
        if deployment.pk == environment.live_id:
            return deployment
    return matches[0] if matches else None


def infer_version(reference: str, hosted: HostedDeployment | None) -> str:
    """Return a label for an unregistered release: its version, the version in its message, or its commit."""
    if hosted is None:
        return reference
    if hosted.version:
        return hosted.version
    if match := VERSION_RE.match(hosted.message):
        return match.group()
    return hosted.commit[:SHORT_COMMIT_LENGTH] if hosted.commit else reference
