"""A run's effects with their observed outcomes. They are stored when the run ends, so that they never change later."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from django.db.models import Prefetch, Q, prefetch_related_objects

from apps.accounts.models import get_organisation_time_zone
from apps.deployments.models import SHORT_COMMIT_LENGTH, Deployment, Environment, RunPurpose
from apps.playbooks.definition import EffectKind, Operation
from apps.releases.identity import ReleaseIdentity
from apps.releases.tracking import get_hosting_connection
from apps.rollbacks.models import Rollback, Step, StoredEffect
from apps.rollbacks.outcomes.changes import Outcome, get_step_change, is_marked_done
from apps.rollbacks.outcomes.commits.builds import find_build, is_built_by
from apps.rollbacks.planning.effect_types import Effect, EffectItem, EffectOutcome, Effects
from apps.rollbacks.planning.effects import derive_effects, list_switch_steps
from apps.rollbacks.planning.plan_types import PlanDocument, StepSpec, load_plan
from apps.rollbacks.states import FINAL_STATES, PROGRESSING_STATES, StepKind, StepState
from apps.timeline.audit import update

DEPLOYING_OPERATIONS = (Operation.SHIP_BUILD, Operation.REVERT_PULL_REQUEST)


def get_planned_effects(run: Rollback) -> Effects:
    """Return what the run does or did, for a caller that needs no outcomes. Reads `plan` and `organisation`."""
    if run.effects is not None:
        return Effects(tuple(_parse(stored, run.purpose) for stored in run.effects))
    return derive_effects(load_plan(run), get_organisation_time_zone(run.organisation))


def get_effects(run: Rollback, steps: Sequence[Step] | None = None) -> Effects:
    """Return the run's effects and their outcomes so far. Pass `steps` if they are loaded with their attempts.

    In a list, call `prefetch_effects` first.
    """
    effects = get_planned_effects(run)
    if run.effects is not None:
        return effects
    if steps is None and run.approved_at:
        steps = getattr(run, "effect_steps", None) or list(run.steps.prefetch_related("attempts"))
    plan = load_plan(run)
    observed = (replace(effect, outcome=_observe(run, effect, plan, steps or ())) for effect in effects)
    return Effects(tuple(_confirm_build(run, effect, steps or ()) for effect in observed))


def prefetch_effects(runs: Iterable[Rollback]) -> None:
    """Load what `get_effects` needs for the runs that have not ended, or ended before effects were stored."""
    unstored = [run for run in runs if run.effects is None]
    prefetch_related_objects(unstored, "plan", "organisation")
    steps = Prefetch("steps", Step.objects.prefetch_related("attempts"), to_attr="effect_steps")
    prefetch_related_objects([run for run in unstored if run.approved_at], steps)


def store_effects(run: Rollback) -> None:
    """Store the outcomes of a run that has just ended. Call in the transaction that ends it."""
    run.effects = None  # the worker's cached copy may hold those of a transaction that was rolled back
    run.effects = [_serialize(_confirm_switch(run, effect)) for effect in get_effects(run)]
    update(run, ("effects",))


def makes_target_live(run: Rollback) -> bool:
    """Return whether the run's switch steps, once they succeed, show that its target is live.

    A host that reports what it serves has the last word on a switch by a workflow or a manual step.
    """
    switch_steps = list_switch_steps(load_plan(run), assume_switch=True)  # older plans lack `assumes_switch`
    if any(step.get("serves_traffic") and step["kind"] == StepKind.ACTION for step in switch_steps):
        return True
    return bool(switch_steps) and get_hosting_connection(run.environment) is None


def _observe(run: Rollback, effect: Effect, plan: PlanDocument, steps: Sequence[Step]) -> EffectOutcome:
    specs = {spec["position"]: spec for spec in plan["steps"] if spec["position"] in effect.positions}
    own_steps = [step for step in steps if step.position in specs]
    outcomes = {get_step_change(step, specs[step.position]).effect for step in own_steps}
    if Outcome.UNDONE in outcomes and outcomes <= {Outcome.UNDONE, Outcome.UNCHANGED}:
        return EffectOutcome.UNDONE
    has_succeeded = all(step.state == StepState.SUCCEEDED and not step.compensated for step in own_steps)
    if own_steps and has_succeeded and Outcome.UNKNOWN not in outcomes:
        if outcomes == {Outcome.UNCHANGED}:
            return EffectOutcome.ALREADY_DONE
        return EffectOutcome.DONE if _is_verified(effect, specs, own_steps) else EffectOutcome.UNVERIFIED
    if outcomes <= {Outcome.UNCHANGED}:
        return EffectOutcome.NOT_DONE if run.state in FINAL_STATES else EffectOutcome.PENDING
    if run.state in PROGRESSING_STATES:
        return EffectOutcome.IN_PROGRESS
    return EffectOutcome.UNKNOWN if Outcome.UNKNOWN in outcomes else EffectOutcome.PARTIAL


def _is_verified(effect: Effect, specs: Mapping[int, StepSpec], steps: Sequence[Step]) -> bool:
    """Return whether the success of these steps proves the effect."""
    if effect.operation == Operation.RUN_STEPS:  # it claims no more than that they ran
        return True
    switches_traffic = effect.kind == EffectKind.RELEASE and effect.operation != Operation.ROLL_BACK_BACKEND
    if switches_traffic:  # only a step that checks the public URL proves it
        steps = [step for step in steps if specs[step.position].get("serves_traffic")]
    return bool(steps) and not any(step.kind == StepKind.MANUAL or is_marked_done(step) for step in steps)


def _confirm_switch(run: Rollback, effect: Effect) -> Effect:
    """Count a switch that no step could verify as done if the host reports the target's code as live."""
    if effect.kind != EffectKind.RELEASE or effect.outcome != EffectOutcome.UNVERIFIED or makes_target_live(run):
        return effect
    live = Deployment.objects.filter(pk__in=Environment.objects.filter(pk=run.environment_id).values("live"))
    has_target_code = ReleaseIdentity.load(run.target).build_same_code_filter()
    is_confirmed = live.filter(has_target_code, ~Q(pk=run.previous_id)).exists()
    return replace(effect, outcome=EffectOutcome.DONE) if is_confirmed else effect


def _confirm_build(run: Rollback, effect: Effect, steps: Sequence[Step]) -> Effect:
    """Name the commit that a build or a merge made live. If nobody observed it live, the effect is unverified."""
    if effect.operation not in DEPLOYING_OPERATIONS or not effect.is_complete:
        return effect
    build = find_build(steps)
    if build and build["is_live"]:
        commit = build["commit"]
    else:  # polling may have found the deployment of a merge, or of a promotion that was marked as done
        served = Deployment.objects.filter(environment_id=run.environment_id, served_at__gte=run.approved_at)
        identities = map(ReleaseIdentity.from_deployment, served)
        built = next((identity for identity in identities if is_built_by(steps, identity)), None)
        if built is None:
            return replace(effect, outcome=EffectOutcome.UNVERIFIED)
        commit = built.commit
    short_commit = commit[:SHORT_COMMIT_LENGTH]
    value = f"{effect.value} ({short_commit})" if commit else effect.value
    items = (EffectItem("Commit", short_commit or "Unknown"),)
    return replace(effect, value=value, items=items, outcome=EffectOutcome.DONE)


def _serialize(effect: Effect) -> StoredEffect:
    return {
        "operation": effect.operation,
        "value": effect.value,
        "positions": list(effect.positions),
        "items": [list(item) for item in effect.items],
        "outcome": effect.outcome,
    }


def _parse(stored: StoredEffect, purpose: RunPurpose) -> Effect:
    return Effect(
        Operation(stored["operation"]),
        stored["value"],
        tuple(stored["positions"]),
        tuple(EffectItem(*item) for item in stored["items"]),
        EffectOutcome(stored["outcome"]),
        purpose,
    )
