"""Finds the roles that may act on a run without being allowed to read it."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass

from apps.accounts.models import Grant, Role
from apps.accounts.permission_codes import (
    APPROVAL_PERMISSIONS,
    OPERATE,
    PERMISSION_LABELS,
    PROPOSE,
    SEE,
    SEE_INTERNAL,
)
from apps.core.exceptions import InvalidInputError
from rollback_portal.text import join_names

RUN_PERMISSIONS = APPROVAL_PERMISSIONS | {PROPOSE, OPERATE}
READ_PERMISSIONS = frozenset({SEE, SEE_INTERNAL})  # a run's page and its plan need both


@dataclass(frozen=True)
class MissingPrerequisite:
    """Permissions of a role that need the `missing` ones in the same scope."""

    role: Role
    scope_label: str
    permissions: frozenset[str]
    missing: frozenset[str]
    grant: Grant | None = None  # None for the organisation-wide permissions

    @property
    def message(self) -> str:
        return (
            f"To open a run, {self.role.name} needs {_quote_labels(self.missing)} {self.scope_label}. "
            f"Add that, or remove {_quote_labels(self.permissions)}."
        )

    def includes(self, other: MissingPrerequisite) -> bool:
        is_same_scope = self.grant == other.grant
        return is_same_scope and self.permissions >= other.permissions and self.missing >= other.missing


def list_missing_prerequisites(role: Role, grants: Collection[Grant]) -> list[MissingPrerequisite]:
    """Check the role's organisation-wide permissions and each of its grants, which inherit from wider scopes."""
    organisation_wide = frozenset(role.permission_codes)
    codes_by_service = {grant.service_id: grant.permission_codes for grant in grants if grant.service_id}
    gaps = [
        MissingPrerequisite(
            role, "organisation-wide", RUN_PERMISSIONS & organisation_wide, READ_PERMISSIONS - organisation_wide
        )
    ]
    for grant in grants:
        inherited = codes_by_service.get(grant.environment.service_id, []) if grant.environment else []
        permissions = RUN_PERMISSIONS.intersection(grant.permission_codes)
        missing = READ_PERMISSIONS.difference(organisation_wide, inherited, grant.permission_codes)
        gaps.append(MissingPrerequisite(role, f"in {grant.service or grant.environment}", permissions, missing, grant))
    return [gap for gap in gaps if gap.permissions and gap.missing]


def load_grants(role: Role) -> list[Grant]:
    return list(Grant.objects.filter(role=role).select_related("service", "environment__service"))


def reject_new_gaps(before: Collection[MissingPrerequisite], after: Iterable[MissingPrerequisite]) -> None:
    """Raise InvalidInputError if a change adds a gap. A role that already has one can still be renamed or narrowed."""
    for gap in after:
        if not any(earlier.includes(gap) for earlier in before):
            raise InvalidInputError(
                f"{gap.message} Nothing was changed.", code="permission_required", field="permissions"
            )


def _quote_labels(permissions: Collection[str]) -> str:
    return join_names([f"“{label}”" for code, label in PERMISSION_LABELS.items() if code in permissions], "and")
