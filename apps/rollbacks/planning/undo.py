"""Plans the undo of a restore or of a rollback that made things worse, and keeps the portal from repeating those.

An undo is a run of the same playbook, and so has the same approvers, with only the inverse of its release switch.
The inverse of a restore is the restore of its safety copy.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime
from uuid import UUID

from django.db.models import Q, QuerySet, Subquery, Value
from django.db.models.functions import Coalesce

from apps.core.compiled_queries import compiled_query
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny
from apps.databases.evidence import Gap
from apps.databases.restore_points import is_own_point
from apps.deployments.events import MARKED_GOOD, VERIFIED
from apps.deployments.models import Deployment, Environment
from apps.incidents.duplicates import get_survivor
from apps.playbooks.definition import ActionStep, Condition, Definition, GateStep, PlaybookKind, Step
from apps.playbooks.library import get_definition
from apps.providers.registry import get_provider
from apps.rollbacks.events import OUTCOME_EVENTS
from apps.rollbacks.models import Attempt, Rollback
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.planning.effects import list_switches
from apps.rollbacks.planning.plan_types import PlanDocument, get_playbook_name, load_plan
from apps.rollbacks.planning.restore_steps import build_restore_step
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict, assess_target
from apps.rollbacks.states import POSSIBLY_APPLIED_STATES
from apps.timeline.audit_log import get_events_about
from apps.timeline.clock_corrections import corrected_time
from rollback_portal.runner.recovery_protocol import DatabasePoint
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.shared.hosting.actions import DEPLOYMENT, HOLD_RELEASES, PROMOTE
from rollback_portal.sdk.shared.restore_points import SAFETY_COPY_KEY, find_point

MANUAL_PROMOTION = Condition("releases.by_hand")


def can_undo(run: Rollback) -> PermissionResult:
    """Check the run's state, not anyone's permissions."""
    is_restore = find_restore_step(load_plan(run)["steps"]) is not None
    if not is_restore and (run.outcome is None or not run.outcome.is_worse):
        return deny(
            f"{run.reference} was not found to have made things worse. To change the release, propose a rollback or "
            "roll forward."
        )
    if run.environment.archived_at:
        return deny(f"{run.environment} is archived.")
    if reason := explain_obsolete_undo(run):
        return deny(f"{reason} Propose a rollback or roll forward.")
    incident = get_survivor(run.incident)
    if incident.resolved_at:
        noun = "restore" if is_restore else "rollback"
        return deny(f"{incident.reference} is resolved. Reopen it to undo the {noun}.")
    is_aborted = run.environment.rollback_source(run.previous) == run.previous  # the target's rollout
    if is_aborted and not is_restore:
        return deny(f"The host is already set to run {run.previous}, so there is nothing to undo.")
    if not build_undo_definition(run).steps:
        return deny(
            f"The portal cannot reverse this playbook's release switch. Propose a rollback to {run.previous} instead, "
            "with a reason."
        )
    return ALLOWED


def explain_obsolete_undo(run: Rollback) -> str:
    """Return why there is no longer anything that an undo of the run could return to or repair, or ""."""
    if find_restore_step(load_plan(run)["steps"]) is None:
        if not run.is_still_worse:
            return f"The failure after {run.reference} ended, or the release changed."
        return f"A restore has replaced the database since {run.reference}." if _has_later_swap(run) else ""
    if run.environment.host_state.restore_points is None:
        return f"{run.environment} no longer reports restore points."
    if find_safety_copy(run) is None or find_undo_target(run) is None:
        return f"The server reports no safety copy from {run.reference} with a known release."
    periods = run.environment.live_periods.filter(started_at__gte=run.first_call_at).select_related("deployment")
    if not all(run.is_target(period.deployment) for period in periods):
        return f"Another release has gone live since {run.reference}."
    return ""


def _has_later_swap(run: Rollback) -> bool:
    report = run.environment.host_state.restore_points
    if report is None or report.last_swap is None or run.first_call_at is None:
        return False
    return datetime.fromisoformat(report.last_swap.stopped_at) > run.first_call_at


def find_undo_target(run: Rollback) -> Deployment | None:
    """Return the release that ran on the run's safety copy, if that is known, and otherwise the one that it replaced.

    They differ if the run only continued an earlier run's restore, whose target was already live.
    """
    safety_copy, previous = find_safety_copy(run), run.previous
    if safety_copy is None or not safety_copy.release or (previous and is_own_point(safety_copy, previous)):
        return previous
    deployments = run.environment.deployments.order_by("-deployed_at")
    is_named = Q(reference=safety_copy.release) | Q(aliases__contains=[safety_copy.release])
    return deployments.filter(is_named).first() or previous


def find_safety_copy(run: Rollback) -> DatabasePoint | None:
    """Return the database that the run's restore replaced, while the server still has it."""
    spec, report = find_restore_step(load_plan(run)["steps"]), run.environment.host_state.restore_points
    if spec is None or run.first_call_at is None:
        return None
    attempts = list(Attempt.objects.filter(rollback=run, position=spec["position"]))
    copy_id = get_reported_safety_copy(attempts)
    swap = report.last_swap if report else None
    if not copy_id and swap and any(row.idempotency_key == swap.request_id for row in attempts):  # its result was lost
        copy_id = swap.safety_copy
    return find_point(report, copy_id)


def get_reported_safety_copy(attempts: Iterable[Attempt]) -> str:
    """Return the safety copy's ID from the results of a restore, or "" if none has reported a swap."""
    return next(filter(None, map(_get_safety_copy_id, attempts)), "")


def may_have_swapped(attempt: Attempt) -> bool:
    """A restore that leaves the application stopped is a partial change, even if it reports that it did not swap."""
    return (attempt.state in POSSIBLY_APPLIED_STATES or attempt.is_partial) and _get_safety_copy_id(attempt) != ""


def _get_safety_copy_id(attempt: Attempt) -> str | None:
    """Return "" if the runner reported that it did not swap, and None if it did not say."""
    copy_id: str | None = attempt.evidence.get("evidence", {}).get(SAFETY_COPY_KEY)
    return copy_id


def require_undoable(run: Rollback) -> None:
    permission = can_undo(run)
    if not permission:
        raise ApplicationError(permission.reason, code="undo_unavailable", state=run.state)


def build_undo_definition(run: Rollback) -> Definition:
    """Return the run's playbook with the steps that switch back, after the approvals that guarded the switch.

    It has no checks, because the release that it restores is known to fail them.
    """
    definition = get_definition(run.revision)
    plan = load_plan(run)
    omitted_names = {get_playbook_name(step) for step in plan.get("left_out", [])}
    steps: list[Step] = []
    gates: list[Step] = []
    safety_copy = find_safety_copy(run)
    for step in definition.steps:
        is_omitted = bool(step.only_if) and step.name in omitted_names
        if step.approvals:
            name = step.name if isinstance(step, GateStep) else f"Approval required by “{step.name}”"[:200]
            gates.append(GateStep(name=name, approvals=step.approvals, only_if=step.only_if if is_omitted else ()))
        if not isinstance(step, ActionStep) or is_omitted:
            continue
        if safety_copy and step in list_switches(definition):
            parameters = {**step.parameters, DEPLOYMENT.name: "{target.reference}"}
            steps += [*gates, build_restore_step(ActionStep("", role=step.role, parameters=parameters), safety_copy.id)]
            break
        if inverse_steps := _invert_switch(step, plan):
            steps += gates + inverse_steps
            gates = []
    kind = PlaybookKind.ROLLBACK  # a roll-forward playbook can have made the rollback
    return replace(definition, kind=kind, steps=tuple(steps), data_loss=(), verification=(), fallback_playbook="")


def _invert_switch(step: ActionStep, plan: PlanDocument) -> list[Step]:
    """Return the steps that reverse `step`, or none unless it moved traffic to the plan's target."""
    for spec in plan["steps"]:
        if not spec.get("serves_traffic") or spec["role"] != step.role or DEPLOYMENT.name not in step.parameters:
            continue
        provider = get_provider(spec["provider"])
        inverse = provider.action(spec["action"]).inverse
        if not inverse or get_standard_name(spec["action"]) != get_standard_name(step.action):
            continue
        names = {parameter.name for parameter in provider.action(inverse).parameters}
        parameters = {name: value for name, value in step.parameters.items() if name in names}
        switch = ActionStep(
            name="Return to the replaced release",
            role=step.role,
            action=inverse,
            parameters={**parameters, DEPLOYMENT.name: "{target.reference}"},
            timeout_seconds=step.timeout_seconds,
        )
        if inverse != PROMOTE.name or all(action.name != HOLD_RELEASES.name for action in provider.actions):
            return [switch]
        name = "Turn auto-promotion off again"  # promoting turns it on
        return [switch, ActionStep(name=name, role=step.role, action=HOLD_RELEASES.name, only_if=(MANUAL_PROMOTION,))]
    return []


def drop_own_schema_changes(verdict: SchemaVerdict, run: Rollback) -> SchemaVerdict:
    """Return the verdict for undoing `run`, without the changes that the replaced release already ran with.

    Its snapshot lacks them if it migrated at start-up and then failed. With a later release, they may not be its own.
    """
    planned = load_plan(run).get("schema")
    if not (planned and verdict.evidence and run.previous):
        return verdict
    later_deployments = run.environment.deployments.filter(deployed_at__gt=run.previous.deployed_at)
    if not all(map(run.target.has_same_release, later_deployments)):
        return verdict
    known = {(change["object"], change["code"]) for change in planned.get("changes", [])}
    changes = tuple(row for row in verdict.changes if (row.change.key, row.change.code) not in known)
    evidence = replace(verdict.evidence, changes=changes)
    if evidence.gap is Gap.LATE_BASELINE:  # it ran on that snapshot's schema, and no later release can have made it
        evidence = replace(evidence, gap=Gap.UNREADABLE if any(row.is_unknown for row in changes) else None)
        verdict = replace(verdict, unknown_reason=evidence.describe_gap(verdict.target))
    return replace(verdict, evidence=evidence)


def find_worse_run(environment: Environment) -> Rollback | None:
    """Return the rollback that made things worse, if its target is still failing or the faulty release is back."""
    run = environment.rollbacks.backward().made_worse().select_related("target", "previous").first()
    if run is None or run.previous is None:
        return None
    is_back = environment.live == run.previous or run.previous.has_same_release(environment.live)
    return run if run.is_still_worse or (is_back and run.previous.rolled_back_by) else None


def find_worse_attempt(target: Deployment) -> Rollback | None:
    """Return the latest measured rollback to `target`, if it made things worse."""
    return next(iter(_fetch_worse_attempt(target.environment_id, target.pk)), None)


@compiled_query
def _fetch_worse_attempt(environment_id: UUID, target_id: UUID) -> QuerySet[Rollback]:
    attempts = Rollback.objects.filter(environment=environment_id, target=target_id, stored_outcome__isnull=False)
    return Rollback.objects.made_worse().filter(pk__in=attempts.values("pk")[:1])


def is_target_cleared(run: Rollback) -> bool:
    """Return whether the target was verified or marked as good after the run's latest outcome, or else its approval."""
    outcomes = get_events_about(run).filter(kind__in=[kind.name for kind in OUTCOME_EVENTS])
    outcome_time = Subquery(outcomes.values(time=corrected_time()).order_by("-time")[:1])
    clearances = get_events_about(run.target).filter(kind__in=[MARKED_GOOD.name, VERIFIED.name])
    since = Coalesce(outcome_time, Value(run.approved_at))
    return clearances.alias(time=corrected_time()).filter(time__gt=since).exists()


def describe_worse_attempt(target: Deployment) -> str:
    """Return a warning if a rollback to `target` made things worse and nothing has cleared it since, or ""."""
    run = find_worse_attempt(target)
    if run is None or is_target_cleared(run) or run.has_target_recovered:
        return ""
    if "schema_risk" in load_plan(run) and assess_target(target, run.previous).is_satisfied:  # repaired since
        return ""
    # It names no run, because whoever may see the release may not be allowed to see that.
    return f"The last switch to {target.version} made things worse."


def describe_repeated_mistake(environment: Environment, target: Deployment) -> str:
    """Return why an unattended rollback to `target` could repeat one that made things worse, or ""."""
    run = find_worse_run(environment) or find_worse_attempt(target)
    if run is None or run.has_target_recovered:
        return ""
    return (
        f"Switching to {run.target.version} made things worse in {run.reference}, so a person must propose the "
        "next rollback."
    )
