"""Selects the rules for every variant of a request: under the live configuration, and under the baseline. No I/O.

A request must satisfy all of them, so an edit that is not in the baseline can add approvers but never remove one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from apps.approvals.models import Rule
from apps.approvals.rules.combination import Outcome
from apps.approvals.rules.configuration import Configuration
from apps.approvals.rules.descriptions import requires_approval
from apps.approvals.rules.displaced_rules import retain_displaced_rules
from apps.approvals.rules.matching import PRODUCTION, EnvironmentScope, Situation, is_production
from apps.approvals.rules.minimums import select_with_minimums
from apps.approvals.rules.precedence import RuleCandidate
from apps.approvals.rules.vocabulary import INCIDENT_IMPACTS

UNREVIEWED_CAUSE = "configuration changes that await review"
REACHED_CAUSE = "a production environment whose resources the plan changes"


class Variant(NamedTuple):
    """One way to read a request. `cause` is as in `Outcome`."""

    situation: Situation
    rules: Sequence[Rule]
    subject_rule: RuleCandidate | None
    cause: str = ""


def list_outcomes(
    configuration: Configuration, situation: Situation, subject_rule: RuleCandidate | None
) -> list[Outcome]:
    """Return the rules selected for each variant that has any, starting with the request as it stands."""
    assessed = [Variant(situation, configuration.live_rules, subject_rule)]
    assessed += _iter_assessed_variants(assessed[0])
    further = [other for variant in assessed for other in _iter_further_variants(configuration, variant)]
    if situation.difference_cause:  # no waiver covers steps that differ from the reviewed ones
        rules = [rule for rule in configuration.live_rules if requires_approval(rule)]
        further.append(_build_variant(situation, rules, subject_rule, situation.difference_cause))
    outcomes = []
    for variant in [*assessed, *further]:
        selection = select_with_minimums(variant.rules, configuration.roles, variant.situation, variant.subject_rule)
        if selection is None:
            continue
        selection = retain_displaced_rules(
            selection, configuration, variant.rules, variant.situation, variant.subject_rule
        )
        outcomes.append(Outcome(variant.situation, selection, variant.cause))
    return outcomes


def _iter_assessed_variants(variant: Variant) -> Iterator[Variant]:
    situation = variant.situation
    for other in situation.assessments:
        impacts = (situation.impacts - INCIDENT_IMPACTS) | other.impacts
        subject_rule = variant.subject_rule
        if subject_rule and other.playbook_approvers is not None:
            subject_rule = replace(subject_rule, required_approvers=other.playbook_approvers)
        yield Variant(
            replace(situation, severity=other.severity, impacts=impacts), variant.rules, subject_rule, other.label
        )


def _iter_further_variants(configuration: Configuration, variant: Variant) -> Iterator[Variant]:
    """Yield the request as it is seen in the production environments that it reaches, and under the baseline."""
    situation = variant.situation
    own_scope = situation.scopes[0] if situation.scopes else None
    unapproved_targets = [
        target for target in situation.targets if own_scope and not configuration.is_target_approved(own_scope, target)
    ]
    # Production environments often share a connection. Once that is approved, each keeps its own rules.
    own_entry = configuration.get_environment(own_scope) if own_scope else None
    is_non_production = bool(own_entry and own_entry.live and not is_production(own_entry.live))
    reaching_targets = situation.targets if is_non_production else unapproved_targets
    reached_scopes = dict.fromkeys(scope for target in reaching_targets for scope in target.reached)
    reached = [replace(situation, scopes=(scope,), changes_production=True) for scope in reached_scopes]
    for elsewhere in reached:
        cause = REACHED_CAUSE if is_non_production else UNREVIEWED_CAUSE
        yield _build_variant(elsewhere, variant.rules, variant.subject_rule, cause)

    as_approved = _restore_approved_kinds(configuration, situation, is_target_unknown=bool(unapproved_targets))
    may_be_production = own_scope is None or any(scope.kind == PRODUCTION for scope in as_approved.scopes)
    changes_production = bool(situation.targets) and may_be_production
    is_revision_approved = configuration.is_revision_approved(situation)

    def is_applicable(rule: Rule) -> bool:
        """A waiver covers only the baseline's connections and, in production or if it names them, its playbooks."""
        covers_revision = is_revision_approved or not (changes_production or rule.procedures)
        return requires_approval(rule) or (covers_revision and not unapproved_targets)

    rules = [rule for rule in configuration.approved_rules if is_applicable(rule)]
    has_other_rules = configuration.has_rule_changes or len(rules) < len(configuration.approved_rules)
    situations = [situation, *reached] if has_other_rules else []
    if as_approved != situation or unapproved_targets:
        situations.append(replace(as_approved, changes_production=changes_production))
    for approved_situation in situations:
        yield _build_variant(approved_situation, rules, variant.subject_rule, UNREVIEWED_CAUSE)


def _build_variant(
    situation: Situation, rules: Sequence[Rule], subject_rule: RuleCandidate | None, cause: str
) -> Variant:
    """Build a variant in which any approver will do unless someone is named, so that it cannot block a small team."""
    has_default_approvers = subject_rule is not None and subject_rule.fallback and situation.changes_production
    return Variant(situation, rules, None if has_default_approvers else subject_rule, cause)


def _restore_approved_kinds(
    configuration: Configuration, situation: Situation, *, is_target_unknown: bool
) -> Situation:
    """Return the situation with the baseline's environment kinds. An unknown connection counts as production."""

    def restore(scope: EnvironmentScope) -> EnvironmentScope:
        entry = configuration.get_environment(scope)
        if entry is None or entry.approved is None or not entry.is_changed:
            return scope
        return replace(scope, kind=PRODUCTION if is_production(entry.approved) else entry.approved)

    scopes = tuple(map(restore, situation.scopes))
    if is_target_unknown and all(scope.kind != PRODUCTION for scope in scopes):
        return replace(situation, scopes=(replace(scopes[0], kind=PRODUCTION),), is_production_presumed=True)
    return replace(situation, scopes=scopes)
