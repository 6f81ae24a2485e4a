"""The button that carries out a recommendation, on every page that shows one."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple
from urllib.parse import urlencode

from django.urls import reverse

from apps.playbooks.definition import Operation
from apps.rollbacks.advice.remedies import Remedy
from apps.rollbacks.diagnosis import Advice, Diagnosis
from apps.rollbacks.planning import SuggestedAction, find_worse_run
from apps.rollbacks.planning.target_choice import has_newer_release
from rollback_portal.text import pluralise

FLAG_OPERATIONS = (Operation.TURN_OFF_FLAGS, Operation.CHANGE_FLAGS)


class Button(NamedTuple):
    label: str
    url: str


def find_button(
    diagnosis: Diagnosis, proposal_url: str, list_remedies: Callable[[], Sequence[Remedy]]
) -> Button | None:
    """Return None if the next step cannot be taken in the portal."""
    environment, recommendation = diagnosis.environment, diagnosis.recommendation
    if recommendation is None:
        return None
    if diagnosis.is_proposal_next and diagnosis.run_advice:  # even if a dependency comes first
        recommendation = diagnosis.run_advice
    if recommendation.is_about_run:
        return Button(recommendation.run_label, recommendation.run_url)
    if recommendation.advice is Advice.ROLL_BACK:
        assert diagnosis.choice.recommended is not None
        query = urlencode(diagnosis.choice.recommended.form_params)
        return Button("Roll back", f"{proposal_url}&{query}" if query else proposal_url)
    if recommendation.advice is Advice.RESTORE_CONFIGURATION:
        return Button("Restore configuration", proposal_url)
    if recommendation.advice is Advice.DEPLOY_FIX and has_newer_release(environment):
        return Button("Roll forward", reverse("rollbacks:roll_forward", args=[environment.pk]))
    if recommendation.advice is not Advice.FOLLOW_SUGGESTION:
        return None
    suggestion = diagnosis.changes.suggestion
    if suggestion.action is SuggestedAction.UNDO_ROLLBACK and (run := find_worse_run(environment)):
        return Button(f"Open {run.reference}", run.get_absolute_url())
    if suggestion.action is SuggestedAction.TURN_OFF_FLAGS:
        remedy = find_flag_remedy(list_remedies())
        label = f"Turn off the {pluralise(len(suggestion.flags), 'flag')}"
        return Button(label, remedy.url) if remedy else None
    return Button("View database schema", suggestion.url) if suggestion.url else None


def find_flag_remedy(remedies: Sequence[Remedy]) -> Remedy | None:
    return next((remedy for remedy in remedies if remedy.operation in FLAG_OPERATIONS), None)
