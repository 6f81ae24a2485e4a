"""Validation messages that name fields in two ways: by YAML name for files and the API, and by label for the editor."""

from __future__ import annotations

import re
from typing import Self

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.field_names import to_stored_path
from apps.playbooks.definition.labels import get_choice_label, get_label

ROW_KEY_RE = re.compile(r"\[\d+\]|(?<=^inputs)\.[^.]+")  # a list index, or the name of an input


class LabelledText(str):
    """A string with YAML names, whose `labelled` attribute has the editor's labels instead.

    As with Django's `SafeString`, string operations return a plain string. Combine values with `format_message`.
    """

    __slots__ = ("labelled",)
    labelled: str

    def __new__(cls, text: str, labelled: str = "") -> Self:
        instance = super().__new__(cls, text)
        instance.labelled = labelled
        return instance


def with_labels(value: object) -> str:
    return value.labelled if isinstance(value, LabelledText) else str(value)


def format_message(template: str, *values: object) -> str:
    """Apply `str.format` to both forms of the values. The template must not contain user text."""
    return LabelledText(template.format(*values), template.format(*map(with_labels, values)))


def name_field(path: str) -> LabelledText:
    """Refer to the field at a path such as `approvals.due_minutes`."""
    label = get_label(ROW_KEY_RE.sub("", to_stored_path(path)))
    return LabelledText(path.rpartition(".")[2], f"“{label.title}”")


def quote_field(name: str, path: str = "") -> LabelledText:
    """Like `name_field`, with the YAML name in quotes. Pass the `path` if the label depends on it."""
    return LabelledText(f"“{name}”", name_field(path or name).labelled)


def name_choice(path: str, choice: str) -> LabelledText:
    """Refer to a field and its value, for a sentence that starts with "Set"."""
    field = name_field(path)
    return LabelledText(f"{field}: {choice}", f"{field.labelled} to “{get_choice_label(choice)}”")


def name_operation(use: str, catalogue: Catalogue) -> LabelledText:
    """Refer to an action or check, such as `hosting.rollback`. An unknown one has no label."""
    titles = [offer.action.title for offer in catalogue.get_actions(use)]
    titles += [offer.check.title for offer in catalogue.get_checks(use)]
    return LabelledText(use, f"“{titles[0]}”" if titles else use)


def name_role(slug: str, catalogue: Catalogue) -> LabelledText:
    return LabelledText(slug, (catalogue.context.role_names or {}).get(slug, slug))
