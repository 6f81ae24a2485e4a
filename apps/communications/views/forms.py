"""Forms for updates, share links, routes, the status page and subscriptions."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from django import forms
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.parsing.name_lists import parse_emails
from apps.accounts.pickers.form_fields import PickerField, bind_pickers
from apps.accounts.pickers.registry import get_picker
from apps.approvals.views.rule_forms import CheckboxListField
from apps.communications.models import Component, RouteTiming, StatusPage
from apps.communications.outbox.formats import is_email_provider, supports_notifications
from apps.deployments.models import Environment
from apps.incidents.models import Client, Severity
from apps.incidents.states import IncidentState
from apps.playbooks.editor.form_fields import ListField
from apps.providers.models import Connection
from apps.timeline.exceptions import ApplicationError
from apps.timeline.models import Visibility

AUDIENCE_CHOICES = (
    (Visibility.STAKEHOLDER, "Stakeholders: stakeholder page"),
    (Visibility.PUBLIC, "Public: public status page"),
    (Visibility.INTERNAL, "Team: timeline only"),
)


NEXT_UPDATE_CHOICES = (
    ("15", "in 15 minutes"),
    ("5", "in 5 minutes"),
    ("30", "in 30 minutes"),
    ("60", "in an hour"),
    ("", "none"),
)


LINK_EXPIRY_CHOICES = (("24", "for a day"), ("168", "for a week"), ("1", "for an hour"), ("", "until it is revoked"))


class LinkForm(forms.Form):
    """A share link's audience and lifetime."""

    audience = forms.ChoiceField(
        label="For whom",
        choices=(
            (Visibility.STAKEHOLDER, "Stakeholders – everything you tell outside the team"),
            (Visibility.PUBLIC, "Everybody – only what you tell everybody"),
        ),
    )
    hours = forms.TypedChoiceField(
        label="It works", required=False, choices=LINK_EXPIRY_CHOICES, initial="168", coerce=int, empty_value=None
    )

    def get_link_kwargs(self) -> dict[str, Any]:
        """Return the keyword arguments for creating the link."""
        hours = self.cleaned_data["hours"]
        expires_at = timezone.now() + timedelta(hours=hours) if hours else None
        return {"audience": self.cleaned_data["audience"], "expires_at": expires_at}


class RouteForm(forms.Form):
    """A notification route: recipients, audience, connection and filters."""

    name = forms.CharField(label="Who they are", max_length=120, help_text="For example: agencies.")
    audience = forms.ChoiceField(
        label="They hear",
        choices=(
            (Visibility.STAKEHOLDER, "what is told to stakeholders and to everybody"),
            (Visibility.PUBLIC, "only what is told to everybody"),
            (Visibility.INTERNAL, "everything, also what is told to the team"),
        ),
    )
    connection = forms.ModelChoiceField(label="By", queryset=Connection.objects.none(), empty_label=None)
    recipients = ListField(label="Addresses", required=False, help_text="For mails: one a line.")
    moment = forms.ChoiceField(label="When", choices=RouteTiming.choices)
    only_visible = forms.BooleanField(label="Only about incidents that customers see", required=False)
    service = PickerField(label="Only about", required=False, empty="every service")
    client = forms.ModelChoiceField(
        label="Only when it touches", queryset=Client.objects.none(), required=False, empty_label="anybody"
    )

    def __init__(self, data: Any, *, person: Person) -> None:
        super().__init__(data)
        bind_pickers(self, service=get_picker("services", person))
        connections = Connection.objects.active_in(person.organisation_id)
        notifiable_ids = [connection.pk for connection in connections if supports_notifications(connection.provider)]
        for name, queryset in {
            "connection": Connection.objects.filter(pk__in=notifiable_ids).order_by("name"),
            "client": Client.objects.filter(organisation_id=person.organisation_id, retired=False),
        }.items():
            field = self.fields[name]
            assert isinstance(field, forms.ModelChoiceField)
            field.queryset = queryset

    def clean_recipients(self) -> list[str]:
        """Return the emails as a list. Accepts a single address, and the form “Ann Lee <ann@example.com>, …”."""
        raw_recipients = self.cleaned_data["recipients"]
        return parse_emails("\n".join(raw_recipients)) if isinstance(raw_recipients, list) else [raw_recipients]

    def get_error_field(self, error: ApplicationError) -> str | None:
        """Return the form field that an error refers to, or None."""
        field_name = str(error.extra.get("field", ""))
        return field_name if field_name in self.fields else None


class ChannelMentionForm(forms.Form):
    """The severities at which a new incident mentions the whole chat channel."""

    everybody = CheckboxListField("Call everybody in the channel", Severity.choices, "None ticked: never.")
    present = CheckboxListField("Call who is there just now", Severity.choices, "None ticked: never.")


class StatusPageForm(forms.Form):
    """Status page settings: whether it is public, and the component name of each environment."""

    open = forms.BooleanField(label="Everybody may read it", required=False)
    words = forms.CharField(
        label="Words at its top", required=False, max_length=1000, widget=forms.Textarea(attrs={"rows": 2})
    )

    mail = forms.ModelChoiceField(
        label="Send emails to subscribers by",
        queryset=Connection.objects.none(),
        required=False,
        empty_label="nobody: people cannot subscribe",
    )

    def __init__(
        self, data: Any, *, page: StatusPage, environments: Iterable[Environment], names: dict[Any, str]
    ) -> None:
        super().__init__(data, initial={"open": page.open, "words": page.words, "mail": page.mail_id})
        connections = Connection.objects.active_in(page.organisation_id)
        email_connection_ids = [connection.pk for connection in connections if is_email_provider(connection.provider)]
        field = self.fields["mail"]
        assert isinstance(field, forms.ModelChoiceField)
        field.queryset = connections.filter(pk__in=email_connection_ids)
        self.component_names = names
        self.environments = list(environments)
        for environment in self.environments:
            self.fields[f"name_{environment.pk}"] = forms.CharField(
                label=f"{environment.service.name}, {environment.name}",
                required=False,
                max_length=120,
                initial=names.get(environment.pk, "" if names or page.pk is None else environment.service.name),
                help_text="What everybody calls it. Empty: it does not stand on the page.",
            )

    def get_page_kwargs(self, order: Iterable[Environment]) -> dict[str, Any]:
        """Return the new settings, with components in `order`. Environments not on the form keep their names."""
        all_names = {
            **self.component_names,
            **{environment.pk: self.cleaned_data[f"name_{environment.pk}"] for environment in self.environments},
        }
        ordered_names = {
            environment.pk: all_names[environment.pk]
            for environment in order
            if all_names.get(environment.pk, "").strip()
        }
        data = self.cleaned_data
        return {"open": data["open"], "intro": data["words"], "mail": data["mail"], "names": ordered_names}


class UpdateForm(forms.Form):
    """A status update: text, audience, phase and time of the next update."""

    audience = forms.ChoiceField(label="For whom", choices=AUDIENCE_CHOICES)
    text = forms.CharField(
        label="What to tell them",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 4}),
        help_text="At most three sentences. What they feel, what you do, what they need to do.",
    )
    phase = forms.ChoiceField(
        label="Phase", required=False, choices=[("", "as the incident stands"), *IncidentState.choices]
    )
    next_update_minutes = forms.TypedChoiceField(
        label="Next update", required=False, choices=NEXT_UPDATE_CHOICES, initial="15", coerce=int, empty_value=None
    )
    channel = forms.CharField(
        label="Chat channel",
        required=False,
        max_length=80,
        help_text="Only for the team: it is posted there too. Empty: timeline only.",
    )


class CorrectionForm(forms.Form):
    """The corrected text of an update."""

    text = forms.CharField(
        label="What it should say",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 4}),
        help_text="Pages show this with “edited”. Emails and messages that were sent stay as they are.",
    )


class ComponentSelectionForm(forms.Form):
    """The components that a subscriber follows. The field is omitted for a single component or incident."""

    parts = forms.MultipleChoiceField(
        label="About", required=False, widget=forms.CheckboxSelectMultiple, help_text="None chosen means all of them."
    )

    def __init__(self, data: Any, *, components: Sequence[Component], selected_ids: Sequence[UUID] = ()) -> None:
        super().__init__(data, initial={"parts": [str(component_id) for component_id in selected_ids]})
        field = self.fields["parts"]
        assert isinstance(field, forms.MultipleChoiceField)
        field.choices = [(str(component.pk), component.name) for component in components]
        if len(components) < 2:
            del self.fields["parts"]

    def get_selected_ids(self) -> list[UUID]:
        """Return the ids of the selected components."""
        return [UUID(component_id) for component_id in self.cleaned_data.get("parts", [])]


class SubscribeForm(ComponentSelectionForm):
    """A subscriber's email address and component selection."""

    address = forms.CharField(
        label="Mail address", max_length=254, widget=forms.EmailInput(attrs={"autocomplete": "email"})
    )
    field_order = ("address", "parts")
