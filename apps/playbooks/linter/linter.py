"""Lint a parsed playbook. Errors block publication, and warnings need a justification.

`RULES` lists every rule. Each rule yields a finding per violation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.writer import to_document
from apps.playbooks.linter import (
    approvals,
    check_step_rules,
    converted_steps,
    decimals,
    destructive_steps,
    follow_up_rules,
    messages,
    other_playbooks,
    placeholders,
    step_conditions,
    steps,
    times,
    triggers,
)
from apps.playbooks.linter.findings import ERROR, Finding

Rule = Callable[[Definition, Catalogue], Iterator[Finding]]

RULES: tuple[Rule, ...] = (
    steps.check_actions_exist,
    messages.check_input_defaults,
    steps.check_action_parameters,
    decimals.check_ambiguous_decimals,
    steps.check_prefix_not_wildcard,
    steps.check_workflow_refs,
    steps.check_losses_declared,
    steps.check_messages_non_blocking,
    steps.check_failed_checks_halt,
    steps.check_compensation_possible,
    steps.check_no_volatile_placeholders,
    steps.check_step_names_unique,
    step_conditions.check_conditions_satisfiable,
    destructive_steps.check_destructive_steps_approved,
    destructive_steps.check_backup_before_overwrite,
    destructive_steps.check_rollback_verified,
    destructive_steps.check_no_force_push,
    destructive_steps.check_no_promote_in_rollback,
    converted_steps.check_rollback_not_repeated,
    converted_steps.check_destructive_alternatives,
    converted_steps.check_command_provider_connected,
    steps.check_toggles_turned_off,
    steps.check_toggles_turned_on,
    steps.check_toggle_conditions,
    steps.check_site_reopened,
    check_step_rules.check_provider_checks_exist,
    check_step_rules.check_provider_parameters,
    check_step_rules.check_row_count_position,
    check_step_rules.check_urls_allowed,
    triggers.check_signal_sources,
    triggers.check_signals_measured,
    triggers.check_window_resolution,
    triggers.check_warning_below_critical,
    messages.check_unfilled_blanks,
    messages.check_double_braces,
    placeholders.check_placeholders_filled,
    placeholders.check_placeholders_supported,
    placeholders.check_public_placeholders,
    approvals.check_approval_required,
    approvals.check_roles_exist,
    approvals.check_approver_slots_fillable,
    approvals.check_approver_permissions,
    approvals.check_notified_roles_have_holders,
    approvals.check_reviewers_distinct,
    approvals.check_escalation_before_expiry,
    times.check_target_feasible,
    times.check_target_within_rto,
    times.check_detection_target,
    times.check_decision_target,
    times.check_recovery_target,
    times.check_close_target,
    times.check_stages_contiguous,
    times.check_stage_covers_window,
    messages.check_update_cadence,
    messages.check_commitments_have_follow_up,
    messages.check_data_loss_claims,
    messages.check_resolution_after_verification,
    triggers.check_decision_conflicts,
    triggers.check_decision_scope,
    triggers.check_redundant_thresholds,
    follow_up_rules.check_verification_after_restore,
    follow_up_rules.check_referenced_playbooks,
    follow_up_rules.check_proven_by_references,
    follow_up_rules.check_review_and_drill_due,
    other_playbooks.check_thresholds_consistent,
    other_playbooks.check_approvals_consistent,
    other_playbooks.check_cadence_consistent,
    other_playbooks.check_deadlines_consistent,
)


@dataclass(frozen=True)
class LintReport:
    """The findings, errors first, and the number of rules that passed."""

    findings: tuple[Finding, ...]
    rules_passed: int

    @property
    def errors(self) -> tuple[Finding, ...]:
        """Return the findings that block publication."""
        return tuple(finding for finding in self.findings if finding.level == ERROR)

    @property
    def warnings(self) -> tuple[Finding, ...]:
        """Return the findings that need a justification."""
        return tuple(finding for finding in self.findings if finding.level != ERROR)


def build_report(definition: Definition, catalogue: Catalogue) -> LintReport:
    """Run every rule against the playbook. Findings are sorted with errors first, then by position in the source."""
    findings: list[Finding] = []
    passed_count = 0
    for rule in RULES:
        violations = list(rule(definition, catalogue))
        if not violations:
            passed_count += 1
        findings.extend(violations)
    # Default approvals are not serialized. A warning about them must not take the whole playbook as its fingerprint.
    serialized = {"approvals": {}, **to_document(definition)} if findings else {}
    findings = [finding.with_location(definition.source_map, serialized) for finding in findings]
    findings.sort(key=lambda finding: (finding.level != ERROR, finding.line or 0, finding.column or 0))
    return LintReport(tuple(findings), passed_count)


def lint(definition: Definition, catalogue: Catalogue) -> list[Finding]:
    return list(build_report(definition, catalogue).findings)
