"""Validate a proposer's input values against the inputs that the playbook declares."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, tzinfo
from decimal import Decimal
from math import isfinite

from django.utils import timezone

from apps.core.exceptions import InvalidInputError
from apps.core.parsing import ParseError
from apps.core.parsing.datetimes import parse_timestamp
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.playbook import ActionStep, Definition, Input
from apps.playbooks.definition.vocabulary import InputKind
from apps.playbooks.file_format.fields import MAX_TEXT_LENGTH
from apps.playbooks.yaml_text.nodes import get_scalar_error
from apps.playbooks.yaml_text.problems import InvalidPlaybookError, Problem
from rollback_portal.sdk import timestamps

MAX_LIST_ENTRIES = 500
BLANK_DEFAULT_RE = re.compile(r"<[\w -]+>")  # stays visible in a command until the operator replaces it
NUMBER_RE = re.compile(r"-?[0-9]{1,15}(\.[0-9]{1,9})?")
DECIMAL_COMMA_RE = re.compile(r"-?[0-9]+,[0-9]{1,2}")  # three digits could mean thousands
PULL_REQUEST_URL_PATTERN = r"https?://\S+/(?:pulls?|merge_requests|issues)/"
PULL_REQUEST_REFERENCE_RE = re.compile(rf"(?:[#!]|{PULL_REQUEST_URL_PATTERN})([0-9]{{1,12}})(?:[/?#]\S*)?")


def resolve_inputs(definition: Definition, submitted: Mapping[str, object]) -> dict[str, str | list[str]]:
    """Return a value for every declared input: the submitted value, else the default, else empty.

    An explicitly cleared value stays empty, unless the default is a placeholder such as `<REVISION>`. A naive time is
    interpreted in the active time zone: the user's in the browser, UTC for API clients.

    Raises a validation error for an undeclared name, a missing required input or a value of the wrong type. Problem
    paths are `inputs.<name>`.
    """
    declared = {declaration.name: declaration for declaration in definition.inputs}
    problems = [
        Problem("This input is not defined in the playbook.", f"inputs.{str(name)[:60]}")
        for name in submitted
        if name not in declared
    ]
    resolved: dict[str, str | list[str]] = {}
    for name, declaration in declared.items():
        try:
            resolved[name] = resolve_value(declaration, submitted.get(name))
        except ParseError as error:
            problems.append(Problem(str(error), f"inputs.{name}"))
    if problems:
        raise InvalidPlaybookError(problems)
    return resolved


def validate_inputs(definition: Definition, raw_inputs: Mapping[str, object]) -> dict[str, str | list[str]]:
    """Return the inputs with the playbook's defaults applied. Raises `InvalidInputError` naming the field."""
    try:
        inputs = resolve_inputs(definition, raw_inputs)  # these select the steps, which may require more inputs
        return resolve_inputs(mark_required_inputs(definition, inputs), inputs)
    except InvalidPlaybookError as error:
        problem = error.problems[0]
        raise InvalidInputError(problem.message, field=problem.path) from error


def mark_required_inputs(definition: Definition, submitted: Mapping[str, object]) -> Definition:
    """Return the playbook with each input marked as required if a step that the submitted values select needs it."""
    facts = {f"inputs.{spec.name}": submitted.get(spec.name, spec.default) for spec in definition.inputs}
    placeholders = set()
    for step in definition.steps:
        # A step that depends on another fact, such as the release's migrations, may still be left out.
        is_selected = all(condition.qualified_fact in facts and condition.evaluate(facts) for condition in step.only_if)
        if is_selected and isinstance(step, ActionStep):
            placeholders |= {str(value) for name, value in step.parameters.items() if _rejects_blank(step, name)}
    inputs = (
        replace(spec, required=True) if f"{{inputs.{spec.name}}}" in placeholders else spec
        for spec in definition.inputs
    )
    return replace(definition, inputs=tuple(inputs))


def _rejects_blank(step: ActionStep, name: str) -> bool:
    """Return whether every provider that declares this parameter of the step's action rejects a blank value."""
    offers = get_installed_catalogue().get_actions(step.use)
    parameters = [parameter for offer in offers for parameter in offer.action.parameters if parameter.name == name]
    return bool(parameters) and all(parameter.kind != "list" and parameter.get_error("") for parameter in parameters)


def to_placeholder_values(definition: Definition, inputs: Mapping[str, object], zone: tzinfo) -> dict[str, object]:
    """Return the inputs by placeholder name, with numbers as numbers, and times as times in the readers' zone."""
    kinds = {declaration.name: declaration.kind for declaration in definition.inputs}
    values = {}
    for name, value in inputs.items():
        if value and kinds.get(name) is InputKind.NUMBER:
            value = _parse_number(str(value))
        elif value and kinds.get(name) is InputKind.TIME:
            time = timestamps.parse_timestamp(value)  # None if out of range, which a step's validation rejects
            value = time.astimezone(zone) if time else value
        values[f"inputs.{name}"] = value
    return values


def get_default_values(definition: Definition, zone: tzinfo) -> dict[str, object]:
    """Return the placeholder values that the playbook itself determines, including its inputs' valid defaults."""
    defaults = {
        declaration.name: resolve_value(declaration, None)
        for declaration in definition.inputs
        if declaration.default and not get_default_error(declaration)
    }
    return {
        "playbook.name": definition.name,
        "playbook.update_cadence_minutes": definition.update_cadence_minutes,
        **to_placeholder_values(definition, defaults, zone),
    }


def get_default_error(declaration: Input) -> str:
    """Return the reason why an input's default is invalid, or an empty string."""
    if declaration.default is not None:
        try:
            resolve_value(declaration, raw_value=None)  # with no submitted value, this validates the default
        except ParseError as error:
            return str(error)
    return ""


def _parse_number(text: str) -> int | float:
    return float(text) if "." in text else int(text)


def _should_use_default(declaration: Input, raw_value: object) -> bool:
    """Return True if no value was submitted, or a blank was submitted for an input that cannot be cleared."""
    if raw_value is None:
        return True
    is_blank = isinstance(raw_value, str) and not raw_value.strip()
    if not is_blank:
        return False
    # A placeholder default such as `<REVISION>` must stay visible in a command until the operator replaces it.
    has_placeholder_default = bool(BLANK_DEFAULT_RE.fullmatch(str(declaration.default)))
    return declaration.kind is InputKind.CHOICE or has_placeholder_default


def resolve_value(declaration: Input, raw_value: object) -> str | list[str]:
    """Return the submitted value, or else the default, validated for the input's kind. Raises `ParseError`."""
    kind = declaration.kind
    if _should_use_default(declaration, raw_value):
        raw_value = declaration.default
    if raw_value in (None, "", [], ()):
        if declaration.required:
            raise ParseError(f"{declaration.title} is required.")
        return [] if kind is InputKind.LIST else ""

    if kind is InputKind.LIST:
        return _validate_list(raw_value)
    return _validate_scalar(declaration, raw_value)


def _validate_scalar(declaration: Input, raw_value: object) -> str:
    """Return the value as a normalised string. Raises `ParseError` if it is invalid for the input's kind."""
    kind = declaration.kind
    text = _coerce_to_text(kind, raw_value)
    if not isinstance(text, str):
        raise ParseError("The value must be a string.")
    match kind:
        case InputKind.CHOICE if text not in declaration.choices:
            raise ParseError(f"The value must be one of: {', '.join(declaration.choices)}.")
        case InputKind.YES_NO:
            return _normalise_yes_no(text.strip())
        case InputKind.NUMBER:
            return _normalise_number(text.strip())
        case InputKind.TIME:
            return _normalise_time(text.strip())
    return _validate_text(text)


def _coerce_to_text(kind: InputKind, raw_value: object) -> object:
    """Convert a JSON number or boolean from an API client to the string that a form would submit."""
    if isinstance(raw_value, bool):
        if kind is InputKind.YES_NO:
            return "yes" if raw_value else "no"
    elif kind is InputKind.NUMBER and isinstance(raw_value, int | float):
        if not isfinite(raw_value):
            return ""  # makes NaN and infinity fail number validation
        return format(Decimal(repr(raw_value)), "f")  # never in exponent notation
    return raw_value


def _normalise_yes_no(text: str) -> str:
    if text.lower() not in ("yes", "no"):
        raise ParseError("Enter yes or no.")
    return text.lower()


def _normalise_number(text: str) -> str:
    """Return a valid numeric string: “12,5” becomes “12.5”, and a pasted “#123” or pull request URL becomes “123”."""
    if reference := PULL_REQUEST_REFERENCE_RE.fullmatch(text):
        return reference[1]
    if DECIMAL_COMMA_RE.fullmatch(text):
        text = text.replace(",", ".")
    if not NUMBER_RE.fullmatch(text):
        raise ParseError("Enter a number, for example 12.5.")
    return text


def _normalise_time(text: str) -> str:
    """Return the time as a UTC timestamp. A time without a zone is read in the active time zone."""
    try:
        timestamp = parse_timestamp(text)
        if timestamp.tzinfo is None:
            timestamp = timestamp.replace(tzinfo=timezone.get_current_timezone())
        timestamp = timestamp.astimezone(UTC)
    except OverflowError:
        raise ParseError("Enter a valid timestamp, for example 2026-01-31T14:05:00Z.") from None
    return timestamp.isoformat().replace("+00:00", "Z")


def _validate_list(raw_value: object) -> list[str]:
    if not isinstance(raw_value, (list, tuple)) or not all(isinstance(item, str) for item in raw_value):
        raise ParseError("The value must be a list of strings.")
    if len(raw_value) > MAX_LIST_ENTRIES:
        raise ParseError(f"The list has {len(raw_value)} entries; the maximum is {MAX_LIST_ENTRIES}.")
    return [_validate_text(item) for item in raw_value]


def _validate_text(text: str) -> str:
    if len(text) > MAX_TEXT_LENGTH:
        raise ParseError(f"The value has {len(text)} characters; the maximum is {MAX_TEXT_LENGTH}.")
    if reason := get_scalar_error(text):
        raise ParseError(f"The value {reason}.")
    return text
