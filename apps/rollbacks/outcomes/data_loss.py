"""The data loss that a run caused: those of the approved losses whose steps ran, or may have run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db.models import Case, Func, OuterRef, Prefetch, Q, QuerySet, Subquery, TextField, Value, When
from django.db.models.lookups import Contains, IsNull

from apps.playbooks.definition import MESSAGE_ROLES
from apps.rollbacks.models import Plan, Rollback, Step
from apps.rollbacks.outcomes.changes import CHANGING_KINDS, Outcome, get_changes
from apps.rollbacks.planning.formatting import list_step_losses
from apps.rollbacks.planning.plan_types import PlanDocument, StepSpec, parse_plan
from apps.rollbacks.planning.undo import get_reported_safety_copy, may_have_swapped
from apps.rollbacks.states import StepKind, StepState
from rollback_portal.sdk.contract import Risk
from rollback_portal.sdk.shared.restore_points import RESTORE_RELEASE

HAS_PLANNED_LOSS = ~Q(approval_request__losses=[])
PLAN_TEXT = Func("canonical", Value("UTF8"), function="convert_from", output_field=TextField())
# A scalar subquery reads only the run's plan. For EXISTS in a CASE or an OR, Postgres may search and hash every plan.
HAS_SCHEMA_RISK = Subquery(
    Plan.objects.filter(pk=OuterRef("plan_id")).values(has_risk=Contains(PLAN_TEXT, '"schema_risk":'))
)


@dataclass(frozen=True)
class LossStatus:
    """An approved data loss, and whether the run has caused it or may have."""

    text: str
    is_confirmed: bool
    is_possible: bool


def prefetch_loss_data(runs: QuerySet[Rollback]) -> QuerySet[Rollback]:
    """Load what `get_losses` needs to tell which of each run's planned data losses happened.

    A run is incomplete if a step did not succeed or was undone. Only such a run can have avoided a planned loss, so
    only for those are the plan (`loss_plan`) and the steps (`loss_steps`) loaded. A plan with a schema risk is too.
    """
    plan_document = Subquery(Plan.objects.filter(pk=OuterRef("plan_id")).values("canonical"))
    incomplete_run_steps = Step.objects.filter(_is_incomplete("rollback_id")).exclude(
        rollback__approval_request__losses=[]
    )
    needs_plan = HAS_PLANNED_LOSS & Q(_is_incomplete("pk") | HAS_SCHEMA_RISK)
    return (
        runs.select_related("approval_request")
        .annotate(loss_plan=Case(When(needs_plan, then=plan_document)))
        .prefetch_related(Prefetch("steps", incomplete_run_steps.prefetch_related("attempts"), to_attr="loss_steps"))
    )


def get_losses(run: Any) -> list[str]:
    """Return the data losses of a run loaded with `prefetch_loss_data`. Uncertain ones are marked as unconfirmed."""
    return [
        loss.text if loss.is_confirmed else f"{loss.text.rstrip('.')} (unconfirmed)"
        for loss in list_possible_losses(run)
    ]


def has_confirmed_loss(runs: QuerySet[Rollback]) -> bool:
    approved = prefetch_loss_data(runs.filter(approved_at__isnull=False))
    return any(loss.is_confirmed for run in approved for loss in list_possible_losses(run))


def list_possible_losses(run: Any) -> list[LossStatus]:
    """Return the losses that an approved run from `prefetch_loss_data` has caused, or may have."""
    if run.loss_plan is None:
        texts = run.approval_request.losses
    elif not run.loss_steps:  # every step took effect
        texts = list_planned_losses(parse_plan(run.loss_plan))
    else:
        return [loss for loss in list_loss_statuses(run.loss_steps, parse_plan(run.loss_plan)) if loss.is_possible]
    return [LossStatus(text, is_confirmed=True, is_possible=True) for text in texts]


def alias_lost_data(runs: QuerySet[Rollback]) -> QuerySet[Rollback]:
    """Add the boolean alias `lost_data`, which is true if a run caused, or may have caused, its planned data loss.

    A run with unsuccessful or undone steps may have avoided the loss. Those runs are loaded now and checked in Python.
    """
    uncertain = runs.filter(HAS_PLANNED_LOSS, _is_incomplete("pk") | HAS_SCHEMA_RISK)
    uncertain = uncertain.only("organisation", "approval_request__losses")
    lossless_ids = [run.pk for run in prefetch_loss_data(uncertain) if not get_losses(run)]
    has_lost_data = HAS_PLANNED_LOSS & ~Q(pk__in=lossless_ids)
    return runs.alias(lost_data=Case(When(has_lost_data, then=True), default=False))


def list_planned_losses(plan: PlanDocument) -> list[str]:
    """Omit the warning that the target may not fit the schema. Approvers accept it like a loss, but nothing is lost."""
    return [loss for loss in plan["losses"] if loss != plan.get("schema_risk")]


def list_planned_risks(plan: PlanDocument) -> list[str]:
    """Return what approvers accept besides `list_planned_losses`: the schema warning and the steps' risks."""
    return [risk for risk in (plan.get("schema_risk"), *plan.get("risks", ())) if risk]


def _is_incomplete(run_field: str) -> IsNull:
    """Return a condition that is true if a changing step of the run did not succeed or was undone."""
    steps = Step.objects.filter(rollback_id=OuterRef(run_field), kind__in=CHANGING_KINDS)
    steps = steps.exclude(role__in=sorted(MESSAGE_ROLES))
    incomplete = steps.filter(~Q(state=StepState.SUCCEEDED) | Q(compensated=True))
    return IsNull(Subquery(incomplete.order_by().values("pk")[:1]), False)  # not EXISTS; see `HAS_SCHEMA_RISK`


def list_loss_statuses(steps: Sequence[Step], plan: PlanDocument) -> list[LossStatus]:
    """Return, for each data loss that the plan predicts, whether the run has caused it or may have.

    The sets below hold step positions. The steps' attempts should be prefetched.
    """
    effects = {change.position: change.effect for change in get_changes(steps, plan)}
    completed = {step.position for step in steps if step.state == StepState.SUCCEEDED}
    may_have_run = completed | {position for position, effect in effects.items() if effect != Outcome.UNCHANGED}
    restores = [step for step in steps if step.action == RESTORE_RELEASE.name]  # one can fail after its swap
    unswapped = {step.position for step in restores if not any(map(may_have_swapped, step.attempts.all()))}
    may_have_run -= unswapped - completed
    completed |= {step.position for step in restores if get_reported_safety_copy(step.attempts.all())}
    undone = {step.position for step in steps if step.compensated}

    main_positions = {entry["position"] for entry in plan["steps"] if _is_main_step(entry)}
    if not main_positions:
        main_positions = set(effects)  # every step that can change something

    losses = []
    for loss in list_planned_losses(plan):
        causing_positions = {entry["position"] for entry in plan["steps"] if loss in list_step_losses(entry)}
        if causing_positions:  # these steps declare the loss, so any one of them completing confirms it
            is_confirmed = any(position in completed for position in causing_positions)
        else:
            # The cause is an unknown one of the main steps, such as replacing the release or restoring the database,
            # so the loss is certain only if all of them completed and none was undone.
            causing_positions = main_positions
            is_confirmed = all(position in completed and position not in undone for position in causing_positions)
        is_possible = any(position in may_have_run for position in causing_positions)
        losses.append(LossStatus(loss, is_confirmed, is_possible=is_confirmed or is_possible))
    return losses


def get_loss_window_start(rollback: Rollback) -> datetime | None:
    """Return when the oldest release that the rollback reverts was deployed, or None if that is unknown."""
    if not rollback.purpose.is_backward or rollback.previous is None:
        return None
    reverted = rollback.environment.deployments.filter(
        deployed_at__gt=rollback.target.deployed_at, deployed_at__lte=rollback.previous.deployed_at
    )
    return reverted.order_by("deployed_at").values_list("deployed_at", flat=True).first()


def _is_main_step(entry: StepSpec) -> bool:
    """Return True if the step replaces the release, is destructive, is manual or acts on the database."""
    replaces_release = entry.get("serves_traffic") or entry.get("changes_release")
    is_destructive = entry.get("risk") == Risk.DESTRUCTIVE
    is_manual_work = entry["kind"] == StepKind.MANUAL and "unavailable_reason" not in entry
    return bool(replaces_release or is_destructive or is_manual_work or entry.get("role") == "database")
