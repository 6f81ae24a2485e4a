"""The form field for each shape that is filled in at once."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from django import forms

from apps.accounts.parsing.form_fields import LengthField
from apps.playbooks.definition.conditions import FACTS, VALUED, Condition
from apps.playbooks.definition.playbook import SEVERITIES
from apps.playbooks.editor.form_shapes import Shape
from apps.playbooks.editor.labels import choice_word
from apps.providers.views.forms import LinesField, NumberField

Choices = list[tuple[str, str]]


CONDITIONS: Choices = [
    (str(one), one.in_words())
    for fact in FACTS
    for one in (
        [Condition(fact, severity) for severity in SEVERITIES]
        if fact in VALUED
        else [Condition(fact), Condition(fact, negated=True)]
    )
]


@dataclass(frozen=True)
class Offered:
    """What can be chosen here: roles of people, other playbooks, and what connections can be asked; (value, words)."""

    roles: Choices = field(default_factory=list)
    playbooks: Choices = field(default_factory=list)
    questions: Choices = field(default_factory=list)


class Kept(forms.CharField):
    """What has no field of its own and goes along unseen, as JSON."""

    widget = forms.HiddenInput

    def prepare_value(self, value: Any) -> Any:
        """Show the value as JSON."""
        return value if value is None or isinstance(value, str) else json.dumps(value, ensure_ascii=False)

    def clean(self, value: Any) -> Any:
        """Return the value again. Whoever changed it on the way gets an error."""
        text = super().clean(value)
        try:
            return json.loads(text) if text else None
        except (ValueError, RecursionError):
            raise forms.ValidationError("This cannot be read any more. Edit it in the text.") from None


def field_for(shape: Shape, value: Any, offered: Offered) -> forms.Field:
    """Return the field of a shape, filled with what the playbook says."""
    shared = {"label": shape.title, "help_text": shape.hint, "required": False, "initial": value}
    return MAKERS[shape.kind](shape, shared, offered)


def _line(shape: Shape, shared: dict[str, Any], offered: Offered) -> forms.Field:
    return forms.CharField(max_length=int(shape.most or 0) or None, **shared)


def _text(shape: Shape, shared: dict[str, Any], offered: Offered) -> forms.Field:
    if isinstance(shared["initial"], list):  # what is filled in already, where several texts are asked for
        shared["initial"] = "\n".join(map(str, shared["initial"]))
    return forms.CharField(widget=forms.Textarea(attrs={"rows": 2}), strip=False, **shared)


def _whole(shape: Shape, shared: dict[str, Any], offered: Offered) -> forms.Field:
    limits = {"min_value": shape.least, "max_value": shape.most}
    shared |= {name: int(one) for name, one in limits.items() if one is not None}
    unit = shape.name.rpartition("_")[2]
    return LengthField(unit=unit, **shared) if unit in ("minutes", "seconds") else forms.IntegerField(**shared)


def _lines(shape: Shape, shared: dict[str, Any], offered: Offered) -> forms.Field:
    shared["initial"] = [" ".join(str(line).split()) for line in shared["initial"] or ()]
    return LinesField(widget=forms.Textarea(attrs={"rows": 3}), **shared)


def _choice(shape: Shape, shared: dict[str, Any], offered: Offered) -> forms.Field:
    words = [(word, choice_word(word)) for word in shape.words]
    shared["initial"] = shared["initial"] or shape.usual
    return forms.ChoiceField(choices=words if shape.usual else [("", "Not said"), *words], **shared)


def _choices(shape: Shape, shared: dict[str, Any], offered: Offered) -> forms.Field:
    words = [(word, choice_word(word)) for word in shape.words]
    return forms.MultipleChoiceField(choices=words, widget=forms.CheckboxSelectMultiple, **shared)


def _roles(shape: Shape, shared: dict[str, Any], offered: Offered) -> forms.Field:
    choices = with_said(offered.roles, shared["initial"] or ())
    return forms.MultipleChoiceField(choices=choices, widget=forms.CheckboxSelectMultiple, **shared)


def _one_of(choices: Callable[[Offered], Choices]) -> Callable[..., forms.Field]:
    def made(shape: Shape, shared: dict[str, Any], offered: Offered) -> forms.Field:
        said = [shared["initial"]] if shared["initial"] else []
        return forms.ChoiceField(choices=[("", "None"), *with_said(choices(offered), said)], **shared)

    return made


def _conditions(shape: Shape, shared: dict[str, Any], offered: Offered) -> forms.Field:
    said = shared["initial"] or []
    shared["initial"] = [said] if isinstance(said, str) else said
    choices = with_said(CONDITIONS, shared["initial"])
    return forms.MultipleChoiceField(choices=choices, widget=forms.CheckboxSelectMultiple, **shared)


def with_said(choices: Choices, said: Any) -> Choices:
    """Return the choices, and behind them what the playbook says although it cannot be chosen here."""
    known = {value for value, _ in choices}
    return [*choices, *((str(one), f"{one} (not known here)") for one in said if str(one) not in known)]


MAKERS: Mapping[str, Callable[..., forms.Field]] = {
    "line": _line,
    "text": _text,
    "whole": _whole,
    "number": lambda shape, shared, offered: NumberField(min_value=shape.least, max_value=shape.most, **shared),
    "yes_no": lambda shape, shared, offered: forms.BooleanField(**shared),
    "lines": _lines,
    "choice": _choice,
    "choices": _choices,
    "roles": _roles,
    "conditions": _conditions,
    "role": _one_of(lambda offered: offered.roles),
    "playbook": _one_of(lambda offered: offered.playbooks),
    "question": _one_of(lambda offered: offered.questions),
    "free": lambda shape, shared, offered: Kept(**shared),
}


class ListField(forms.CharField):
    """Texts, one a line. A single placeholder stays a single text: it becomes a list when it is filled."""

    widget = forms.Textarea

    def prepare_value(self, value: Any) -> Any:
        """Show a list as lines."""
        return "\n".join(value) if isinstance(value, (list, tuple)) else value

    def clean(self, value: Any) -> Any:
        """Return a text for one placeholder, else the lines as a list."""
        lines = [line.strip() for line in super().clean(value).splitlines() if line.strip()]
        alone = len(lines) == 1 and lines[0].startswith("{") and lines[0].endswith("}")
        return lines[0] if alone else lines
