"""The form field for a step's `only_if`: one row per condition, which reads as a sentence."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from django import forms

from apps.playbooks.definition import conditions
from apps.playbooks.definition.conditions import Condition, parse_condition
from apps.playbooks.definition.playbook import SEVERITIES, Input
from apps.playbooks.definition.vocabulary import InputKind

SPARE_ROWS = 5  # the stylesheet reveals one at a time
VALUE_SUFFIX = " is "  # ends the value of an option that the row's text box completes


@dataclass(frozen=True)
class ConditionRow:
    """A select, followed by checkboxes or a text box. `options` maps playbook syntax to labels."""

    options: Mapping[str, str]
    selected: str = ""
    text: str = ""
    subject: str = ""
    checkboxes: Sequence[tuple[str, bool]] = ()
    original: str = ""  # the condition as written, which is kept unless the checkboxes or the select change


class ConditionsWidget(forms.SelectMultiple):
    """Shows the current conditions in order, then empty rows for the severity, each choice input and other facts."""

    template_name = "playbooks/_conditions.html"
    input_type = "group"

    def __init__(self, inputs: Sequence[Input]) -> None:
        super().__init__()
        self.inputs = {spec.name: spec for spec in inputs}
        self.titles = {"incident.severity": "Severity"} | {f"inputs.{spec.name}": spec.title for spec in inputs}
        self.choices_by_fact: dict[str, Sequence[str]] = {"incident.severity": SEVERITIES}
        self.choices_by_fact |= {f"inputs.{spec.name}": spec.choices for spec in inputs if spec.choices}
        self.labels = dict(self._iter_options())

    def get_context(self, name: str, value: Any, attrs: dict[str, Any] | None) -> dict[str, Any]:
        rows = [self._build_row(text) for text in self.format_value(value) or ()]
        shown_facts = {row.selected.removeprefix("not ") for row in rows if row.checkboxes}
        rows += [self._build_checkbox_row(Condition(fact)) for fact in self.choices_by_fact if fact not in shown_facts]
        return {"name": name, "rows": rows + [ConditionRow(self.labels)] * SPARE_ROWS}

    def value_from_datadict(self, data: Any, files: Any, name: str) -> list[str]:
        """Return the conditions in playbook syntax. Values posted under the field's own name are taken as they are."""
        if name in data:
            return list(super().value_from_datadict(data, files, name))
        texts: list[str] = []
        while (prefix := f"{name}-{len(texts)}") in data:
            text = data[prefix]
            if f"{prefix}-original" in data:
                text = self._read_checkbox_row(text, data.getlist(f"{prefix}-values"), data[f"{prefix}-original"])
            elif text.endswith(VALUE_SUFFIX):
                text += data.get(f"{prefix}-text", "").strip()
            texts.append(text)
        return [text for text in texts if text]

    def _read_checkbox_row(self, selected: str, values: list[str], original: str) -> str:
        if not values:
            return ""
        condition = Condition(selected.removeprefix("not "), negated=selected.startswith("not "), any_of=tuple(values))
        previous = parse_condition(original, self.inputs)
        if isinstance(previous, Condition) and (previous.negated, {*previous.values}) == (condition.negated, {*values}):
            return original
        is_single_value = len(values) == 1 and conditions.VALUE_RE.fullmatch(values[0])
        return f"{selected} is {values[0]}" if is_single_value else str(condition)

    def _iter_options(self) -> Iterator[tuple[str, str]]:
        for fact, negated_description in conditions.NEGATED_DESCRIPTIONS.items():
            standard_name = conditions.STANDARD_FACT_NAMES.get(fact, fact)
            yield standard_name, conditions.FACT_DESCRIPTIONS[fact]
            yield f"not {standard_name}", negated_description
        for spec in self.inputs.values():
            is_yes_no = spec.kind is InputKind.YES_NO
            yield f"inputs.{spec.name}", f"“{spec.title}” is {'yes' if is_yes_no else 'set'}"
            yield f"not inputs.{spec.name}", f"“{spec.title}” is not {'yes' if is_yes_no else 'set'}"
            if spec.kind in (InputKind.TEXT, InputKind.NUMBER):
                yield f"inputs.{spec.name}{VALUE_SUFFIX}", f"“{spec.title}” is …"
                yield f"not inputs.{spec.name}{VALUE_SUFFIX}", f"“{spec.title}” is not …"

    def _build_row(self, text: str) -> ConditionRow:
        condition = parse_condition(text, self.inputs)
        if isinstance(condition, str):  # invalid, or still without its value
            return ConditionRow(self.labels | {text: self.labels.get(text, text)}, text)
        if condition.values and condition.qualified_fact in self.choices_by_fact:
            return self._build_checkbox_row(condition, text)
        selected = text.removesuffix(condition.value)
        title = self.titles.get(condition.qualified_fact, "")
        template = replace(condition, value="…" if condition.value else "", input_title=title)
        label = self.labels.get(selected) or template.describe()
        # The author's spelling, such as a deprecated name, replaces the equivalent option.
        options = {option: other_label for option, other_label in self.labels.items() if other_label != label}
        return ConditionRow({selected: label} | options, selected, condition.value)

    def _build_checkbox_row(self, condition: Condition, original: str = "") -> ConditionRow:
        fact = condition.qualified_fact
        values = dict.fromkeys([*self.choices_by_fact[fact], *condition.values])
        return ConditionRow(
            options={fact: "is any of", f"not {fact}": "is none of"},
            selected=f"not {fact}" if condition.negated else fact,
            subject=self.titles[fact],
            checkboxes=[(value, value in condition.values) for value in values],
            original=original,
        )


class ConditionsField(forms.Field):
    """A list of conditions in playbook syntax. Untouched conditions keep their spelling and order."""

    def __init__(self, inputs: Sequence[Input]) -> None:
        super().__init__(widget=ConditionsWidget(inputs), label="Run this step only if", required=False)

    def validate(self, value: list[str]) -> None:
        """Reject a comparison without a value. The playbook parser validates everything else."""
        if any(text.endswith(VALUE_SUFFIX) for text in value):
            raise forms.ValidationError("Enter a value for the condition, or remove it.", code="incomplete")
