"""Activates a default rule when its role gets a member, and moves an organisation off the legacy approval defaults.

A waiting rule is inactive and not in the baseline, so neither rule evaluation nor Postgres applies it. Once activated,
it is an ordinary rule, which the removal of that member does not affect.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from django.db import transaction

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.dual_control import PendingChange, SensitiveChange, record_change, request_second_approval
from apps.accounts.events import PERSON_JOINED, ROLE_ASSIGNED
from apps.accounts.models import Organisation, Person, Role
from apps.accounts.permission_codes import ADMINISTER, APPROVE
from apps.accounts.permissions import may
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, ApprovalState, Rule
from apps.approvals.outdated_requests import lock_rules_exclusive, void_outdated_requests
from apps.approvals.permissions import get_role_names
from apps.approvals.rules.removed_approvers import require_team_of_one
from apps.approvals.rules.standard_rules import find_awaited_role
from apps.approvals.rules.weakening import list_weakenings
from apps.core.exceptions import ApplicationError
from apps.timeline.audit_log import SYSTEM, get_subject_kind, record_event
from apps.timeline.consumers import event_batch_handler
from apps.timeline.models import Event

ADOPT_ACTION = "approval_defaults.adopt"


# The last two kinds cover a member who joins while the rule starts to wait.
@event_batch_handler(
    "activate default approval rules",
    ROLE_ASSIGNED,
    PERSON_JOINED,
    events.DEFAULT_RULE_CREATED,
    events.DEFAULTS_ADOPTED,
    eager=True,
)
def activate_waiting_rules(triggers: Sequence[Event]) -> None:
    """Activate the rules whose role has had a member, and void the open requests that lack their approvers."""
    event = triggers[0]
    waiting_rules = Rule.objects.filter(organisation_id=event.organisation_id).exclude(awaited_role="")
    due_ids = [rule.pk for rule in waiting_rules if not find_awaited_role(rule)]
    if not due_ids:
        return
    locked_ids = lock_rules_exclusive(event.organisation)
    role_names = get_role_names(event.organisation_id)
    for rule in waiting_rules.filter(pk__in=due_ids):
        waiting_rules.filter(pk=rule.pk).update(active=True, awaited_role="")
        record_event(events.DEFAULT_RULE_ACTIVATED, rule, by=SYSTEM, name=rule.name, role=role_names[rule.awaited_role])
        record_change(rule.organisation_id, SYSTEM, Selector(EntryKind.RULE, rule.pk))
        void_outdated_requests(event.organisation, by=SYSTEM, rule_name=rule.name, locked_ids=locked_ids)


def list_unstaffed_rules(organisation: Organisation) -> list[Rule]:
    """Return the active, unedited default rules whose role has never had a member."""
    rule_events = Event.objects.filter(organisation=organisation, subject_kind=get_subject_kind(Rule))
    subject_ids = rule_events.values_list("subject_id", flat=True)
    rule_ids = set(subject_ids.filter(kind=events.DEFAULT_RULE_CREATED.name))
    rule_ids -= set(subject_ids.filter(kind=events.RULE_CHANGED.name))
    rules = Rule.objects.filter(organisation=organisation, active=True, pk__in=rule_ids)
    return [rule for rule in rules if find_awaited_role(rule)]


def describe_adoption(unstaffed_rules: Sequence[Rule]) -> list[str]:
    """Return a sentence for each effect of adopting the defaults."""
    return [
        "Any other approver can approve a playbook that has the default approvers, such as Instant rollback, unless a "
        "rule names someone.",
        *(f"The rule “{rule.name}” does not apply until its role has a member." for rule in unstaffed_rules),
    ]


@transaction.atomic
def adopt_defaults(organisation: Organisation, *, by: Person) -> PendingChange | None:
    """Request the defaults of a new organisation as one change. Return None if it needed no second approval.

    Raises ForbiddenError, or ApplicationError if they already apply or no one can give the approval.
    """
    locked_ids = _lock_for_adoption(organisation, by)
    unstaffed_rules = list_unstaffed_rules(organisation)
    rules = list(Rule.objects.filter(organisation=organisation, active=True).select_related("environment"))
    remaining_rules = [rule for rule in rules if rule not in unstaffed_rules]
    roles = list(Role.objects.filter(organisation=organisation))
    weakenings = list_weakenings(rules, remaining_rules, unstaffed_rules, roles)
    permissions = {weakening.situation.elevated_permission or APPROVE for weakening in weakenings}
    extends_waiver = any(weakening.is_waived for weakening in weakenings)
    effects = describe_adoption(unstaffed_rules)
    if extends_waiver:
        effects.append("Until then, an existing waiver can cover more rollbacks.")
    change = SensitiveChange(
        action=ADOPT_ACTION,
        subject=organisation,
        title="Adopt the recommended approval defaults",
        arguments={"unstaffed_rules": [str(rule.pk) for rule in unstaffed_rules]},
        affected_permissions=frozenset({APPROVE, *permissions}),
        detail=" ".join(effects),
        depends_on=[Selector(EntryKind.RULE)],
    )
    if pending_change := request_second_approval(change, by=by):
        return pending_change
    if extends_waiver:
        require_team_of_one(by)
    _apply_adoption(organisation, unstaffed_rules, by, locked_ids)
    return None


def apply_approved_adoption(by: Person, arguments: Mapping[str, Any]) -> None:
    """Adopt the defaults after a second approval. A rule whose role has gained a member since stays active."""
    locked_ids = _lock_for_adoption(by.organisation, by)
    rules = [rule for rule in list_unstaffed_rules(by.organisation) if str(rule.pk) in arguments["unstaffed_rules"]]
    _apply_adoption(by.organisation, rules, by, locked_ids)


def _lock_for_adoption(organisation: Organisation, by: Person) -> set[UUID]:
    """Check that `by` can adopt the defaults, take the locks in the usual order, and return the locked requests."""
    may(by, ADMINISTER, organisation).raise_if_denied()
    open_requests = ApprovalRequest.objects.filter(organisation=organisation, state=ApprovalState.OPEN)
    list(open_requests.order_by("pk").select_for_update(of=("self",)))
    if not Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk).has_legacy_approval_defaults:
        raise ApplicationError("The recommended defaults already apply. Nothing was changed.", code="already_adopted")
    return lock_rules_exclusive(organisation)


def _apply_adoption(organisation: Organisation, rules: Sequence[Rule], by: Person, locked_ids: set[UUID]) -> None:
    organisation.has_legacy_approval_defaults = False
    organisation.save(update_fields=["has_legacy_approval_defaults"])
    for rule in rules:
        rule.active = False
        (rule.awaited_role,) = rule.required_approvers["all_of"]
        rule.save(update_fields=["active", "awaited_role"])
    record_event(events.DEFAULTS_ADOPTED, organisation, by=by, effects=" ".join(describe_adoption(rules)))
    record_change(organisation.pk, by, *(Selector(EntryKind.RULE, rule.pk) for rule in rules))
    void_outdated_requests(organisation, by=by, rule_name="Default approvers", locked_ids=locked_ids)
