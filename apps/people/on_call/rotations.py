"""Changes to on-call schedules. Administrators set rotations; rotation members can also add overrides."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, datetime, time, timedelta
from zoneinfo import ZoneInfo

from django.db import transaction
from django.utils import timezone

from apps.accounts.events import OVERRIDE_CREATED, OVERRIDE_ENDED, ROTATION_SET
from apps.accounts.models import Duty, OnCallOverride, Organisation, Person, Role, Rotation, RotationMember
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Actor, may
from apps.core.exceptions import ALLOWED, ApplicationError, InvalidInputError, PermissionResult
from apps.core.parsing.whitespace import is_printable
from apps.core.time_zones import get_zone_names
from apps.people.eligibility import OVERRIDE_USER, ROTATION_MEMBER, Obstacle
from apps.people.on_call import schedule
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.timestamps import MAX_YEAR, MIN_YEAR

MAX_PEOPLE = 50
MAX_SHIFT_DAYS = 28
MAX_OVERRIDE_LEAD_TIME = timedelta(days=366)  # a later start is probably a mistyped year


def may_override(by: Person, rotation: Rotation) -> PermissionResult:
    """Check whether `by` may manage overrides: administrators and members of the rotation may."""
    members = getattr(rotation, "ordered_members", None) or rotation.members.all()  # `list_rotations` prefetches them
    return ALLOWED if any(member.person_id == by.pk for member in members) else may(by, ADMINISTER, rotation)


@transaction.atomic
def set_rotation(
    organisation: Organisation,
    *,
    by: Actor,
    duty: str,
    people: Sequence[Person],
    role: Role | None = None,
    days: int = 7,
    first_day: date | None = None,
    hands_over_at: time = time(9),
    time_zone: str = "",
) -> Rotation | None:
    """Set the ordered members of the `duty` rotation. An empty list deletes the rotation and its overrides.

    The running shift keeps its end and its person, unless they cannot be on call. No other member is on call before
    the handover on `first_day`. Without `first_day`, the first member's shift starts today, at once.
    Permissions are not checked, because a script may assign roles afterwards; readiness reports missing ones.
    Raises ForbiddenError or InvalidInputError.
    """
    may(by, ADMINISTER).raise_if_denied()
    zone = time_zone or organisation.time_zone
    _validate_rotation(organisation, duty, people, days, zone)
    if first_day and not MIN_YEAR <= first_day.year <= MAX_YEAR:
        raise InvalidInputError(f"The start date must be in the years {MIN_YEAR} to {MAX_YEAR}.", field="first_day")

    Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)  # serialises concurrent edits
    today = timezone.localdate(timezone=ZoneInfo(zone))
    hands_over_at = hands_over_at.replace(second=0, microsecond=0, tzinfo=None)
    rotation_fields = {
        "role": role,
        "days": days,
        "first_day": first_day or today,
        "starts_at": datetime.combine(first_day or today, hands_over_at if first_day else time.min, ZoneInfo(zone)),
        "hands_over_at": hands_over_at,
        "time_zone": zone,
        **_keep_running_shift(organisation, duty),
    }
    rotation, _ = Rotation.objects.update_or_create(organisation=organisation, duty=duty, defaults=rotation_fields)
    rotation.members.all().delete()
    RotationMember.objects.bulk_create(
        RotationMember(organisation=organisation, rotation=rotation, person=person, position=position)
        for position, person in enumerate(people)
    )
    description = _describe_rotation(people, rotation)
    record_event(ROTATION_SET, rotation, by=by, duty=Duty(duty).label, says=description)
    if not people:
        rotation.delete()  # only now, because the event needs the rotation as its subject
        return None
    return rotation


@transaction.atomic
def create_override(
    rotation: Rotation, *, by: Person, person: Person, starts_at: datetime, ends_at: datetime, reason: str = ""
) -> OnCallOverride:
    """Put `person` on call for a period. Raises ForbiddenError, ApplicationError or InvalidInputError."""
    rotation = Rotation.objects.select_for_update(no_key=True).get(pk=rotation.pk)
    may_override(by, rotation).raise_if_denied()
    if not person.active:
        obstacle = Obstacle.INVITED if person.is_invited else Obstacle.DEACTIVATED
        raise ApplicationError(OVERRIDE_USER.explain([person.name], obstacle))
    if starts_at > timezone.now() + MAX_OVERRIDE_LEAD_TIME:
        raise InvalidInputError("The start time must be within the next year.", field="starts_at")
    if not (starts_at < ends_at <= starts_at + schedule.MAX_OVERRIDE_DURATION):
        raise InvalidInputError("The end time must be after the start time and at most 60 days later.", field="ends_at")
    if ends_at <= timezone.now():
        raise InvalidInputError("The end time must be in the future.", field="ends_at")
    reason = " ".join(reason.split())
    if len(reason) > 200 or not is_printable(reason):
        raise InvalidInputError("The reason must be a single line of at most 200 characters.", field="reason")
    override = OnCallOverride.objects.create(
        organisation_id=rotation.organisation_id,
        rotation=rotation,
        person=person,
        starts_at=starts_at,
        ends_at=ends_at,
        reason=reason,
    )

    zone = ZoneInfo(rotation.time_zone)
    details = {
        "name": person.name,
        "duty": str(Duty(rotation.duty).label),
        "since": f"{starts_at.astimezone(zone):%-d %b %Y, %H:%M %Z}",
        "until": f"{ends_at.astimezone(zone):%-d %b %Y, %H:%M %Z}",
    }
    sentence_ending = f": {reason}" if reason else "."  # the event's message ends in "until {until}{because}"
    record_event(OVERRIDE_CREATED, override, details, by=by, because=sentence_ending)
    return override


@transaction.atomic
def end_override(override: OnCallOverride, *, by: Person) -> None:
    """Delete an override, so that the regular schedule applies again. Raises ForbiddenError."""
    may_override(by, override.rotation).raise_if_denied()
    record_event(OVERRIDE_ENDED, override, by=by, name=override.person.name, duty=Duty(override.rotation.duty).label)
    override.delete()


def _keep_running_shift(organisation: Organisation, duty: str) -> dict[str, object]:
    """Return the model fields that keep the current on-call person until their shift ends, despite an edit."""
    rotations = schedule.list_rotations(organisation.pk)  # prefetches the members that determine the shift
    rotations_by_duty = {rotation.duty: rotation for rotation in rotations}
    if duty in rotations_by_duty:
        shift = schedule.get_running_shift(rotations_by_duty[duty], timezone.now())
        eligible_people = ROTATION_MEMBER.annotate(Person.objects.all()).filter(obstacle="")
        if shift.person and eligible_people.filter(pk=shift.person.pk).exists():
            return {"kept_person": shift.person, "kept_until": shift.ends_at}
    return {"kept_person": None, "kept_until": None}


def _validate_rotation(organisation: Organisation, duty: str, people: Sequence[Person], days: int, zone: str) -> None:
    if duty not in Duty.values:
        raise InvalidInputError("Invalid duty: expected primary, secondary or manager.", field="duty")
    if not 1 <= days <= MAX_SHIFT_DAYS:
        raise InvalidInputError(f"Shift length must be between 1 and {MAX_SHIFT_DAYS} days.", field="days")
    if zone not in get_zone_names():
        raise InvalidInputError("Unknown time zone. Use a name such as Europe/London.", field="time_zone")
    if len(people) > MAX_PEOPLE:
        raise InvalidInputError(f"An on-call schedule can have at most {MAX_PEOPLE} users.", field="people")
    # A deactivated member may stay, so that they do not block other edits. Their shifts are skipped.
    members = RotationMember.objects.filter(organisation=organisation, rotation__duty=duty)
    member_ids = set(members.values_list("person", flat=True))
    added_people = [person for person in people if person.pk not in member_ids]
    if names := [person.name for person in added_people if not person.active and not person.is_invited]:
        raise InvalidInputError(ROTATION_MEMBER.explain(names, Obstacle.DEACTIVATED), field="people")


def _describe_rotation(people: Sequence[Person], rotation: Rotation) -> str:
    if not people:
        return "schedule removed."
    frequency = {1: "every day", 7: "every week"}.get(rotation.days, f"every {rotation.days} days")
    handover_time = f"{rotation.hands_over_at:%H:%M} {rotation.time_zone}"
    names = ", ".join(person.name for person in people)
    return f"{names}. Handover {frequency} at {handover_time}."
