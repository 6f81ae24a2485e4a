"""Builds the sentence that explains a policy decision on pages and in plans. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from apps.approvals.rules.combination import Combination
from apps.approvals.rules.precedence import RuleCandidate, RuleSelection, rank_requirement
from apps.approvals.rules.slots import describe_requirement, expand_slots, format_approvers
from rollback_portal.text import join_names, pluralise

NO_RULE_MESSAGE = "No approval needed: no rule requires one"
MAX_LISTED_RULES = 2  # the page lists them all


def explain_decision(selection: RuleSelection | None, names_by_role: Mapping[str, str]) -> str:
    """Describe who must approve, which rule decided, and which rules it overrode."""
    if selection is None:
        return f"{NO_RULE_MESSAGE}."
    requirement = describe_requirement(selection.primary_requirement, names_by_role)
    clauses = [f"{requirement}: {_describe_winner(selection.winner)}"]
    clauses += [_describe_extra_approvers(rule, names_by_role) for rule in selection.retained]
    if selection.overridden:
        clauses.append(f"this rule overrides {_format_rule_names(selection.overridden)}")
    if selection.insufficient_for_restore:  # rules that lost because a stricter one governs data restores
        clauses.append(f"{_format_rule_names(selection.insufficient_for_restore)} is not sufficient for a restore")
    for additive_rule in selection.additive_rules:  # these add approvers on top of the winner's
        clauses.append(_describe_extra_approvers(additive_rule, names_by_role))
    clauses += _compare_strictness(selection.winner, selection.outranked)
    return "; ".join(clauses) + "."


def explain_combination(combination: Combination, names_by_role: Mapping[str, str]) -> str:
    """Describe who must approve for each variant of a request.

    The rules of further variants are not named, because they may belong to a service that the reader cannot see.
    """
    clauses: list[str] = []
    for outcome, requirement in combination.contributions:
        approvers = f"{format_approvers(requirement, names_by_role)} must {'also ' if clauses else ''}approve"
        if outcome.cause:
            clauses.append(f"{approvers} because of {outcome.cause}")
        else:
            clauses.append(f"{approvers}: {_describe_winner(outcome.selection.winner)}")
    return "; ".join(clauses) + "."


def _describe_extra_approvers(candidate: RuleCandidate, names_by_role: Mapping[str, str]) -> str:
    return f"“{candidate.name}” also requires {format_approvers(candidate.required_approvers, names_by_role)}"


def _compare_strictness(winner: RuleCandidate, losing_rules: Sequence[RuleCandidate]) -> list[str]:
    """Return clauses that compare the winning rule with the losing rules that require different approvers."""
    winner_slots = expand_slots(winner.required_approvers)
    winner_rank = rank_requirement(winner)
    differing_rules = [rule for rule in losing_rules if expand_slots(rule.required_approvers) != winner_slots]
    weaker_rules = [rule for rule in differing_rules if rank_requirement(rule) < winner_rank]
    equal_rules = [rule for rule in differing_rules if rank_requirement(rule) == winner_rank]

    clauses = []
    if weaker_rules:
        clauses.append(f"this rule is stricter than {_format_rule_names(weaker_rules)}")
    if equal_rules:
        clauses.append(f"{_format_rule_names(equal_rules)} {pluralise(len(equal_rules), 'is', 'are')} equally strict")
    return clauses


def _describe_winner(winner: RuleCandidate) -> str:
    """Return a phrase that names the deciding rule, such as "required by “Restores” at any severity"."""
    verb = "required" if winner.requires_approval else "allowed"
    if winner.is_subject_policy:  # a policy such as a playbook's own has no severity condition
        return f"{verb} by “{winner.name}”"
    severities = join_names(list(winner.severities), "and") if winner.severities else "any severity"
    return f"{verb} by “{winner.name}” at {severities}"


def _format_rule_names(candidates: Sequence[RuleCandidate]) -> str:
    return join_names([f"“{candidate.name}”" for candidate in candidates], "and", limit=MAX_LISTED_RULES)
