"""The triage questions that determine the recommended recovery option, prefilled from the incident."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any

from django import forms

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE
from apps.accounts.pickers.registry import get_picker
from apps.playbooks.definition.vocabulary import Symptom
from apps.playbooks.library import get_decision_matrix
from apps.playbooks.matrix.matrix import (
    Assessment,
    MatrixRow,
    Symptoms,
    assess,
    filter_by_service,
    get_error_rate_boundaries,
    get_percent_boundaries,
)
from apps.playbooks.matrix.wording import SYMPTOM_LABELS, format_percent_range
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
        percent_thresholds, error_thresholds = get_percent_boundaries(matrix), get_error_rate_boundaries(matrix)
        fix_thresholds = sorted(
            {*DEFAULT_FIX_MINUTES, *(row.rule.fix_above_minutes for row in matrix if row.rule.fix_above_minutes)}
        )
        self.defaults = defaults
        initial = {
            "wrong": defaults.wrong or UNKNOWN,
            "percent": _select_threshold(percent_thresholds, defaults.percent),
            "error_rate": _select_threshold(error_thresholds, defaults.error_percent),
            "fix": _select_threshold(fix_thresholds, defaults.fix_minutes),
            "workaround": "yes" if defaults.workaround else UNKNOWN,
        }
        super().__init__(params if "wrong" in params else None, initial=initial, auto_id="advice_%s")
        choices_by_field: dict[str, list[tuple[str, str]]] = {
            "wrong": [*((str(symptom), SYMPTOM_LABELS[symptom]) for symptom in Symptom), (UNKNOWN, "Other")],
            "percent": [*reversed(_build_range_choices(percent_thresholds)), (UNKNOWN, "Unknown")],
            "error_rate": [*reversed(_build_range_choices(error_thresholds)), (UNKNOWN, "As measured")],
            "fix": [
                *((str(minutes), f"Within {format_duration(minutes * 60)}") for minutes in fix_thresholds),
                (UNKNOWN, "No ETA"),
            ],
        }
        for name, choices in choices_by_field.items():
            self.fields[name].choices = choices  # type: ignore[attr-defined]
        if not error_thresholds:
            del self.fields["error_rate"]

    @property
    def answers(self) -> Symptoms:
        """The submitted answers, or the defaults if the form is unbound. An invalid choice counts as unanswered."""
        if not self.is_bound:
            return self.defaults
        self.is_valid()
        cleaned = self.cleaned_data
        return Symptoms(
            wrong=Symptom(cleaned["wrong"]) if cleaned.get("wrong") else None,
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

    @property
    def summary(self) -> str:
        """The answers in one line, such as "Errors · more than 50% · no ETA for a fix · no workaround"."""
        selected = dict(self.selected_values)
        phrases = [
            SYMPTOM_LABELS[Symptom(selected["wrong"])] if selected["wrong"] in list(Symptom) else "Unspecified symptom",
            dict(self.fields["percent"].choices).get(selected["percent"] or None, "affected users unknown"),  # type: ignore[attr-defined]
            f"fix within {format_duration(int(selected['fix']) * 60)}"
            if selected["fix"].isdecimal()
            else "no ETA for a fix",
            "workaround available" if selected["workaround"] else "no workaround",
        ]
        return " · ".join([phrases[0], *(phrase[:1].lower() + phrase[1:] for phrase in phrases[1:])])


def get_declaration_context(person: Person, params: Mapping[str, Any]) -> dict[str, object]:
    """Return the context of `_suggested_severity.html` for a new incident: the form and the assessed severity.

    Rules that are limited to some services count once an environment of one of them is selected.
    """
    matrix = get_decision_matrix(person.organisation_id)
    if any(row.services for row in matrix):
        environment = get_picker("environments", person, DECLARE).resolve_instance(params.get("environment") or "")
        matrix = filter_by_service(matrix, environment.service.known_slugs if environment else frozenset())
    form = TriageForm(params, matrix=matrix, defaults=Symptoms())
    return {"form": form, "assessment": assess(matrix, form.answers) if form.is_bound else Assessment()}


def _select_threshold(thresholds: Sequence[float], amount: float | None) -> str:
    """Return the choice value of the lowest threshold that is at least `amount`."""
    return (
        UNKNOWN
        if amount is None
        else next((f"{threshold:g}" for threshold in thresholds if amount <= threshold), UNKNOWN)
    )


def _build_range_choices(thresholds: Sequence[float]) -> list[tuple[str, str]]:
    """Return a choice for each range between two thresholds. Its value is the upper bound."""
    return [
        (f"{high:g}", format_percent_range(low or None, high).capitalize() or "Any")
        for low, high in pairwise((0.0, *thresholds))
    ]
