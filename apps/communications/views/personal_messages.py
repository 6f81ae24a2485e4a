"""Views for notification settings, devices, message tracking and an approval request's notification log."""

from __future__ import annotations

from uuid import UUID

from django import forms
from django.contrib import messages
from django.db import transaction
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from apps.accounts import lifecycle
from apps.accounts.authentication import describe_user_agent
from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.views import get_approval_request
from apps.communications.approvals import reachability
from apps.communications.sample_message import send_test_notification
from apps.core.editing.edit_form import EditForm
from apps.core.exceptions import InvalidInputError
from apps.core.forms import clean_or_raise
from apps.notifications import people
from apps.notifications.models import Device, PersonalChannel
from apps.notifications.people import update_preferences
from apps.web.edits import with_edit_lock
from apps.web.requests import Request
from apps.web.rest_api import get_or_404

CHANNEL_CHOICES = [
    (PersonalChannel.MAIL.value, "Email"),
    (PersonalChannel.PHONE.value, "Push notifications"),
    (PersonalChannel.CHAT.value, "Chat direct messages"),
    (PersonalChannel.TEXT.value, "SMS (overdue P0 and P1 approvals)"),
    (PersonalChannel.CALL.value, "Phone calls (overdue P0 and P1 approvals)"),
]


class NotificationSettingsForm(EditForm):
    """A person's notification channels, phone number and quiet hours."""

    keep_if_omitted = ("phone",)

    channels = forms.MultipleChoiceField(
        label="Notification channels", choices=CHANNEL_CHOICES, required=False, widget=forms.CheckboxSelectMultiple
    )
    phone = forms.CharField(
        label="Phone number",
        max_length=40,
        required=False,
        help_text="Used for SMS and calls. Include the country code, such as +49 170 1234567.",
        widget=forms.TextInput({"type": "tel", "autocomplete": "tel"}),
    )
    quiet_from = forms.TimeField(
        label="Quiet hours start", required=False, widget=forms.TimeInput({"type": "time"}, format="%H:%M")
    )
    quiet_until = forms.TimeField(
        label="Quiet hours end", required=False, widget=forms.TimeInput({"type": "time"}, format="%H:%M")
    )

    def __init__(self, person: Person, data: QueryDict | None = None) -> None:
        initial = {
            "channels": [channel for channel in PersonalChannel.values if channel not in person.disabled_channels],
            "phone": person.phone,
            "quiet_from": person.quiet_from,
            "quiet_until": person.quiet_until,
        }
        super().__init__(data, initial=initial)


class PushSubscriptionForm(forms.Form):
    endpoint = forms.CharField(required=False, strip=False)
    public_key = forms.CharField(required=False, strip=False)
    secret = forms.CharField(required=False, strip=False)


@require_GET
def notification_settings(request: Request) -> HttpResponse:
    """Show the user's channels, devices, quiet hours and recent notifications."""
    return _render_settings(request)


@require_POST
@with_edit_lock
def save_notification_settings(request: Request) -> HttpResponse:
    person = Person.objects.get(pk=request.person.pk)  # reload it under the lock
    form = NotificationSettingsForm(person, request.POST)
    if form.is_valid():
        try:
            with transaction.atomic():
                phone = form.cleaned_data.pop("phone")
                lifecycle.change_contact(request.person, phone=phone, by=request.person)
                update_preferences(request.person, **form.cleaned_data)
        except InvalidInputError as error:
            form.add_error(error.extra.get("field"), error.message)
        else:
            messages.success(request, "Notification settings saved.")
            return redirect("communications:notification_settings")
    return _render_settings(request, form, status=422)


@require_POST
def register_device(request: Request) -> HttpResponse:
    browser_name = describe_user_agent(request.headers.get("User-Agent", ""))
    push_subscription = clean_or_raise(PushSubscriptionForm(request.POST))
    device = people.register_device(request.person, name=browser_name, **push_subscription)
    messages.success(request, f"Push notifications enabled on {device.name}. Send a test notification to verify.")
    return redirect("communications:notification_settings")


@require_POST
def remove_device(request: Request, pk: UUID) -> HttpResponse:
    device = get_or_404(Device.objects.filter(person=request.person), request, pk=pk)
    people.deactivate_device(device, by=request.person)
    messages.info(request, f"Push notifications disabled on {device.name}.")
    return redirect("communications:notification_settings")


@require_POST
def send_test(request: Request) -> HttpResponse:
    channel_names = send_test_notification(request.person)
    if channel_names:
        messages.info(request, f"Test notification queued for {channel_names}. See the delivery status below.")
    else:
        messages.error(
            request,
            "No test was sent because you have no notification channels. Enable push notifications or ask an "
            "administrator to set up email.",
        )
    return redirect("communications:notification_settings")


@require_GET
def notification_log(request: Request, pk: UUID) -> HttpResponse:
    """Show who was notified of an approval request, on which channel, and whether it was delivered and opened."""
    approval_request = get_approval_request(request, pk)
    may(request.person, SEE_INTERNAL, approval_request).raise_if_denied()
    context = {"approval_request": approval_request, **reachability.get_notification_log(approval_request)}
    return render(request, "communications/request_notifications.html", context)


def _render_settings(request: Request, form: NotificationSettingsForm | None = None, status: int = 200) -> HttpResponse:
    person = request.person
    context = {
        "form": form or NotificationSettingsForm(person),
        "devices": people.list_active_devices(person),
        "application_server_key": people.get_application_server_key(),
        **reachability.get_person_context(person, viewer=person),
    }
    return render(request, "communications/notification_settings.html", context, status=status)
