"""The form for one step, built from the step's type and its provider's declared parameters."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from django import forms
from django.http import QueryDict

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.labels import ON_FAILURE_LABELS
from apps.playbooks.definition.playbook import ActionStep, CheckStep, HumanStep, Step
from apps.playbooks.definition.vocabulary import OnFailure
from apps.playbooks.editor.field_specs import FieldSpec, get_step_specs, preserve_notation
from apps.playbooks.editor.form_fields import AvailableChoices, ListField
from apps.playbooks.editor.forms import VersionedForm
from apps.playbooks.editor.section_form import DynamicForm
from apps.playbooks.file_format.fields import MAX_NAME_LENGTH
from apps.playbooks.file_format.parse_steps import MAX_STEP_SECONDS
from apps.providers.views.forms import build_parameter_field
from rollback_portal.sdk.aliases import match_name
from rollback_portal.sdk.contract import Parameter

PARAMETER_PREFIX = "with-"
# Advanced fields, which few steps need.
ADVANCED_FIELDS = ("approvals", "only_if", "if_it_fails", "turns_on", "turns_off", "usual_seconds", "losses")
MANUAL_STEP_FIELDS = ("risk", "changes", "expect")
MAX_SINGLE_LINE_LENGTH = 60


class StepForm(DynamicForm, VersionedForm):
    """Edits one step of a draft. `original_name` finds the step again if another user has moved it."""

    original_name = forms.CharField(required=False, max_length=MAX_NAME_LENGTH, widget=forms.HiddenInput)

    def __init__(
        self,
        step: Step,
        step_document: Mapping[str, object],
        catalogue: Catalogue,
        available: AvailableChoices,
        data: QueryDict | None = None,
    ) -> None:
        """Build the fields for `step`. `step_document` is the step as written in the YAML."""
        super().__init__(data, available)
        self.step = step
        self.step_document = step_document
        self.fields["name"] = _build_line_field("Step name", step.name, MAX_NAME_LENGTH)
        for name, field in _iter_type_fields(step, catalogue):
            self.fields[name] = field
        if step.replaces:  # the step was converted from a manual one
            self.fields["replaces"] = _build_text_field("Original instructions", step.replaces, required=False)
        self.fields["gives_up_seconds"] = _build_seconds_field("Timeout (seconds)", step.gives_up_seconds)
        self.fields["on_failure"] = forms.ChoiceField(
            label="On failure",
            choices=[(str(choice), ON_FAILURE_LABELS[choice]) for choice in OnFailure],
            initial=str(step.on_failure),
        )
        self.basic_fields = [self[name] for name in self.fields]

        advanced_names = list(ADVANCED_FIELDS)
        if isinstance(step, HumanStep):
            advanced_names += MANUAL_STEP_FIELDS
        self.add_fields([get_step_specs()[name] for name in advanced_names], step_document)

    def get_default_rule_label(self, spec: FieldSpec) -> str:
        return "No additional approval"

    @property
    def shows_advanced_fields(self) -> bool:
        """Return True if an advanced field has a value, or a row is being added or removed."""
        return self.is_row_change or any(node.is_filled for node in self.layout)

    @property
    def yaml_only_parameters(self) -> list[str]:
        """Return the names of parameters with nested values, which can only be edited in the YAML."""
        parameters = _get_parameters(self.step)
        return [name for name, value in parameters.items() if not _is_form_editable(value)]

    def get_changes(self) -> dict[str, object]:
        """Return the updates that `update_step` merges into the step's YAML. None removes a field."""
        cleaned_data = self.cleaned_data
        changes: dict[str, object] = {"name": cleaned_data["name"]}
        if cleaned_data["on_failure"] != self.step.on_failure:  # avoids writing out an unchanged default
            changes["on_failure"] = cleaned_data["on_failure"]
        changes["gives_up_seconds"] = cleaned_data["gives_up_seconds"]
        if "replaces" in self.changed_data:  # the "Original instructions" field of a step that used to be manual
            changes["replaces"] = cleaned_data["replaces"] or None
        changes |= self._get_type_changes()

        advanced_values = self.to_playbook_fields()  # the form's remaining fields, keyed by their YAML name
        for name, value in advanced_values.items():
            old_value = self.step_document.get(name)
            new_value = preserve_notation(get_step_specs()[name], old_value, value)  # keeps the author's YAML shorthand
            changes[name] = _as_replacement(new_value, old_value)  # overwrites a mapping instead of merging into it
        return changes

    def _get_type_changes(self) -> dict[str, object]:
        """Return the updates that are specific to an action, a check or a manual step. None removes a field."""
        cleaned_data = self.cleaned_data
        parameters = {
            name.removeprefix(PARAMETER_PREFIX): _empty_to_none(cleaned_data[name])
            for name in cleaned_data
            if name.startswith(PARAMETER_PREFIX)
        }
        if isinstance(self.step, ActionStep):
            return {"with": parameters}
        if isinstance(self.step, CheckStep):
            check_fields = ("path", "url", "status", "contains", "within_seconds")
            check = {name: cleaned_data[name] or None for name in check_fields if name in cleaned_data}
            if parameters:
                check["with"] = parameters
            return {"check": check}
        if isinstance(self.step, HumanStep):
            return {
                "human": cleaned_data["human"],  # the instructions
                "evidence": cleaned_data["evidence"] or None,
                "restores": cleaned_data["restores"] or None,
            }
        return {}


def _as_replacement(value: object, old: object) -> object:
    """Return an update that makes `update_step` replace the old value instead of merging into it."""
    if isinstance(value, dict) and isinstance(old, dict):
        removals = dict.fromkeys(old, None)  # None removes each old key that `value` does not set again
        return removals | value
    return value or None  # an empty value removes the field


def _iter_type_fields(step: Step, catalogue: Catalogue) -> Iterator[tuple[str, forms.Field]]:
    """Yield `(name, form field)` for the fields that are specific to the step's type.

    If several providers implement the step's action or check, the first one's parameters are used.
    """
    if isinstance(step, ActionStep):
        provider_actions = catalogue.get_actions(step.use)
        parameters = provider_actions[0].action.parameters if provider_actions else ()
        yield from _iter_parameter_fields(parameters, step.parameters)
    elif isinstance(step, CheckStep) and step.check.use:  # a provider check
        checks = catalogue.get_checks(step.check.use)
        check_parameters = checks[0].check.list_parameters() if checks else ()
        yield from _iter_parameter_fields(check_parameters, step.check.parameters)
        yield "within_seconds", _build_seconds_field("Must pass within (seconds)", step.check.within_seconds)
    elif isinstance(step, CheckStep):  # an HTTP check
        yield from _build_http_check_fields(step).items()
    elif isinstance(step, HumanStep):
        yield "human", _build_text_field("Instructions", step.instructions)
        yield "evidence", forms.BooleanField(label="Requires evidence", required=False, initial=step.evidence)
        yield "restores", forms.BooleanField(label="Restores a database", required=False, initial=step.restores)


def _build_http_check_fields(step: CheckStep) -> dict[str, forms.Field]:
    check = step.check
    fields: dict[str, forms.Field] = {}
    fields["path"] = _build_line_field(
        "Path (relative to the public URL)", check.path, max_length=2000, required=not check.url
    )
    if check.url:
        fields["url"] = _build_line_field("Full URL", check.url, max_length=2000, required=False)
    fields["status"] = forms.IntegerField(
        label="Expected status code", required=False, min_value=100, max_value=599, initial=check.status
    )
    fields["contains"] = _build_line_field("Expected response text", check.contains, max_length=10_000, required=False)
    fields["within_seconds"] = _build_seconds_field("Must pass within (seconds)", check.within_seconds)
    return fields


def _get_parameters(step: Step) -> Mapping[str, object]:
    if isinstance(step, ActionStep):
        return step.parameters
    return step.check.parameters if isinstance(step, CheckStep) else {}


def _iter_parameter_fields(
    accepted: Iterable[Parameter], values: Mapping[str, object]
) -> Iterator[tuple[str, forms.Field]]:
    """Yield `(name, form field)` for the provider's parameters, then for any others that the step passes."""
    # Some parameters have two accepted names. Key each by the name that the step uses.
    parameters = {match_name(parameter.name, values): parameter for parameter in accepted}
    for name in values:
        if name not in parameters:
            parameters[name] = Parameter(name=name, title=name, required=False)
    for name, parameter in parameters.items():
        value = values.get(name)
        if _is_form_editable(value):
            yield PARAMETER_PREFIX + name, _build_parameter_field(parameter, value)


def _build_parameter_field(parameter: Parameter, value: Any) -> forms.Field:
    """Return the form field for a parameter's declared kind, or for its value's type if the value does not fit."""
    if parameter.kind in ("number", "yes_no", "choice"):
        fits_declared_kind = value is None or not parameter.get_error(value)
        if fits_declared_kind:
            return build_parameter_field(parameter, value)

    # For example, a number parameter that is set to the placeholder "{inputs.count}" needs a text field.
    if isinstance(value, bool):
        return build_parameter_field(replace(parameter, kind="yes_no"), value)
    if isinstance(value, (int, float)):
        return build_parameter_field(replace(parameter, kind="number"), value)
    field_kwargs = {
        "label": parameter.title,
        "required": parameter.required,
        "help_text": parameter.help,
        "initial": value,
    }
    if parameter.kind == "list" or isinstance(value, list):
        return ListField(**field_kwargs)
    if value and len(value) > MAX_SINGLE_LINE_LENGTH:
        return forms.CharField(**field_kwargs, widget=forms.Textarea(attrs={"rows": 3}))
    return forms.CharField(**field_kwargs)


def _is_form_editable(value: object) -> bool:
    if isinstance(value, list):
        return all(isinstance(element, str) for element in value)
    return value is None or isinstance(value, (str, bool, int, float))


def _empty_to_none(value: object) -> object:
    """Return None for an empty string or list. Zero and False are kept."""
    return None if value in ("", []) else value


def _build_line_field(label: str, value: str, max_length: int, *, required: bool = True) -> forms.Field:
    return forms.CharField(label=label, initial=value, max_length=max_length, required=required)


def _build_text_field(label: str, value: str, *, required: bool = True) -> forms.Field:
    return forms.CharField(label=label, initial=value, required=required, widget=forms.Textarea(attrs={"rows": 4}))


def _build_seconds_field(label: str, value: int | None) -> forms.Field:
    return forms.IntegerField(label=label, required=False, min_value=1, max_value=MAX_STEP_SECONDS, initial=value)
