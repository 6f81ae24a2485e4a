"""Helpers shared by `test_scope.py` and related tests."""

from __future__ import annotations

from apps.accounts import grants, permission_codes
from apps.accounts.models import Grant, Person
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.approvals.baseline import approve_configuration


def create_member(service, global_permissions=()) -> Person:
    """Create a user who has every scoped permission in this service only."""
    slug = f"{service.slug}-team"
    role = RoleFactory(organisation=service.organisation, slug=slug, name=slug, permission_codes=[*global_permissions])
    role.group = grants.create_group(role)
    role.save()
    codes = sorted(permission_codes.SCOPED_PERMISSIONS)
    Grant.objects.create(organisation=service.organisation, role=role, permission_codes=codes, service=service)
    approve_configuration()
    grants.sync_permissions([role])
    return Person.objects.get(pk=PersonFactory(organisation=service.organisation, roles=[slug]).pk)
