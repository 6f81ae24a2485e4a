"""What a readable playbook would still do wrong: errors stop its publication, warnings need a reason.

`RULES` is the table of contents. Each rule is named for the good state and yields what breaks it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.writer import document
from apps.playbooks.linter import (
    approvals,
    check_step_rules,
    destructive_steps,
    follow_up_rules,
    messages,
    other_playbooks,
    steps,
    times,
    triggers,
)
from apps.playbooks.linter.findings import ERROR, Finding

Rule = Callable[[Definition, Catalogue], Iterator[Finding]]

RULES: tuple[Rule, ...] = (
    steps.actions_exist,
    messages.what_stands_there_at_first_can_be_used,
    steps.parameters_exist,
    steps.nothing_deletes_everything,
    steps.destructive_steps_name_their_loss,
    steps.messages_never_stop_a_run,
    steps.failed_checks_stop_a_run,
    steps.compensation_has_an_inverse,
    steps.plans_hold_no_moving_values,
    steps.steps_have_names_of_their_own,
    destructive_steps.destruction_is_agreed_to,
    destructive_steps.data_is_saved_before_it_is_replaced,
    destructive_steps.the_way_back_is_proven,
    destructive_steps.history_is_not_rewritten,
    destructive_steps.going_back_is_a_rollback,
    steps.what_is_on_goes_off,
    steps.what_goes_off_was_on,
    steps.what_is_on_goes_off_under_the_same_conditions,
    steps.visitors_are_let_in_again,
    check_step_rules.checks_exist,
    check_step_rules.checks_can_be_answered,
    check_step_rules.counts_are_compared_within_the_run,
    check_step_rules.addresses_may_be_asked,
    triggers.signals_can_be_read,
    triggers.somebody_measures_it,
    triggers.windows_are_as_fine_as_the_source,
    triggers.a_warning_comes_first,
    messages.no_placeholder_is_left_over,
    messages.double_braces_are_meant,
    approvals.somebody_must_agree,
    approvals.roles_exist,
    approvals.seats_can_be_filled,
    approvals.voters_may_approve_it,
    approvals.those_to_tell_are_there,
    approvals.reviewers_are_different_people,
    approvals.votes_are_due_before_they_expire,
    times.the_target_can_be_met,
    times.the_target_is_within_the_rto,
    times.triggers_speak_in_time,
    times.people_may_decide_in_time,
    times.there_is_time_to_go_back,
    times.there_is_time_to_watch,
    times.stages_follow_each_other,
    times.there_is_time_to_measure,
    messages.the_next_update_has_a_timer,
    messages.what_is_promised_for_later_is_on_a_list,
    messages.no_message_denies_a_loss,
    messages.nothing_is_called_over_before_it_is_proven,
    triggers.one_case_has_one_severity,
    triggers.no_limit_is_pointless,
    follow_up_rules.nothing_is_looked_for_that_a_restore_removed,
    follow_up_rules.playbooks_to_go_on_with_exist,
    follow_up_rules.what_proves_an_item_is_there,
    follow_up_rules.what_is_written_down_fits_a_line,
    follow_up_rules.it_is_fresh,
    other_playbooks.a_signal_has_one_limit,
    other_playbooks.the_same_deed_needs_the_same_people,
    other_playbooks.updates_come_as_often,
    other_playbooks.a_duty_has_one_deadline,
)


@dataclass(frozen=True)
class Report:
    """The findings, errors first, and how many rules found nothing."""

    findings: tuple[Finding, ...]
    rules_held: int

    @property
    def errors(self) -> tuple[Finding, ...]:
        """Return the findings that stop publication."""
        return tuple(finding for finding in self.findings if finding.level == ERROR)

    @property
    def warnings(self) -> tuple[Finding, ...]:
        """Return the findings to consider."""
        return tuple(finding for finding in self.findings if finding.level != ERROR)


def report(definition: Definition, catalogue: Catalogue) -> Report:
    """Return what every rule says about the playbook."""
    found: list[Finding] = []
    held = 0
    for rule in RULES:
        broken = list(rule(definition, catalogue))
        held += not broken
        found.extend(broken)
    whole = document(definition) if found else {}
    found = [finding.located(definition.places, whole) for finding in found]
    found.sort(key=lambda finding: (finding.level != ERROR, finding.line or 0, finding.column or 0))
    return Report(tuple(found), held)


def lint(definition: Definition, catalogue: Catalogue) -> list[Finding]:
    """Return the findings of all rules, errors first."""
    return list(report(definition, catalogue).findings)
