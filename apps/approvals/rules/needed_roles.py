"""Lists the roles that approval rules depend on, so that the accounts app can report unstaffed ones."""

from __future__ import annotations

from collections.abc import Iterator
from uuid import UUID

from apps.accounts.permissions import get_scope
from apps.approvals.models import Rule
from apps.people.roles import RoleRequirement


def iter_requirements(organisation_id: UUID) -> Iterator[RoleRequirement]:
    """Yield the roles that the active rules depend on. Any one role of a requirement is enough to meet it."""
    for rule in Rule.objects.filter(organisation_id=organisation_id, active=True).select_related("environment"):
        source = f"the rule “{rule.name}”"
        mandatory_roles = [*rule.required_approvers.get("all_of", []), *rule.acknowledgement_roles]
        for slug in mandatory_roles:
            yield RoleRequirement((slug,), source, get_scope(rule))

        role_groups = [rule.required_approvers.get("any_of", [])]
        role_groups += [level.get("roles", []) for level in rule.escalation_policy]
        for alternative_roles in role_groups:
            if alternative_roles:
                yield RoleRequirement(tuple(alternative_roles), source, get_scope(rule))
