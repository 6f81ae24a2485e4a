"""What administrators do with approval rules: make, change, retire. Each change is recorded.

What asks fewer or other people than before waits for one more person, and nothing changes until then
(`controls.waiting_about` tells). Open questions that the changed rules would ask of others are withdrawn
(`outdated_questions.py`).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db import IntegrityError, transaction

from apps.accounts.dual_control import Loosening, agreement_needed
from apps.accounts.models import Organisation, Role
from apps.accounts.permission_codes import ADMINISTER, APPROVE
from apps.accounts.permissions import may
from apps.approvals import events
from apps.approvals.models import Rule
from apps.approvals.outdated_questions import hold_for_change, take_back_outdated
from apps.approvals.rules.loosening import loosened
from apps.approvals.rules.validation import read
from apps.approvals.rules.wording import says
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable


@transaction.atomic
def make_rule(organisation: Organisation, *, by: Any, said: Mapping[str, Any]) -> Rule | None:
    """Return a new rule, or None where somebody else has to agree first. `said` is what `rules.validation.read` reads.

    Raises Forbidden or Unacceptable.
    """
    may(by, ADMINISTER, organisation).or_refuse()
    rule = Rule(organisation=organisation, **read(organisation.pk, said, _names(organisation)))
    if _waits(organisation, by, "rule.make", rule, rule, f"Make the rule “{rule.name}”"):
        return None
    return _make(rule, by)


@transaction.atomic
def change_rule(rule: Rule, *, by: Any, said: Mapping[str, Any]) -> Rule:
    """Let the rule say something else from now on. What it said before stays in the record."""
    organisation = rule.organisation
    may(by, ADMINISTER, organisation).or_refuse()
    fields = read(organisation.pk, said, _names(organisation))
    rule, changed = _fresh(rule), _fresh(rule)
    for name, value in fields.items():
        setattr(changed, name, value)
    if _waits(organisation, by, "rule.change", rule, changed, f"Change the rule “{rule.name}”"):
        return rule
    return _change(rule, changed, by)


@transaction.atomic
def retire_rule(rule: Rule, *, by: Any) -> Rule:
    """End a rule: it decides nothing any more, and stays to be read."""
    may(by, ADMINISTER, rule.organisation).or_refuse()
    rule = _fresh(rule)
    if _waits(rule.organisation, by, "rule.retire", rule, None, f"Retire the rule “{rule.name}”"):
        return rule
    return _retire(rule, by)


def make_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Make the rule to which somebody else has agreed."""
    may(by, ADMINISTER, by.organisation).or_refuse()
    _make(Rule(organisation=by.organisation, **_fields(said)), by)


def change_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Change the rule as somebody else has agreed."""
    rule = _found(by, said)
    changed = _fresh(rule)
    for name, value in _fields(said).items():
        setattr(changed, name, value)
    _change(rule, changed, by)


def retire_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Retire the rule as somebody else has agreed."""
    _retire(_found(by, said), by)


def _waits(organisation: Organisation, by: Any, deed: str, old: Rule, new: Rule | None, title: str) -> bool:
    """Ask one more person where fewer or other people would be asked afterwards; say whether it waits for them."""
    before = list(Rule.objects.filter(organisation=organisation, active=True).select_related("environment"))
    after = [rule for rule in before if rule.pk != old.pk] + ([new] if new else [])
    where = loosened(before, after, list(Role.objects.filter(organisation=organisation)))
    if where is None:
        return False
    said = {
        "rule": "" if old is new else str(old.pk),
        "fields": {name: _plain(getattr(new, name)) for name in FIELDS} if new else {},
    }
    names = _names(organisation)
    detail = says(new or old, names)
    opens = frozenset({where.right_of_its_own or APPROVE})
    subject = organisation if old is new else old
    return agreement_needed(Loosening(deed, subject, title, said, opens, detail), by=by) is not None


def _make(rule: Rule, by: Any) -> Rule:
    names, locked = _names(rule.organisation), hold_for_change(rule.organisation)
    _save(rule)
    record(events.RULE_MADE, rule, by=by, name=rule.name, says=says(rule, names))
    take_back_outdated(rule.organisation, by=by, name=rule.name, locked=locked)
    return rule


def _change(rule: Rule, changed: Rule, by: Any) -> Rule:
    names, locked = _names(rule.organisation), hold_for_change(rule.organisation)
    _fresh(rule)
    _save(changed)
    record(events.RULE_CHANGED, changed, by=by, name=changed.name, before=says(rule, names), says=says(changed, names))
    take_back_outdated(rule.organisation, by=by, name=changed.name, locked=locked)
    return changed


def _retire(rule: Rule, by: Any) -> Rule:
    locked = hold_for_change(rule.organisation)
    rule = _fresh(rule)
    rule.active = False
    rule.save(update_fields=["active"])
    record(events.RULE_RETIRED, rule, by=by, name=rule.name, says=says(rule, _names(rule.organisation)))
    take_back_outdated(rule.organisation, by=by, name=rule.name, locked=locked)
    return rule


FIELDS = tuple(
    field.attname for field in Rule._meta.concrete_fields
    if field.name not in {"id", "organisation", "active", "created_at"}
)  # fmt: skip


def _plain(value: Any) -> Any:
    return str(value) if isinstance(value, UUID) else value


def _fields(said: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in said["fields"].items() if name in FIELDS}


def _found(by: Any, said: Mapping[str, Any]) -> Rule:
    may(by, ADMINISTER, by.organisation).or_refuse()
    rule = Rule.objects.filter(pk=said["rule"], organisation_id=by.organisation_id).first()
    if rule is None:
        raise Refused("The rule is gone. Nothing was changed.")
    return _fresh(rule)


def _names(organisation: Organisation) -> dict[str, str]:
    return dict(Role.objects.filter(organisation=organisation).values_list("slug", "name"))


def _fresh(rule: Rule) -> Rule:
    found = Rule.objects.select_related("service", "environment__service").get(pk=rule.pk)
    if not found.active:
        raise Refused(f"The rule “{found.name}” is retired. Make a new one.", state="retired")
    return found


def _save(rule: Rule) -> None:
    try:
        with transaction.atomic():
            rule.save()
    except IntegrityError as taken:
        raise Unacceptable(f"name: there is already a rule “{rule.name}”.", field="name") from taken
