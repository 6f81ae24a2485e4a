"""The default rules of every organisation. They only add restrictions and never permit anything."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from django.db import transaction

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.dual_control import record_change
from apps.accounts.events import ORGANISATION_CREATED, PERSON_JOINED, ROLE_REVOKED
from apps.accounts.membership import get_events
from apps.accounts.models import Membership, Organisation, Person, Role
from apps.approvals import events
from apps.approvals.models import Rule
from apps.approvals.rules.descriptions import describe_rule
from apps.approvals.rules.procedures import list_procedures
from apps.approvals.rules.slots import expand_slots
from apps.approvals.rules.validation import clean_rule
from apps.approvals.rules.vocabulary import PRIVACY, RESTORE
from apps.timeline.audit_log import SYSTEM, get_subject_kind, record_event
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

RESTORE_RULE: Mapping[str, object] = {  # even at P0 or if the playbook names others
    "name": "Restores",
    "reason": "A restore discards all data written since the backup.",
    "kinds": ["rollback.start"],
    "impacts": [RESTORE],
    "all_of": ["cto"],
    "due_minutes": 15,
}
PERSONAL_DATA_RULE: Mapping[str, object] = {  # in addition to the playbook's approvers
    "name": "Personal data and compliance",
    "reason": "A data protection specialist must review the rollback before any change is made.",
    "kinds": ["rollback.start"],
    "impacts": [PRIVACY],
    "all_of": ["security-specialist"],
}
DEFAULT_RULES: Sequence[Mapping[str, Any]] = (RESTORE_RULE, PERSONAL_DATA_RULE)


def create_missing_rules(organisation: Organisation, rules: Sequence[Mapping[str, Any]] = DEFAULT_RULES) -> list[Rule]:
    """Create and return the default rules that the organisation never had, if it has their roles and playbooks.

    Idempotent: rules that an administrator changed or retired are left alone.
    """
    # Loading hundreds of playbooks is slow, so do it only if a rule names one, and before the transaction starts.
    needs_playbooks = any(rule_input.get("playbooks") for rule_input in rules)
    playbook_slugs = {playbook.slug for playbook in list_procedures(organisation.pk)} if needs_playbooks else set()
    with transaction.atomic():
        names_by_role = dict(Role.objects.filter(organisation=organisation).values_list("slug", "name"))
        existing_names = set(Rule.objects.filter(organisation=organisation).values_list("name", flat=True))
        created_rules = []
        for rule_input in rules:
            has_playbooks = playbook_slugs.issuperset(rule_input.get("playbooks", []))
            is_applicable = has_playbooks and _has_required_roles(rule_input, names_by_role)
            if is_applicable and rule_input["name"] not in existing_names:
                rule = _create_default_rule(organisation, rule_input, names_by_role)
                created_rules.append(rule)
        return created_rules


@event_handler("create default approval rules", ORGANISATION_CREATED, eager=True)
def create_default_rules(event: Event) -> None:
    create_missing_rules(event.organisation)


def find_awaited_role(rule: Rule) -> str:
    """Return the slug of the role that a default rule requires if that role has never had a member, or else ""."""
    for default in DEFAULT_RULES:
        (slug,) = default["all_of"]
        if rule.impacts == default["impacts"] and expand_slots(rule.required_approvers) == [[slug]]:
            return "" if _has_had_member(rule.organisation_id, slug) else slug
    return ""


def _has_had_member(organisation_id: UUID, slug: str) -> bool:
    """Return whether anyone has held the role after accepting their invitation, even if they have since left."""
    members = Person.objects.filter(organisation_id=organisation_id, membership=Membership.ACCEPTED)
    if members.filter(roles__slug=slug).exists():
        return True
    role = Role.objects.get(organisation_id=organisation_id, slug=slug)
    person_events = Event.objects.filter(organisation_id=organisation_id, subject_kind=get_subject_kind(Person))
    for revocation in person_events.filter(kind=ROLE_REVOKED.name, details__role=role.name):
        person = members.filter(pk=revocation.subject_id).first()
        if person and not get_events(person, PERSON_JOINED.name).filter(pk__gt=revocation.pk).exists():
            return True
    return False


def _create_default_rule(
    organisation: Organisation, rule_input: Mapping[str, Any], names_by_role: Mapping[str, str]
) -> Rule:
    rule = Rule(organisation=organisation, **clean_rule(organisation.pk, rule_input, names_by_role))
    if not organisation.has_legacy_approval_defaults:
        rule.awaited_role = find_awaited_role(rule)
        rule.active = not rule.awaited_role
    rule.save()
    record_event(events.DEFAULT_RULE_CREATED, rule, by=SYSTEM, name=rule.name, says=describe_rule(rule, names_by_role))
    record_change(organisation.pk, SYSTEM, Selector(EntryKind.RULE, rule.pk))
    return rule


def _has_required_roles(rule_input: Mapping[str, Any], names_by_role: Mapping[str, str]) -> bool:
    """Return whether the organisation, which can edit its roles, still has every role that the rule names."""
    acknowledgement_roles = rule_input.get("notify_afterwards", [])
    escalation_policy = rule_input.get("escalation_policy", [])
    required_roles = [*rule_input.get("all_of", []), *rule_input.get("any_of", []), *acknowledgement_roles]
    for level in escalation_policy:
        required_roles.extend(level["roles"])
    return all(role in names_by_role for role in required_roles)
