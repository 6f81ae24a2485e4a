"""Attributes an observed change of the live release to a run or to someone else, and records it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.utils import timezone

from apps.core.hooks import RequiredHook
from apps.deployments import events
from apps.deployments.models import (
    SOURCE_HOST,
    SOURCE_PUBLIC_URL,
    SOURCE_REGISTRATION,
    SOURCE_RUN,
    Deployment,
    Environment,
)
from apps.deployments.services import get_deployment_names, lock_environment
from apps.releases.identity.release_identity import has_same_build, has_same_code
from apps.releases.tracking import live_history
from apps.releases.tracking.configuration import compare_deployments
from apps.releases.tracking.discovery import get_or_create_release
from apps.releases.tracking.fix_blocks import start_fix_block
from apps.releases.tracking.live_release import (
    Run,
    describe_previous,
    get_active_pin,
    lift_pin,
    mark_rolled_back,
    mark_rolled_back_by_run,
    record_went_live,
    set_live,
)
from apps.releases.tracking.poll_events import record_targets_change
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.contract import Build


@dataclass(frozen=True)
class ReleaseCause:
    """The run that a deployment's change of state is attributed to, if any, and the related incident.

    `rollback` is a run that switches to the deployment or away from it. `building_run` recently merged, built or
    started something that may have produced it.
    """

    rollback: Run | None = None
    incident: UUID | None = None
    building_run: Run | None = None
    is_known_built_by_run: bool = False
    is_target: bool = False  # `rollback` switches to the deployment
    is_undo: bool = False  # `rollback` switched away from it, and has asked the provider to switch back
    is_in_progress: bool = False  # `rollback` has neither ended nor stopped
    is_switch_done: bool = False  # its switch was verified or marked as done


@dataclass(frozen=True)
class Sighting:
    """A source's report that a deployment is live."""

    deployment: Deployment
    source: str
    source_name: str
    observed_at: datetime
    requested_at: datetime | None = None  # if known; the source's state may have changed at any time since
    desired: Deployment | None = None  # what the host is rolling out
    is_pinned: bool = False  # the host reports a rollback
    has_problem: bool = False
    has_recovered: bool = False  # the host's previous report had a problem, and this one has none
    has_previous_served: bool = False  # the host confirms that the replaced deployment had traffic


_cause_resolver: RequiredHook[Callable[[Environment, Deployment], ReleaseCause]] = RequiredHook(
    "release cause resolver"
)


def register_cause_resolver(resolver: Callable[[Environment, Deployment], ReleaseCause]) -> None:
    """Register a callback that explains why a release went live. Call it from `registrations.py`."""
    _cause_resolver.set(resolver)


def find_cause(environment: Environment, deployment: Deployment) -> ReleaseCause:
    """Return the cause of this release, which is empty if no run or incident explains it."""
    resolve = _cause_resolver.get()
    return resolve(environment, deployment)


def is_switch_back(environment: Environment, deployment: Deployment) -> bool:
    """Return True if making this deployment live restores an earlier release, or is what a portal run requested."""
    live = environment.live
    if live is None or live == deployment:
        return False
    is_requested_by_run = find_cause(environment, deployment).is_target
    return is_requested_by_run or live_history.find_restored_deployment(deployment, live) is not None


def apply_sighting(environment: Environment, sighting: Sighting) -> Environment:
    """Update and return the environment after a source, such as the hosting provider, saw a deployment live.

    The caller holds the environment's row lock.
    """
    deployment = sighting.deployment
    if environment.live == deployment:
        return _confirm_live_release(environment, sighting)

    cause = find_cause(environment, deployment)
    if run := cause.rollback:  # a portal run may have made the switch
        # `pinned` blocks other releases from being deployed. It is set whenever the switch goes back to older code.
        if cause.is_undo:  # the run reverted its own switch
            return record_went_live(environment, deployment, by=SYSTEM, pinned=run.purpose.deploys_fix, rollback=run)
        is_healthy_target = cause.is_target and not sighting.has_problem
        # If the run's target is already live, its switch is complete and this is a later redeployment.
        has_already_switched = run.target_id != deployment.pk and run.target_id == environment.live_id
        if is_healthy_target and not has_already_switched:
            return record_went_live(environment, deployment, by=SYSTEM, pinned=run.purpose.is_backward, rollback=run)

    _set_observed_live(environment, sighting, cause)
    return environment


def record_build_live(environment: Environment, build: Build, run: Run, *, host: str) -> None:
    """Record that a run has verified its build to be live, unless polling was first. Call in a transaction."""
    environment = lock_environment(environment)
    now = timezone.now()
    hosted = HostedDeployment(
        build.reference,
        created_at=None,
        ready=True,
        served_production=True,
        commit=build.commit,
        message=build.message,
        author=build.author,
        page=build.url,
    )
    deployment = get_or_create_release(environment, build.reference, hosted, now)
    if environment.live != deployment:
        cause = ReleaseCause(incident=run.incident_id, building_run=run, is_known_built_by_run=True)
        _set_observed_live(environment, Sighting(deployment, SOURCE_RUN, host, now), cause)
    if run.purpose.deploys_fix:  # a rebuild during a rollback has no fix, so the pin follows the host's next report
        lift_pin(environment, by=SYSTEM, rollback=run)


def _set_observed_live(environment: Environment, sighting: Sighting, cause: ReleaseCause) -> None:
    """Make the reported deployment live, and write an audit event, which is verbose if the release is the same."""
    deployment = sighting.deployment
    previous = environment.live
    if previous:
        _update_rolled_back_marks(environment, previous, sighting, cause)
    was_known_only_from_url_or_ci = environment.live_source in (SOURCE_PUBLIC_URL, SOURCE_REGISTRATION)
    is_first_host_report = sighting.source == SOURCE_HOST and was_known_only_from_url_or_ci
    # With no comparable earlier report, assume that the deployment has been live for a while, not that it is new.
    is_first_report = previous is None or is_first_host_report
    is_known_faulty = bool(cause.is_target and cause.rollback and cause.rollback.purpose.restores_known_fault)
    set_live(
        environment,
        deployment,
        since=sighting.observed_at,
        source=sighting.source,
        was_already_live=is_first_report,
        keeps_mark=is_known_faulty,
        verifies=not is_known_faulty,
    )
    if previous is None or not _is_same_release_again(previous, deployment, is_first_report=is_first_report):
        _record_change(sighting, previous, cause)
    elif previous != deployment:
        record_targets_change(environment)


def _update_rolled_back_marks(
    environment: Environment, previous: Deployment, sighting: Sighting, cause: ReleaseCause
) -> None:
    """Update which deployments are marked as rolled back, after `sighting.deployment` replaced `previous` as live."""
    building_run = cause.building_run
    if building_run and building_run.purpose.is_backward and building_run.previous_id == previous.pk:
        # That run is a rollback of `previous`, so the new deployment is its result.
        if not _ends_rollback(environment, previous, sighting.deployment, cause):
            mark_rolled_back_by_run(previous, sighting.deployment, building_run)
            if _restores_older_code(sighting.deployment, previous, building_run):
                start_fix_block(environment, previous, sighting.deployment, building_run)
        return
    # A release that the provider still wants to run has not been rolled back, even if it has no traffic right now.
    provider_still_wants_previous = sighting.desired == previous
    was_switched_by_run = cause.is_target
    if not was_switched_by_run and not provider_still_wants_previous:
        _apply_external_change(environment, previous, sighting, cause.incident)


def _restores_older_code(build: Deployment, previous: Deployment, run: Run) -> bool:
    """Return False if the run only applied a restored variable, or built a new commit, which is its revert."""
    if live_history.find_restored_deployment(build, previous):
        return True
    has_target = run.target_id != run.previous_id
    return has_target and (not build.commit or has_same_code(build, Deployment.objects.get(pk=run.target_id)))


def _ends_rollback(environment: Environment, previous: Deployment, build: Deployment, cause: ReleaseCause) -> bool:
    """Return True if a run's new build replaces an earlier rollback's target, which must stay available as one."""
    pin = get_active_pin(environment)
    if pin is None or pin.deployment != previous or live_history.find_restored_deployment(build, previous):
        return False
    return cause.is_known_built_by_run or not has_same_build(previous, build)


def record_undone_rollout(environment: Environment, live: Deployment, host: str) -> Environment:
    """Record that an unfinished rollout was abandoned, so that `live` keeps serving.

    `host` is the name of the hosting provider.
    """
    abandoned = environment.desired  # the deployment that the provider was rolling out
    if abandoned is None or abandoned == live:
        return environment
    run = find_cause(environment, abandoned).rollback
    if run:
        has_undone_rollout = run.previous_id == abandoned.pk and run.target_id == live.pk
        if has_undone_rollout:
            blocks_other_releases = run.purpose.is_backward
            return record_went_live(environment, live, by=SYSTEM, pinned=blocks_other_releases, rollback=run)
    elif environment.stuck_upgrade and _is_later_release(abandoned, live):
        # A newer release got stuck while rolling out, and was rolled back directly at the provider.
        mark_rolled_back(abandoned, live, by=f"someone in {host}")
        start_fix_block(environment, abandoned, live)
    return environment


def _is_later_release(desired: Deployment, live: Deployment) -> bool:
    """Return True if `desired`, which is still rolling out, is a later release than `live`."""
    if desired.deployed_at == live.deployed_at:
        # Kubernetes dates revisions to the second. In a tie, a different build that is rolling out counts as later.
        return not has_same_build(desired, live)
    return live_history.is_ahead_of(desired, live)


def mark_if_registered_as_rebuild(environment: Environment, deployment: Deployment) -> None:
    """Detect a rollback that was done by rebuilding an older commit, and mark the replaced release as rolled back.

    Many hosting providers do not report commits, so the rebuild looks like a new release until CI registers its commit.
    The caller holds the environment's lock.
    """
    is_reported_live_by_host = environment.live_id == deployment.pk and environment.live_source == SOURCE_HOST
    if not is_reported_live_by_host:
        return
    previous_period = environment.live_periods.exclude(ended_at=None).order_by("-ended_at", "-started_at").first()
    if previous_period is None:
        return
    was_live_before = deployment.live_periods.count() > 1
    if was_live_before:  # a rebuild is a new deployment, so it is live for the first time
        return
    previous = previous_period.deployment
    if previous.rolled_back_to_id == deployment.pk:  # this rollback was already detected
        return

    same_code_deployment = live_history.find_original(deployment)
    # It is a rollback if this code has been live before, and the release that it replaced is newer.
    if same_code_deployment and live_history.is_ahead_of(previous, same_code_deployment):
        host = environment.host_state.host_name  # may be missing after a connection change
        actor_label = f"someone in {host}" if host else "someone"
        mark_rolled_back(previous, deployment, by=actor_label, restored=same_code_deployment)
        start_fix_block(environment, previous, deployment)


def apply_registered_change(environment: Environment, deployment: Deployment) -> None:
    """Update which deployments are marked as rolled back, just before a deployment registered by CI becomes live.

    If it restores an earlier release, the pipeline has rolled back. The caller holds the environment's lock.
    """
    previous = environment.live
    assert previous is not None
    if restored := live_history.find_restored_deployment(deployment, previous):
        mark_rolled_back(previous, deployment, by="a redeployment", restored=restored)
        cause = find_cause(environment, deployment)  # the pipeline may be a run's
        start_fix_block(environment, previous, deployment, cause.rollback if cause.is_target else None, cause.incident)
    else:
        _clear_marks_up_to(deployment)


def _confirm_live_release(environment: Environment, sighting: Sighting) -> Environment:
    """Record that a source has reported the same live deployment again.

    If the deployment has just become healthy, also complete any portal run's pending switch to it.
    """
    environment.live_source = sighting.source
    # Reports requested before `live_seen_at` are discarded. Using the response time would discard newer ones too.
    environment.live_seen_at = sighting.requested_at or sighting.observed_at
    environment.save(update_fields=["live_source", "live_seen_at"])
    is_rollout_in_progress = sighting.desired is not None
    if sighting.has_recovered and not is_rollout_in_progress:
        return _record_pending_switch(environment, sighting.deployment)
    return environment


def _record_pending_switch(environment: Environment, deployment: Deployment) -> Environment:
    """If a portal run is waiting for its switch to `deployment` to take effect, record that it has."""
    cause = find_cause(environment, deployment)
    run = cause.rollback
    is_switch_pending = cause.is_target and not cause.is_switch_done
    if run is None or not is_switch_pending:
        return environment
    blocks_other_releases = run.purpose.is_backward
    return record_went_live(environment, deployment, by=SYSTEM, pinned=blocks_other_releases, rollback=run)


def _apply_external_change(
    environment: Environment, previous: Deployment, sighting: Sighting, incident_id: UUID | None
) -> None:
    """Update which deployments are marked as rolled back, after the live release was changed outside the portal.

    Going from v3 back to v1 marks v2 and v3 as rolled back. Going forward to v3 again clears both marks.
    """
    deployment = sighting.deployment
    restored = live_history.find_restored_deployment(deployment, previous)
    host_reports_rollback = sighting.is_pinned
    if restored is None and host_reports_rollback and live_history.is_ahead_of(previous, deployment):
        restored = deployment  # the portal never saw this older release live, so trust the provider's report
    if restored is None:  # not a rollback
        _clear_marks_up_to(deployment)
        return

    only_ci_reported_previous = environment.live_source == SOURCE_REGISTRATION
    host_confirms_previous = host_reports_rollback or sighting.has_previous_served
    if only_ci_reported_previous and not host_confirms_previous:
        return  # `previous` may never have been live, in which case nothing was rolled back
    actor_label = f"someone in {sighting.source_name}" if sighting.source == SOURCE_HOST else "someone"
    mark_rolled_back(previous, deployment, by=actor_label, restored=restored)
    start_fix_block(environment, previous, deployment, incident_id=incident_id)


def _clear_marks_up_to(deployment: Deployment) -> None:
    """Stop marking a deployment that is live again as rolled back, along with older ones from the same rollback.

    If one rollback reverted v2, v3 and v4, and v3 is live again, only v4 stays marked.
    """
    if not deployment.rolled_back_by:  # this field is the mark
        return
    same_rollback = Deployment.objects.filter(
        environment=deployment.environment_id,
        rolled_back_by=deployment.rolled_back_by,
        rolled_back_at=deployment.rolled_back_at,
    )
    same_or_older_ids = [marked.pk for marked in same_rollback if not live_history.is_ahead_of(marked, deployment)]
    same_rollback.filter(pk__in=same_or_older_ids).update(rolled_back_by="")


def _is_same_release_again(previous: Deployment, deployment: Deployment, *, is_first_report: bool) -> bool:
    """Return True if `deployment` has the version, build and configuration of `previous`, so nothing changed."""
    if previous.version != deployment.version or not has_same_build(previous, deployment):
        return False
    if compare_deployments(previous, deployment).is_configuration_changed:
        return False
    if is_first_report:  # the provider's first report repeats what CI or the public URL has already reported
        return True
    # Without both digests, the comparison above matched only the release, which a new build would match too.
    return bool(previous.image_digest and deployment.image_digest)


def _record_change(sighting: Sighting, previous: Deployment | None, cause: ReleaseCause) -> None:
    """Write the audit event for a new live release, naming the portal run that caused it, if any."""
    deployment = sighting.deployment
    # "witness" is the stored key for who reported the release, such as the hosting provider.
    details = {"witness": sighting.source_name, "previous": describe_previous(previous, deployment)}
    run = cause.rollback if cause.is_target else cause.building_run
    if run:
        details["rollback"] = run.reference
    event_kind = events.LIVE_AFTER_RUN if run else events.OBSERVED_LIVE
    if cause.is_known_built_by_run:
        event_kind = events.WENT_LIVE
    record_event(
        event_kind, deployment, details, by=SYSTEM, incident=cause.incident, **get_deployment_names(deployment)
    )
