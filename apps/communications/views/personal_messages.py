"""How somebody is told what is theirs, what they were sent, and whether it has arrived; who was told of a request."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django import forms
from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_GET, require_POST

from apps.accounts import lifecycle
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.accounts.rest_api import find
from apps.accounts.sessions import browser_of
from apps.approvals.views.questions import found_question
from apps.communications.models import Device, Notice, Way
from apps.communications.notifications import reachability
from apps.communications.notifications.sample_message import send_trial
from apps.communications.people import devices, preferences
from apps.communications.people import messages as personal
from apps.timeline.exceptions import Unacceptable

WAYS = [
    (Way.MAIL.value, "Mail"),
    (Way.PHONE.value, "Notifications on my devices"),
    (Way.CHAT.value, "Direct messages in the chat"),
    (Way.TEXT.value, "Texts, when a vote is missing for a P0 or P1"),
    (Way.CALL.value, "Calls, when a vote is missing for a P0 or P1"),
]


class ChoiceForm(forms.Form):
    """One's ways and quiet hours."""

    ways = forms.MultipleChoiceField(
        label="Tell me by", choices=WAYS, required=False, widget=forms.CheckboxSelectMultiple
    )
    phone = forms.CharField(
        label="Phone",
        max_length=40,
        required=False,
        help_text="For texts and calls, with its country, such as +49 170 1234567.",
        widget=forms.TextInput({"type": "tel", "autocomplete": "tel"}),
    )
    quiet_from = forms.TimeField(
        label="Quiet from", required=False, widget=forms.TimeInput({"type": "time"}, format="%H:%M")
    )
    quiet_until = forms.TimeField(
        label="Quiet until", required=False, widget=forms.TimeInput({"type": "time"}, format="%H:%M")
    )


@require_GET
def ways(request: Request) -> HttpResponse:
    """One's ways, devices and quiet hours, and the last messages to oneself."""
    return _ways(request)


@require_POST
def create_choice(request: Request) -> HttpResponse:
    """Keep one's ways and quiet hours."""
    form = ChoiceForm(request.POST)
    if form.is_valid():
        try:
            with transaction.atomic():
                phone = form.cleaned_data.pop("phone")
                if "phone" in request.POST:  # programs that know only ways and hours leave it as it is
                    lifecycle.change_contact(request.person, phone=phone, by=request.person)
                preferences.choose(request.person, **form.cleaned_data)
        except Unacceptable as wrong:
            form.add_error(wrong.extra.get("field"), wrong.message)
        else:
            messages.success(request, "Saved. It counts from now on.")
            return redirect("communications:ways")
    return _ways(request, form, status=422)


@require_POST
def create_device(request: Request) -> HttpResponse:
    """Show one's notifications in this browser."""
    name = browser_of(request.headers.get("User-Agent", ""))
    given = {part: request.POST.get(part, "") for part in ("endpoint", "public_key", "secret")}
    made = devices.add(request.person, name=name, **given)
    messages.success(request, f"{made.name} shows you notifications from now on. Try it.")
    return redirect("communications:ways")


@require_POST
def create_device_end(request: Request, pk: UUID) -> HttpResponse:
    """Show nothing on one of one's own devices any more."""
    device = find(Device.objects.filter(person=request.person), request, pk=pk)
    devices.end(device, by=request.person)
    messages.info(request, f"{device.name} shows you no more notifications.")
    return redirect("communications:ways")


@require_POST
def create_trial(request: Request) -> HttpResponse:
    """Send a message to oneself by every way there is."""
    if sent := send_trial(request.person):
        messages.info(request, f"A trial is on its way: {sent}. Its state stands below.")
    else:
        messages.error(
            request, "Nothing was sent: there is no way to you yet. Switch on notifications, or ask for mail."
        )
    return redirect("communications:ways")


@require_GET
def message(request: Request, pk: UUID) -> HttpResponse:
    """Lead to what a message is about."""
    return redirect(personal.opened(find(Notice.objects.exclude(leads_to=""), request, pk=pk), by=request.person))


@csrf_exempt  # a service worker has no token of ours; the signature in the address is the proof
@login_not_required
@require_POST
def create_receipt(request: HttpRequest, word: str) -> HttpResponse:
    """A device has shown a message."""
    personal.shown(word)
    return HttpResponse(status=204)


@require_GET
def asked(request: Request, pk: UUID) -> HttpResponse:
    """Who was told of an approval request: by which way, whether it has arrived, and whether they have opened it."""
    question = found_question(request, pk)
    may(request.person, SEE_INTERNAL, question).or_refuse()
    context = {"question": question, **reachability.told(question)}
    return render(request, "communications/asked.html", context)


def _ways(request: Request, form: ChoiceForm | None = None, status: int = 200) -> HttpResponse:
    person = request.person
    chosen: dict[str, Any] = {
        "ways": [way for way in Way.values if way not in person.ways_off],
        "phone": person.phone,
        "quiet_from": person.quiet_from,
        "quiet_until": person.quiet_until,
    }
    context = {
        "form": form or ChoiceForm(initial=chosen),
        "devices": devices.living(person),
        "key": devices.application_key(),
        **reachability.of_person(person),
    }
    return render(request, "communications/ways.html", context, status=status)
