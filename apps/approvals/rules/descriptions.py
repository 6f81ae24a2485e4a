"""Plain-text descriptions of a rule's conditions and required approvers. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from apps.approvals.rules.slots import describe_requirement, join_names
from apps.approvals.rules.vocabulary import IMPACTS, REQUEST_KINDS


def describe_rule(rule: Any, names_by_role: Mapping[str, str]) -> str:
    """Describe the whole rule in one sentence."""
    deadline_text = f" within {rule.due_minutes} minutes" if rule.due_minutes and requires_approval(rule) else ""
    acknowledgement_text = ""
    if rule.acknowledgement_roles and not requires_approval(rule):
        role_names = join_names([names_by_role.get(role, role) for role in rule.acknowledgement_roles], "and")
        acknowledgement_text = f"; {role_names} must acknowledge within {rule.acknowledgement_minutes} minutes"
    return (
        f"{describe_conditions(rule)}: "
        f"{describe_requirement(rule.required_approvers, names_by_role)}{deadline_text}{acknowledgement_text}."
    )


def describe_conditions(rule: Any) -> str:
    """Describe the rule's conditions as the start of a sentence. A rule without conditions always applies."""
    parts = (
        [join_names([REQUEST_KINDS.get(kind, kind) for kind in rule.kinds], "or")] if rule.kinds else ["Any request"]
    )
    if rule.severities:
        parts.append(f"at {join_names(rule.severities, 'or')}")
    if rule.procedures:
        parts.append(f"using {join_names(rule.procedures, 'or')}")
    if scope_text := describe_scope(rule):
        parts.append(f"in {scope_text}")
    if rule.impacts:
        parts.append(f"if {join_names([IMPACTS.get(impact, impact) for impact in rule.impacts], 'or')}")
    return ", ".join(parts)


def describe_scope(rule: Any) -> str:
    """Describe where the rule applies, or return "" if it applies everywhere."""
    target = rule.environment or rule.service
    parts = [str(target)] if target else []
    if rule.environment_kinds:
        parts.append(join_names(rule.environment_kinds, "or"))
    return ", ".join(parts)


def requires_approval(rule: Any) -> bool:
    return bool(rule.required_approvers.get("all_of") or rule.required_approvers.get("any_of"))
