"""Who is here: organisations, people, the roles they hold, and the tokens that act for them."""

from django.contrib.auth.base_user import AbstractBaseUser, BaseUserManager
from django.contrib.auth.models import Group, PermissionsMixin
from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models.functions import Lower

from apps.accounts.permission_codes import DEEDS
from apps.timeline.ids import new_id
from apps.timeline.isolation.foreign_keys import OrganisationRow, WithinOrganisation


class UserManager(BaseUserManager["User"]):
    """Creates accounts by their address."""

    def create_user(self, email: str, password: str | None = None, **fields: object) -> "User":
        """Return a new account; `email` is compared without regard to case."""
        user = self.model(email=email.strip().lower(), **fields)
        user.set_password(password)
        user.save(using=self._db)
        return user

    def create_superuser(self, email: str, password: str | None = None, **fields: object) -> "User":
        """Return a new account that may open the admin pages."""
        return self.create_user(email, password, is_staff=True, is_superuser=True, **fields)

    def get_by_natural_key(self, username: str | None) -> "User":
        return self.get(email=(username or "").strip().lower())


class User(AbstractBaseUser, PermissionsMixin):
    """One way to sign in. A person may be in several organisations with it."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    email = models.EmailField(unique=True)
    name = models.CharField(max_length=200, blank=True)
    time_zone = models.CharField(max_length=64, blank=True)
    is_staff = models.BooleanField(default=False)
    is_active = models.BooleanField(default=True)
    date_joined = models.DateTimeField(auto_now_add=True)
    last_organisation = models.ForeignKey(
        "accounts.Organisation", null=True, on_delete=models.SET_NULL, related_name="+"
    )

    objects = UserManager()
    USERNAME_FIELD = "email"

    class Meta:
        constraints = [models.UniqueConstraint(Lower("email"), name="one_account_per_address")]

    def __str__(self) -> str:
        return self.name or self.email


class Organisation(models.Model):
    """A team with walls around it."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    slug = models.SlugField(max_length=60, unique=True)
    name = models.CharField(max_length=200)
    time_zone = models.CharField(max_length=64, default="UTC")
    break_glass_allowed = models.BooleanField(default=False)
    holidays_of = models.CharField(max_length=50, blank=True, default="", db_default="")  # AU, or AU-VIC
    second_factor_since = models.DateTimeField(null=True, blank=True)  # demanded of who administers or approves
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        permissions = list(DEEDS.items())

    def __str__(self) -> str:
        return self.name


class Holiday(OrganisationRow):
    """A day on which nobody works here, or one on which people do although it is free elsewhere."""

    day = models.DateField()
    name = models.CharField(max_length=120, blank=True)
    worked = models.BooleanField(default=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "day"], name="a_day_is_free_or_worked")]
        ordering = ["day"]


class Membership(models.TextChoices):
    """Whether somebody wants to be in an organisation. Only who accepted counts there."""

    INVITED = "invited", "invited"
    ACCEPTED = "accepted", "accepted"
    CLOSED = "closed", "closed"  # declined, or taken back before an answer came


class Person(OrganisationRow):
    """A human in an organisation: votes, duties and deeds are theirs, whatever account they sign in with."""

    user = models.ForeignKey(User, null=True, on_delete=models.SET_NULL, related_name="people")
    name = models.CharField(max_length=200)
    email = models.EmailField()
    phone = models.CharField(max_length=40, blank=True)
    active = models.BooleanField(default=True)
    membership = models.CharField(
        max_length=10, choices=Membership, default=Membership.ACCEPTED, db_default=Membership.ACCEPTED.value
    )
    apart_from = ArrayField(  # ids of those who look like the same person, and are known to be somebody else
        models.UUIDField(), blank=True, default=list, db_default=models.Value([], ArrayField(models.UUIDField()))
    )
    # How they want to be told what is theirs: what they switched off, and when their phone makes no sound.
    ways_off = ArrayField(
        models.CharField(max_length=8),
        blank=True,
        default=list,
        db_default=models.Value([], ArrayField(models.CharField(max_length=8))),
    )
    quiet_from = models.TimeField(null=True, blank=True)
    quiet_until = models.TimeField(null=True, blank=True)
    invitation_due_at = models.DateTimeField(null=True, blank=True)  # when the workers mail it; null: not by them
    created_at = models.DateTimeField(auto_now_add=True)
    erased_at = models.DateTimeField(null=True, blank=True)  # since then name and address are made up
    roles: models.ManyToManyField = models.ManyToManyField("Role", through="RoleHolding", related_name="people")

    class Meta:
        constraints = [
            models.UniqueConstraint("organisation", Lower("email"), name="one_person_per_address"),
            models.UniqueConstraint(fields=["organisation", "user"], name="one_person_per_account"),
            models.CheckConstraint(
                condition=models.Q(active=False) | models.Q(membership=Membership.ACCEPTED),
                name="nobody_belongs_somewhere_unasked",
            ),
            models.CheckConstraint(
                condition=models.Q(quiet_from=None, quiet_until=None)
                | models.Q(quiet_from__isnull=False, quiet_until__isnull=False),
                name="quiet_hours_begin_and_end",
            ),
            models.CheckConstraint(
                condition=models.Q(erased_at=None)
                | models.Q(active=False, membership=Membership.CLOSED, phone="", user=None),
                name="who_was_erased_never_comes_back",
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
    def invited(self) -> bool:
        """Whether the person has been asked to join and has not answered: nothing of theirs counts yet."""
        return self.membership == Membership.INVITED

    @property
    def has_password(self) -> bool:
        """Whether the person can sign in with a password already."""
        return self.user is not None and self.user.has_usable_password()


class Role(OrganisationRow):
    """What people do here. Its rights are granted to `group`, on the organisation, by django-guardian."""

    slug = models.SlugField(max_length=60)
    name = models.CharField(max_length=120)
    duties = models.TextField(blank=True)
    rights = ArrayField(models.CharField(max_length=40), default=list)
    group = models.OneToOneField(Group, null=True, on_delete=models.PROTECT, related_name="role")

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "slug"], name="one_role_per_slug")]

    def __str__(self) -> str:
        return self.name


class RoleHolding(OrganisationRow):
    """A person holds a role. `source` is empty where a person gave it, else names the sign-in service that did."""

    role = WithinOrganisation(Role, related_name="holdings", on_delete=models.CASCADE)
    person = WithinOrganisation(Person, related_name="holdings", on_delete=models.CASCADE)
    source = models.CharField(max_length=60, blank=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["role", "person"], name="a_role_is_held_once")]


class Substitute(OrganisationRow):
    """A person named beforehand, who takes the role's seat when its holders have let its time run out."""

    role = WithinOrganisation(Role, related_name="substitutes", on_delete=models.CASCADE)
    person = WithinOrganisation(Person, related_name="substitutes_for", on_delete=models.CASCADE)
    position = models.PositiveSmallIntegerField(default=1)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["role", "person"], name="a_substitute_is_named_once")]
        ordering = ["position"]


class Duty(models.TextChoices):
    """What somebody can be on call as."""

    PRIMARY = "primary", "first"
    SECONDARY = "secondary", "second"
    MANAGER = "manager", "manager"


class Rotation(OrganisationRow):
    """People who are on call in turn. Hand-overs are at a time on the wall of `time_zone`, whatever clocks do.

    Who is on call takes the calls that rules address to `role`; without one they only stand on the pages.
    """

    duty = models.CharField(max_length=12, choices=Duty)
    role = WithinOrganisation(Role, null=True, related_name="rotations")
    days = models.PositiveSmallIntegerField(default=7)
    first_day = models.DateField()  # on which the turn of the first person begins
    hands_over_at = models.TimeField()
    time_zone = models.CharField(max_length=64)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "duty"], name="one_rotation_per_duty"),
            models.CheckConstraint(condition=models.Q(days__gte=1), name="a_turn_lasts_a_day_at_least"),
        ]


class Turn(OrganisationRow):
    """Whose turn comes when, counted from 0."""

    rotation = WithinOrganisation(Rotation, related_name="turns", on_delete=models.CASCADE)
    person = WithinOrganisation(Person, related_name="+", on_delete=models.CASCADE)
    position = models.PositiveSmallIntegerField()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["rotation", "position"], name="one_person_per_turn")]
        ordering = ["position"]


class Cover(OrganisationRow):
    """Somebody is on call for a while in place of whoever's turn it is. The newest counts."""

    rotation = WithinOrganisation(Rotation, related_name="covers", on_delete=models.CASCADE)
    person = WithinOrganisation(Person, related_name="+", on_delete=models.CASCADE)
    starts_at = models.DateTimeField()
    ends_at = models.DateTimeField()
    reason = models.CharField(max_length=200, blank=True)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        constraints = [
            models.CheckConstraint(condition=models.Q(ends_at__gt=models.F("starts_at")), name="a_cover_has_a_length")
        ]
        ordering = ["starts_at"]


class Grant(OrganisationRow):
    """Rights of a role in one service or one environment only. Kept in step with django-guardian by `granting`."""

    role = WithinOrganisation(Role, related_name="grants", on_delete=models.CASCADE)
    service = WithinOrganisation("deployments.Service", null=True, related_name="+", on_delete=models.CASCADE)
    environment = WithinOrganisation("deployments.Environment", null=True, related_name="+", on_delete=models.CASCADE)
    rights = ArrayField(models.CharField(max_length=40), default=list)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["role", "service"], name="one_grant_per_service"),
            models.UniqueConstraint(fields=["role", "environment"], name="one_grant_per_environment"),
            models.CheckConstraint(
                condition=models.Q(service=None) ^ models.Q(environment=None), name="a_grant_is_for_one_thing"
            ),
        ]


class GroupMapping(OrganisationRow):
    """Whoever a single sign-on service calls a member of `group` holds `role` here, as long as it says so."""

    provider = models.SlugField(max_length=60)
    group = models.CharField(max_length=200)
    role = WithinOrganisation(Role, related_name="group_mappings", on_delete=models.CASCADE)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "provider", "group", "role"], name="a_group_is_mapped_once")
        ]


class Token(OrganisationRow):
    """Lets a program act: for its person, or as a service that never votes. Only its hash is kept."""

    person = WithinOrganisation(Person, null=True, related_name="tokens", on_delete=models.CASCADE)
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
    def approves_for_ever(self) -> bool:
        """Whether it may approve and has no end, as tokens of earlier versions may."""
        return "approve" in self.scopes and self.expires_at is None and self.revoked_at is None


class AccessReview(OrganisationRow):
    """Somebody has looked at who has which access, and confirmed it for a quarter. `people` is what they saw."""

    quarter = models.CharField(max_length=7)  # 2026-Q4
    person = WithinOrganisation(Person, related_name="+")
    confirmed_at = models.DateTimeField(auto_now_add=True)
    people = models.JSONField(default=list)

    class Meta:
        ordering = ["-confirmed_at"]


class IdempotentAnswer(OrganisationRow):
    """The first answer given to an Idempotency-Key, so that a repeat gets the same one."""

    token = WithinOrganisation(Token, related_name="+", on_delete=models.CASCADE)
    key = models.CharField(max_length=200)
    request_digest = models.CharField(max_length=64)
    status = models.PositiveSmallIntegerField(null=True)
    body = models.TextField(blank=True)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["token", "key"], name="one_answer_per_idempotency_key")]


class FailedSignIn(models.Model):
    """A try to come in that failed, under the address that was typed, until the record has told of it.

    It is kept for known and unknown addresses alike, so that the page takes as long for both.
    """

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    email = models.EmailField(db_index=True)
    came_from = models.CharField(max_length=60, blank=True)
    because = models.CharField(max_length=60)
    at = models.DateTimeField(auto_now_add=True)

    def __str__(self) -> str:
        return f"{self.email}: {self.because}"


class SetUpLink(models.Model):
    """The one-time door for the first administrator of an empty installation."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    secret_hash = models.CharField(max_length=64, unique=True)
    created_at = models.DateTimeField(auto_now_add=True)
    expires_at = models.DateTimeField()
    used_at = models.DateTimeField(null=True)

    def __str__(self) -> str:
        return f"until {self.expires_at}"
