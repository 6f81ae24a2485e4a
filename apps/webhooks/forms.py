"""Forms for webhook endpoints."""

from django import forms

from apps.core.editing.edit_form import EditForm
from apps.webhooks.models import MAX_NAME_LENGTH
from apps.webhooks.payloads import EVENT_NAMES
from apps.webhooks.sending import MAX_URL_LENGTH


class WebhookForm(forms.Form):
    """The fields of an endpoint that can be changed."""

    name = forms.CharField(max_length=MAX_NAME_LENGTH, required=False)
    events = forms.MultipleChoiceField(
        choices=[(event_name, event_name) for event_name in EVENT_NAMES],
        widget=forms.CheckboxSelectMultiple,
        error_messages={"required": "Select at least one event."},
    )


class EditWebhookForm(EditForm, WebhookForm):
    """An existing endpoint."""


class NewWebhookForm(WebhookForm):
    """A new endpoint."""

    url = forms.CharField(label="URL", max_length=MAX_URL_LENGTH, help_text="Only the host is shown after you save.")
    field_order = ["url"]
