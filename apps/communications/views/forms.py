"""Forms for update corrections, share links, routes, the status page and subscriptions."""

from __future__ import annotations

from django import forms
from django.http import QueryDict

from apps.accounts.models import Organisation, Person
from apps.approvals.views import CheckboxListField
from apps.chat import role_mentions, threads
from apps.core.editing.edit_form import EditForm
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
        help_text="A chat channel with stakeholder or public updates gets no internal messages, such as approvals.",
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


class ChannelMentionForm(EditForm):
    """The severities at which a new incident mentions the whole chat channel."""

    channel_severities = CheckboxListField(
        "Mention @channel (all members)", Severity.choices, "Leave all unchecked to disable."
    )
    here_severities = CheckboxListField(
        "Mention @here (active members)", Severity.choices, "Leave all unchecked to disable."
    )

    def __init__(self, organisation: Organisation, data: QueryDict | None = None) -> None:
        policy = threads.get_mention_policy(organisation.pk)
        super().__init__(data, initial={name: getattr(policy, name) for name in self.base_fields})


class ChatGroupsForm(EditForm):
    """The chat group of each role, as one `role group` pair per line."""

    groups = forms.CharField(
        label="Role to group mapping",
        required=False,
        strip=False,
        widget=forms.Textarea({"rows": 3, "placeholder": "engineering-lead S0614TZR7"}),
        help_text="Enter one role and group ID per line. For unmapped roles, members are mentioned through their "
        "linked accounts.",
    )

    def __init__(self, chat: Connection, data: QueryDict | None = None) -> None:
        lines = [f"{role} {group}" for role, group in sorted(role_mentions.get_groups(chat).items())]
        super().__init__(data, initial={"groups": "\n".join(lines)}, auto_id=f"%s-{chat.pk}")

    def clean_groups(self) -> dict[str, str]:
        """Parse lines such as "@engineering-lead S0123" into a mapping of role slugs to chat group IDs."""
        lines = [line.split(maxsplit=1) for line in self.cleaned_data["groups"].splitlines() if line.strip()]
        if any(len(line) != 2 for line in lines):
            raise forms.ValidationError("Enter one role and one group ID per line. Nothing was changed.")
        return {role.lstrip("@"): group for role, group in lines}


class ExternalIncidentForm(EditForm):
    """A paging connection's ID, and the reference of an incident there."""

    connection = forms.CharField(required=False, strip=False, widget=forms.HiddenInput)
    reference = forms.CharField(label="Incident number, ID or URL", required=False, strip=False)
