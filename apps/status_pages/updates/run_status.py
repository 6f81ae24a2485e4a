"""Describes an incident's runs to stakeholders by their effects, without naming a version, provider, flag or step."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from django.db.models import QuerySet

from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.playbooks.definition import Operation
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import get_effects, get_planned_effects
from apps.rollbacks.planning import Effect, EffectOutcome, load_plan
from apps.rollbacks.progress import list_active_toggles
from apps.rollbacks.states import ACTIVE_STATES, RollbackState
from apps.status_pages import status_labels
from apps.status_pages.status_labels import OPERATIONS, OTHER_OPERATION, PHASES, OperationText


def with_plans(runs: QuerySet[Rollback]) -> QuerySet[Rollback]:
    """Load what `get_planned_effects` reads."""
    return runs.select_related("plan", "organisation")


def get_noun(runs: Iterable[Rollback]) -> str:
    """Return what stakeholders call a run, or the runs of a coordinated rollback."""
    nouns = {_get_text(run, get_planned_effects(run).primary).noun for run in runs}
    return nouns.pop() if len(nouns) == 1 else OTHER_OPERATION.noun


def describe_phase(incident: Incident, runs: Sequence[Rollback] | None = None) -> str:
    """Describe the incident's phase by what its active runs do, or by what its latest run is verified to have done.

    `runs` defaults to those in the primary environment, which every reader of the incident can see.
    """
    phase = IncidentState(incident.state)
    if runs is None:
        is_recovering = phase in (IncidentState.ROLLING_BACK, IncidentState.MONITORING)
        runs = list(with_plans(incident.rollbacks.filter(environment=incident.environment_id))) if is_recovering else []
    texts = [
        _get_text(run, effect) for run in runs if run.state in ACTIVE_STATES for effect in get_planned_effects(run).main
    ]
    if texts and phase != IncidentState.RESOLVED:  # a hotfix runs in any phase
        return _join(text.ongoing for text in texts) or PHASES[IncidentState.ROLLING_BACK]
    if phase != IncidentState.MONITORING:
        return PHASES[phase]
    succeeded = [run for run in runs if run.state == RollbackState.SUCCEEDED]
    latest_run = max(succeeded, key=lambda run: run.finished_at or run.proposed_at, default=None)
    if latest_run is None:
        return PHASES[phase]
    effects = get_effects(latest_run).main
    results = [_get_text(latest_run, effect).done for effect in effects if effect.outcome == EffectOutcome.DONE]
    return _join([*results, PHASES[phase]])


def describe_maintenance_mode(runs: Iterable[Rollback]) -> str:
    """Return a sentence if an active run has turned on maintenance mode and not yet turned it off, or else ""."""
    confirmations = []
    for run in runs:
        effects = get_planned_effects(run) if run.state in ACTIVE_STATES else ()
        for effect in effects:
            if effect.operation == Operation.MAINTENANCE:
                toggles = list_active_toggles(run, load_plan(run), list(run.steps.prefetch_related("attempts")))
                confirmations += [toggle.confirmed for toggle in toggles if toggle.position in effect.positions]
    if any(confirmations):
        return status_labels.MAINTENANCE_MODE_ON
    return status_labels.MAINTENANCE_MODE_UNCONFIRMED if confirmations else ""


def _get_text(run: Rollback, effect: Effect | None) -> OperationText:
    if run.purpose.restores_known_fault:  # so it must not be announced as a fix
        return OTHER_OPERATION
    return OPERATIONS.get(effect.operation, OTHER_OPERATION) if effect else OTHER_OPERATION


def _join(sentences: Iterable[str]) -> str:
    return " ".join(dict.fromkeys(filter(None, sentences)))
