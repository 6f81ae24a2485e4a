"""Check what a proposer filled in against what the playbook asks for."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC
from decimal import Decimal
from math import isfinite
from typing import Any

from django.utils import timezone

from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.datetimes import moment_of
from apps.playbooks.definition.playbook import Definition, Input
from apps.playbooks.definition.vocabulary import InputKind
from apps.playbooks.file_format.fields import LONGEST_TEXT
from apps.playbooks.yaml_text.nodes import why_not_scalar
from apps.playbooks.yaml_text.problems import Invalid, Problem

MOST_LIST_ENTRIES = 500
TYPED = frozenset({InputKind.NUMBER, InputKind.TIME, InputKind.YES_NO})
NUMBER = re.compile(r"-?[0-9]{1,15}(\.[0-9]{1,9})?")
DECIMAL_COMMA = re.compile(r"-?[0-9]+,[0-9]{1,2}")  # with three digits it may be a thousand
PAGE_OF_REQUEST = r"https?://\S+/(?:pulls?|merge_requests|issues)/"
REQUEST = re.compile(rf"(?:[#!]|{PAGE_OF_REQUEST})([0-9]{{1,12}})(?:[/?#]\S*)?")


def fill_inputs(definition: Definition, given: Mapping[str, Any]) -> dict[str, str | list[str]]:
    """Return a value for every input of the playbook: what was given, else its default, else nothing.

    What somebody has emptied stays empty. A time without a zone is one of the zone that is active: the person's own in
    the browser, UTC for programs.

    Raises Invalid for a name the playbook does not ask for, a missing required input and a value of the wrong
    kind; the problems' paths are `inputs.<name>`.
    """
    asked = {entry.name: entry for entry in definition.inputs}
    problems = [
        Problem("The playbook does not ask for this.", f"inputs.{str(name)[:60]}")
        for name in given
        if name not in asked
    ]
    filled: dict[str, str | list[str]] = {}
    for name, entry in asked.items():
        value, reason = _value(entry, given.get(name))
        filled[name] = value
        if reason:
            problems.append(Problem(reason, f"inputs.{name}"))
    if problems:
        raise Invalid(problems)
    return filled


def meant(definition: Definition, inputs: Mapping[str, Any]) -> dict[str, Any]:
    """Return what placeholders stand for: what is a number as one, so that an action can take it."""
    numbers = {entry.name for entry in definition.inputs if entry.kind is InputKind.NUMBER}
    return {name: _number(value) if name in numbers and value else value for name, value in inputs.items()}


def why_not_usual(entry: Input) -> str:
    """Return why what stands in an input at first cannot be used as it is, or an empty text."""
    return "" if entry.default is None else _value(entry, None)[1]


def _number(text: str) -> int | float:
    return float(text) if "." in text else int(text)


def _value(entry: Input, given: Any) -> tuple[str | list[str], str]:
    """Return the value to use and why it cannot be used, or an empty text."""
    is_list = entry.kind is InputKind.LIST
    if given is None or (given == "" and entry.kind is InputKind.CHOICE):
        given = entry.default
    if given is None or given in ("", [], ()):
        return ([] if is_list else ""), (f"{entry.title} is needed." if entry.required else "")
    if is_list:
        return _list(given)
    given = _plain(entry.kind, given)
    if not isinstance(given, str):
        return "", "This must be a text."
    if entry.kind is InputKind.CHOICE and given not in entry.choices:
        return "", f"This must be one of: {', '.join(entry.choices)}."
    return _typed(entry.kind, given.strip()) if entry.kind in TYPED else (given, _why_not_text(given))


def _plain(kind: InputKind, given: Any) -> Any:
    """Return a number or a yes that a program gives as such as the text that a form gives."""
    if kind is InputKind.YES_NO and isinstance(given, bool):
        return "yes" if given else "no"
    if kind is InputKind.NUMBER and isinstance(given, int | float) and not isinstance(given, bool):
        return f"{Decimal(repr(given)):f}" if isfinite(given) else ""
    return given


def _typed(kind: InputKind, given: str) -> tuple[str, str]:
    """Return a number, a time in UTC, yes or no as the one text that stands for it, and why it is none."""
    if kind is InputKind.YES_NO:
        return given.lower(), "" if given.lower() in ("yes", "no") else "This must be yes or no."
    if kind is InputKind.NUMBER:
        if named := REQUEST.fullmatch(given):
            return named[1], ""
        if DECIMAL_COMMA.fullmatch(given):
            given = given.replace(",", ".")
        return given, "" if NUMBER.fullmatch(given) else "This must be a number, for example 12.5."
    try:
        moment = moment_of(given)
        moment = moment.replace(tzinfo=moment.tzinfo or timezone.get_current_timezone()).astimezone(UTC)
    except Unreadable as problem:
        return given, str(problem)
    except OverflowError:
        return given, "This must be a time like 2026-01-31T14:05:00Z."
    return moment.isoformat().replace("+00:00", "Z"), ""


def _list(given: Any) -> tuple[list[str], str]:
    if not isinstance(given, (list, tuple)) or not all(isinstance(item, str) for item in given):
        return [], "This must be a list of texts."
    if len(given) > MOST_LIST_ENTRIES:
        return [], f"This list has {len(given)} entries; {MOST_LIST_ENTRIES} are allowed."
    return list(given), next(filter(None, map(_why_not_text, given)), "")


def _why_not_text(text: str) -> str:
    if len(text) > LONGEST_TEXT:
        return f"This has {len(text)} characters; {LONGEST_TEXT} are allowed."
    reason = why_not_scalar(text)
    return f"This {reason}." if reason else ""
