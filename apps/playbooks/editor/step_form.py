"""The form for one step, built from the step's type and its provider's declared parameters."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from django import forms
from django.http import QueryDict

from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.playbook import ActionStep, CheckStep, GateStep, HumanStep
from apps.playbooks.editor import step_order
from apps.playbooks.editor.field_specs import EMPTY_VALUES, FieldSpec, get_step_specs, preserve_notation
from apps.playbooks.editor.form_fields import ListField
from apps.playbooks.editor.new_steps import get_example_parameters, list_connections
from apps.playbooks.editor.removals import Removal
from apps.playbooks.editor.section_form import APPROVAL_MODES, DynamicForm, LayoutNode
from apps.playbooks.editor.step_actions import get_step, get_step_url, rename_references
from apps.playbooks.models import Playbook
from apps.providers.views import build_parameter_field
from rollback_portal.sdk.aliases import match_name
from rollback_portal.sdk.contract import Parameter

PARAMETER_PREFIX = "with-"
ADVANCED_FIELDS = ("gives_up_seconds", "usual_seconds", "if_it_fails", "turns_on", "turns_off", "losses")
HTTP_CHECK_FIELDS = ("path", "url", "status", "contains")
MAX_SINGLE_LINE_LENGTH = 60


class StepForm(DynamicForm):
    """Edits the step at `position` in the base. `layout` has its main fields, and `advanced_layout` the others."""

    shown_fields = ("steps",)

    def __init__(self, playbook: Playbook, position: int, data: QueryDict | None) -> None:
        super().__init__(playbook, data)
        self.position = position
        self.document = get_step(self.base_content, position)
        self.step = self.definition.steps[position - 1]
        self.step_layout = self._add_step_fields("name")
        self.fields["name"].required = True
        self.check_layout: list[LayoutNode] = []
        self.parameter_layout: list[LayoutNode] = []
        main_names, advanced_names = ["only_if", "on_failure"], [*ADVANCED_FIELDS, "approvals"]
        if isinstance(self.step, ActionStep):
            self._add_parameters(self.step.use, self.document.get("with") or {})
        elif isinstance(self.step, CheckStep):
            self._add_check_fields(self.document["check"])
        elif isinstance(self.step, HumanStep):
            main_names = ["human", "evidence", *main_names]
            advanced_names += ["risk", "restores", "changes", "expect"]
        else:
            main_names.insert(0, advanced_names.pop())  # a gate consists of its approvals
        if isinstance(self.step, HumanStep) or (isinstance(self.step, ActionStep) and not self.step.is_message):
            advanced_names.append("reverses_migrations")
        if self.step.original_instructions or "replaces" in self.data:  # the step was converted from a manual one
            advanced_names.append("replaces")

        main_layout = self._add_step_fields(*main_names)
        self.fields["on_failure"].required = True
        self.advanced_layout = self._add_step_fields(*advanced_names)
        self.layout = [*self.step_layout, *self.parameter_layout, *self.check_layout, *main_layout]
        self.step_layout += main_layout + self.advanced_layout
        if self.document.get("human") == self.step.name:
            self.initial["human"] = ""

    def list_approval_modes(self, spec: FieldSpec) -> dict[str, str]:
        default = "Select who approves" if isinstance(self.step, GateStep) else "No additional approval"
        return {"": default, **APPROVAL_MODES}

    @property
    def shows_advanced_fields(self) -> bool:
        return self.is_row_change or any(node.is_filled or node.has_errors for node in self.advanced_layout)

    def apply(self) -> str:
        path = f"steps[{self.position - 1}]"
        if "human" in self.fields and not self.cleaned_data["human"].strip():
            self.cleaned_data["human"] = self.cleaned_data["name"]
        step = self._read_mapping(self.step_layout, self.document, path)
        if isinstance(self.step, CheckStep):
            step["check"] = self._read_mapping(self.check_layout, step["check"], f"{path}.check")
            self._set_parameters(step["check"], f"{path}.check.with")
        else:
            self._set_parameters(step, f"{path}.with")
        content = step_order.update(self.base_content, self.position, step)
        is_name_unique = sum(other.name == self.step.name for other in self.definition.steps) == 1
        return rename_references(content, {self.step.name: str(step["name"])}) if is_name_unique else content

    def build_removal(self, data: QueryDict) -> Removal | None:
        if not self.remove_row:
            return None
        with_row = StepForm(self.playbook, self.position, self._copy_input_with_row(data))
        return self._compare_with_row(with_row, position=self.position)

    def get_url(self, position: int | None = None) -> str:
        """Return the page of this step, or of the one at `position` in the form's own content, wherever it is now."""
        return get_step_url(self.playbook.slug, self.own_content, position or self.position, self.saved_content)

    def _get_rule_value(self, node: LayoutNode, path: str) -> dict[str, object] | None:
        """A step's rule must name approvers, so without them its other options are dropped too."""
        return super()._get_rule_value(node, path) if self.cleaned_data[f"{node.name}-who"] in ("all", "any") else None

    def _add_step_fields(self, *names: str) -> list[LayoutNode]:
        specs = dict(get_step_specs())
        is_message = isinstance(self.step, ActionStep) and self.step.is_message
        specs["on_failure"] = replace(specs["on_failure"], default="continue" if is_message else "halt")
        return self.add_fields([specs[name] for name in names], self.document)

    def _add_check_fields(self, check: Mapping[str, Any]) -> None:
        names = ("within_seconds", "holds_minutes")
        if "use" in check:
            self._add_parameters(check["use"], check.get("with") or {})
        specs = get_step_specs()["check"].fields
        check_specs = [
            spec for spec in specs if spec.name in names or (spec.name in HTTP_CHECK_FIELDS and "use" not in check)
        ]
        self.check_layout = self.add_fields(check_specs, check)

    def _add_parameters(self, use: str, values: Mapping[str, object]) -> None:
        """Add a field for each declared parameter, then for any other that the step passes."""
        # Some parameters have two accepted names. Key each by the name that the step uses.
        parameters = {match_name(parameter.name, values): parameter for parameter in self._list_parameters(use)}
        posted_names = [name.removeprefix(PARAMETER_PREFIX) for name in self.data if name.startswith(PARAMETER_PREFIX)]
        for name in [*values, *posted_names]:
            parameters.setdefault(name, Parameter(name=name, title=name, required=False))
        examples = get_example_parameters(use)
        for name, parameter in parameters.items():
            field = _build_parameter_field(parameter, values.get(name))
            if example := examples.get(name):
                field.widget.attrs["placeholder"] = f"For example, {example}"
            field.required = False  # the linter reports a missing value, so that an incomplete step can be saved
            field.requirement_label = "required" if parameter.required else "optional"  # type: ignore[attr-defined]
            self.fields[PARAMETER_PREFIX + name] = field
            spec = FieldSpec(name, "line", parameter.title)
            self.parameter_layout.append(LayoutNode(spec, PARAMETER_PREFIX + name, self[PARAMETER_PREFIX + name]))

    def _list_parameters(self, use: str) -> list[Parameter]:
        """Return the parameters that the connected providers declare for `use`, or else those of the first provider."""
        catalogue = get_installed_catalogue()
        if isinstance(self.step, ActionStep):
            declared = {entry.provider: entry.action.parameters for entry in catalogue.get_actions(use)}
        else:
            declared = {entry.provider.slug: entry.check.list_parameters() for entry in catalogue.get_checks(use)}
        connections = list_connections(self.playbook.organisation_id)
        connected = [provider for provider in declared if (use.partition(".")[0], provider) in connections]
        return [parameter for provider in connected or list(declared)[:1] for parameter in declared[provider]]

    def _read_mapping(self, layout: list[LayoutNode], old: Mapping[str, object], path: str) -> dict[str, Any]:
        """Return `old` with the input of `layout`. Unchanged values keep their notation."""
        mapping = dict(old)
        for node, value in zip(layout, self.read_fields(layout, path).values(), strict=True):
            name = node.spec.name
            mapping[name] = preserve_notation(node.spec, old.get(name), value)
            if mapping[name] in EMPTY_VALUES or (mapping[name] is False and old.get(name) is not False):
                del mapping[name]
        return mapping

    def _set_parameters(self, owner: dict[str, Any], path: str) -> None:
        values = self.read_fields(self.parameter_layout, path)
        changes = {name: value for name, value in values.items() if _is_edited(self[PARAMETER_PREFIX + name])}
        if changes:
            parameters = (owner.get("with") or {}) | changes
            owner["with"] = {
                name: value for name, value in parameters.items() if changes.get(name, 0) not in EMPTY_VALUES
            }
            if not owner["with"]:
                del owner["with"]


def _build_parameter_field(parameter: Parameter, value: Any) -> forms.Field:
    """Return the form field for a parameter's declared kind, or for its value's type if the value does not fit."""
    is_flat_list = isinstance(value, list) and all(isinstance(entry, str) for entry in value)
    is_json = (parameter.kind == "json" and not isinstance(value, str)) or (
        isinstance(value, dict | list) and not is_flat_list
    )
    if is_json:
        text = None if value is None else json.dumps(value, ensure_ascii=False)
        return build_parameter_field(replace(parameter, kind="json"), text)
    if parameter.kind in ("number", "yes_no", "choice") and (value is None or not parameter.get_error(value)):
        return build_parameter_field(parameter, value)

    # For example, a number parameter that is set to the placeholder "{inputs.count}" needs a text field.
    if isinstance(value, bool):
        return build_parameter_field(replace(parameter, kind="yes_no"), value)
    if isinstance(value, (int, float)):
        return build_parameter_field(replace(parameter, kind="number"), value)
    field_kwargs = {"label": parameter.title, "help_text": parameter.help, "initial": value}
    if parameter.kind == "list" or isinstance(value, list):
        return ListField(**field_kwargs)
    if value and (len(value) > MAX_SINGLE_LINE_LENGTH or "\n" in value):
        return forms.CharField(**field_kwargs, widget=forms.Textarea(attrs={"rows": 3}))
    return forms.CharField(**field_kwargs)


def _is_edited(field: forms.BoundField) -> bool:
    """Compare the text that was shown with the text that was posted, so that an untouched value keeps its type."""
    initial = field.field.prepare_value(field.initial)
    return str("" if initial is None else initial).strip() != str(field.data or "").replace("\r\n", "\n").strip()
