"""Attributes an observed change of the live release to a run or to someone else, and records it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from apps.core.hooks import RequiredHook
from apps.deployments import events
from apps.deployments.event_names import get_deployment_names
from apps.deployments.models import Deployment, Environment
from apps.deployments.production import live_history
from apps.deployments.production.live_release import (
    SOURCE_HOST,
    SOURCE_PUBLIC_URL,
    SOURCE_REGISTRATION,
    Run,
    describe_previous,
    mark_rolled_back,
    mark_rolled_back_by_run,
    record_went_live,
    set_live,
)
from apps.timeline.audit_log import SYSTEM, record_event


@dataclass(frozen=True)
class ReleaseCause:
    """The run that a deployment's change of state is attributed to, if any, and the related incident.

    `rollback` is a run that switches to the deployment or away from it. `builder` is a run that recently merged, built
    or started something that may have produced it.
    """

    rollback: Run | None = None
    incident: UUID | None = None
    builder: Run | None = None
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
    """Register a callback that explains why a release went live. Call it from `AppConfig.ready()`."""
    _cause_resolver.set(resolver)


def find_cause(environment: Environment, deployment: Deployment) -> ReleaseCause:
    """Return the cause of this release, which is empty if no run or incident explains it."""
    resolve = _cause_resolver.get()
    return resolve(environment, deployment)


def is_switch_back(environment: Environment, deployment: Deployment) -> bool:
    """Return True if replacing the live release with this deployment is a rollback, or the work of a run."""
    live = environment.live
    if live is None or live == deployment:
        return False
    if find_cause(environment, deployment).is_target:
        return True
    return live_history.find_restored_deployment(deployment, live) is not None


def apply_sighting(environment: Environment, sighting: Sighting) -> Environment:
    """Record that a source reports a release as live, and return the environment. The caller holds the row lock."""
    deployment = sighting.deployment
    previous = environment.live
    if previous == deployment:
        return _confirm_live_release(environment, sighting)

    # If a run made the switch, attribute it to that run. A rollback pins the environment, and undoing one unpins it.
    cause = find_cause(environment, deployment)
    run = cause.rollback
    if run and cause.is_undo:
        return record_went_live(environment, deployment, by=SYSTEM, pinned=run.kind != "rollback", rollback=run)
    if run and cause.is_target and not sighting.has_problem:
        is_copy_of_target = run.target_id != deployment.pk and run.target_id == environment.live_id
        if not is_copy_of_target:
            return record_went_live(environment, deployment, by=SYSTEM, pinned=run.kind == "rollback", rollback=run)

    if previous:
        _update_rolled_back_marks(environment, previous, sighting, cause)
    had_indirect_source = environment.live_source in (SOURCE_PUBLIC_URL, SOURCE_REGISTRATION)
    is_first_host_report = sighting.source == SOURCE_HOST and had_indirect_source
    is_first_report = previous is None or is_first_host_report
    set_live(
        environment, deployment, since=sighting.observed_at, source=sighting.source, was_already_live=is_first_report
    )
    if previous is None or not _is_same_release_again(previous, deployment, is_first_report=is_first_report):
        _record_change(sighting, previous, cause)
    return environment


def _update_rolled_back_marks(
    environment: Environment, previous: Deployment, sighting: Sighting, cause: ReleaseCause
) -> None:
    """Update the rolled-back marks if `previous` was replaced by a rollback's build, or from outside the portal."""
    building_run = cause.builder
    if building_run and building_run.kind == "rollback" and building_run.previous_id == previous.pk:
        mark_rolled_back_by_run(previous, sighting.deployment, building_run)
        return
    # A release that the provider is still rolling out may only have lost its traffic.
    is_still_rolling_out = sighting.desired == previous
    if not cause.is_target and not is_still_rolling_out:
        _apply_external_change(environment, previous, sighting)


def record_undone_rollout(environment: Environment, live: Deployment, host: str) -> Environment:
    """Mark the release that was rolling out as rolled back, now that the host has dropped it and `live` serves."""
    desired = environment.desired
    if desired is None or desired == live:
        return environment
    run = find_cause(environment, desired).rollback
    if run:
        has_undone_rollout = run.previous_id == desired.pk and run.target_id == live.pk
        if has_undone_rollout:
            return record_went_live(environment, live, by=SYSTEM, pinned=run.kind == "rollback", rollback=run)
    elif environment.stuck_upgrade and _is_later_release(desired, live):
        mark_rolled_back(desired, live, by=f"someone in {host}")
    return environment


def _is_later_release(desired: Deployment, live: Deployment) -> bool:
    """Return True if `desired`, which is still rolling out, is a later release than `live`."""
    if desired.deployed_at == live.deployed_at:
        # Kubernetes dates revisions to the second. In a tie, a different build that is rolling out counts as later.
        return not live_history.has_same_artefact(desired, live)
    return live_history.is_ahead_of(desired, live)


def mark_if_registered_as_rebuild(environment: Environment, deployment: Deployment) -> None:
    """Mark the previous release as rolled back if a registration reveals that the live one rebuilt an older commit.

    Many hosts know no commits, so the change looked like a new release when it was observed. The caller holds the lock.
    """
    if environment.live_id != deployment.pk or environment.live_source != SOURCE_HOST:
        return
    last_period = environment.live_periods.exclude(ended_at=None).order_by("-ended_at", "-started_at").first()
    if last_period is None:
        return
    was_live_before = deployment.live_periods.count() > 1
    if was_live_before:
        return
    previous = last_period.deployment
    if previous.rolled_back_to_id == deployment.pk:  # already marked, and perhaps cleared since
        return
    original = live_history.find_original(deployment)
    if original and live_history.is_ahead_of(previous, original):
        host = environment.host_report.get("host")  # changing the hosting connection can clear the report
        actor_label = f"someone in {host}" if host else "someone"
        mark_rolled_back(previous, deployment, by=actor_label, restored=original)


def apply_registered_change(environment: Environment, deployment: Deployment) -> None:
    """Update the rolled-back marks before a deployment counts as live because it was registered.

    Registering an earlier release again is a rollback by the pipeline. The caller holds the environment's lock.
    """
    previous = environment.live
    assert previous is not None
    if restored := live_history.find_restored_deployment(deployment, previous):
        mark_rolled_back(previous, deployment, by="a redeployment", restored=restored)
    else:
        _clear_marks_up_to(deployment)


def _confirm_live_release(environment: Environment, sighting: Sighting) -> Environment:
    """Refresh the live release. If it is a run's target and has only now become healthy, that run took effect."""
    environment.live_source = sighting.source
    # Prefer the request time: a slow response would otherwise make a report that was requested later look outdated.
    environment.live_seen_at = sighting.requested_at or sighting.observed_at
    environment.save(update_fields=["live_source", "live_seen_at"])
    if not sighting.has_recovered or sighting.desired:
        return environment

    cause = find_cause(environment, sighting.deployment)
    run = cause.rollback
    is_switch_pending = cause.is_target and not cause.is_switch_done
    if run is None or not is_switch_pending:
        return environment
    return record_went_live(environment, sighting.deployment, by=SYSTEM, pinned=run.kind == "rollback", rollback=run)


def _apply_external_change(environment: Environment, previous: Deployment, sighting: Sighting) -> None:
    """Update the rolled-back marks after the live release was changed outside the portal.

    Returning to an earlier release marks the later ones as rolled back, as a rollback does. Going forward to one of
    those clears the marks up to it. The first promotion of an older build is not a rollback.
    """
    deployment = sighting.deployment
    restored = live_history.find_restored_deployment(deployment, previous)
    if restored is None and sighting.is_pinned and live_history.is_ahead_of(previous, deployment):
        restored = deployment  # the host reports a rollback to a release that served before the portal was set up
    if restored is None:
        _clear_marks_up_to(deployment)
        return

    was_only_registered = environment.live_source == SOURCE_REGISTRATION
    has_host_evidence = sighting.is_pinned or sighting.has_previous_served
    if was_only_registered and not has_host_evidence:
        return  # the previous release may never have been live
    actor_label = f"someone in {sighting.source_name}" if sighting.source == SOURCE_HOST else "someone"
    mark_rolled_back(previous, deployment, by=actor_label, restored=restored)


def _clear_marks_up_to(deployment: Deployment) -> None:
    """Clear the rolled-back mark of the deployment, and of the earlier releases that the same rollback marked."""
    if not deployment.rolled_back_by:
        return
    same_rollback = Deployment.objects.filter(
        environment=deployment.environment_id,
        rolled_back_by=deployment.rolled_back_by,
        rolled_back_at=deployment.rolled_back_at,
    )
    restored_ids = [marked.pk for marked in same_rollback if not live_history.is_ahead_of(marked, deployment)]
    same_rollback.filter(pk__in=restored_ids).update(rolled_back_by="")


def _is_same_release_again(previous: Deployment, deployment: Deployment, *, is_first_report: bool) -> bool:
    """Return True for a restart, or for the host's first report of what another source has already reported."""
    if previous.version != deployment.version or not live_history.has_same_artefact(previous, deployment):
        return False
    has_both_digests = bool(previous.image_digest and deployment.image_digest)
    return is_first_report or has_both_digests


def _record_change(sighting: Sighting, previous: Deployment | None, cause: ReleaseCause) -> None:
    """Write the audit event for a new live release, naming the run that switched to it or built it, if any."""
    deployment = sighting.deployment
    details = {"witness": sighting.source_name, "previous": describe_previous(previous, deployment)}
    run = cause.rollback if cause.is_target else cause.builder
    if run:
        details["rollback"] = run.reference
    event_kind = events.LIVE_AFTER_RUN if run else events.OBSERVED_LIVE
    record_event(
        event_kind, deployment, details, by=SYSTEM, incident=cause.incident, **get_deployment_names(deployment)
    )
