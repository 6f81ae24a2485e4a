"""Decides which commit pairs to compare, and queues them. Never calls a provider."""

from __future__ import annotations

from datetime import datetime, timedelta
from uuid import UUID

from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Lower, Now

from apps.accounts.models import Organisation
from apps.core.task_isolation import process_each
from apps.deployments.models import Deployment, Environment, EnvironmentConnection
from apps.incidents.models import Incident
from apps.providers.registry import list_providers
from apps.releases.identity import ReleaseIdentity
from apps.releases.targets import IS_UNAVAILABLE, filter_default_targets
from apps.rollbacks.models import Comparison, Rollback
from apps.rollbacks.states import ComparisonStatus
from rollback_portal.sdk.capabilities.commits import SupportsCommitComparison
from rollback_portal.sdk.shared.code_hosts import CODE_ROLE

MAX_PROPOSAL_AGE = timedelta(days=1)  # nothing is queued for older runs and incidents
FAILED_STATUSES = (ComparisonStatus.FAILED, ComparisonStatus.UNKNOWN_COMMIT)


def get_sha(deployment: Deployment) -> str:
    """Return the deployment's commit SHA in lower case, or "" if it has none. A branch or tag name can move."""
    return ReleaseIdentity(commit=deployment.commit).commit_hash


def get_repository_links() -> QuerySet[EnvironmentConnection]:
    """Return the environments' code connections whose provider can compare commits."""
    slugs = [provider.slug for provider in list_providers() if isinstance(provider, SupportsCommitComparison)]
    return EnvironmentConnection.objects.filter(role=CODE_ROLE, connection__provider__in=slugs)


def request_comparison(live: Deployment, target: Deployment, *, retry_before: datetime | None = None) -> None:
    """Queue the comparison of two deployments, unless it is stored or they have no commits to compare.

    A failed comparison is queued again if it was last requested before `retry_before`.
    """
    live_sha = get_sha(live)
    target_sha = get_sha(target)
    if not live_sha or not target_sha or ReleaseIdentity(commit=live_sha).has_recorded_commit(target_sha):
        return
    key = {"service_id": target.service_id, "live_commit": live_sha, "target_commit": target_sha}
    schedule = {"environment_id": target.environment_id, "requested_at": Now(), "next_attempt_at": Now()}
    _, created = Comparison.objects.get_or_create(organisation_id=target.organisation_id, **key, defaults=schedule)
    if retry_before and not created:
        failed = Comparison.objects.filter(**key, status__in=FAILED_STATUSES, requested_at__lt=retry_before)
        failed.update(**schedule, attempt_count=0)


def queue_comparisons() -> None:
    """Queue the comparisons for recent proposals and, in advance, for the likely rollback of each new incident."""
    process_each(get_proposals_without_comparison().select_related("previous", "target"), _queue_for_proposal)
    process_each(get_environments_without_comparison().values_list("pk", flat=True), _queue_for_likely_rollback)


def _queue_for_proposal(rollback: Rollback) -> None:
    if rollback.previous:
        request_comparison(rollback.previous, rollback.target, retry_before=rollback.proposed_at)


def get_proposals_without_comparison() -> QuerySet[Rollback]:
    """Return the recent rollback proposals whose commit comparison is neither stored nor requested yet."""
    comparisons = Comparison.objects.filter(
        service=OuterRef("service"),
        live_commit=Lower(OuterRef("previous__commit")),
        target_commit=Lower(OuterRef("target__commit")),
    )
    has_repository = Exists(get_repository_links().filter(environment=OuterRef("environment")))
    is_stored = Exists(comparisons.filter(status=ComparisonStatus.READY))
    is_requested = Exists(comparisons.filter(requested_at__gte=OuterRef("proposed_at")))
    return Rollback.objects.filter(
        has_repository,
        ~is_stored,
        ~is_requested,
        organisation__in=Organisation.objects.all(),  # lets Postgres use the index on (organisation, proposed_at)
        proposed_at__gt=Now() - MAX_PROPOSAL_AGE,
    )


def get_environments_without_comparison() -> QuerySet[Environment]:
    """Return the environments with a new incident, an earlier deployment and no comparison."""
    earlier = Deployment.objects.filter(environment=OuterRef("pk"), deployed_at__lt=OuterRef("live__deployed_at"))
    incidents = Incident.objects.active().filter(declared_at__gt=Now() - MAX_PROPOSAL_AGE, environment=OuterRef("pk"))
    comparisons = Comparison.objects.filter(service=OuterRef("service"), live_commit=Lower(OuterRef("live__commit")))
    has_repository = Exists(get_repository_links().filter(environment=OuterRef("pk")))
    return Environment.objects.filter(Exists(incidents), has_repository, Exists(earlier), ~Exists(comparisons))


def _queue_for_likely_rollback(environment_id: UUID) -> None:
    """Queue a commit comparison of the live release with the default rollback target, ahead of any proposal.

    Approvers are notified as soon as a rollback is proposed, so their message can only use a stored comparison.
    """
    environment = Environment.objects.select_related("live").get(pk=environment_id)
    target = filter_default_targets(environment.deployments.exclude(IS_UNAVAILABLE)).first()
    if environment.live and target:
        request_comparison(environment.live, target)
