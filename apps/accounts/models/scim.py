"""The users and groups that an identity provider manages through SCIM."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models.functions import MD5, Lower

from apps.accounts.models.people import Person
from apps.accounts.models.roles import Role
from apps.accounts.models.tokens import Token
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class ScimDirectory(OrganisationRow):
    """An organisation's SCIM setup. `owner` created the current token, and is the requester of its changes."""

    token = TenantOneToOneField(Token, related_name="+")
    owner = TenantForeignKey(Person, related_name="+")
    former_owner_ids = ArrayField(models.UUIDField(), default=list)
    last_error = models.TextField(blank=True)
    last_error_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation"], name="one_scim_directory_per_organisation")]


class ScimUser(OrganisationRow):
    """A person whom the identity provider manages. `attributes` is the SCIM resource as it was sent, if it was."""

    person = TenantOneToOneField(Person, related_name="scim_user", on_delete=models.CASCADE)
    external_id = models.TextField(null=True)  # the provider's identifier, kept after deletion; null: unknown
    user_name = models.CharField(max_length=254, null=True)
    attributes = models.JSONField(default=dict)
    other_emails = ArrayField(models.EmailField(), default=list)  # former and requested addresses, for erasure
    is_deleted = models.BooleanField(default=False)
    updated_at = models.DateTimeField(auto_now=True)

    class Meta:
        constraints = [
            models.UniqueConstraint("organisation", Lower("user_name"), name="one_scim_user_per_name"),
            models.UniqueConstraint("organisation", MD5("external_id"), name="one_scim_user_per_external_id"),
        ]


class ScimGroup(OrganisationRow):
    """A group that the identity provider pushed. A `GroupMapping` matches its name or its external ID."""

    name = models.CharField(max_length=256)
    external_id = models.CharField(max_length=256, null=True)
    created_at = models.DateTimeField(auto_now_add=True)
    updated_at = models.DateTimeField(auto_now=True)

    class Meta:
        constraints = [models.UniqueConstraint("organisation", Lower("name"), name="one_scim_group_per_name")]


class ScimGroupMember(OrganisationRow):
    """A person's membership of a SCIM group."""

    group = TenantForeignKey(ScimGroup, related_name="members", on_delete=models.CASCADE)
    person = TenantForeignKey(Person, related_name="scim_memberships", on_delete=models.CASCADE)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["group", "person"], name="one_scim_member_per_group_and_person")]


class ScimChange(OrganisationRow):
    """A change that the identity provider sent and that has not been applied.

    It outlives a rejected or expired approval request, so that a retry does not ask again.
    """

    class Kind(models.TextChoices):
        ROLE = "role"
        REACTIVATION = "reactivation"
        EMAIL = "email"
        EXTERNAL_ID = "external_id"

    person = TenantForeignKey(Person, related_name="scim_changes", on_delete=models.CASCADE)
    kind = models.CharField(max_length=12, choices=Kind)
    role = TenantForeignKey(Role, null=True, related_name="+", on_delete=models.CASCADE)
    email = models.EmailField(blank=True)
    external_id = models.TextField(blank=True, default="", db_default="")
    blocked_reason = models.TextField(blank=True)  # why approval could not be requested

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["person", "kind", "role"], nulls_distinct=False, name="one_scim_change_per_kind_and_role"
            )
        ]

    def __str__(self) -> str:
        """Identify the person by email, because the identity provider can change the name without approval."""
        address = f"{self.person.former_email} (former address)" if self.person.former_email else self.person.email
        if self.role:
            return f"Assign the {self.role.name} role to {address}"
        if self.email:
            return f"Change the email address {address} to {self.email}"
        if self.external_id:
            return f"Confirm that {address} is still the same person, with the new external ID {self.external_id[:80]}"
        return f"Reactivate {address}"
