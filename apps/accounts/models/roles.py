"""Roles, who holds them, and where their permissions apply."""

from django.contrib.auth.models import Group
from django.contrib.postgres.fields import ArrayField
from django.db import models

from apps.accounts.models.people import Person
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Role(OrganisationRow):
    """A named set of permissions, granted to `group` on the organisation through django-guardian."""

    slug = models.SlugField(max_length=60)
    name = models.CharField(max_length=120)
    duties = models.TextField(blank=True)
    permission_codes = ArrayField(models.CharField(max_length=40), default=list, db_column="rights")
    group = models.OneToOneField(Group, null=True, on_delete=models.PROTECT, related_name="role")

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "slug"], name="one_role_per_slug")]

    def __str__(self) -> str:
        return self.name


class RoleAssignment(OrganisationRow):
    """A role assignment. `source` names the SSO provider that assigned it, and is empty for a manual one."""

    role = TenantForeignKey(Role, related_name="assignments", on_delete=models.CASCADE)
    person = TenantForeignKey(Person, related_name="role_assignments", on_delete=models.CASCADE)
    source = models.CharField(max_length=60, blank=True)

    class Meta:
        db_table = "accounts_roleholding"
        constraints = [models.UniqueConstraint(fields=["role", "person"], name="one_assignment_per_role_and_person")]


class Substitute(OrganisationRow):
    """A designated backup who fills the role's approver slot when its holders do not respond in time."""

    role = TenantForeignKey(Role, related_name="substitutes", on_delete=models.CASCADE)
    person = TenantForeignKey(Person, related_name="substitutes_for", on_delete=models.CASCADE)
    position = models.PositiveSmallIntegerField(default=1)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["role", "person"], name="one_substitute_per_role_and_person")]
        ordering = ["position"]


class Grant(OrganisationRow):
    """A role's permissions in a single service or environment. Synced to django-guardian by `grants`."""

    role = TenantForeignKey(Role, related_name="grants", on_delete=models.CASCADE)
    service = TenantForeignKey("deployments.Service", null=True, related_name="+", on_delete=models.CASCADE)
    environment = TenantForeignKey("deployments.Environment", null=True, related_name="+", on_delete=models.CASCADE)
    permission_codes = ArrayField(models.CharField(max_length=40), default=list, db_column="rights")

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["role", "service"], name="one_grant_per_service"),
            models.UniqueConstraint(fields=["role", "environment"], name="one_grant_per_environment"),
            models.CheckConstraint(
                condition=models.Q(service=None) ^ models.Q(environment=None), name="grant_has_at_most_one_scope"
            ),
        ]


class GroupMapping(OrganisationRow):
    """Assigns `role` to the members of an SSO group for as long as the provider reports the membership."""

    provider = models.SlugField(max_length=60)
    group = models.CharField(max_length=200)
    role = TenantForeignKey(Role, related_name="group_mappings", on_delete=models.CASCADE)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "provider", "group", "role"], name="one_mapping_per_group_and_role"
            )
        ]


class AccessReview(OrganisationRow):
    """A quarterly confirmation of who has which access. `people` is a snapshot of the reviewed list."""

    quarter = models.CharField(max_length=7)  # 2026-Q4
    person = TenantForeignKey(Person, related_name="+")
    confirmed_at = models.DateTimeField(auto_now_add=True)
    people = models.JSONField(default=list)

    class Meta:
        ordering = ["-confirmed_at"]
