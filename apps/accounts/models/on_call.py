"""On-call rotations and their overrides."""

from django.db import models

from apps.accounts.models.people import Person
from apps.accounts.models.roles import Role
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Duty(models.TextChoices):
    """An on-call position."""

    PRIMARY = "primary", "primary"
    SECONDARY = "secondary", "secondary"
    MANAGER = "manager", "manager"


class Rotation(OrganisationRow):
    """An on-call rotation. Handovers happen at a fixed local time in `time_zone`, regardless of DST.

    The person on call receives the notifications that rules address to `role`. Without a role, the rotation is only
    displayed. After an edit, `kept_person` stays on call until `kept_until`, the end of the shift that was running.
    No member has a shift before `starts_at`. Without it, the shifts repeat backwards from `first_day`.
    """

    duty = models.CharField(max_length=12, choices=Duty)
    role = TenantForeignKey(Role, null=True, related_name="rotations")
    days = models.PositiveSmallIntegerField(default=7)
    first_day = models.DateField()  # start of the first person's shift
    starts_at = models.DateTimeField(null=True)  # null if last saved by version 0.11.0 or earlier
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
