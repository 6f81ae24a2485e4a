"""Forms for update corrections, share links, routes, the status page and subscriptions."""

from __future__ import annotations

from django import forms
from django.http import QueryDict

from apps.accounts.models import Person
from apps.approvals.views import CheckboxListField
from apps.core.exceptions import ApplicationError
from apps.core.parsing.name_lists import parse_emails
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.incidents.models import Client, Severity
from apps.notifications.formats import supports_notifications
from apps.playbooks.editor import ListField
from apps.providers.models import Connection
from apps.status_pages.models import RouteTiming
from apps.timeline.models import Visibility
from apps.web.pickers import get_picker


class RouteForm(forms.Form):
    """A notification route: recipients, audience, connection and filters."""

    name = forms.CharField(label="Name", max_length=120, help_text="For example, Agencies.")
    audience = forms.ChoiceField(
        label="Updates to send",
        choices=(
            (Visibility.STAKEHOLDER, "Stakeholder and public updates"),
            (Visibility.PUBLIC, "Public updates only"),
            (Visibility.INTERNAL, "All updates, including internal"),
        ),
    )
    connection = forms.ModelChoiceField(label="Connection", queryset=Connection.objects.none(), empty_label=None)
    recipients = ListField(
        label="Recipients", required=False, help_text="Email connections only. Enter one email address per line."
    )
    timing = forms.ChoiceField(label="Timing", choices=RouteTiming.choices)
    customer_visible_only = forms.BooleanField(label="Customer-visible incidents only", required=False)
    service = PickerField(label="Service", required=False, empty="All services")
    client = forms.ModelChoiceField(
        label="Affected client", queryset=Client.objects.none(), required=False, empty_label="Any client"
    )

    def __init__(self, data: QueryDict | None, *, person: Person) -> None:
        super().__init__(data)
        bind_pickers(self, service=get_picker("services", person))
        connections = Connection.objects.active_in(person.organisation_id)
        notifiable_ids = [connection.pk for connection in connections if supports_notifications(connection.provider)]
        querysets_by_field = {
            "connection": Connection.objects.filter(pk__in=notifiable_ids).order_by("name"),
            "client": Client.objects.filter(organisation_id=person.organisation_id, retired=False),
        }
        for name, queryset in querysets_by_field.items():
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

    channel_severities = CheckboxListField(
        "Mention @channel (all members)", Severity.choices, "Leave all unchecked to disable."
    )
    here_severities = CheckboxListField(
        "Mention @here (active members)", Severity.choices, "Leave all unchecked to disable."
    )


class ChatGroupsForm(forms.Form):
    """The chat group of each role, as one `role group` pair per line."""

    groups = forms.CharField(required=False, strip=False)

    def clean_groups(self) -> dict[str, str]:
        """Parse lines such as "@engineering-lead S0123" into a mapping of role slugs to chat group IDs."""
        lines = [line.split(maxsplit=1) for line in self.cleaned_data["groups"].splitlines() if line.strip()]
        if any(len(line) != 2 for line in lines):
            raise forms.ValidationError("Enter one role and one group ID per line. Nothing was changed.")
        return {role.lstrip("@"): group for role, group in lines}


class ExternalIncidentForm(forms.Form):
    """A paging connection's ID, and the reference of an incident there."""

    connection = forms.CharField(required=False, strip=False)
    reference = forms.CharField(required=False, strip=False)
