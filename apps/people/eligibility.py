"""Who can be given a duty, and why someone cannot. Pickers, settings pages and readiness share these rules."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple

from django.db import models
from django.db.models import Case, Exists, OuterRef, Q, QuerySet, Value, When

from apps.accounts.models import Grant, Membership, Person, RoleAssignment
from apps.accounts.permission_codes import APPROVAL_PERMISSIONS, DECLARE, OPERATE, PROPOSE, SEE, SEE_INTERNAL
from apps.accounts.permissions import Scope
from rollback_portal.text import join_names

PAGING_PERMISSIONS = (SEE, SEE_INTERNAL)  # paging skips anyone who lacks one of them
RESPONSE_PERMISSIONS = APPROVAL_PERMISSIONS | {DECLARE, PROPOSE, OPERATE}
ANY_SCOPE = Q()
NO_SCOPE = Q(pk=None)  # matches no scoped grant, so only organisation-wide permissions count


class Obstacle(models.TextChoices):
    """Why someone cannot do a duty. Each label fits one user or several."""

    DEACTIVATED = "deactivated", "they are deactivated"
    INVITED = "invited", "they have not accepted their invitation"
    NO_ACCESS = "no_access", "they cannot see incident details"
    NO_RESPONSE = "no_response", "they have no permission to respond to incidents"
    NO_APPROVAL = "no_approval", "they lack the required approval permission"
    NO_DRILL = "no_drill", "they cannot declare an incident outside production"
    NO_CHANNEL = "no_channel", "they have no notification channel"
    UNREVIEWED = "unreviewed", "their appointment awaits review"


REMEDIES = {
    Obstacle.INVITED: "ask them to accept it",
    Obstacle.NO_ACCESS: "have an administrator give them a responder role",
    Obstacle.NO_RESPONSE: "have an administrator give them a responder role",
    Obstacle.NO_APPROVAL: "have an administrator give them a role that has it",
    Obstacle.NO_DRILL: "have an administrator give them a responder role",
    Obstacle.NO_CHANNEL: "ask them to turn one on",
    Obstacle.UNREVIEWED: "request a review of the unreviewed changes",
}


class PermissionRequirement(NamedTuple):
    """Permissions of which a user needs one, and their obstacle if they have none."""

    any_of: Collection[str]
    obstacle: Obstacle


class BlockedAssignee(NamedTuple):
    """A user who has a duty that they cannot do. `label` is their name, optionally with the assignment."""

    label: str
    obstacle: Obstacle


@dataclass(frozen=True)
class Eligibility:
    """What a duty requires of a user. `action` completes "cannot …"."""

    action: str
    requirements: tuple[PermissionRequirement, ...]
    accepts_invited: bool = False

    def annotate(self, people: QuerySet[Person], grants: Q = ANY_SCOPE) -> QuerySet[Any]:
        """Give each person an `obstacle`, which is "" if they can do the duty."""
        return people.annotate(obstacle=self.build_obstacle(grants))

    def build_obstacle(self, grants: Q = ANY_SCOPE, *, prefix: str = "") -> Case:
        """Return an expression for a person's first `Obstacle`, or "".

        `grants` selects the scoped grants that count, and `prefix` is the lookup path to the person.
        """
        is_invited = Q(**{f"{prefix}membership": Membership.INVITED})
        can_sign_in = Q(**{f"{prefix}active": True, f"{prefix}user__is_active": True})
        cases = [When(~can_sign_in & ~is_invited, then=Value(Obstacle.DEACTIVATED))]
        for permissions, obstacle in self.requirements:
            codes = sorted(permissions)
            granted_roles = Grant.objects.filter(grants, permission_codes__overlap=codes).values("role")
            has_permission = Q(role__permission_codes__overlap=codes) | Q(role__in=granted_roles)
            assignments = RoleAssignment.objects.filter(has_permission, person=OuterRef(f"{prefix}pk"))
            cases.append(When(~Exists(assignments), then=Value(obstacle)))
        if not self.accepts_invited:
            cases.append(When(is_invited, then=Value(Obstacle.INVITED)))
        return Case(*cases, default=Value(""), output_field=models.CharField())

    def list_limited(self, people: Iterable[Person]) -> list[Person]:
        """Return those who can do the duty only through permissions for particular services or environments."""
        rows = self.annotate(Person.objects.filter(pk__in=[person.pk for person in people])).filter(obstacle="")
        return list(
            rows.alias(wider_obstacle=self.build_obstacle(NO_SCOPE)).exclude(wider_obstacle="").order_by("name")
        )

    def explain(self, names: Iterable[str], obstacle: Obstacle, *, is_scoped: bool = False) -> str:
        """Say why the users cannot do the duty, and what to do about it. `is_scoped` means in one environment."""
        action = f"{self.action} here" if is_scoped else self.action
        alternative = f", or {REMEDIES[obstacle]}" if obstacle in REMEDIES else ""
        return (
            f"{join_names(names, 'and')} cannot {action}, because {obstacle.label}. Choose someone else{alternative}."
        )

    def explain_all(self, assignees: Iterable[BlockedAssignee], *, is_scoped: bool = False) -> list[str]:
        """Return one explanation for each obstacle."""
        labels_by_obstacle = defaultdict(list)
        for label, obstacle in assignees:
            labels_by_obstacle[obstacle].append(label)
        return [self.explain(labels, obstacle, is_scoped=is_scoped) for obstacle, labels in labels_by_obstacle.items()]


PAGE_RECIPIENT = Eligibility(
    "be paged", tuple(PermissionRequirement({permission}, Obstacle.NO_ACCESS) for permission in PAGING_PERMISSIONS)
)
ON_CALL_REQUIREMENTS = (
    *PAGE_RECIPIENT.requirements,
    # A read-only user would stop the escalation by acknowledging a page, and could then do nothing.
    PermissionRequirement(RESPONSE_PERMISSIONS, Obstacle.NO_RESPONSE),
)
# A schedule can be prepared for a new colleague: their shifts go to the next member until they have joined.
ROTATION_MEMBER = Eligibility("be on call", ON_CALL_REQUIREMENTS, accepts_invited=True)
OVERRIDE_USER = Eligibility("be on call", ON_CALL_REQUIREMENTS)
# A backup stands in for the role, but votes with a permission from one of their own roles.
BACKUP_APPROVER = Eligibility("act as backup", (PermissionRequirement(APPROVAL_PERMISSIONS, Obstacle.NO_APPROVAL),))


def match_grants(scope: Scope) -> Q:
    """Return the filter for the grants that apply in an environment."""
    return Q(service=scope.service) | Q(environment=scope.environment)
