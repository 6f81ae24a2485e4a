"""Records the live release and rollback pins.

A release counts as live once it is observed or, where nothing can observe it, when a pipeline registers it.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Protocol
from uuid import UUID
from zoneinfo import ZoneInfo

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.rules import requires_redeployment_approval
from apps.core.compiled_queries import compiled_query
from apps.core.exceptions import InvalidInputError
from apps.deployments import events
from apps.deployments.models import (
    QUEUED_REASON,
    SOURCE_RUN,
    Deployment,
    Environment,
    Pin,
    RunPurpose,
    VerificationState,
    format_variables,
)
from apps.deployments.services import get_deployment_names, lock_environment
from apps.health.run_outcome import RunOutcome
from apps.releases.tracking import fix_blocks, live_history
from apps.releases.tracking.conditions import record_live_release
from apps.releases.tracking.configuration import compare_deployments, record_configuration_change
from apps.releases.tracking.host import get_hosting_connection
from apps.releases.tracking.pin_approvals import is_redeployment_approved
from apps.releases.verdicts import (
    ROLLED_BACK,
    RUN_LABEL_SEPARATOR,
    Verdict,
    clear_verdicts,
    get_verdict,
    list_release_verdicts,
)
from apps.timeline.audit_log import SYSTEM, System, record_event

MAX_CLOCK_SKEW = timedelta(minutes=10)  # a pipeline's clock may lag; a release this recent counts as the latest
LIVE_FIELDS = (
    "live", "live_since", "live_source", "live_seen_at", "desired", "stuck_reason", "waiting_since", "serving_since",
)  # fmt: skip


class RunIncident(Protocol):
    @property
    def reference(self) -> str: ...


class Run(Protocol):
    """A rollback or roll-forward that changes the live release. The model is in a higher layer."""

    pk: UUID
    incident_id: UUID
    target_id: UUID
    finished_at: datetime | None
    previous_id: UUID | None
    previous: Deployment | None

    @property
    def purpose(self) -> RunPurpose: ...

    @property
    def incident(self) -> RunIncident: ...

    @property
    def reference(self) -> str: ...

    @property
    def is_unattended_drill(self) -> bool: ...

    @property
    def outcome(self) -> RunOutcome | None: ...


@transaction.atomic
def record_went_live(
    environment: Environment, deployment: Deployment, *, by: Person | System, pinned: bool, rollback: Run | None = None
) -> Environment:
    """Record that `deployment` was observed, not merely requested, to serve the environment. Idempotent.

    With `pinned`, other releases are blocked from now on; otherwise they are unblocked. `rollback` is the run that
    caused the change. No permission is checked, because this only records a fact.
    """
    environment = lock_environment(environment)
    if deployment.environment_id != environment.pk:
        raise InvalidInputError(
            "The deployment belongs to another environment.", code="unknown_reference", field="deployment"
        )
    now = timezone.now()
    should_verify = rollback is None or not rollback.is_unattended_drill  # a drill must not reset verification results
    is_known_faulty = rollback is not None and rollback.purpose.restores_known_fault

    if rollback:
        _update_rolled_back_marks(rollback, deployment, last_live=environment.live, pinned=pinned)
        previous = _get_release_switched_from(environment, deployment, rollback)
    else:
        previous = environment.live

    has_switched = previous != deployment
    if has_switched or rollback is None:  # a run whose target is already live must not reset the go-live time
        set_live(
            environment,
            deployment,
            since=now,
            source=SOURCE_RUN,
            keeps_mark=is_known_faulty,
            verifies=should_verify and not is_known_faulty,
        )
    if has_switched:
        record_event(
            events.WENT_LIVE,
            deployment,
            by=by,
            incident=rollback.incident_id if rollback else None,
            previous=describe_previous(previous, deployment),
            **get_deployment_names(deployment),
        )
    # A run records its switch more than once, and must not restore a block that has been lifted in between.
    if pinned and rollback and not environment.pins.filter(rollback_id=rollback.pk).exists():
        replaced = previous if rollback.previous in (None, deployment) else rollback.previous
        if replaced:
            fix_blocks.start_fix_block(environment, replaced, deployment, rollback)
    _set_pin(environment, deployment if pinned else None, by=by, now=now, rollback=rollback)
    environment.next_poll_at = None  # poll the provider immediately
    environment.save(update_fields=["next_poll_at"])
    return environment


def _update_rolled_back_marks(rollback: Run, target: Deployment, *, last_live: Deployment | None, pinned: bool) -> None:
    """Update which releases are marked as rolled back, now that `target` is live instead of `last_live`."""
    replaced = rollback.previous or last_live  # prefer the release that the rollback was planned against
    is_roll_forward_or_undo = not pinned  # only a rollback pins its target, which blocks other releases
    if is_roll_forward_or_undo:
        _clear_rolled_back_marks(target, rollback)
    elif replaced and replaced != target:
        _mark_replaced_releases(rollback, replaced=replaced, last_live=last_live, target=target)


def _get_release_switched_from(environment: Environment, target: Deployment, rollback: Run) -> Deployment | None:
    """Return the release that the rollback switched away from, which is normally the live one.

    If it cancelled an unfinished rollout, `target` never stopped serving, so return the cancelled release instead.
    """
    planned_source = rollback.previous
    was_rolling_out = planned_source is not None and planned_source.pk == environment.desired_id
    if was_rolling_out and environment.live == target:
        return planned_source
    return environment.live


def _mark_replaced_releases(
    rollback: Run, *, replaced: Deployment, last_live: Deployment | None, target: Deployment
) -> None:
    """Mark the releases that a rollback to `target` replaced as rolled back.

    `replaced` is the release that the rollback was planned against, and `last_live` the one that was actually serving.
    They differ if a release went live after planning, or if the rollout of `replaced` was stuck.
    """
    mark_rolled_back_by_run(replaced, target, rollback)
    if last_live is None or last_live == replaced:
        return
    if live_history.is_ahead_of(last_live, target):
        mark_rolled_back_by_run(last_live, target, rollback)


@transaction.atomic
def lift_pin(environment: Environment, *, by: Person | System, rollback: Run | None = None) -> None:
    """Lift any open pin after a deployment that was not observed. The next poll finds out which release is live."""
    environment = lock_environment(environment)
    _set_pin(environment, None, by=by, now=timezone.now(), rollback=rollback)
    environment.next_poll_at = None
    environment.save(update_fields=["next_poll_at"])


def get_active_pin(environment: Environment) -> Pin | None:
    """Return the environment's active pin, or None."""
    pin = next(iter(_fetch_active_pins(environment.pk)), None)
    if pin:
        pin.environment = environment
    return pin


@compiled_query
def _fetch_active_pins(environment_id: UUID) -> QuerySet[Pin]:
    return Pin.objects.filter(environment=environment_id, lifted_at=None).select_related("deployment").order_by("pk")


def get_held_deployment(environment: Environment, pin: Pin) -> Deployment:
    """Return the deployment on which the hosting provider stays while a rollback's `pin` blocks new releases.

    That is the rollback's target, unless another deployment has gone live since.
    """
    went_live_after_pin = environment.live_since is not None and environment.live_since > pin.since
    is_rolling_out_target = environment.desired_id == pin.deployment_id
    if went_live_after_pin and not is_rolling_out_target and environment.live:
        return environment.live
    return pin.deployment


def should_assume_live(
    environment: Environment, deployment: Deployment, deployed_at: datetime, pin: Pin | None
) -> bool:
    """Return True if a deployment that CI reports can be assumed live before it has been observed."""
    if pin and not _may_replace_pinned(environment, pin, deployment):
        return False
    live = environment.live
    # The CI clock may lag, so a deployment made just now can have an earlier timestamp than the live one.
    is_recent = timezone.now() - deployed_at < MAX_CLOCK_SKEW
    return live is None or is_recent or deployed_at >= live.deployed_at


def _may_replace_pinned(environment: Environment, pin: Pin, deployment: Deployment) -> bool:
    """Return True for a deployment made after the rollback that neither the host nor the deploy gate holds back."""
    if pin.is_enforced_by_provider or requires_redeployment_approval(environment):
        return False
    if pin.is_enforced_by_provider is None and get_hosting_connection(environment):
        return False
    deployment.refresh_from_db(fields=["release"])  # it is set by a bulk update
    is_new = deployment.served_at is None and deployment.deployed_at > pin.since - MAX_CLOCK_SKEW
    return is_new and get_verdict(deployment) is None


def format_not_live_reason(environment: Environment, pin: Pin | None) -> str:
    """Return a clause for the audit event that explains why a new deployment is not live."""
    if pin:
        return f" (not live: releases are blocked and {environment.name} remains on {pin.deployment.version})"
    return f" (not live: {environment.live} is newer)"


def set_live(
    environment: Environment,
    deployment: Deployment,
    *,
    since: datetime,
    source: str,
    was_already_live: bool = False,
    keeps_mark: bool = False,
    verifies: bool = True,
) -> None:
    """Make `deployment` the live release. The caller must lock the environment and write the audit event.

    - `source`: how the portal learned that it is live.
    - `was_already_live`: `since` is only when the release was first observed, so backdate it to the deployment time.
    - `keeps_mark`: leave the deployment marked as rolled back. By default, going live clears that mark.
    - `verifies`: queue a newly live deployment for health verification.
    """
    deployment.already_live_at = since if was_already_live else None  # if set, the go-live time is an estimate
    if was_already_live:
        since = min(since, deployment.deployed_at)

    is_newly_live = _start_live_period(environment, deployment, since)
    assign_live(environment, deployment, since=since, source=source)
    environment.save(update_fields=LIVE_FIELDS)
    if is_newly_live and verifies:
        request_verification(deployment)

    if deployment.served_at is None:
        record_configuration_change(deployment)
    deployment.served_at = deployment.served_at or since  # the first time that it went live
    deployment.went_live_at = since  # the latest time
    if not keeps_mark:
        deployment.rolled_back_by = ""
        deployment.rolled_back_for_incident = False
    deployment.save(
        update_fields=["served_at", "went_live_at", "already_live_at", "rolled_back_by", "rolled_back_for_incident"]
    )

    # Other deployments of the same release stay marked as rolled back, unless redeploying the release was approved.
    rollback_marks = _list_local_rollback_marks(deployment)
    if rollback_marks and is_redeployment_approved(deployment):
        clear_verdicts(deployment, rollback_marks)
    if is_newly_live:
        fix_blocks.end_blocks_after_release(environment, deployment)
    record_live_release(environment, timezone.now())


def mark_rolled_back_by_run(previous: Deployment, target: Deployment, rollback: Run) -> None:
    """Like `mark_rolled_back`, for a rollback that the portal ran.

    An unattended drill marks nothing. Any other drill marks the releases, but not as having caused an incident.
    Nor does an undo mark anything: the release that it leaves may be healthy in other environments.
    """
    if rollback.is_unattended_drill or rollback.purpose is RunPurpose.UNDO:
        return
    is_drill = hasattr(rollback.incident, "drill")  # uses the reverse relation, because this app cannot import drills
    mark_rolled_back(previous, target, by=format_run_label(rollback), for_incident=not is_drill)


def mark_rolled_back(
    previous: Deployment, target: Deployment, *, by: str, for_incident: bool = False, restored: Deployment | None = None
) -> None:
    """After a rollback from `previous` to `target`, mark `previous` and the deployments in between as rolled back.

    `by` is a display label for the cause. If `target` is a rebuild of older code, pass the deployment that last served
    that code as `restored`, so that everything since then is marked.
    """
    last_good = restored or target
    reverted = [previous, *live_history.list_reverted_deployments(previous, last_good)]
    reverted_ids = [deployment.pk for deployment in reverted if deployment != target]
    unmarked = Deployment.objects.filter(pk__in=reverted_ids, rolled_back_by="")
    rolled_back = unmarked.exclude(confirmed=False)  # skip those that the hosting provider does not list
    local_now = timezone.now().astimezone(ZoneInfo(target.organisation.time_zone))
    rolled_back.update(
        rolled_back_by=f"{by} on {local_now:%-d %b, %H:%M %Z}",
        rolled_back_at=local_now,
        rolled_back_to=target,
        rolled_back_for_incident=for_incident,
        exempt_builds=[],  # block all builds of this commit again, even those unblocked after an earlier rollback
    )


def format_run_label(rollback: Run) -> str:
    """Return the label that identifies a run in a deployment's `rolled_back_by`."""
    # Do not reword: stored labels are matched by prefix in `_clear_rolled_back_marks`.
    return f"{rollback.reference}{RUN_LABEL_SEPARATOR}{rollback.incident.reference}"


def describe_previous(previous: Deployment | None, deployment: Deployment) -> str:
    """Return the name of the replaced deployment for an audit event, distinct from that of its successor."""
    if previous is None:
        return "unknown"
    name = previous.version
    if name == deployment.version:
        name = f"deployment {previous.reference} of the same version"
    change = compare_deployments(previous, deployment)
    if change.variables:
        return f"{name}; changed variables: {format_variables(change.variables)}"
    return f"{name}, with another configuration" if change.is_configuration_changed else name


def assign_live(environment: Environment, deployment: Deployment, *, since: datetime, source: str) -> None:
    """Set the environment's `LIVE_FIELDS`. Does not save."""
    environment.live = deployment
    environment.live_since = since
    environment.live_source = source
    environment.live_seen_at = timezone.now()
    environment.desired = None  # the release being rolled out; the next poll sets it again if there still is one
    environment.stuck_reason = ""
    environment.waiting_since = environment.serving_since = None


def _start_live_period(environment: Environment, deployment: Deployment, since: datetime) -> bool:
    """Close the previous deployment's live period and open this one's. Return False if it is already live."""
    current = live_history.find_open_period(environment)
    if current and current.deployment_id == deployment.pk:
        return False
    live_history.build_next_period(environment, current, deployment, since).save()
    return True


def request_verification(deployment: Deployment) -> None:
    """Queue a new verification attempt, which replaces any running one. The caller holds the environment's lock.

    An earlier failure stands in the meantime. So does an earlier pass, unless it was rolled back for an incident since.
    """
    stored = Deployment.objects.get(pk=deployment.pk)  # a verdict may have been stored since `deployment` was loaded
    deployment.save(update_fields=assign_next_attempt(deployment, stored))


def assign_next_attempt(deployment: Deployment, stored: Deployment) -> list[str]:
    """Give the deployment the verification attempt that follows that of `stored`. Return the fields to save."""
    values = {
        "verification_state": VerificationState.PENDING,
        "verification_reason": QUEUED_REASON,
        "verification_attempt": stored.verification_attempt + 1,
        "passed_verification": stored.has_passed_verification and not stored.rolled_back_for_incident,
        "failed_previous_attempt": stored.has_failed_verification,
    }
    for name, value in values.items():
        setattr(deployment, name, value)
    return list(values)


def _clear_rolled_back_marks(live: Deployment, rollback: Run) -> None:
    """Clear the "rolled back" marks that this run set. A roll-forward also clears those of its target release."""
    # `rolled_back_by` holds the run's label, followed by the date.
    marked_by_run = live.environment.deployments.filter(rolled_back_by__startswith=format_run_label(rollback))
    marked_by_run.update(rolled_back_by="")
    is_roll_forward = rollback.purpose.deploys_fix and rollback.target_id == live.pk  # otherwise the run was undone
    if is_roll_forward:
        rollback_marks = _list_local_rollback_marks(live)
        clear_verdicts(live, rollback_marks)


def withdraw_rollback_marks(environment: Environment, rollback: Run) -> None:
    """Clear the marks and the fix block that an ineffective rollback set, and exempt those releases from its pin.

    Other evidence against them stands. The caller holds the environment's lock.
    """
    marked = list(filter_marked_by_run(environment, rollback))
    marked_ids = [deployment.pk for deployment in marked]
    environment.pins.filter(rollback_id=rollback.pk, lifted_at=None).update(exempt_deployment_ids=marked_ids)
    withdraw_marks(marked, rollback)
    fix_blocks.end_block_of_run(environment, rollback)


def filter_marked_by_run(environment: Environment, rollback: Run) -> QuerySet[Deployment]:
    return environment.deployments.filter(rolled_back_by__startswith=f"{format_run_label(rollback)} ")


def withdraw_marks(marked: Sequence[Deployment], rollback: Run) -> None:
    """Clear these marks of a rollback that did not help, and leave its pin. The caller holds the environment's lock."""
    marked_ids = [deployment.pk for deployment in marked]
    Deployment.objects.filter(pk__in=marked_ids).update(rolled_back_by="", rolled_back_for_incident=False)
    for deployment in marked:
        record_event(
            events.ROLLBACK_MARK_WITHDRAWN,
            deployment,
            by=SYSTEM,
            incident=rollback.incident_id,
            rollback=rollback.reference,
            **get_deployment_names(deployment),
        )


def _list_local_rollback_marks(deployment: Deployment) -> list[Verdict]:
    """Return the "rolled back" marks (`Verdict`s) that the deployment's release got in this environment.

    Marks from another environment are left out, because only that environment's approvers may clear them.
    """
    rolled_back_deployments = deployment.environment.deployments.exclude(rolled_back_by="")
    if not rolled_back_deployments.exists():
        return []
    deployment.refresh_from_db(fields=["release"])  # it is set by a bulk update, so this instance may be stale
    return [
        verdict
        for verdict in list_release_verdicts(deployment)
        if verdict.kind == ROLLED_BACK and verdict.environment.pk == deployment.environment_id
    ]


def _set_pin(
    environment: Environment, deployment: Deployment | None, *, by: Person | System, now: datetime, rollback: Run | None
) -> None:
    """Pin the environment to `deployment`, which blocks other releases, or unpin it if `deployment` is None.

    Does nothing if the same rollback has already pinned that deployment.
    """
    pin = get_active_pin(environment)
    if pin and deployment and rollback:
        is_already_pinned = pin.rollback_id == rollback.pk and pin.deployment_id == deployment.pk
        if is_already_pinned:
            return

    incident_id = rollback.incident_id if rollback else None
    if pin:
        pin.lifted_at = now
        pin.save(update_fields=["lifted_at"])
    if deployment:
        Pin.objects.create(
            organisation_id=environment.organisation_id,
            environment=environment,
            deployment=deployment,
            rollback_id=rollback.pk if rollback else None,
            since=now,
        )
        record_event(
            events.RELEASES_GATED, environment, by=by, incident=incident_id, **get_deployment_names(deployment)
        )
    elif pin:
        record_event(events.UNPINNED, environment, by=by, incident=incident_id, **get_deployment_names(pin.deployment))
