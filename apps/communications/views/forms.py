"""What people fill in to tell others something."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from django import forms
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.parsing.name_lists import addresses_of
from apps.accounts.pickers.form_fields import PickOne, let_choose
from apps.accounts.pickers.registry import picker
from apps.approvals.views.rule_forms import Ticks
from apps.communications.models import Component, Moment, StatusPage
from apps.communications.outbox.formats import can_be_told, sends_mails
from apps.deployments.models import Environment
from apps.incidents.models import Client, Severity
from apps.incidents.states import IncidentState
from apps.playbooks.editor.form_fields import ListField
from apps.providers.models import Connection
from apps.timeline.exceptions import Refused
from apps.timeline.models import Visibility

AUDIENCES = (
    (Visibility.STAKEHOLDER, "Stakeholders: stakeholder page"),
    (Visibility.PUBLIC, "Public: public status page"),
    (Visibility.INTERNAL, "Team: timeline only"),
)


PROMISES = (("15", "in 15 minutes"), ("5", "in 5 minutes"), ("30", "in 30 minutes"), ("60", "in an hour"), ("", "none"))


LASTING = (("24", "for a day"), ("168", "for a week"), ("1", "for an hour"), ("", "until it is revoked"))


class LinkForm(forms.Form):
    """Who the link is for, and how long it leads anywhere."""

    audience = forms.ChoiceField(
        label="For whom",
        choices=(
            (Visibility.STAKEHOLDER, "Stakeholders – everything you tell outside the team"),
            (Visibility.PUBLIC, "Everybody – only what you tell everybody"),
        ),
    )
    hours = forms.TypedChoiceField(
        label="It works", required=False, choices=LASTING, initial="168", coerce=int, empty_value=None
    )

    def given(self) -> dict[str, Any]:
        """Return what a link is made with."""
        hours = self.cleaned_data["hours"]
        ends = timezone.now() + timedelta(hours=hours) if hours else None
        return {"audience": self.cleaned_data["audience"], "expires_at": ends}


class RouteForm(forms.Form):
    """Who hears what, and by which way."""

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
    moment = forms.ChoiceField(label="When", choices=Moment.choices)
    only_visible = forms.BooleanField(label="Only about incidents that customers see", required=False)
    service = PickOne(label="Only about", required=False, empty="every service")
    client = forms.ModelChoiceField(
        label="Only when it touches", queryset=Client.objects.none(), required=False, empty_label="anybody"
    )

    def __init__(self, data: Any, *, person: Person) -> None:
        super().__init__(data)
        let_choose(self, service=picker("services", person))
        connections = Connection.objects.kept(person.organisation_id)
        heard = [one.pk for one in connections if can_be_told(one.provider)]
        for name, rows in {
            "connection": Connection.objects.filter(pk__in=heard).order_by("name"),
            "client": Client.objects.filter(organisation_id=person.organisation_id, retired=False),
        }.items():
            field = self.fields[name]
            assert isinstance(field, forms.ModelChoiceField)
            field.queryset = rows

    def clean_recipients(self) -> list[str]:
        """Return the addresses as a list, also a single one, and those of “Ann Lee <ann@example.com>, …”."""
        given = self.cleaned_data["recipients"]
        return addresses_of("\n".join(given)) if isinstance(given, list) else [given]

    def field_of(self, refusal: Refused) -> str | None:
        """Return the field that a refusal is about, if it is one of these."""
        name = str(refusal.extra.get("field", ""))
        return name if name in self.fields else None


class LoudnessForm(forms.Form):
    """At which severities a chat's whole channel is called when an incident begins."""

    everybody = Ticks("Call everybody in the channel", Severity.choices, "None ticked: never.")
    present = Ticks("Call who is there just now", Severity.choices, "None ticked: never.")


class StatusPageForm(forms.Form):
    """Whether everybody may read the page, and under which names the environments stand on it."""

    open = forms.BooleanField(label="Everybody may read it", required=False)
    words = forms.CharField(
        label="Words at its top", required=False, max_length=1000, widget=forms.Textarea(attrs={"rows": 2})
    )

    mail = forms.ModelChoiceField(
        label="Send emails to subscribers by", queryset=Connection.objects.none(), required=False,
        empty_label="nobody: people cannot subscribe",
    )  # fmt: skip

    def __init__(self, data: Any, *, page: StatusPage, places: Iterable[Environment], names: dict[Any, str]) -> None:
        super().__init__(data, initial={"open": page.open, "words": page.words, "mail": page.mail_id})
        connections = Connection.objects.kept(page.organisation_id)
        mailing = [one.pk for one in connections if sends_mails(one.provider)]
        field = self.fields["mail"]
        assert isinstance(field, forms.ModelChoiceField)
        field.queryset = connections.filter(pk__in=mailing)
        self.names = names
        self.places = list(places)
        for place in self.places:
            self.fields[f"name_{place.pk}"] = forms.CharField(
                label=f"{place.service.name}, {place.name}",
                required=False,
                max_length=120,
                initial=names.get(place.pk, "" if names or page.pk is None else place.service.name),
                help_text="What everybody calls it. Empty: it does not stand on the page.",
            )

    def given(self, order: Iterable[Environment]) -> dict[str, Any]:
        """Return what the page is changed to, its parts in this order. What the form did not show keeps its name."""
        names = {**self.names, **{place.pk: self.cleaned_data[f"name_{place.pk}"] for place in self.places}}
        shown = {place.pk: names[place.pk] for place in order if names.get(place.pk, "").strip()}
        return {**{name: self.cleaned_data[name] for name in ("open", "words", "mail")}, "names": shown}


class UpdateForm(forms.Form):
    """A few sentences, for whom, and when they hear more."""

    audience = forms.ChoiceField(label="For whom", choices=AUDIENCES)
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
        label="Next update", required=False, choices=PROMISES, initial="15", coerce=int, empty_value=None
    )
    channel = forms.CharField(
        label="Chat channel", required=False, max_length=80,
        help_text="Only for the team: it is posted there too. Empty: timeline only.",
    )  # fmt: skip


class CorrectionForm(forms.Form):
    """The words as they should have been."""

    text = forms.CharField(
        label="What it should say",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 4}),
        help_text="Pages show this with “edited”. Emails and messages that were sent stay as they are.",
    )


class PartsForm(forms.Form):
    """The parts that somebody wants to hear about; where there is only one, or one incident, nothing is asked."""

    parts = forms.MultipleChoiceField(
        label="About", required=False, widget=forms.CheckboxSelectMultiple, help_text="None chosen means all of them."
    )

    def __init__(self, data: Any, *, components: Sequence[Component], chosen: Sequence[UUID] = ()) -> None:
        super().__init__(data, initial={"parts": [str(one) for one in chosen]})
        field = self.fields["parts"]
        assert isinstance(field, forms.MultipleChoiceField)
        field.choices = [(str(one.pk), one.name) for one in components]
        if len(components) < 2:
            del self.fields["parts"]

    def chosen(self) -> list[UUID]:
        """Return the ids of the parts."""
        return [UUID(one) for one in self.cleaned_data.get("parts", [])]


class AddressForm(PartsForm):
    """Where to mail, and about what."""

    address = forms.CharField(
        label="Mail address", max_length=254, widget=forms.EmailInput(attrs={"autocomplete": "email"})
    )
    field_order = ("address", "parts")
