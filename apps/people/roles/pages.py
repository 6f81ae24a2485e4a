"""Template contexts for roles: holders, substitutes and staffing gaps."""

from __future__ import annotations

from typing import Any

from django.db.models import Prefetch, QuerySet

from apps.accounts.dual_control import list_pending_changes
from apps.accounts.models import Grant, Organisation, Person, Role, Substitute
from apps.accounts.permission_codes import ADMINISTER, PERMISSION_LABELS
from apps.accounts.permissions import can_see, may
from apps.people.eligibility import BACKUP_APPROVER
from apps.people.roles.holders import list_holders
from apps.people.roles.prerequisites import list_missing_prerequisites
from apps.people.roles.staffing import RoleStaffing, StaffingGap, assess_staffing, list_requirements


def get_roles(organisation: Organisation) -> QuerySet[Role]:
    """Return the roles by name, with `prefetched_grants` and `prefetched_substitutes`, which have an `obstacle`."""
    obstacle = BACKUP_APPROVER.build_obstacle(prefix="person__")
    substitutes = Substitute.objects.select_related("person__user").annotate(obstacle=obstacle).order_by("position")
    grants = Grant.objects.select_related("service", "environment__service")
    return (
        Role.objects.filter(organisation=organisation)
        .order_by("name")
        .prefetch_related(
            Prefetch("substitutes", substitutes, to_attr="prefetched_substitutes"),
            Prefetch("grants", grants, to_attr="prefetched_grants"),
        )
    )


def build_role_context(role: Role, viewer: Person) -> dict[str, Any]:
    """Return the context of a role's page: holders, substitutes, and organisation-wide and scoped permissions."""
    all_staffing = list_role_staffing(viewer)
    staffing = next(candidate for candidate in all_staffing if candidate.role == role)
    prefetched_role: Any = staffing.role  # Role does not declare `prefetched_grants`
    visible_grants = [grant for grant in prefetched_role.prefetched_grants if can_see(viewer, grant)]
    return {
        "staffing": staffing,
        "permission_labels": _get_permission_labels(staffing.role.permission_codes),
        "scoped_grants": [(grant, _get_permission_labels(grant.permission_codes)) for grant in visible_grants],
        "may_administer": may(viewer, ADMINISTER),
        "pending_changes": list_pending_changes(role),
    }


def list_role_staffing(viewer: Person) -> list[RoleStaffing]:
    """Return every role's staffing. Roles with gaps come first, and roles without members last."""
    roles = get_roles(viewer.organisation)
    all_staffing = assess_staffing(roles, list_holders(viewer.organisation_id), list_requirements(viewer))
    for staffing in all_staffing:
        prefetched_role: Any = staffing.role
        staffing.gaps += [
            StaffingGap("Cannot open runs", gap.message)
            for gap in list_missing_prerequisites(staffing.role, prefetched_role.prefetched_grants)
            if can_see(viewer, gap.grant)
        ]
    return sorted(all_staffing, key=lambda staffing: (not staffing.gaps, not staffing.holders))


def _get_permission_labels(permissions: list[str]) -> list[str]:
    return [PERMISSION_LABELS[permission] for permission in PERMISSION_LABELS if permission in permissions]
