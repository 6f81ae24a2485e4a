"""Read-only on-call schedule: current and upcoming shifts, and whom to notify for a role."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, time, timedelta
from typing import Any, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

from django.db.models import QuerySet
from django.utils import timezone

from apps.accounts.models import Duty, OnCallOverride, Person, RoleAssignment, Rotation, RotationMember
from apps.core.compiled_queries import compiled_query

UPCOMING_SHIFT_COUNT = 4
MAX_OVERRIDE_DURATION = timedelta(days=60)


@dataclass(frozen=True)
class OnCall:
    """The person on call in a rotation, for a period. `replaced_person` is set during an override."""

    rotation: Rotation
    person: Person
    since: datetime
    until: datetime
    replaced_person: Person | None = None

    @property
    def duty(self) -> str:
        return str(Duty(self.rotation.duty).label)


class RoleContacts(NamedTuple):
    """The people to notify for a role: those on call for it, or all its holders if no one is on call."""

    people: list[Person]
    from_rotation: bool


class RunningShift(NamedTuple):
    """`person` is None if the rotation has not started, or every member is inactive."""

    person: Person | None
    ends_at: datetime


class Gap(NamedTuple):
    """A period in which no one is on call."""

    since: datetime
    until: datetime


class OnCallAssignment(NamedTuple):
    """A person's place in a schedule. `label` is, for example, "primary override"."""

    person: Person
    label: str


def list_rotations(organisation_id: UUID, since: datetime | None = None) -> list[Rotation]:
    """Return the organisation's rotations in duty order, using three queries.

    Each has `ordered_members` and `unexpired_overrides` prefetched. Those had not ended at `since`, by default now.
    """
    rotations: list[Any] = _fetch_rotations(organisation_id)
    if not rotations:
        return []
    members, overrides = _fetch_members(organisation_id), _fetch_overrides(organisation_id, since or timezone.now())
    for rotation in rotations:
        rotation.ordered_members = [row for row in members if row.rotation_id == rotation.pk]
        rotation.unexpired_overrides = [row for row in overrides if row.rotation_id == rotation.pk]
        for row in (*rotation.ordered_members, *rotation.unexpired_overrides):
            row.rotation = rotation
    return sorted(rotations, key=lambda rotation: Duty.values.index(rotation.duty))


@compiled_query
def _fetch_rotations(organisation_id: UUID) -> QuerySet[Rotation]:
    return Rotation.objects.filter(organisation_id=organisation_id).select_related("role", "kept_person")


@compiled_query
def _fetch_members(organisation_id: UUID) -> QuerySet[RotationMember]:
    return RotationMember.objects.filter(organisation_id=organisation_id).select_related("person")


@compiled_query
def _fetch_overrides(organisation_id: UUID, now: datetime) -> QuerySet[OnCallOverride]:
    return OnCallOverride.objects.filter(organisation_id=organisation_id, ends_at__gt=now).select_related("person")


def list_on_call(organisation_id: UUID, now: datetime | None = None) -> list[OnCall]:
    """Return the people currently on call, in escalation order."""
    now = now or timezone.now()
    return [current for rotation in list_rotations(organisation_id) if (current := get_on_call(rotation, now))]


def get_on_call(rotation: Any, now: datetime) -> OnCall | None:
    """Return who is on call from `now` until the next change, or None. The most recently created override wins.

    `rotation` must come from `list_rotations`.
    """
    scheduled_person, shift_end = get_running_shift(rotation, now)
    overrides = [row for row in rotation.unexpired_overrides if row.person.active and row.ends_at > now]
    active_overrides = [candidate for candidate in overrides if candidate.starts_at <= now]
    future_overrides = [candidate for candidate in overrides if candidate.starts_at > now]

    if active_overrides:
        override = max(active_overrides, key=lambda candidate: candidate.created_at)
        # The override applies until it ends, or until a more recently created one starts.
        newer_override_starts = [
            future.starts_at for future in future_overrides if future.created_at > override.created_at
        ]
        until = min([override.ends_at, *newer_override_starts])
        replaced_person = scheduled_person if scheduled_person != override.person else None
        return OnCall(rotation, override.person, now, until, replaced_person)

    if scheduled_person is None:
        return None
    override_starts = [future.starts_at for future in future_overrides]
    return OnCall(rotation, scheduled_person, now, until=min([shift_end, *override_starts]))


def iter_periods(rotation: Any, start: datetime, end: datetime) -> Iterator[OnCall]:
    """Yield who is on call from `start` to `end`, with one period for each shift or override."""
    cursor = start.astimezone(UTC)
    while cursor < end:
        period = find_next_period(rotation, cursor)
        if period is None or period.since >= end:
            return
        cursor = period.until.astimezone(UTC)
        yield replace(period, until=cursor)


def find_next_period(rotation: Any, after: datetime) -> OnCall | None:
    """Return who is on call at `after` or, if no one is, the first period that follows."""
    starts = [after, rotation.starts_at, *(override.starts_at for override in rotation.unexpired_overrides)]
    for start in sorted(start for start in starts if start and start >= after):
        if period := get_on_call(rotation, start):
            return period
    return None


def find_gap(rotation: Rotation, now: datetime) -> Gap | None:
    """Return the first period before the rotation's start that neither a kept shift nor an override covers."""
    cursor = now
    while rotation.starts_at and cursor < rotation.starts_at:
        period = find_next_period(rotation, cursor)
        if period is None:
            return None
        if period.since > cursor:
            return Gap(cursor, period.since)
        cursor = period.until
    return None


def list_assignments(rotations: Iterable[Any], now: datetime) -> list[OnCallAssignment]:
    """Return everyone who is or will be on call. The rotations must come from `list_rotations`."""
    assignments = []
    for rotation in rotations:
        duty = Duty(rotation.duty).label
        members = [member.person for member in rotation.ordered_members]
        overriding = [override.person for override in rotation.unexpired_overrides]
        current = get_on_call(rotation, now)
        if current and current.person not in members + overriding:  # removed, but still finishing their shift
            members.append(current.person)
        assignments += [OnCallAssignment(person, f"{duty} schedule") for person in members]
        assignments += [OnCallAssignment(person, f"{duty} override") for person in overriding]
    return list(dict.fromkeys(assignments))


def list_upcoming(rotation: Rotation, now: datetime) -> list[OnCall]:
    """Return the periods after the current one in the effective schedule, which includes overrides."""
    periods: list[OnCall] = []
    current = get_on_call(rotation, now)
    period = find_next_period(rotation, current.until if current else now)
    while period and len(periods) < UPCOMING_SHIFT_COUNT:
        periods.append(period)
        period = find_next_period(rotation, period.until)
    return periods


def get_running_shift(rotation: Rotation, now: datetime) -> RunningShift:
    """Return whose shift is running, regardless of overrides, and when it ends."""
    # Editing a rotation must not change the shift in progress, which is saved as `kept_person` and `kept_until`.
    is_kept_person_active = rotation.kept_person and rotation.kept_person.active
    if is_kept_person_active and rotation.kept_until and now < rotation.kept_until:
        return RunningShift(rotation.kept_person, rotation.kept_until)
    if rotation.starts_at and now < rotation.starts_at:
        return RunningShift(None, rotation.starts_at)
    shift = get_current_or_first_shift(rotation, now)
    return RunningShift(get_scheduled_person(rotation, shift), shift.ends_at)


def get_current_or_first_shift(rotation: Rotation, now: datetime) -> Shift:
    pattern = get_shift_pattern(rotation)
    shift = get_shift_at(pattern, now)
    return get_shift(pattern, 0) if rotation.starts_at and shift.number < 0 else shift


def get_scheduled_person(rotation: Any, shift: Shift) -> Person | None:
    """Return the member whose turn the shift is or, if they are inactive, the next active one. None if all are."""
    members = rotation.ordered_members  # prefetched by `list_rotations`
    for offset in range(len(members)):
        position = (shift.number + offset) % len(members)
        person: Person = members[position].person
        if person.active:
            return person
    return None


def get_shift_pattern(rotation: Rotation) -> ShiftPattern:
    return ShiftPattern(rotation.first_day, rotation.hands_over_at, rotation.days, ZoneInfo(rotation.time_zone))


def get_role_contacts(
    organisation_id: UUID, roles: Iterable[str], *, excluded_person_id: UUID | None = None
) -> dict[str, RoleContacts]:
    """Map each role slug to the people on call for it, or to all its holders if no one is on call.

    `excluded_person_id` is skipped among those on call, because requesters cannot respond to their own request.
    """
    contacts_by_role = {role: RoleContacts(people=[], from_rotation=True) for role in roles}
    for on_call in list_on_call(organisation_id):
        if on_call.rotation.role is None or on_call.person.pk == excluded_person_id:
            continue
        contacts = contacts_by_role.get(on_call.rotation.role.slug)
        if contacts and on_call.person not in contacts.people:
            contacts.people.append(on_call.person)

    roles_without_on_call = [role for role, contacts in contacts_by_role.items() if not contacts.people]
    for role in roles_without_on_call:
        contacts_by_role[role] = RoleContacts([], from_rotation=False)
    assignments = RoleAssignment.objects.filter(
        organisation_id=organisation_id, person__active=True, role__slug__in=roles_without_on_call
    )
    for assignment in assignments.select_related("role", "person").order_by("person__name"):
        contacts_by_role[assignment.role.slug].people.append(assignment.person)
    return contacts_by_role


def format_on_call_names(organisation_id: UUID, roles: Iterable[str]) -> str:
    """Return who is on call for the roles, such as “Theo Grant and Callum Reid”, or "" if no one is."""
    names: list[str] = []
    for contacts in get_role_contacts(organisation_id, roles).values():
        if contacts.from_rotation:
            names.extend(person.name for person in contacts.people)
    return " and ".join(dict.fromkeys(names))


@dataclass(frozen=True)
class ShiftPattern:
    """Shifts start every `days` days from `first_day`, at `hands_over_at` in `zone`."""

    first_day: date
    hands_over_at: time
    days: int
    zone: ZoneInfo


@dataclass(frozen=True)
class Shift:
    """One on-call shift. `number` is 0 for the first shift and negative for earlier ones."""

    number: int
    starts_at: datetime
    ends_at: datetime


def get_shift_at(pattern: ShiftPattern, timestamp: datetime) -> Shift:
    """Return the shift that contains `timestamp`. The instant of a handover belongs to the new shift."""
    days_since_start = (timestamp.astimezone(pattern.zone).date() - pattern.first_day).days
    shift = get_shift(pattern, days_since_start // pattern.days)
    # Compare Unix timestamps, not local times: across a DST change the handover time can be ambiguous or nonexistent.
    is_before_handover = timestamp.timestamp() < shift.starts_at.timestamp()
    return get_shift(pattern, shift.number - 1) if is_before_handover else shift


def get_shift(pattern: ShiftPattern, number: int) -> Shift:
    return Shift(number, _get_shift_start(pattern, number), _get_shift_start(pattern, number + 1))


def _get_shift_start(pattern: ShiftPattern, number: int) -> datetime:
    day = pattern.first_day + timedelta(days=number * pattern.days)
    return datetime.combine(day, pattern.hands_over_at, pattern.zone)
