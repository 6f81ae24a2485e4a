"""Adds the portal's own changes to the list of what changed before an incident. Calls no provider."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from operator import attrgetter

from django.db.models import Q

from apps.incidents.causes import get_present_failure
from apps.incidents.models import Incident
from apps.playbooks.definition import EffectKind
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_effects
from apps.rollbacks.outcomes.flags import get_approved_runs, group_flags_left_off, has_flag_step, list_applied_flags
from apps.rollbacks.planning.changes import MAX_CHANGE_AGE, MAX_CHANGES_PER_SOURCE, Change, ChangeKind
from apps.rollbacks.planning.effect_types import Effect, EffectOutcome
from apps.rollbacks.planning.flag_states import FlagChange
from apps.rollbacks.planning.recent_changes import RecentChanges
from apps.rollbacks.planning.schema_changes import format_names

MAX_RUNS = 20
CHANGE_KINDS = {
    EffectKind.DATA: ChangeKind.DATA,
    EffectKind.RELEASE: ChangeKind.CODE,
    EffectKind.CONFIGURATION: ChangeKind.CONFIGURATION,
    EffectKind.BUILD: ChangeKind.CODE,
    EffectKind.FLAGS: ChangeKind.FLAGS,
    EffectKind.OTHER: ChangeKind.OTHER,
}


def add_run_changes(recent: RecentChanges, incident: Incident) -> RecentChanges:
    """Add what the runs for other failures recently changed, and the flags that any run has left off."""
    failure = get_present_failure(incident)
    since = failure.started_at - MAX_CHANGE_AGE
    is_recent = Q(finished_at=None) | Q(finished_at__gte=since)
    if failure.is_first:
        is_recent &= ~Q(incident=incident.pk)
    if incident.resolved_at:
        is_recent &= Q(approved_at__lte=incident.resolved_at)
    candidates = get_approved_runs(incident.environment_id).filter(is_recent | Q(has_flag_step()))
    runs = list(candidates.reverse()[:MAX_RUNS])[::-1]
    flags_left_off = group_flags_left_off(runs)

    changes, standing_changes = [], []
    for run in runs:
        for change in _iter_changes(run, flags_left_off.get(run.pk, [])):
            if incident.resolved_at and change.at > incident.resolved_at:
                continue
            is_for_earlier_failure = not failure.is_first and change.at < failure.started_at
            if (run.incident_id != incident.pk or is_for_earlier_failure) and change.at >= since:
                changes.append(change)
            elif change.restorable_run_id:
                standing_changes.append(change)
    changes += standing_changes[-MAX_CHANGES_PER_SOURCE:]
    restored_ids = {change.restored_deployment_id for change in changes} - {None}
    changes += [change for change in recent.changes if change.restored_deployment_id not in restored_ids]
    return replace(recent, changes=sorted(changes, key=attrgetter("at")))


def _iter_changes(run: Rollback, flags_left_off: Sequence[FlagChange]) -> Iterator[Change]:
    steps = list(run.steps.all())
    for effect in get_effects(run, steps):
        if not effect.may_have_happened or effect.outcome == EffectOutcome.UNDONE:
            continue
        own_steps = [step for step in steps if step.position in effect.positions]
        times = [step.applied_at or step.finished_at or step.started_at for step in own_steps]
        is_restorable = run.finished_at and any(flag.step["position"] in effect.positions for flag in flags_left_off)
        yield Change(
            CHANGE_KINDS[effect.kind],
            max(filter(None, times), default=run.finished_at or run.proposed_at),
            _describe_flags(run, effect) or f"{effect.result}.",
            run_url=run.get_absolute_url(),
            run_reference=run.reference,
            restorable_run_id=run.pk if is_restorable else None,
            restored_deployment_id=run.target_id if effect.kind == EffectKind.RELEASE and effect.is_complete else None,
        )


def _describe_flags(run: Rollback, effect: Effect) -> str:
    """Name only the flags that really changed, or return "" if those are not known."""
    if effect.kind != EffectKind.FLAGS or effect.outcome not in (EffectOutcome.DONE, EffectOutcome.PARTIAL):
        return ""
    flags = [flag for flag in list_applied_flags(run) if flag.step["position"] in effect.positions]
    sentences = []
    for is_on, verb in ((False, "Turned off"), (True, "Turned on")):
        if names := [flag.name for flag in flags if flag.is_on == is_on and not flag.is_redundant]:
            sentences.append(f"{verb} {format_names(names)}.")
    return " ".join(sentences)
