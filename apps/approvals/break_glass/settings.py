"""Changes the emergency rule. Narrowing it takes effect at once; widening it needs a second user, if there is one."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict

from django.db import transaction

from apps.accounts import dual_control
from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.dual_control import PendingChange, SensitiveChange
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE, APPROVE_RESTORES
from apps.accounts.permissions import may
from apps.approvals import control_changes, events
from apps.approvals.baseline.advancing import advance
from apps.approvals.baseline.entries import load_changes
from apps.approvals.baseline.unreviewed import BREAK_GLASS_ACTION, get_organisation_events
from apps.approvals.break_glass.rule import RECOMMENDED_RULE, BreakGlassRule, load_rule
from apps.approvals.models import BaselineAuthority
from apps.approvals.outdated_requests import lock_rules_exclusive, void_outdated_requests
from apps.approvals.rules.removed_approvers import require_team_of_one, works_alone
from apps.approvals.rules.self_approval import find_self_approver_id
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny
from apps.timeline.audit_log import System, record_event

RULE_SELECTOR = Selector(EntryKind.BREAK_GLASS)


def may_widen(person: Person) -> PermissionResult:
    """Check whether the person could widen the rule, or ask a second user to approve that."""
    try:
        may(person, ADMINISTER).raise_if_denied()
        _require_approver_or_alone(_build_change(person.organisation, RECOMMENDED_RULE), person)
    except ApplicationError as error:
        return deny(error.message)
    return ALLOWED


def may_enable_alone(person: Person) -> bool:
    """Return whether break-glass is off, and the person is an administrator who needs no approval to enable it."""
    return not person.organisation.break_glass_allowed and bool(may(person, ADMINISTER)) and works_alone(person)


@transaction.atomic
def set_rule(organisation: Organisation, rule: BreakGlassRule, *, by: Person | System) -> PendingChange | None:
    """Apply what `rule` takes away, and apply or request what it adds. Return the request, if any. Idempotent.

    Raises ForbiddenError, or ApplicationError if widening needs a second user and no one can approve.
    """
    may(by, ADMINISTER, organisation).raise_if_denied()
    # Withdraw requests for anything that `rule` omits, before taking the lock that their approval would wait for.
    for name, is_on in asdict(rule).items():
        if not is_on:
            arguments = {name: True} if rule.enabled else {}
            control_changes.withdraw_pending_changes(
                organisation, BREAK_GLASS_ACTION, by, "the rule changed", arguments
            )

    current = _lock_rule(organisation)
    pending_change = None
    if rule.parts - current.parts and isinstance(by, Person):
        change = _build_change(organisation, rule)
        _require_approver_or_alone(change, by)
        pending_change = dual_control.request_second_approval(change, by=by)
    _save(organisation, rule.parts & current.parts if pending_change else rule.parts, current, by)
    return pending_change


@transaction.atomic
def choose_rule(organisation: Organisation, rule: BreakGlassRule, *, by: Person) -> PendingChange | None:
    """Like `set_rule`, but also record a first answer that leaves break-glass off, so that set-up stops asking."""
    pending_change = set_rule(organisation, rule, by=by)
    if not rule.enabled and not is_rule_chosen(organisation):
        record_event(events.BREAK_GLASS_DECLINED, organisation, by=by)
    return pending_change


def is_rule_chosen(organisation: Organisation) -> bool:
    refusals = get_organisation_events(organisation.pk, events.BREAK_GLASS_DECLINED, events.BREAK_GLASS_DISABLED)
    return organisation.break_glass_allowed or refusals.exists()


def list_pending_rules(organisation: Organisation) -> list[PendingChange]:
    return [change for change in dual_control.list_pending_changes(organisation) if "covers_fix" in change.arguments]


def apply_approved_rule(by: Person, arguments: Mapping[str, object]) -> None:
    """Widen the rule after a second user's approval. A request from an earlier version covers both options."""
    may(by, ADMINISTER, by.organisation).raise_if_denied()
    approved = BreakGlassRule(
        True, bool(arguments.get("covers_fix", True)), bool(arguments.get("covers_data_loss", True))
    )
    current = _lock_rule(by.organisation)
    _save(by.organisation, current.parts | approved.parts, current, by)
    if "covers_fix" not in arguments:  # its title describes break-glass as it was before the upgrade
        Organisation.objects.filter(pk=by.organisation_id).update(break_glass_notice_due=True)


def _build_change(organisation: Organisation, rule: BreakGlassRule) -> SensitiveChange:
    verb = "Widen" if organisation.break_glass_allowed else "Enable"
    title = f"{verb} break-glass: one responder can {rule.scope} without approval"
    return SensitiveChange(
        BREAK_GLASS_ACTION, organisation, title, asdict(rule), frozenset({APPROVE, APPROVE_RESTORES})
    )


def _require_approver_or_alone(change: SensitiveChange, by: Person) -> None:
    if not control_changes.has_second_approver(change, by):
        require_team_of_one(by, "Enabling or widening break-glass")


def _lock_rule(organisation: Organisation) -> BreakGlassRule:
    organisation.refresh_from_db(from_queryset=Organisation.objects.select_for_update(no_key=True))
    return load_rule(organisation.pk)


def _save(organisation: Organisation, parts: frozenset[str], current: BreakGlassRule, by: Person | System) -> None:
    rule = BreakGlassRule.from_parts(parts)
    if rule == current and rule.enabled == organisation.break_glass_allowed:
        return
    previous_self_approver_id = find_self_approver_id(organisation.pk)
    organisation.break_glass_allowed = rule.enabled
    organisation.break_glass_covers_fix = rule.covers_fix
    organisation.break_glass_covers_data_loss = rule.covers_data_loss
    organisation.save(update_fields=["break_glass_allowed", "break_glass_covers_fix", "break_glass_covers_data_loss"])
    removals = [change for change in load_changes(organisation.pk, [RULE_SELECTOR]) if change.live is None]
    advance(organisation.pk, removals, BaselineAuthority.RESTRICTION)
    dual_control.record_change(organisation.pk, by, RULE_SELECTOR)

    if rule.enabled != current.enabled or not rule.enabled:
        record_event(events.BREAK_GLASS_ENABLED if rule.enabled else events.BREAK_GLASS_DISABLED, organisation, by=by)
    if rule.enabled:
        record_event(events.BREAK_GLASS_CONFIGURED, organisation, by=by, scope=rule.scope)
    if find_self_approver_id(organisation.pk) != previous_self_approver_id:
        locked_ids = lock_rules_exclusive(organisation)
        void_outdated_requests(organisation, by=by, rule_name="Break-glass", locked_ids=locked_ids)
