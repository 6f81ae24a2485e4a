"""Builds the sentence that explains a policy decision on pages and in plans. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from apps.approvals.rules.precedence import RuleCandidate, RuleSelection, rank_requirement
from apps.approvals.rules.slots import describe_requirement, expand_slots, format_approvers, join_names

NO_RULE_MESSAGE = "No approval needed: no rule requires one"
MAX_LISTED_RULES = 2  # the page lists them all


def explain_decision(selection: RuleSelection | None, names_by_role: Mapping[str, str]) -> str:
    """Describe who must approve, which rule decided, and which rules it overrode."""
    if selection is None:
        return f"{NO_RULE_MESSAGE}."
    winner = selection.winner
    clauses = [f"{describe_requirement(selection.primary_requirement, names_by_role)}: {_describe_winner(winner)}"]
    if selection.retained:
        clauses.append(
            f"“{selection.retained.name}” also requires "
            f"{format_approvers(selection.retained.required_approvers, names_by_role)}"
        )
    if selection.overridden:
        clauses.append(f"this rule overrides {_format_rule_names(selection.overridden)}")
    if selection.insufficient_for_restore:
        clauses.append(f"{_format_rule_names(selection.insufficient_for_restore)} is not sufficient for a restore")
    clauses += [
        f"“{candidate.name}” also requires {format_approvers(candidate.required_approvers, names_by_role)}"
        for candidate in selection.additive_rules
    ]
    differing_rules = [
        candidate
        for candidate in selection.less_strict
        if expand_slots(candidate.required_approvers) != expand_slots(winner.required_approvers)
    ]
    winner_rank = rank_requirement(winner)
    if weaker_rules := [candidate for candidate in differing_rules if rank_requirement(candidate) < winner_rank]:
        clauses.append(f"this rule is stricter than {_format_rule_names(weaker_rules)}")
    if equal_rules := [candidate for candidate in differing_rules if rank_requirement(candidate) == winner_rank]:
        clauses.append(f"{_format_rule_names(equal_rules)} {'is' if len(equal_rules) == 1 else 'are'} equally strict")
    return f"{'; '.join(clauses)}."


def _describe_winner(winner: RuleCandidate) -> str:
    severity_text = f"at {join_names(list(winner.severities), 'and')}" if winner.severities else "at any severity"
    source_text = f"{'required' if winner.requires_approval else 'allowed'} by “{winner.name}”"
    return source_text if winner.is_subject_policy else f"{source_text} {severity_text}"


def _format_rule_names(candidates: Sequence[RuleCandidate]) -> str:
    return join_names([f"“{candidate.name}”" for candidate in candidates], "and", limit=MAX_LISTED_RULES)
