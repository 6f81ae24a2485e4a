"""Finds plans that lack a data loss or a schema risk which became known after planning. They must not start."""

from __future__ import annotations

from dataclasses import replace

from apps.deployments.models import Deployment, RunPurpose
from apps.deployments.services import resolve_deployment_id
from apps.playbooks.definition import PlaybookKind, may_revert_code
from apps.playbooks.library import get_definition
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.applicable_steps import get_reverted_changes
from apps.rollbacks.planning.effects import switches_release
from apps.rollbacks.planning.plan_types import PlanDocument, get_playbook_name, load_plan
from apps.rollbacks.planning.schema_compatibility import Compatibility, assess_target


def describe_new_risk(run: Rollback) -> str:
    """Return a clause about what the run's approvers were not shown, or "". It names no release or environment."""
    if run.purpose not in (RunPurpose.ROLL_BACK, RunPurpose.DEPLOY_FIX):  # the others reverse a run
        return ""
    plan = load_plan(run)
    target = _get_assessed_release(run, plan)
    if _has_new_loss(run, plan, target):
        return "a data loss was declared after planning"
    if target and _has_new_schema_risk(run, plan, target):
        return "the database schema became a risk to the target after planning"
    return ""


def _get_assessed_release(run: Rollback, plan: PlanDocument) -> Deployment | None:
    """Return the release whose losses and schema the plan lists, or None if that is only the live one."""
    if release_id := plan.get("assessed_release"):
        return Deployment.objects.filter(pk=resolve_deployment_id(release_id)).first()
    is_switch_omitted = plan.get("keeps_release") and switches_release(get_definition(run.revision), run.environment)
    return None if is_switch_omitted or run.target_id == run.previous_id else run.target


def _has_new_loss(run: Rollback, plan: PlanDocument, target: Deployment | None) -> bool:
    if set(get_reverted_changes(run.previous, target).losses).issubset(plan["losses"]):
        return False
    definition = get_definition(run.revision)
    omitted_names = {get_playbook_name(step) for step in plan.get("left_out", [])}
    steps = tuple(step for step in definition.steps if step.name not in omitted_names)
    return may_revert_code(replace(definition, kind=PlaybookKind(plan["kind"]), steps=steps))


def _has_new_schema_risk(run: Rollback, plan: PlanDocument, target: Deployment) -> bool:
    if not (run.purpose.is_backward or "schema" in plan):
        return False
    verdict = assess_target(target, run.previous).with_steps(plan["steps"])
    planned = plan.get("schema")
    known_ids = {row["id"] for row in planned["migrations"] if row["fit"] != Compatibility.SAFE} if planned else set()
    if any(migration.id not in known_ids for migration in verdict.unreversed_migrations):
        return True
    return bool(verdict.breaking_changes) and "schema_risk" not in plan and "repair" not in (planned or {})
