"""Permission checks and denial reasons."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts import permission_codes
from apps.accounts.models import Organisation, Person
from apps.accounts.permissions import may
from apps.timeline.audit_log import SYSTEM


def test_denial_names_admin_only_to_internal_users(ada: Person, rae: Person, sam: Person) -> None:
    denial = "You do not have permission to manage users, services and connections."
    assert may(rae, permission_codes.ADMINISTER).reason == f"{denial} Ask Ada Admin (Administrator)."
    assert may(sam, permission_codes.ADMINISTER).reason == f"{denial} Ask an administrator."


def test_repeated_permission_checks_use_one_query(rae: Person, django_assert_num_queries: Any) -> None:
    person = Person.objects.select_related("user").get(pk=rae.pk)
    with django_assert_num_queries(1):
        assert all(
            may(person, permission)
            for permission in (permission_codes.PROPOSE, permission_codes.APPROVE, permission_codes.OPERATE)
        )


def test_permissions_do_not_cross_organisations(mallory: Person, team: Organisation, sam: Person) -> None:
    assert may(mallory, permission_codes.ADMINISTER)
    assert may(mallory, permission_codes.ADMINISTER, team).reason == "This resource belongs to another organisation."
    assert not may(mallory, permission_codes.ADMINISTER, sam)


def test_system_is_allowed_and_anonymous_is_denied(team: Organisation) -> None:
    assert may(SYSTEM, permission_codes.ADMINISTER, team)
    assert may(None, permission_codes.CHECK_OFF_ITEMS).reason == "Sign in to continue."


def test_unknown_permission_raises_key_error(sam: Person) -> None:
    with pytest.raises(KeyError):
        may(sam, "fly")


def test_administrator_cannot_approve(ada: Person) -> None:
    assert not may(ada, permission_codes.APPROVE)
