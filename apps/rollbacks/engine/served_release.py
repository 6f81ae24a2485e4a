"""Records the live release as soon as a run verifies it, rather than when the run ends."""

from __future__ import annotations

from collections.abc import Mapping

from apps.deployments.events import WENT_LIVE
from apps.deployments.models import Deployment
from apps.providers.registry import get_provider
from apps.releases.identity import ReleaseIdentity
from apps.releases.tracking import record_build_live, record_went_live
from apps.rollbacks.models import Rollback, Step, StoredBuild
from apps.rollbacks.outcomes.commits.builds import as_deployment, is_built_by
from apps.rollbacks.outcomes.commits.queue import get_repository_links, request_comparison
from apps.rollbacks.states import StepKind
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.contract import Build
from rollback_portal.sdk.outcomes import sanitise_url


def record_target_live(run: Rollback) -> None:
    """Record once that the run's target is live. Call inside the fenced transaction."""
    if not _is_recorded(run):
        record_went_live(run.environment, run.target, by=SYSTEM, pinned=run.purpose.is_backward, rollback=run)


def record_build(run: Rollback, steps: Mapping[int, Step], position: int, build: Build) -> None:
    """Note a verified build on its step, which the caller saves, and record whether it is live.

    Call inside the fenced transaction.
    """
    step = steps[position]
    identity = ReleaseIdentity(commit=build.commit, reference=build.reference)
    if step.kind == StepKind.CHECK and not is_built_by(steps.values(), identity):
        return  # the check found a build that may be someone else's, which polling records
    stored = StoredBuild(
        reference=build.reference, commit=build.commit, url=sanitise_url(build.url), is_live=build.is_live
    )
    step.baseline = {**step.baseline, "build": stored}
    if run.previous and get_repository_links().filter(environment_id=run.environment_id).exists():
        request_comparison(run.previous, as_deployment(run, stored))
    if build.is_live:
        record_build_live(run.environment, build, run, host=get_provider(step.provider).name)


def record_restored_release(run: Rollback, deployment: Deployment) -> None:
    """Record that a release is live again because the run undid its change. Call inside a transaction."""
    record_went_live(run.environment, deployment, by=SYSTEM, pinned=run.purpose.deploys_fix, rollback=run)


def _is_recorded(run: Rollback) -> bool:
    """Return whether the run has already recorded that its target deployment went live."""
    # Recording a rollback also creates a pin, which blocks other releases. That is proof even if the provider
    # redeployed the target as a new deployment, whose event the query below would miss.
    if run.environment.pins.filter(rollback_id=run.pk).exists():
        return True
    went_live_events = Event.objects.filter(
        organisation_id=run.organisation_id,
        kind=WENT_LIVE.name,
        subject_kind="deployment",
        subject_id__in=[str(pk) for pk in (run.target_id, *run.target.merged_ids)],  # including merged duplicates
        incident_id=run.incident_id,
        occurred_at__gte=run.approved_at,
    )
    return went_live_events.exists()
