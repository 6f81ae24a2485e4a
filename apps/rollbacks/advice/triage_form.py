"""The triage questions that the decision matrix depends on, prefilled from the incident."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any

from django import forms

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE
from apps.playbooks.definition import Symptom
from apps.playbooks.library import get_decision_matrix
from apps.playbooks.matrix import (
    SYMPTOM_LABELS,
    Assessment,
    MatrixRow,
    Symptoms,
    assess,
    filter_by_service,
    format_percent_range,
    get_error_rate_boundaries,
    get_percent_boundaries,
)
from apps.web.pickers import get_picker
from rollback_portal.sdk.durations import format_duration

UNKNOWN = ""
DEFAULT_FIX_MINUTES = (15, 30, 60, 240)


class TriageForm(forms.Form):
    """Asks for the symptom, the share of affected users, the time to a fix and whether there is a workaround.

    The choices are the thresholds of the service's decision rules, so users need no more precision than affects
    the result. The error rate is asked only if a rule depends on it.
    """

    wrong = forms.ChoiceField(label="Symptom", required=False, widget=forms.RadioSelect)
    percent = forms.ChoiceField(label="Affected users", required=False, widget=forms.RadioSelect)
    error_rate = forms.ChoiceField(label="Error rate", required=False, widget=forms.RadioSelect)
    fix = forms.ChoiceField(label="Time to fix", required=False, widget=forms.RadioSelect)
    workaround = forms.ChoiceField(
        label="Workaround available",
        required=False,
        widget=forms.RadioSelect,
        choices=[(UNKNOWN, "No"), ("yes", "Yes")],
    )

    def __init__(self, params: Mapping[str, Any], *, matrix: Sequence[MatrixRow], defaults: Symptoms) -> None:
        """Build the triage questions, with answer ranges that follow the thresholds of the decision matrix's rules."""
        percent_thresholds = get_percent_boundaries(matrix)
        error_thresholds = get_error_rate_boundaries(matrix)
        rule_fix_minutes = [row.rule.time_to_fix_above_minutes for row in matrix if row.rule.time_to_fix_above_minutes]
        fix_thresholds = sorted({*DEFAULT_FIX_MINUTES, *rule_fix_minutes})

        self.defaults = defaults
        initial = {
            "wrong": defaults.wrong or UNKNOWN,
            "percent": _select_threshold(percent_thresholds, defaults.percent),
            "error_rate": _select_threshold(error_thresholds, defaults.error_percent),
            "fix": _select_threshold(fix_thresholds, defaults.fix_minutes),
            "workaround": "yes" if defaults.workaround else UNKNOWN,
        }
        is_submitted = "wrong" in params  # the symptom field ("What is wrong?") is part of every submission
        super().__init__(params if is_submitted else None, initial=initial, auto_id="advice_%s")
        self._set_choices(percent_thresholds, error_thresholds, fix_thresholds)

    def _set_choices(
        self, percent_thresholds: Sequence[float], error_thresholds: Sequence[float], fix_thresholds: Sequence[float]
    ) -> None:
        """Set each question's choices. Ranges are listed worst first, and the last choice leaves it unanswered."""
        symptom_choices = [(str(symptom), SYMPTOM_LABELS[symptom]) for symptom in Symptom]
        percent_choices = reversed(_build_range_choices(percent_thresholds))
        error_rate_choices = reversed(_build_range_choices(error_thresholds))
        fix_choices = [(str(minutes), f"Within {format_duration(minutes * 60)}") for minutes in fix_thresholds]
        choices_by_field: dict[str, list[tuple[str, str]]] = {
            "wrong": [*symptom_choices, (UNKNOWN, "Other")],
            "percent": [*percent_choices, (UNKNOWN, "Unknown")],
            "error_rate": [*error_rate_choices, (UNKNOWN, "As measured")],
            "fix": [*fix_choices, (UNKNOWN, "No ETA")],
        }
        for name, choices in choices_by_field.items():
            self.fields[name].choices = choices  # type: ignore[attr-defined]
        if not error_thresholds:  # no rule depends on the error rate
            del self.fields["error_rate"]

    @property
    def answers(self) -> Symptoms:
        """The submitted answers, or the defaults if the form is unbound. An invalid choice counts as unanswered."""
        if not self.is_bound:
            return self.defaults
        self.is_valid()  # fills `cleaned_data` with the valid answers
        cleaned = self.cleaned_data
        symptom = Symptom(cleaned["wrong"]) if cleaned.get("wrong") else None  # the answer to "What is wrong?"
        return Symptoms(
            wrong=symptom,
            percent=float(cleaned["percent"]) if cleaned.get("percent") else None,
            fix_minutes=int(cleaned["fix"]) if cleaned.get("fix") else None,
            workaround=cleaned.get("workaround") == "yes",
            error_percent=float(cleaned["error_rate"]) if cleaned.get("error_rate") else None,
        )

    @property
    def declaration_fields(self) -> list[forms.BoundField]:
        """The fields that can be answered while an incident is being declared."""
        return [self["wrong"], self["percent"]]

    @property
    def selected_values(self) -> list[tuple[str, str]]:
        """Each answer as (name, value), for passing on to another request."""
        return [(bound_field.name, str(bound_field.value() or UNKNOWN)) for bound_field in self]


def get_declaration_context(person: Person, params: Mapping[str, Any]) -> dict[str, object]:
    """Return the triage form and the suggested severity for the page on which an incident is declared.

    The severity comes from the decision matrix. A rule for specific services applies only after the user has selected
    an environment of one of those services.
    """
    matrix = get_decision_matrix(person.organisation_id)
    if any(row.services for row in matrix):
        picker = get_picker("environments", person, DECLARE)
        environment = picker.resolve_instance(params.get("environment") or "")
        service_slugs = environment.service.known_slugs if environment else frozenset()
        matrix = filter_by_service(matrix, service_slugs)
    form = TriageForm(params, matrix=matrix, defaults=Symptoms())
    assessment = assess(matrix, form.answers) if form.is_bound else Assessment()
    return {"form": form, "assessment": assessment}


def _select_threshold(thresholds: Sequence[float], amount: float | None) -> str:
    """Return the choice value of the lowest threshold that is at least `amount`."""
    if amount is None:
        return UNKNOWN
    for threshold in thresholds:
        if amount <= threshold:
            return f"{threshold:g}"
    return UNKNOWN


def _build_range_choices(thresholds: Sequence[float]) -> list[tuple[str, str]]:
    """Return a choice for each range between two thresholds. Its value is the upper bound."""
    choices = []
    for low, high in pairwise((0.0, *thresholds)):
        lower_bound = low or None  # a range that starts at zero is described without a lower bound
        label = format_percent_range(lower_bound, high).capitalize()
        choices.append((f"{high:g}", label or "Any"))
    return choices
