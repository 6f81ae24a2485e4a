"""Syncs an environment's live release from the hosting provider or, failing that, from its public URL.

A registration is only a claim. It counts when neither source reports a release (see `register_deployment`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import connection, transaction
from django.utils import timezone

from apps.core.clock import is_recent
from apps.core.task_isolation import NO_LEASE, process_batch, process_each
from apps.deployments.models import (
    HOST_EVENT_KEY,
    QUOTA_POLL_KEY,
    SOURCE_HOST,
    SOURCE_PUBLIC_URL,
    UNFIT_KEY,
    Deployment,
    Environment,
)
from apps.deployments.services import lock_environment
from apps.health.conditions import record_processes
from apps.health.models import LearnedSite
from apps.releases.identity.release_identity import has_same_code
from apps.releases.identity.resolving import find_reported_deployments, is_reported_version
from apps.releases.tracking.conditions import record_data_stores
from apps.releases.tracking.configuration import select_current
from apps.releases.tracking.confirmation import confirm_deployments
from apps.releases.tracking.discovery import get_or_create_release, store_previous_release
from apps.releases.tracking.host import HostReport, get_hosting_connection, is_unfit
from apps.releases.tracking.live_release import get_active_pin
from apps.releases.tracking.pin_sync import get_pending_pin_reference, record_blocked_deployment, sync_pin
from apps.releases.tracking.poll_events import get_host_status, record_host_change, record_store_recovery
from apps.releases.tracking.release_changes import (
    Sighting,
    apply_sighting,
    find_cause,
    is_switch_back,
    record_undone_rollout,
)
from apps.releases.tracking.restarts import add_recent_restarts
from apps.releases.tracking.rollouts import Rollout, may_be_deploying, save_rollout
from rollback_portal.runner.recovery_protocol import RESTARTABLE_SERVICES_KEY, RESTORE_POINTS_KEY
from rollback_portal.sdk.capabilities.hosting import LiveRelease, ProcessStatus
from rollback_portal.sdk.outcomes import sanitise_text

MIN_OBSERVATION_INTERVAL = timedelta(seconds=5)  # a faster repeat is not a second observation
MAX_CLOCK_SKEW = timedelta(seconds=30)  # more than well-maintained clocks drift apart
MAX_STORED_PROCESSES = 50
UNCONFIRMED_SWITCH_REASON = (
    "The switch did not complete, so the previous release may still be serving. Retry the step, mark it as done or "
    "start a new run."
)
VersionReport = tuple[Environment, str, datetime]  # version seen at a public URL, and when


@transaction.atomic
def apply_host_report(environment: Environment, report: HostReport) -> Environment:
    """Store the hosting provider's live release and pin state, and return the updated environment.

    Locks the environment row, and ignores an outdated report. Load `environment` before requesting the report.
    """
    locked_env = lock_environment(environment)
    predates_last_change = locked_env.live_seen_at is not None and report.requested_at < locked_env.live_seen_at
    # A `live_seen_at` in the future makes every report look outdated, even one that was requested after it was written.
    was_written_before_request = locked_env.live_seen_at == environment.live_seen_at
    is_clock_skew = _is_seen_in_future(locked_env) and was_written_before_request
    if predates_last_change and not is_clock_skew:
        return locked_env

    had_problem = bool(locked_env.live_problem or locked_env.live_transition) or locked_env.is_waiting_to_start
    previous_status = get_host_status(locked_env)
    report = _attribute_outage(locked_env, report)
    had_failing_store = bool(locked_env.host_state.store_problems)
    _store_host_report(locked_env, report)
    if had_failing_store or locked_env.host_state.store_problems:
        record_data_stores(locked_env)
    if report.problem or report.live is None:
        if locked_env.is_waiting_to_start:  # its deadline still applies
            save_rollout(locked_env, Rollout(serving=None), report.fetched_at, locked_env.stuck_release)
        record_host_change(locked_env, previous_status)
        return locked_env

    confirm_deployments(locked_env, report)
    previously_stuck_release = locked_env.stuck_release
    rollout = _read_rollout(locked_env, report, report.live)
    if rollout.serving:  # the report establishes which release is live
        is_first_report = locked_env.live_source != SOURCE_HOST
        locked_env = _apply_serving_release(locked_env, rollout, report, had_problem=had_problem)
        if is_first_report:
            store_previous_release(locked_env, report)
    save_rollout(locked_env, rollout, report.fetched_at, previously_stuck_release)
    _sync_pin(locked_env, report)
    _discover_blocked_releases(locked_env, report)
    record_blocked_deployment(locked_env, report)
    if had_failing_store:
        record_store_recovery(locked_env, report.fetched_at)
    record_processes(locked_env)
    record_host_change(locked_env, previous_status)
    return locked_env


def _attribute_outage(environment: Environment, report: HostReport) -> HostReport:
    """Report a live release that has lost every instance as faulty. The host cannot tell that from a rollout."""
    reported = report.live
    if reported is None or not reported.is_down or environment.live is None or environment.desired_id:
        return report
    hosted = report.find(environment.live)
    if hosted is None or hosted.reference != reported.moving_to:
        return report
    faulty = replace(reported, reference=hosted.reference, problem=reported.stuck_reason)
    return replace(report, live=replace(faulty, moving_to="", stuck_reason="", is_down=False))


def _store_host_report(environment: Environment, report: HostReport) -> None:
    """Save the report. A failed query only adds its error to the previous report, which keeps its age."""
    if report.problem and environment.host_report:
        environment.host_report = {**environment.host_report, "problem": report.problem[:500]}
    else:
        # Whether releases are promoted manually cannot be read while a rollback blocks (pins) new releases.
        manual_promotion = None
        if report.live and get_active_pin(environment) is None:
            manual_promotion = report.live.by_hand
        if manual_promotion is None:  # unknown, so keep the stored value
            manual_promotion = environment.host_state.is_promoted_manually
        retained = {"by_hand": manual_promotion}
        if HOST_EVENT_KEY in environment.host_report:
            retained[HOST_EVENT_KEY] = environment.host_report[HOST_EVENT_KEY]
        if report.live and report.live.health_path and not environment.host_state.health_path:
            LearnedSite.objects.filter(environment=environment).update(next_at=report.fetched_at)
        environment.host_report = serialize_host_report(report, environment.host_report) | retained
        if report.live and report.live.has_workers is not None:  # unknown during a rollout, for example
            environment.has_workers = report.live.has_workers
    environment.save(update_fields=["host_report", "has_workers"])


def _find_unfinished_switch(
    environment: Environment, release: Deployment, reported_live: LiveRelease
) -> Rollout | None:
    """Return `release` as still rolling out if traffic may not have moved to it yet, or None if it counts as live.

    The provider has just reported it as the new live release, but with a problem.
    """
    related_run = find_cause(environment, release)  # all flags are False if no rollback involves the release
    is_run_switching_to_it = related_run.is_target and not related_run.is_switch_done
    is_run_switching_back_to_it = related_run.is_undo
    if related_run.is_in_progress and (is_run_switching_to_it or is_run_switching_back_to_it):
        return Rollout(serving=None, desired=release)

    # If the provider's switch did not finish, the old release may still be serving, so require other evidence.
    is_confirmed_by_url = is_reported_version(release, environment.url_report.get("version", ""))
    is_confirmed_by_run = related_run.is_target and related_run.is_switch_done
    is_confirmed_elsewhere = is_confirmed_by_run or is_confirmed_by_url
    if reported_live.is_unconfirmed and not is_confirmed_elsewhere:
        return Rollout(serving=None, desired=release, stuck_reason=UNCONFIRMED_SWITCH_REASON)
    return None


def _read_rollout(environment: Environment, report: HostReport, reported_live: LiveRelease) -> Rollout:
    """Work out from the provider's report which deployment counts as live, and which is being rolled out.

    They are the result's `serving` (None if unknown) and `desired`.
    """

    def resolve(reference: str) -> Deployment:
        return get_or_create_release(environment, reference, report.deployments.get(reference), report.fetched_at)

    incoming = resolve(reported_live.moving_to) if reported_live.moving_to else None
    reference = reported_live.served_reference
    if reported_live.is_down and incoming == environment.live and not environment.is_waiting_to_start:
        # The host is returning to the live release. The rollout that this abandons ends once that has started.
        return Rollout(serving=None, desired=environment.desired, stuck_reason=environment.stuck_reason)
    if not reference:
        return Rollout(serving=None, desired=incoming, stuck_reason=reported_live.stuck_reason)
    release = resolve(reference)
    is_partial_rollout = reference != reported_live.reference
    if is_partial_rollout and is_switch_back(environment, release):
        # A new release is live as soon as it has some traffic, but a rollback only once it has all of it.
        outgoing = resolve(reported_live.reference)
        return Rollout(serving=outgoing, desired=incoming, stuck_reason=reported_live.stuck_reason)

    if reported_live.problem and environment.live and release != environment.live:
        unfinished_switch = _find_unfinished_switch(environment, release, reported_live)
        if unfinished_switch is not None:
            return unfinished_switch
    if reported_live.waiting_reason and incoming in (None, release) and may_be_deploying(environment, release):
        return Rollout(release, release, reported_live.stuck_reason, reported_live.waiting_reason)
    return Rollout(serving=release, desired=incoming, stuck_reason=reported_live.stuck_reason)


def _apply_serving_release(
    environment: Environment, rollout: Rollout, report: HostReport, *, had_problem: bool
) -> Environment:
    """Record `rollout.serving` as the live release, and return the updated environment.

    `had_problem` is whether the provider's previous report showed a fault, such as a stopped container.
    """
    release = rollout.serving
    assert release is not None
    if release == environment.live:
        environment.live = release  # use the fresh instance, whose reference or digest may have just changed
        if rollout.desired is None:
            # No rollout is in progress and the live release is unchanged, so any earlier rollout was abandoned.
            environment = record_undone_rollout(environment, release, report.host)

    previous_release_at_host = report.find(environment.live) if environment.live else None
    has_problem = bool(environment.host_state.live_problem)  # the caller has already stored the new report
    live_observation = Sighting(
        deployment=release,
        source=SOURCE_HOST,
        source_name=report.host,
        observed_at=report.fetched_at,
        requested_at=report.requested_at,
        desired=rollout.desired,
        is_pinned=report.pinned is not None,
        has_problem=has_problem,
        has_recovered=had_problem and not has_problem,
        has_previous_served=bool(previous_release_at_host and previous_release_at_host.served_production),
    )
    return apply_sighting(environment, live_observation)


def _sync_pin(environment: Environment, report: HostReport) -> None:
    """Create, update or lift the block on new releases after a rollback (the pin), to match the provider's report."""
    if reference := get_pending_pin_reference(report):
        # The provider is still moving traffic to a rollback's target, so pin that instead of the live release.
        target = get_or_create_release(environment, reference, report.deployments.get(reference), report.fetched_at)
        run = find_cause(environment, target).rollback
        if run is None or run.finished_at:  # a rollback that the portal is still running creates the pin itself
            sync_pin(environment, target, report)
        return
    if report.pinned and _is_being_replaced(environment):
        return  # do not pin the release that a run is switching away from
    sync_pin(environment, environment.live, report)


def _is_being_replaced(environment: Environment) -> bool:
    """Return True if a rollback run is still switching from the live release to another one."""
    if environment.live is None:
        return False
    related_run = find_cause(environment, environment.live)  # all flags are False if no rollback involves it
    is_switching = related_run.is_in_progress and not related_run.is_switch_done
    is_destination = related_run.is_target
    return is_switching and not is_destination


def _discover_blocked_releases(environment: Environment, report: HostReport) -> None:
    """Store the releases that were built while production is pinned, so that a roll-forward can offer them."""
    if not report.pinned or not report.live:
        return
    pin = get_active_pin(environment)
    if pin is None:
        return
    for hosted in report.live.deployments:
        is_built_since_pin = hosted.created_at is not None and hosted.created_at > pin.since
        if hosted.ready and is_built_since_pin:
            get_or_create_release(environment, hosted.reference, hosted, report.fetched_at)


def _is_seen_in_future(environment: Environment) -> bool:
    return environment.live_seen_at is not None and environment.live_seen_at > timezone.now() + MAX_CLOCK_SKEW


def is_report_unchanged(environment: Environment, report: HostReport) -> bool:
    """Return True if the report only needs its timestamp saved, and False if it needs `apply_host_report`.

    `environment.has_open_pin` must be annotated.
    """
    stored_report = environment.host_report
    if report.problem or report.live is None or not report.live.reference:
        return False
    if report.pinned or environment.has_open_pin:  # a rollback is blocking new releases
        return False
    if report.live.waiting_reason or environment.waiting_since or environment.host_state.store_problems:
        return False
    if any(process.is_crashing for process in report.live.processes or ()):  # its condition is seen again
        return False
    if report.live.has_workers not in (None, environment.has_workers):
        return False
    has_rollout_ended = environment.desired_id is not None and not report.live.moving_to
    if has_rollout_ended:
        return False
    # A live release from another source, or with a clock-skewed timestamp, must be confirmed in full.
    if environment.live_source != SOURCE_HOST or _is_seen_in_future(environment):
        return False

    # Compare everything except the timestamp. If the provider omits the promotion setting, it counts as unchanged.
    manual_promotion = stored_report.get("by_hand") if report.live.by_hand is None else report.live.by_hand
    new_report = serialize_host_report(report, stored_report)
    new_report |= {"at": stored_report.get("at"), "by_hand": manual_promotion}
    return new_report == stored_report


def refresh_host_timestamps(reports: Mapping[UUID, HostReport]) -> None:
    """Update the last-seen time for unchanged host reports, keyed by environment id, in a single statement.

    Skips rows that are locked, or that changed after the report was requested.
    """
    if not reports:
        return
    # `live_by` and `host_says` are the columns of `Environment.live_source` and `Environment.host_report`.
    with connection.cursor() as cursor:
        cursor.execute(
            """WITH report AS (SELECT * FROM unnest(%s::uuid[], %s::timestamptz[], %s::text[])
                               AS report (id, requested_at, at_text)),
                    unlocked AS (SELECT e.id FROM deployments_environment e JOIN report USING (id)
                             WHERE e.live_by = %s AND e.live_seen_at <= report.requested_at
                             FOR NO KEY UPDATE OF e SKIP LOCKED)
               UPDATE deployments_environment e
               SET live_seen_at = report.requested_at,
                   host_says = jsonb_set(e.host_says, '{at}', to_jsonb(report.at_text))
               FROM report JOIN unlocked USING (id) WHERE e.id = report.id""",
            [
                list(reports),
                [report.requested_at for report in reports.values()],
                [report.fetched_at.isoformat() for report in reports.values()],
                SOURCE_HOST,
            ],
        )


def apply_url_reports(reports: Sequence[VersionReport], *, lease: timedelta = NO_LEASE) -> None:
    """Store the versions reported by public URLs. A failure in one environment does not affect the others.

    `lease` is how long the caller has claimed the environments for; failures are remembered for that long.
    """
    unchanged_reports: list[VersionReport] = []

    def apply_if_changed(report: VersionReport) -> None:
        environment, version, observed_at = report
        if _is_url_report_unchanged(environment, version):
            unchanged_reports.append(report)  # their timestamps are saved below, in a single statement
        else:
            apply_url_report(environment, version, observed_at)

    def get_environment_id(report: VersionReport) -> UUID:
        environment, _, _ = report
        return environment.pk

    process_each(reports, apply_if_changed, key=get_environment_id, lease=lease)
    process_batch(unchanged_reports, _refresh_url_timestamps, key=get_environment_id, lease=lease)


def apply_url_report(environment: Environment, version: str, observed_at: datetime) -> None:
    """Store the version reported by the public URL. It sets the live release only without a hosting provider."""
    stored_report = environment.url_report
    if stored_report.get("version") == version:
        last_observed_at = datetime.fromisoformat(stored_report["at"])
        if is_recent(last_observed_at, observed_at, MIN_OBSERVATION_INTERVAL):
            return  # too soon to count as a second observation
    _store_url_report(environment, version, observed_at)


def _is_url_report_unchanged(environment: Environment, version: str) -> bool:
    """Return True if the public URL reports the same version as last time, and that cannot change the live release."""
    live = environment.live
    matches_live = live is not None and is_reported_version(live, version)
    if environment.url_report.get("version") != version:
        return False
    is_already_applied = matches_live and environment.live_source == SOURCE_PUBLIC_URL
    if is_already_applied:
        return True
    # With a hosting provider, the public URL never changes the live release.
    return get_hosting_connection(environment) is not None


def _refresh_url_timestamps(reports: Sequence[VersionReport]) -> None:
    """Update the last-seen time for unchanged public URL reports in one statement, skipping locked rows."""
    # `live_by` and `address_says` are the columns of `Environment.live_source` and `Environment.url_report`.
    with connection.cursor() as cursor:
        cursor.execute(
            """WITH report AS (SELECT * FROM unnest(%s::uuid[], %s::text[], %s::timestamptz[], %s::text[])
                               AS report (id, version, at, at_text)),
                    unlocked AS (SELECT e.id FROM deployments_environment e JOIN report USING (id)
                             WHERE e.address_says->>'version' = report.version FOR NO KEY UPDATE OF e SKIP LOCKED)
               UPDATE deployments_environment e
               SET address_says = jsonb_set(e.address_says, '{at}', to_jsonb(report.at_text)),
                   live_seen_at = CASE WHEN e.live_by = %s THEN report.at ELSE e.live_seen_at END
               FROM report JOIN unlocked USING (id) WHERE e.id = report.id""",
            [
                [environment.pk for environment, _, _ in reports],
                [version for _, version, _ in reports],
                [observed_at for _, _, observed_at in reports],
                [observed_at.isoformat() for _, _, observed_at in reports],
                SOURCE_PUBLIC_URL,
            ],
        )


@transaction.atomic
def _store_url_report(environment: Environment, version: str, observed_at: datetime) -> None:
    """Store the reported version. Without a hosting provider, a repeated report also sets the live release."""
    previous_report = environment.url_report
    locked_env = lock_environment(environment)
    locked_env.url_report = {"version": version, "at": observed_at.isoformat()}
    locked_env.save(update_fields=["url_report"])

    # Require two sightings, to rule out one stray server.
    is_second_sighting = bool(version) and previous_report.get("version") == version
    if get_hosting_connection(locked_env) or not is_second_sighting:
        return

    release = _resolve_reported_version(locked_env, version, observed_at)
    if release is not None:
        apply_sighting(locked_env, Sighting(release, SOURCE_PUBLIC_URL, "the public URL", observed_at))


def _resolve_reported_version(environment: Environment, version: str, observed_at: datetime) -> Deployment | None:
    """Return the deployment that the version names, creating it if needed, or None if it may mean different code."""
    matches = find_reported_deployments(environment.deployments.all(), version)
    if not matches:
        return get_or_create_release(environment, reference=version, hosted=None, observed_at=observed_at)
    if not all(has_same_code(match, matches[0]) for match in matches):
        return None
    return environment.live if environment.live in matches else select_current(matches)


def has_fresh_host_report(environment: Environment) -> bool:
    """Return True if the hosting provider recently reported the live release, which overrides registrations."""
    host = environment.host_state
    if not host.live_reference or host.query_error or get_hosting_connection(environment) is None:
        return False
    return host.is_current(timezone.now())


def serialize_host_report(report: HostReport, stored_report: Mapping[str, Any]) -> dict[str, object]:
    """Return the report in the format of `Environment.host_report`."""
    live = report.live or LiveRelease(reference="", source="")
    never_healthy_references = stored_report.get(UNFIT_KEY)  # kept if this poll does not list deployments
    if report.deployments:
        never_healthy_references = sorted(
            reference for reference, hosted in report.deployments.items() if is_unfit(hosted)
        )
    always_stored = {
        "host": report.host,
        "at": report.fetched_at.isoformat(),
        "live": live.reference,
        "source": live.source,
        "pinned": report.pinned.reference if report.pinned else "",
        "addresses": dict(live.addresses),  # the deployment on each domain
        "shares": dict(live.shares),  # each deployment's percentage of traffic
        "moving_to": live.moving_to,  # the target of an unfinished rollout
        "stuck_reason": live.stuck_reason,
        "problem": report.problem[:500],
    }
    stored_if_set = {
        UNFIT_KEY: never_healthy_references,
        "hold": report.pinned.reason[:2000] if report.pinned and report.pinned.is_hold else "",
        "gitops_suspended": bool(report.pinned and report.pinned.suspends_gitops),
        # If the problem is only an unfinished traffic switch, omit it: that is reported as a stuck rollout instead.
        "live_problem": "" if live.is_unconfirmed else live.problem[:500],
        "is_starting": live.is_starting,
        "health_path": sanitise_text(live.health_path) or stored_report.get("health_path"),  # a rollout can hide it
        RESTORE_POINTS_KEY: asdict(live.restore_points) if live.restore_points else None,
        "min_poll_seconds": report.min_poll_seconds,
        QUOTA_POLL_KEY: stored_report.get(QUOTA_POLL_KEY),
        "request_limit": live.request_limit,
        "identities": {hosted.immutable_id: hosted.image_digest for hosted in live.deployments if hosted.immutable_id},
    }
    set_fields = {key: value for key, value in stored_if_set.items() if value}
    if live.is_switching is not None:
        set_fields["is_switching"] = live.is_switching
    if live.processes is not None:  # even if empty, which means that all are stable
        set_fields["processes"] = _serialize_processes(live.processes)
    if live.restartable_services is not None:
        set_fields[RESTARTABLE_SERVICES_KEY] = [asdict(service) for service in live.restartable_services]
    if live.dependencies is not None:
        failing_first = sorted(live.dependencies, key=lambda dependency: (not dependency.problem, dependency.name))
        set_fields["dependencies"] = [
            {"name": sanitise_text(dependency.name), "problem": sanitise_text(dependency.problem)}
            for dependency in failing_first[:MAX_STORED_PROCESSES]
        ]
    return add_recent_restarts({**always_stored, **set_fields}, stored_report)


def _serialize_processes(processes: Sequence[ProcessStatus]) -> dict[str, object]:
    """Return the processes that have restarted or are crashing, by name. If there are too many, keep the worst."""
    unstable = [process for process in processes if not process.is_stable]
    unstable.sort(key=lambda process: (not process.is_crashing, -process.restarts, process.name))
    return {
        sanitise_text(process.name): {"restarts": process.restarts, "is_crashing": process.is_crashing}
        for process in unstable[:MAX_STORED_PROCESSES]
    }
