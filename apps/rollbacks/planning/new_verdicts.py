"""Finds plans whose target got a verdict or was named as an incident's cause after planning. They must not start."""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from django.db.models import QuerySet

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Deployment, RunPurpose
from apps.releases.targets import TargetStatus, annotate_eligibility, get_eligibility
from apps.releases.verdicts import KNOWN_BAD, Verdict, get_release_verdicts
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.target_check import TARGET_FINDING_PREFIX
from apps.rollbacks.planning.undo import explain_obsolete_undo

REPROPOSAL_ADVICE = "Propose a new run if one is still needed."
CAUSE_FINDING_CODE = f"{TARGET_FINDING_PREFIX}{TargetStatus.INCIDENT_CAUSE}"
# A verdict takes precedence over every other status of a deployment, except that it is unconfirmed.
POSSIBLE_VERDICT_STATUSES = frozenset({TargetStatus.ROLLED_BACK, TargetStatus.KNOWN_BAD, TargetStatus.UNCONFIRMED})


def describe_new_verdicts(runs: Sequence[Rollback]) -> dict[UUID, str]:
    """Return a message, by run ID, for each run whose target release was found to be faulty after planning.

    The messages name no release or environment.
    """
    runs = [run for run in runs if run.target_id != run.previous_id]  # only runs that switch to another deployment
    targets = _fetch_targets([run.target_id for run in runs]) if runs else []
    statuses = {target.pk: get_eligibility(target).status for target in targets}
    verdicts_by_release = get_release_verdicts(
        run.target.release_id for run in runs if statuses[run.target_id] in POSSIBLE_VERDICT_STATUSES
    )
    descriptions = {
        run.pk: f"The target release of {run.reference} was named as the cause of an incident after planning."
        for run in runs
        if run.purpose is RunPurpose.ROLL_BACK  # an undo is expected to restore the cause
        and statuses[run.target_id] == TargetStatus.INCIDENT_CAUSE
        and _is_cause_new(run)
    }

    # A verdict (the release is known bad or was rolled back) replaces the message about an incident.
    for run in runs:
        verdicts = verdicts_by_release.get(run.target.release_id, []) if run.target.release_id else []
        verdict_kinds = {verdict.kind for verdict in verdicts if _applies(verdict, run)}
        if run.target.good is False:  # a mark on a configuration is not among its release's verdicts
            verdict_kinds.add(KNOWN_BAD)
        # A plan stores the requester's justification ("chosen_because") only if its target already had a verdict.
        if verdict_kinds and "chosen_because" not in load_plan(run):
            outcome = "marked as known bad" if KNOWN_BAD in verdict_kinds else "rolled back"
            descriptions[run.pk] = f"The target release of {run.reference} was {outcome} after planning."
        if run.undoes_id and explain_obsolete_undo(Rollback.objects.select_related("plan").get(pk=run.undoes_id)):
            descriptions[run.pk] = f"What {run.reference} would undo has ended or been replaced."
    return descriptions


@compiled_query
def _fetch_targets(target_ids: list[UUID]) -> QuerySet[Deployment]:
    targets = Deployment.objects.filter(match_ids("pk", target_ids))
    return annotate_eligibility(targets.only("verification_coverage", "is_single_page_pass"))


def describe_new_verdict(run: Rollback) -> str:
    """Like `describe_new_verdicts`, for one run. Return "" if its target has no new verdict."""
    return describe_new_verdicts([run]).get(run.pk, "")


def _is_cause_new(run: Rollback) -> bool:
    """Return True if the run's target was named as the cause of an incident only after the run was planned."""
    # If the release stays the same, the fault is in the configuration that the run replaces, not in the target.
    if run.target.has_same_release(run.previous):
        return False
    codes = {finding.get("code", "") for finding in run.plan.findings}
    has_recorded_target_status = any(f"{TARGET_FINDING_PREFIX}{status}" in codes for status in TargetStatus)
    if not has_recorded_target_status:  # the status at planning time is unknown, so no change can be shown
        return False
    return CAUSE_FINDING_CODE not in codes


def _applies(verdict: Verdict, run: Rollback) -> bool:
    """Return True if a "known bad" or "rolled back" mark on the run's target release must block the run."""
    if not verdict.applies_to(run.environment_id):
        return False
    if verdict.kind == KNOWN_BAD or run.group_id is None:
        return True
    # Runs in a group are approved together, so ignore a rollback that one of them performed. That is recognised as a
    # run that has called its provider, and whose target is the deployment that the release was rolled back to.
    started_group_runs = Rollback.objects.filter(group=run.group_id, first_call_at__isnull=False)
    is_caused_by_group = started_group_runs.filter(target=verdict.deployment.rolled_back_to_id).exists()
    return not is_caused_by_group
