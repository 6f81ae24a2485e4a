"""Validates rule input: every reference must exist and every number must be in range."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import pairwise
from typing import Any
from uuid import UUID

from apps.approvals.rules.procedures import list_procedures
from apps.approvals.rules.scopes import list_environments, resolve_scope
from apps.approvals.rules.slots import ApprovalRequirement, EscalationTerms
from apps.approvals.rules.vocabulary import ENVIRONMENT_KINDS, IMPACTS, REQUEST_KINDS, SEVERITIES, is_additive
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.whitespace import is_printable

MAX_MINUTES = 7 * 24 * 60
MAX_VOTES = 20
MAX_LIST_LENGTH = 50
MAX_QUOTED_LENGTH = 60  # of a value in an error message
DEFAULT_ACKNOWLEDGEMENT_MINUTES = 60


def clean_rule(organisation_id: UUID, rule_input: Mapping[str, Any], roles: Iterable[str]) -> dict[str, object]:
    """Validate the input and return the fields of a Rule. `roles` are the organisation's role slugs.

    `rule_input` has the fields of the API's `NewRule`. Missing keys are treated as empty. Raises InvalidInputError
    naming the field.
    """
    role_slugs = set(roles)
    procedures = _clean_string_list(rule_input.get("playbooks"), "playbooks")
    if procedures:
        known_slugs = {procedure.slug for procedure in list_procedures(organisation_id)}
        _require_known(procedures, known_slugs, "playbooks", "unknown_reference")
    fields: dict[str, Any] = {
        "name": _clean_text(rule_input.get("name"), "name", max_length=200),
        "reason": _clean_text(rule_input.get("reason"), "reason", max_length=300, allow_empty=True),
        "kinds": _clean_choices(rule_input.get("kinds"), "kinds", REQUEST_KINDS),
        "severities": _clean_choices(rule_input.get("severities"), "severities", SEVERITIES),
        "procedures": procedures,
        "environment_kinds": _clean_environment_kinds(organisation_id, rule_input.get("environment_kinds")),
        "impacts": _clean_choices(rule_input.get("impacts"), "impacts", IMPACTS),
        "required_approvers": _clean_requirement(rule_input, role_slugs),
        "due_minutes": _clean_minutes(rule_input.get("due_minutes"), "due_minutes"),
        "expires_minutes": _clean_minutes(rule_input.get("expires_minutes"), "expires_minutes"),
        "escalation_policy": _clean_escalation_policy(rule_input.get("escalation_policy") or [], role_slugs),
        "acknowledgement_roles": _clean_roles(rule_input.get("notify_afterwards"), "notify_afterwards", role_slugs),
        "acknowledgement_minutes": _clean_minutes(rule_input.get("acknowledgement_minutes"), "acknowledgement_minutes")
        or DEFAULT_ACKNOWLEDGEMENT_MINUTES,
        **resolve_scope(organisation_id, rule_input.get("service") or "", rule_input.get("environment") or ""),
    }
    _require_due_before_expiry(fields["due_minutes"], fields["expires_minutes"])

    # A privacy rule is additive: it adds its roles to other rules' approvers, so it can only use `all_of`.
    requirement = fields["required_approvers"]
    uses_only_all_of = requirement["all_of"] and not requirement["any_of"]
    if is_additive(fields["impacts"]) and not uses_only_all_of:
        raise InvalidInputError(
            "all_of: this rule adds approvers to other rules. List its roles here and leave “any of” empty.",
            field="all_of",
        )
    return fields


def _clean_environment_kinds(organisation_id: UUID, values: Iterable[str] | None) -> list[str]:
    """Accept the standard kinds, and any custom kind that an environment has from an earlier version."""
    kinds = [kind.lower() for kind in _clean_string_list(values, "environment_kinds")]
    if set(kinds) <= set(ENVIRONMENT_KINDS):
        return kinds
    kinds_in_use = [environment.kind for environment in list_environments(organisation_id)]
    return _require_known(kinds, [*ENVIRONMENT_KINDS, *kinds_in_use], "environment_kinds")


def _clean_requirement(rule_input: Mapping[str, Any], role_slugs: set[str]) -> ApprovalRequirement:
    """Validate the required approvers: a vote for each `all_of` entry, and `needed` votes from the `any_of` roles."""
    all_of = [role.strip() for role in rule_input.get("all_of") or ()]
    _clean_roles(all_of, "all_of", role_slugs)  # only to validate: a repeated role needs another of its members
    any_of = _clean_roles(rule_input.get("any_of"), "any_of", role_slugs)
    needed = 1 if rule_input.get("needed") is None else rule_input["needed"]
    if not 1 <= needed <= MAX_VOTES:
        raise InvalidInputError(f"needed: must be an integer from 1 to {MAX_VOTES}.", field="needed")
    if needed > 1 and not any_of:
        raise InvalidInputError(
            "needed: select the “any of” roles before requiring more than one approval.", field="needed"
        )
    return {"all_of": all_of, "any_of": any_of, "needed": needed}


def _clean_escalation_policy(raw_levels: Iterable[EscalationTerms], role_slugs: set[str]) -> list[EscalationTerms]:
    """Validate the escalation levels."""
    levels = [
        EscalationTerms(
            minutes=_clean_minutes(level.get("minutes"), "escalation_policy") or 0,  # a missing delay is rejected below
            roles=_clean_roles(level.get("roles"), "escalation_policy", role_slugs),
        )
        for level in raw_levels
    ]
    if any(not level["minutes"] or not level["roles"] for level in levels):
        raise InvalidInputError(
            "escalation_policy: each escalation level needs a delay in minutes and at least one role.",
            field="escalation_policy",
        )
    delays = [level["minutes"] for level in levels]
    is_increasing = all(earlier < later for earlier, later in pairwise(delays))
    max_levels = MAX_VOTES  # levels have the same limit as required votes
    if not is_increasing or len(levels) > max_levels:
        raise InvalidInputError(
            f"escalation_policy: escalation levels must have increasing delays (at most {max_levels} levels).",
            field="escalation_policy",
        )
    return levels


def _require_due_before_expiry(due_minutes: int | None, expires_minutes: int | None) -> None:
    if due_minutes and expires_minutes and due_minutes > expires_minutes:
        raise InvalidInputError(
            "due_minutes: the due time must not be later than the expiry time.", field="due_minutes"
        )


def _clean_choices(values: Iterable[str] | None, field: str, choices: Iterable[str]) -> list[str]:
    return _require_known(_clean_string_list(values, field), choices, field)


def _clean_roles(values: Iterable[str] | None, field: str, role_slugs: set[str]) -> list[str]:
    return _require_known(_clean_string_list(values, field), role_slugs, field, "unknown_reference")


def _require_known(entries: list[str], valid_entries: Iterable[str], field: str, code: str = "invalid") -> list[str]:
    valid_set = set(valid_entries)
    for entry in entries:
        if entry not in valid_set:
            raise InvalidInputError(f"{field}: unknown value “{entry[:MAX_QUOTED_LENGTH]}”.", field=field, code=code)
    return entries


def _clean_string_list(values: Iterable[str] | None, field: str) -> list[str]:
    entries = list(dict.fromkeys(value.strip() for value in values or []))
    are_valid = all(entry.isprintable() and 1 <= len(entry) <= 40 for entry in entries)
    if len(entries) > MAX_LIST_LENGTH or not are_valid:
        raise InvalidInputError(
            f"{field}: expected up to {MAX_LIST_LENGTH} entries of 1 to 40 printable characters each.", field=field
        )
    return entries


def _clean_text(value: str | None, field: str, max_length: int, *, allow_empty: bool = False) -> str:
    text = (value or "").strip()
    if not text and not allow_empty:
        raise InvalidInputError(f"{field}: enter a name for the rule.", field=field)
    if len(text) > max_length or not is_printable(text):
        raise InvalidInputError(f"{field}: must be a single line of at most {max_length} characters.", field=field)
    return text


def _clean_minutes(minutes: int | None, field: str) -> int | None:
    if minutes is not None and not 1 <= minutes <= MAX_MINUTES:
        raise InvalidInputError(f"{field}: must be between 1 and {MAX_MINUTES} minutes.", field=field)
    return minutes
