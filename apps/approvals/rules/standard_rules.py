"""The rules that every organisation starts with. None of them lets anything happen that would not without it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from django.db import transaction

from apps.accounts.models import Organisation, Role
from apps.approvals import events
from apps.approvals.models import Rule
from apps.approvals.rules.procedures import procedures_of
from apps.approvals.rules.validation import read
from apps.approvals.rules.vocabulary import PRIVACY, RESTORE
from apps.approvals.rules.wording import says
from apps.timeline.audit_log import SYSTEM, record

RESTORES: Mapping[str, Any] = {  # even at P0, and even where the playbook asks others
    "name": "Restores",
    "because": "A restore loses what was written since the backup.",
    "kinds": ["rollback.start"],
    "impacts": [RESTORE],
    "all_of": ["cto"],
    "due_minutes": 15,
}
PERSONAL_DATA: Mapping[str, Any] = {  # besides whoever the playbook asks
    "name": "Personal data and compliance",
    "because": "Somebody who knows the law and the data looks at it before anything is changed.",
    "kinds": ["rollback.start"],
    "impacts": [PRIVACY],
    "all_of": ["security-specialist"],
}
EVERYBODY: Sequence[Mapping[str, Any]] = (RESTORES, PERSONAL_DATA)


def give_rules(organisation: Organisation, rules: Sequence[Mapping[str, Any]] = EVERYBODY) -> list[Rule]:
    """Write these rules for an organisation that never had one of their names, also not a retired one; return those.

    Safe to repeat: what an administrator changed or retired stays as it is.
    """
    # Hundreds of playbooks take a while to read: only where a rule names one, and before a transaction waits for it.
    asked = any(said.get("procedures") for said in rules)
    procedures = {one.slug for one in procedures_of(organisation.pk)} if asked else set()
    with transaction.atomic():
        names = dict(Role.objects.filter(organisation=organisation).values_list("slug", "name"))
        had = set(Rule.objects.filter(organisation=organisation).values_list("name", flat=True))
        known = [said for said in rules if set(said.get("procedures", [])) <= procedures and _fits(said, names)]
        return [_make(organisation, said, names) for said in known if said["name"] not in had]


def listen(sender: Any, *, kind: str, organisation_id: Any, **more: Any) -> None:
    """Give a new organisation its rules. Only a shortcut: `bin/portal prepare` does it for everybody at each start."""
    if kind == "organisation.created":
        give_rules(Organisation.objects.get(pk=organisation_id))


def _make(organisation: Organisation, said: Mapping[str, Any], names: Mapping[str, str]) -> Rule:
    rule = Rule.objects.create(organisation=organisation, **read(organisation.pk, said, names))
    record(events.RULE_SHIPPED, rule, by=SYSTEM, name=rule.name, says=says(rule, names))
    return rule


def _fits(said: Mapping[str, Any], names: Mapping[str, str]) -> bool:
    """Whether the organisation still has every role that the rule names: roles are its own data."""
    rungs = [role for rung in said.get("ladder", []) for role in rung["roles"]]
    wanted = {*said.get("all_of", []), *said.get("any_of", []), *said.get("told_after", []), *rungs}
    return wanted <= set(names)
