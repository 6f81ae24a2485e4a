"""The on-call page: current and upcoming shifts, rotations and overrides."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from uuid import UUID

from django.contrib import messages
from django.core.paginator import Paginator
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.models import Duty, OnCallOverride, Person, Rotation
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.core.exceptions import NotFoundError
from apps.core.forms import capture_form_errors
from apps.core.local_times import show_dst_notes
from apps.core.pickers.picker import Picker
from apps.people.eligibility import ROTATION_MEMBER
from apps.people.on_call import rotations, schedule, shift_calendar
from apps.people.on_call.forms import OverrideForm, RotationForm
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.pickers import get_picker
from apps.web.requests import Request
from rollback_portal.text import join_names


@dataclass
class DutySection:
    """Template data for one duty: current and upcoming shifts, overrides and the forms that edit them."""

    duty: str
    name: str
    rotation: Rotation | None
    current: schedule.OnCall | None
    upcoming: list[schedule.OnCall]
    gap: schedule.Gap | None
    form: RotationForm | None
    override_form: OverrideForm | None

    @property
    def overrides(self) -> list[OnCallOverride]:
        """The unexpired overrides, which `list_rotations` prefetches."""
        return getattr(self.rotation, "unexpired_overrides", [])


@require_GET
def on_call_schedule(request: Request) -> HttpResponse:
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    return _render_page(request)


@require_POST
@with_edit_lock
def set_rotation(request: Request, duty: str) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    _require_valid_duty(duty)
    people_picker = get_picker("rotation-members", request.person)
    form = RotationForm(request.organisation, duty, _find_rotation(request, duty), people_picker, request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            rotation = rotations.set_rotation(
                request.organisation, by=request.person, duty=duty, **form.get_rotation_fields()
            )
            message = "On-call schedule saved." if rotation else "On-call schedule deleted."
            if rotation and rotation.kept_person:  # whoever was on call before the edit finishes their shift
                message += " The running shift is unchanged."
            messages.success(request, message)
            _warn_of_limited_access(request, form.get_rotation_fields()["people"])
            return redirect("people:on_call")
    return _render_page(request, submitted_duty=duty, invalid_form=form)


@require_POST
def create_override(request: Request, duty: str) -> HttpResponse:
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    rotation = rest_api.get_or_404(Rotation, request, duty=duty)
    rotations.may_override(request.person, rotation).raise_if_denied()
    form = OverrideForm(rotation, get_picker("override-users", request.person), request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            override = rotations.create_override(rotation, by=request.person, **form.cleaned_data)
            messages.success(request, f"Override added for {override.person.name}.")
            _warn_of_limited_access(request, [override.person])
            show_dst_notes(request, form)
            return redirect("people:on_call")
    return _render_page(request, submitted_duty=duty, invalid_form=form)


@require_POST
def end_override(request: Request, cover_id: UUID) -> HttpResponse:
    override = rest_api.get_or_404(OnCallOverride.objects.select_related("rotation", "person"), request, pk=cover_id)
    rotations.end_override(override, by=request.person)
    messages.success(request, "Override ended. The regular on-call schedule applies again.")
    return redirect("people:on_call")


def _warn_of_limited_access(request: Request, people: Iterable[Person]) -> None:
    if limited := ROTATION_MEMBER.list_limited(people):
        names = join_names([person.name for person in limited], "and")
        messages.warning(request, f"{names} can respond only in the services and environments that their roles cover.")


def _render_page(
    request: Request, submitted_duty: str = "", invalid_form: RotationForm | OverrideForm | None = None
) -> HttpResponse:
    """Render a section per duty. `invalid_form` replaces the unbound form in the section of `submitted_duty`."""
    rotations_by_duty = {rotation.duty: rotation for rotation in schedule.list_rotations(request.organisation.pk)}
    members_picker = get_picker("rotation-members", request.person)
    override_picker = get_picker("override-users", request.person)
    assignments = schedule.list_assignments(rotations_by_duty.values(), timezone.now())
    assigned_ids = [assignment.person.pk for assignment in assignments]
    members_picker.preload(assigned_ids)
    sections = {
        duty: _build_section(request, duty, rotations_by_duty.get(duty), members_picker, override_picker)
        for duty in Duty.values
    }
    if isinstance(invalid_form, RotationForm):
        sections[submitted_duty].form = invalid_form
    elif isinstance(invalid_form, OverrideForm):
        sections[submitted_duty].override_form = invalid_form
    status = 200 if invalid_form is None else 422
    context = {
        "sections": list(sections.values()),
        "warnings": members_picker.explain_obstacles(assigned_ids),
        "calendar": _build_calendar(request, rotations_by_duty),
        "has_overrides": any(section.overrides for section in sections.values()),
    }
    return render(request, "people/on_call.html", context, status=status)


def _build_calendar(request: Request, rotations_by_duty: dict[str, Rotation]) -> shift_calendar.ShiftCalendar | None:
    """Return the requested calendar page, by default of the first duty that has a schedule."""
    first_rotation = next(iter(rotations_by_duty.values()), None)
    rotation = rotations_by_duty.get(request.GET.get("duty", ""), first_rotation)
    if rotation is None:
        return None
    # The paginator only turns the query parameter into a valid page number.
    page = Paginator(range(shift_calendar.MAX_PAGE), per_page=1).get_page(request.GET.get("page"))
    return shift_calendar.build_calendar(rotation, timezone.now(), page.number)


def _build_section(
    request: Request, duty: str, rotation: Rotation | None, members_picker: Picker, override_picker: Picker
) -> DutySection:
    """Return the on-call page's section for one duty, such as primary, with the forms that the viewer may use."""
    now = timezone.now()
    current = schedule.get_on_call(rotation, now) if rotation else None
    can_edit = may(request.person, ADMINISTER)
    override_form = None
    if rotation and rotations.may_override(request.person, rotation):
        override_form = OverrideForm(rotation, override_picker)
    return DutySection(
        duty=duty,
        name=str(Duty(duty).label),
        rotation=rotation,
        current=current,
        upcoming=schedule.list_upcoming(rotation, now) if rotation else [],
        gap=schedule.find_gap(rotation, now) if rotation else None,
        form=RotationForm(request.organisation, duty, rotation, members_picker) if can_edit else None,
        override_form=override_form,
    )


def _find_rotation(request: Request, duty: str) -> Rotation | None:
    return Rotation.objects.filter(organisation=request.organisation, duty=duty).first()


def _require_valid_duty(duty: str) -> None:
    if duty not in Duty.values:
        raise NotFoundError("On-call schedule not found.")
