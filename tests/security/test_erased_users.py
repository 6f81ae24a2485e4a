"""Every write that names a user rejects an erased one. The routes come from the URLconf and the OpenAPI document."""

from __future__ import annotations

from dataclasses import replace

import pytest
from django.core.management import CommandError, call_command

from apps.accounts.models import Person
from apps.people.users import erasure
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.security.actors import Actor
from tests.security.path_parameters import get_object_kinds
from tests.security.routes import ROUTES
from tests.security.table import find_access_rule
from tests.security.world import Tenant

# Fields that name a user, which the bodies in `table.py` omit or fill with a responder.
OPTIONAL_FIELDS = {
    "people:set_rotation": {"person_0": "{person}"},
    "api:set_rotation": {"people": ["{person}"]},
    "people:create_override": {"person": "{person}"},
    "api:create_override": {"person": "{person}"},
    "people:update_substitutes": {"person_0": "{person}"},
    "api:set_backup_approvers": {"people": ["{person}"]},
    "incidents:update_commander": {"commander": "{person}"},
    "api:assign_commander": {"commander": "{person}"},
    "api:create_severity": {"assessed_with": ["{person}"]},
    "drills:plan": {"leader": "{person}"},
    "api:create_drill": {"leader": "{person}"},
    "postmortems:create_task": {"owner": "{person}", "due_on": "2030-01-04"},
    "checklists:assign_task": {"owner": "{person}"},
    "api:assign_task": {"owner": "{person}"},
    "api:create_task": {"owner": "{person}"},
}


@pytest.fixture
def erased(db: None, tenant: Tenant) -> Person:
    return erasure.erase(PersonFactory(organisation=tenant.organisation), by=SYSTEM)


def test_routes_reject_an_erased_user(
    erased: Person, session_actors: dict[str, Actor], token_actors: dict[str, Actor]
) -> None:
    statuses = {}
    for route in ROUTES:
        rule = find_access_rule(route.method, route.name)
        if route.method == "GET" or rule is None or rule.public_reason:
            continue
        rule = replace(rule, body={**rule.body, **OPTIONAL_FIELDS.get(route.name, {})})
        if "person" in get_object_kinds(route).values() or "{person}" in str(rule.body):
            actor = (token_actors if route.is_api else session_actors)["everything"]
            statuses[route.name] = actor.request(route, rule, {**actor.resources, "person": erased.pk}).status
    assert statuses.keys() >= {"api:create_invitation", "people:update_contact", *OPTIONAL_FIELDS}
    assert {name: status for name, status in statuses.items() if not 400 <= status < 500} == {}


def test_commands_reject_an_erased_user(erased: Person) -> None:
    for arguments in (
        ["person", "erase", erased.email, "--yes"],
        ["person", "mark-distinct", erased.email, "viewer@harbour.example"],
        ["token", "create", "--user", erased.email, "--name", "Deploys"],
    ):
        with pytest.raises(CommandError):
            call_command(*arguments, "--organisation", erased.organisation.slug)
