"""Organisations, people, roles, on-call rotations and API tokens."""

from django.contrib.auth.base_user import AbstractBaseUser, BaseUserManager
from django.contrib.auth.models import Group, PermissionsMixin
from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models.functions import MD5, Lower

from apps.accounts.permission_codes import PERMISSION_LABELS
from apps.core.ids import new_id
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class UserManager(BaseUserManager["User"]):
    """Manager for users identified by email."""

    def create_user(self, email: str, password: str | None = None, **fields: object) -> "User":
        """Create a user. `email` is lowercased, so lookups are case-insensitive."""
        user = self.model(email=email.strip().lower(), **fields)
        user.set_password(password)
        user.save(using=self._db)
        return user

    def create_superuser(self, email: str, password: str | None = None, **fields: object) -> "User":
        """Create a user with access to the Django admin."""
        return self.create_user(email, password, is_staff=True, is_superuser=True, **fields)

    def get_by_natural_key(self, username: str | None) -> "User":
        return self.get(email=(username or "").strip().lower())


class User(AbstractBaseUser, PermissionsMixin):
    """A sign-in account. One user can belong to several organisations."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    email = models.EmailField(unique=True)
    # The sign-in address, if another account has it as `email`. This account's `email` is then a placeholder.
    shared_email = models.EmailField(blank=True, default="", db_default="", db_index=True)
    former_organisation_ids = ArrayField(models.UUIDField(), default=list, db_default=[])  # see `remove_account`
    name = models.CharField(max_length=200, blank=True)
    time_zone = models.CharField(max_length=64, blank=True)
    is_staff = models.BooleanField(default=False)
    is_active = models.BooleanField(default=True)
    # Set up through a copied invite link, so nothing proves that the user owns the email address.
    is_email_unverified = models.BooleanField(default=False, db_default=False)
    date_joined = models.DateTimeField(auto_now_add=True)
    last_organisation = models.ForeignKey(
        "accounts.Organisation", null=True, on_delete=models.SET_NULL, related_name="+"
    )

    objects = UserManager()
    USERNAME_FIELD = "email"

    class Meta:
        constraints = [models.UniqueConstraint(Lower("email"), name="one_account_per_address")]

    def __str__(self) -> str:
        return self.name or self.sign_in_email

    @property
    def sign_in_email(self) -> str:
        return self.shared_email or self.email


class Organisation(models.Model):
    """A tenant, isolated from all other organisations."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    slug = models.SlugField(max_length=60, unique=True)
    name = models.CharField(max_length=200)
    time_zone = models.CharField(max_length=64, default="UTC")
    break_glass_allowed = models.BooleanField(default=False)
    holiday_region = models.CharField(
        max_length=50, blank=True, default="", db_default="", db_column="holidays_of"
    )  # AU, or AU-VIC
    mfa_required_since = models.DateTimeField(
        null=True, blank=True, db_column="second_factor_since"
    )  # when MFA became required
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        permissions = list(PERMISSION_LABELS.items())

    def __str__(self) -> str:
        return self.name


class Holiday(OrganisationRow):
    """A non-working day or, if `is_working_day` is set, a working day that would otherwise be free."""

    day = models.DateField()
    name = models.CharField(max_length=120, blank=True)
    is_working_day = models.BooleanField(default=False, db_column="worked")

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "day"], name="one_holiday_per_day")]
        ordering = ["day"]


class Membership(models.TextChoices):
    """Invitation status of a person. Only accepted members count in an organisation."""

    INVITED = "invited", "invited"
    ACCEPTED = "accepted", "accepted"
    CLOSED = "closed", "closed"  # declined, or revoked before acceptance


class Person(OrganisationRow):
    """A member of an organisation. Approvals, shifts and actions belong to the person, not to the sign-in account."""

    user = models.ForeignKey(User, null=True, on_delete=models.SET_NULL, related_name="people")
    name = models.CharField(max_length=200)
    email = models.EmailField()
    former_email = models.EmailField(blank=True, default="", db_default="")  # if set, `email` is a placeholder
    phone = models.CharField(max_length=40, blank=True)
    active = models.BooleanField(default=True)
    membership = models.CharField(
        max_length=10, choices=Membership, default=Membership.ACCEPTED, db_default=Membership.ACCEPTED.value
    )
    distinct_from = ArrayField(  # IDs of apparent duplicates that are confirmed to be other people
        models.UUIDField(),
        blank=True,
        default=list,
        db_default=models.Value([], ArrayField(models.UUIDField())),
        db_column="apart_from",
    )
    former_duplicates = ArrayField(models.UUIDField(), blank=True, default=list, db_default=[])  # set by a trigger
    disabled_channels = ArrayField(
        models.CharField(max_length=8),
        blank=True,
        default=list,
        db_default=models.Value([], ArrayField(models.CharField(max_length=8))),
        db_column="ways_off",
    )
    quiet_from = models.TimeField(null=True, blank=True)
    quiet_until = models.TimeField(null=True, blank=True)
    invitation_due_at = models.DateTimeField(null=True, blank=True)  # when a worker emails it; null: not queued
    invite_link_copied_by = models.UUIDField(null=True, blank=True)  # who copied the link that they joined with
    created_at = models.DateTimeField(auto_now_add=True)
    erased_at = models.DateTimeField(null=True, blank=True)  # when name and email were anonymised
    roles: models.ManyToManyField = models.ManyToManyField("Role", through="RoleAssignment", related_name="people")

    class Meta:
        constraints = [
            models.UniqueConstraint("organisation", Lower("email"), name="one_person_per_address"),
            models.UniqueConstraint(fields=["organisation", "user"], name="one_person_per_account"),
            models.CheckConstraint(
                condition=models.Q(active=False) | models.Q(membership=Membership.ACCEPTED),
                name="active_person_accepted_invitation",
            ),
            models.CheckConstraint(
                condition=models.Q(quiet_from=None, quiet_until=None)
                | models.Q(quiet_from__isnull=False, quiet_until__isnull=False),
                name="quiet_hours_have_start_and_end",
            ),
            models.CheckConstraint(
                condition=models.Q(erased_at=None)
                | models.Q(active=False, membership=Membership.CLOSED, phone="", user=None),
                name="erased_person_is_deactivated",
            ),
            models.CheckConstraint(
                condition=models.Q(former_email="")
                | (models.Q(active=False, user=None) & ~models.Q(membership=Membership.INVITED)),
                name="person_without_address_has_no_access",
            ),
        ]
        indexes = [
            models.Index(
                fields=["invitation_due_at"],
                name="accounts_invitations_due",
                condition=models.Q(invitation_due_at__isnull=False),
            )
        ]

    def __str__(self) -> str:
        return self.name or self.email

    @property
    def is_invited(self) -> bool:
        """Whether the person's invitation is still pending. Their roles and approvals do not count yet."""
        return self.membership == Membership.INVITED

    @property
    def name_with_status(self) -> str:
        """The name to show on unfinished work, which says so if the person has been deactivated."""
        return self.name if self.active or self.is_invited else f"{self.name} (deactivated)"

    @property
    def has_password(self) -> bool:
        return self.user is not None and self.user.has_usable_password()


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


class Duty(models.TextChoices):
    """An on-call position."""

    PRIMARY = "primary", "primary"
    SECONDARY = "secondary", "secondary"
    MANAGER = "manager", "manager"


class Rotation(OrganisationRow):
    """An on-call rotation. Handovers happen at a fixed local time in `time_zone`, regardless of DST.

    The person on call receives the notifications that rules address to `role`. Without a role, the rotation is only
    displayed. After an edit, `kept_person` stays on call until `kept_until`, the end of the shift that was running.
    """

    duty = models.CharField(max_length=12, choices=Duty)
    role = TenantForeignKey(Role, null=True, related_name="rotations")
    days = models.PositiveSmallIntegerField(default=7)
    first_day = models.DateField()  # start of the first person's shift
    hands_over_at = models.TimeField()
    time_zone = models.CharField(max_length=64)
    kept_person = TenantForeignKey(Person, null=True, related_name="+", on_delete=models.SET_NULL, db_index=False)
    kept_until = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "duty"], name="one_rotation_per_duty"),
            models.CheckConstraint(condition=models.Q(days__gte=1), name="shift_lasts_at_least_one_day"),
        ]


class RotationMember(OrganisationRow):
    """A person's position in a rotation, counted from 0."""

    rotation = TenantForeignKey(Rotation, related_name="members", on_delete=models.CASCADE)
    person = TenantForeignKey(Person, related_name="+", on_delete=models.CASCADE)
    position = models.PositiveSmallIntegerField()

    class Meta:
        db_table = "accounts_turn"
        constraints = [
            models.UniqueConstraint(fields=["rotation", "position"], name="one_rotation_member_per_position")
        ]
        ordering = ["position"]


class OnCallOverride(OrganisationRow):
    """An on-call override that temporarily replaces the scheduled person. The latest override wins."""

    rotation = TenantForeignKey(Rotation, related_name="overrides", on_delete=models.CASCADE)
    person = TenantForeignKey(Person, related_name="+", on_delete=models.CASCADE)
    starts_at = models.DateTimeField()
    ends_at = models.DateTimeField()
    reason = models.CharField(max_length=200, blank=True)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        db_table = "accounts_cover"
        constraints = [
            models.CheckConstraint(
                condition=models.Q(ends_at__gt=models.F("starts_at")), name="override_ends_after_start"
            )
        ]
        ordering = ["starts_at"]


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


class Token(OrganisationRow):
    """An API token that acts as its person, or as a service account that cannot approve. Only a hash is stored."""

    person = TenantForeignKey(Person, null=True, related_name="tokens", on_delete=models.CASCADE)
    name = models.CharField(max_length=120)
    prefix = models.CharField(max_length=16, unique=True)
    secret_hash = models.CharField(max_length=64)
    scopes = ArrayField(models.CharField(max_length=20), default=list)
    created_at = models.DateTimeField(auto_now_add=True)
    expires_at = models.DateTimeField(null=True)
    last_used_at = models.DateTimeField(null=True)
    revoked_at = models.DateTimeField(null=True)
    window_started_at = models.DateTimeField(null=True)
    calls_in_window = models.PositiveIntegerField(default=0)

    def __str__(self) -> str:
        return self.name

    @property
    def approves_without_expiry(self) -> bool:
        """Whether the token has the `approve` scope and never expires, which earlier versions allowed."""
        return "approve" in self.scopes and self.expires_at is None and self.revoked_at is None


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


class AccessReview(OrganisationRow):
    """A quarterly confirmation of who has which access. `people` is a snapshot of the reviewed list."""

    quarter = models.CharField(max_length=7)  # 2026-Q4
    person = TenantForeignKey(Person, related_name="+")
    confirmed_at = models.DateTimeField(auto_now_add=True)
    people = models.JSONField(default=list)

    class Meta:
        ordering = ["-confirmed_at"]


class IdempotentResponse(OrganisationRow):
    """The stored response for an Idempotency-Key, replayed when the request is repeated."""

    token = TenantForeignKey(Token, related_name="+", on_delete=models.CASCADE)
    key = models.CharField(max_length=200)
    request_digest = models.CharField(max_length=64)
    status = models.PositiveSmallIntegerField(null=True)
    body = models.TextField(blank=True)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        db_table = "accounts_idempotentanswer"
        constraints = [models.UniqueConstraint(fields=["token", "key"], name="one_answer_per_idempotency_key")]


class FailedSignIn(models.Model):
    """A failed sign-in attempt, stored under the submitted email until it is written to the audit log.

    It is stored for known and unknown emails alike, so response time does not reveal whether an account exists.
    """

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    email = models.EmailField(db_index=True)
    ip_address = models.CharField(max_length=60, blank=True, db_column="came_from")
    reason = models.CharField(max_length=60, db_column="because")
    at = models.DateTimeField(auto_now_add=True)

    def __str__(self) -> str:
        return f"{self.email}: {self.reason}"


class SetUpLink(models.Model):
    """A single-use link for creating the first administrator of an empty installation."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    secret_hash = models.CharField(max_length=64, unique=True)
    created_at = models.DateTimeField(auto_now_add=True)
    expires_at = models.DateTimeField()
    used_at = models.DateTimeField(null=True)

    def __str__(self) -> str:
        return f"Setup link (expires {self.expires_at})"
