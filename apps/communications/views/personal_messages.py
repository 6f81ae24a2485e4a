"""Views for notification settings, devices, message tracking and an approval request's notification log."""

from __future__ import annotations

from uuid import UUID

from django import forms
from django.contrib import messages
from django.db import transaction
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts import lifecycle
from apps.accounts.authentication import describe_user_agent
from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.views import get_approval_request
from apps.communications.approvals import reachability
from apps.communications.sample_message import send_test_notification
from apps.core.editing.edit_form import EditForm
from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.core.forms import capture_form_errors, clean_or_raise
from apps.notifications import people
from apps.notifications.channel_types import CHANNEL_TYPES, PUSH_APPS
from apps.notifications.models import Device
from apps.notifications.people import update_preferences
from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.web.edits import with_edit_lock
from apps.web.requests import Request
from apps.web.rest_api import get_or_404

CHANNEL_CHOICES = [(str(kind), channel_type.label) for kind, channel_type in CHANNEL_TYPES.items()]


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
            "channels": [kind for kind, _label in CHANNEL_CHOICES if kind not in person.disabled_channels],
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


@sensitive_post_parameters()
@require_http_methods(["GET", "POST"])
def add_push_app(request: Request, kind: str) -> HttpResponse:
    if kind not in PUSH_APPS:
        raise NotFoundError("This notification channel does not exist.")
    form = PUSH_APPS[kind].form_class(request.POST if request.method == "POST" else None)
    if form.is_valid():
        with capture_form_errors(form):
            device = people.save_push_app(request.person, kind, PUSH_APPS[kind](**form.cleaned_data))
            return redirect("communications:device", device.pk)
    context = {"form": form, "label": CHANNEL_TYPES[kind].label}
    return render(request, "communications/add_push_app.html", context, status=422 if form.errors else 200)


@never_cache
@require_GET
def device_detail(request: Request, pk: UUID) -> HttpResponse:
    """Show the device's owner how to finish setting it up."""
    device = get_or_404(Device.objects.filter(person=request.person, ended_at=None), request, pk=pk)
    try:
        app = people.load_push_app(device)
    except (DecryptionError, EncryptionKeysError) as error:
        raise ApplicationError(f"{error} To replace the credentials, remove the device and add it again.") from None
    context = {"device": device, "subscription": app.subscription if app else None}
    return render(request, "communications/device.html", context)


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
            "No test was sent because you have no notification channels. Add a device or ask an "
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
        "quiet_hours_zone": people.get_person_timezone(person).key,
        "devices": people.list_active_devices(person),
        "push_apps": {kind: CHANNEL_TYPES[kind].label for kind in PUSH_APPS},
        "application_server_key": people.get_application_server_key(),
        **reachability.get_person_context(person, viewer=person),
    }
    return render(request, "communications/notification_settings.html", context, status=status)
