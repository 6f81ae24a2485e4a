"""Who is on call: now, next, and how that is set."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_POST

from apps.accounts import rest_api
from apps.accounts.form_posts import refuse_into
from apps.accounts.local_times import tell_how_taken
from apps.accounts.models import Cover, Duty, Rotation
from apps.accounts.on_call import rotations
from apps.accounts.on_call import schedule as calls
from apps.accounts.on_call.forms import CoverForm, RotationForm
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_somewhere
from apps.accounts.pickers.picker import Picker
from apps.accounts.pickers.registry import picker
from apps.accounts.requests import Request
from apps.timeline.exceptions import Missing


@dataclass
class Line:
    """One duty as the page shows it: who answers, who is next, what is covered, and the forms that change it."""

    duty: str
    name: str
    rotation: Any
    now: list[calls.OnCall]
    ahead: list[Any]
    form: RotationForm | None
    cover_form: CoverForm | None


@require_GET
def on_call(request: Request) -> HttpResponse:
    """Show who is on call now and next."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    return _page(request)


@require_POST
def set_rotation(request: Request, duty: str) -> HttpResponse:
    """Say who takes turns."""
    may(request.person, ADMINISTER).or_refuse()
    _refuse_unknown(duty)
    people = picker("people-and-invited", request.person)  # turns of who has not accepted yet are left out
    form = RotationForm(request.organisation, duty, _rotation(request, duty), people, request.POST)
    if form.is_valid():
        with refuse_into(form):
            rotations.set_rotation(request.organisation, by=request.person, duty=duty, **form.given())
            messages.success(request, "It holds from now on.")
            return redirect("accounts:on_call")
    return _page(request, form=(duty, form))


@require_POST
def create_cover(request: Request, duty: str) -> HttpResponse:
    """Put somebody on call out of turn."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    rotation = rest_api.find(Rotation, request, duty=duty)
    rotations.may_cover(request.person, rotation).or_refuse()
    form = CoverForm(rotation, picker("people", request.person), request.POST)
    if form.is_valid():
        with refuse_into(form):
            made = rotations.cover(rotation, by=request.person, **form.cleaned_data)
            messages.success(request, f"{made.person.name} is on call for that time.")
            tell_how_taken(request, form)
            return redirect("accounts:on_call")
    return _page(request, cover_form=(duty, form))


@require_POST
def end_cover(request: Request, cover_id: UUID) -> HttpResponse:
    """Let whoever's turn it is be on call again."""
    rotations.end_cover(rest_api.find(Cover.objects.select_related("rotation", "person"), request, pk=cover_id),
                       by=request.person)  # fmt: skip
    messages.success(request, "The override has ended. The on-call schedule applies again.")
    return redirect("accounts:on_call")


def _page(
    request: Request, form: tuple[str, RotationForm] | None = None, cover_form: tuple[str, CoverForm] | None = None
) -> HttpResponse:
    """Show every duty, with a form that was refused in its place."""
    known = {one.duty: one for one in calls.rotations(request.organisation.pk)}
    pickers = picker("people-and-invited", request.person), picker("people", request.person)
    lines = [_line(request, duty, known.get(duty), *pickers) for duty in Duty.values]
    for line in lines:
        line.form = form[1] if form and form[0] == line.duty else line.form
        line.cover_form = cover_form[1] if cover_form and cover_form[0] == line.duty else line.cover_form
    return render(request, "accounts/on_call.html", {"lines": lines}, status=422 if form or cover_form else 200)


def _line(request: Request, duty: str, rotation: Any, all_people: Picker, members: Picker) -> Line:
    now = timezone.now()
    answering = calls.answering(rotation, now) if rotation else None
    changes = may(request.person, ADMINISTER)
    covers = rotation is not None and rotations.may_cover(request.person, rotation)
    return Line(
        duty=duty,
        name=str(Duty(duty).label),
        rotation=rotation,
        now=[answering] if answering else [],
        ahead=calls.ahead(rotation, now) if rotation else [],
        form=RotationForm(request.organisation, duty, rotation, all_people) if changes else None,
        cover_form=CoverForm(rotation, members) if covers else None,
    )


def _rotation(request: Request, duty: str) -> Rotation | None:
    return Rotation.objects.filter(organisation=request.organisation, duty=duty).first()


def _refuse_unknown(duty: str) -> None:
    if duty not in Duty.values:
        raise Missing("There is no such thing here.")
