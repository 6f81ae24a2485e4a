"""Helpers shared by `test_scoped_permissions.py` and related tests."""

from __future__ import annotations

from typing import Any

from apps.accounts import grants
from apps.accounts.models import Grant, Role
from tests.approvals.baseline import approve_configuration


def grant(role: Role, *permissions: str, **scope: Any) -> None:
    """Grant a role permissions in a scope."""
    Grant.objects.create(organisation=role.organisation, role=role, permission_codes=list(permissions), **scope)
    approve_configuration()
    grants.sync_permissions([role])
