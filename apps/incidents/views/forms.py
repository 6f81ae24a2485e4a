"""What people fill in about incidents. Rules are the verbs'; a form only reads."""

from __future__ import annotations

from typing import Any

from django import forms
from django.db.models import Q

from apps.accounts.local_times import ClockField
from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE
from apps.accounts.pickers.form_fields import PickOne, PickSeveral, let_choose
from apps.accounts.pickers.registry import picker
from apps.deployments.models import Environment, Part
from apps.incidents import terms
from apps.incidents.models import Client, Incident, Severity
from apps.incidents.page.timeline import GROUPS, Wanted


class DeclareForm(forms.Form):
    """Three facts are enough; the rest can follow."""

    title = forms.CharField(
        label="What is broken",
        max_length=200,
        widget=forms.TextInput({"autofocus": True}),
        help_text="In a few words. Stakeholders read it on the status page.",
    )
    severity = forms.ChoiceField(label="Severity", choices=Severity.choices, initial=Severity.P1)
    environment = PickOne(label="Where")
    summary = forms.CharField(
        label="What is known",
        required=False,
        widget=forms.Textarea(attrs={"rows": 3}),
        help_text="For those who work on it. Stakeholders never read it.",
    )
    started_at = ClockField(label="Since when", required=False, help_text="In your time zone. Leave it empty for now.")
    affected_users_percent = forms.FloatField(
        label="Affected users, in percent", required=False, min_value=0, max_value=100
    )
    externally_visible = forms.BooleanField(label="Visible from outside", required=False)
    privacy_at_risk = forms.BooleanField(
        label="Personal data or compliance is at risk",
        required=False,
        help_text="Then more people must approve a rollback, as the approval rules say.",
    )
    parts = forms.ModelMultipleChoiceField(
        label="What is affected", required=False, queryset=Part.objects.none(), widget=forms.CheckboxSelectMultiple
    )

    def __init__(self, *args: Any, person: Any, place: str | None = None, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        severity = self.fields["severity"]
        assert isinstance(severity, forms.ChoiceField)
        severity.choices = terms.choices(person.organisation_id)
        places = picker("environments", person, DECLARE)
        let_choose(self, environment=places)
        chosen: Environment | None = places.named(place or "")
        if chosen is None and not self.is_bound:  # among many, none is so usual that it may be presumed
            chosen = next((one.thing for one in places.few or () if one.thing.is_production), None)
        self.fields["environment"].initial = chosen
        parts = self.fields["parts"]
        assert isinstance(parts, forms.ModelMultipleChoiceField)
        parts.queryset = Part.objects.filter(service=chosen.service_id if chosen else None, retired=False)

    @property
    def first(self) -> list[forms.BoundField]:
        """The three facts."""
        return [self[name] for name in ("title", "severity", "environment")]

    @property
    def rest(self) -> list[forms.BoundField]:
        """What can follow."""
        names = ("summary", "started_at", "affected_users_percent", "externally_visible", "privacy_at_risk")
        return [self[name] for name in names]


class NoteForm(forms.Form):
    """Something to write down for those who work on it."""

    text = forms.CharField(
        label="Note",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Stays inside: stakeholders never see it.",
    )
    occurred_at = ClockField(
        label="When it happened",
        required=False,
        help_text="Leave it empty for now. Else it stands among what happened then.",
    )


class CorrectionForm(NoteForm):
    """Other words for a note, or another time."""

    field_order = ("text", "occurred_at")


class TimelineForm(forms.Form):
    """What to see of a timeline."""

    group = forms.ChoiceField(
        label="Show",
        required=False,
        choices=[("", "everything"), *((name, words) for name, (words, _) in GROUPS.items())],
    )
    q = forms.CharField(label="With the words", required=False, max_length=100)
    by_people = forms.BooleanField(label="Only what people did", required=False)

    def wanted(self) -> Wanted:
        """Return the filters that can be used; one that cannot is left out."""
        self.is_valid()
        given = self.cleaned_data
        return Wanted(given.get("group", ""), given.get("q", ""), given.get("by_people", False))


class SeverityForm(forms.Form):
    """How bad it is now."""

    severity = forms.ChoiceField(label="How bad it is now", choices=Severity.choices)
    reason = forms.CharField(label="Why", max_length=500, required=False)
    judged_with = PickSeveral(label="Judged together with", required=False, help_text="Kept in the timeline.")

    def __init__(self, data: Any = None, *, incident: Incident, person: Person) -> None:
        super().__init__(data, initial={"severity": incident.severity}, auto_id="severity_%s")
        let_choose(self, judged_with=picker("deciders", person))
        field = self.fields["severity"]
        assert isinstance(field, forms.ChoiceField)
        field.choices = terms.choices(incident.organisation_id)


class CorrectForm(forms.Form):
    """What was said of an incident, to be put right."""

    title = forms.CharField(
        label="What is broken", max_length=200, help_text="Later mails have it as their subject. No mail is sent twice."
    )
    summary = forms.CharField(
        label="What is known", required=False, max_length=4000, widget=forms.Textarea(attrs={"rows": 3})
    )
    started_at = ClockField(label="Since when", help_text="In your time zone.")
    affected_users_percent = forms.FloatField(
        label="Affected users, in percent", required=False, min_value=0, max_value=100
    )
    externally_visible = forms.BooleanField(label="Visible from outside", required=False)

    def __init__(self, data: Any = None, *, incident: Incident) -> None:
        super().__init__(data, initial={name: getattr(incident, name) for name in self.base_fields}, auto_id="right_%s")

    def said(self) -> dict[str, Any]:
        """Return what somebody typed anew."""
        return {name: self.cleaned_data[name] for name in self.changed_data}


class CommandForm(forms.Form):
    """Who leads."""

    commander = PickOne(label="Incident lead")

    def __init__(self, data: Any = None, *, incident: Incident, person: Person) -> None:
        super().__init__(data, initial={"commander": incident.commander_id}, auto_id="command_%s")
        let_choose(self, commander=picker("people", person))


class AffectedForm(forms.Form):
    """What an incident touches: parts of its service, and clients."""

    parts = forms.ModelMultipleChoiceField(
        label="Parts",
        required=False,
        queryset=Part.objects.none(),
        widget=forms.CheckboxSelectMultiple,
        help_text="The status page names them.",
    )
    clients = forms.ModelMultipleChoiceField(
        label="Clients",
        required=False,
        queryset=Client.objects.none(),
        widget=forms.CheckboxSelectMultiple,
        help_text="Stays inside. Clients with their own notifications get your updates.",
    )

    def __init__(self, data: Any = None, *, incident: Incident, auto_id: str = "id_%s") -> None:
        marked = [(one.part_id, one.client_id) for one in incident.affected.all()]
        initial = {"parts": [part for part, _ in marked if part], "clients": [client for _, client in marked if client]}
        super().__init__(data, initial=initial, auto_id=auto_id)
        for name, rows in {
            "parts": Part.objects.filter(service_id=incident.service_id),
            "clients": Client.objects.filter(organisation_id=incident.organisation_id),
        }.items():
            field = self.fields[name]
            assert isinstance(field, forms.ModelMultipleChoiceField)
            field.queryset = rows.filter(Q(retired=False) | Q(pk__in=initial[name]))
            if not field.queryset:
                del self.fields[name]


class CauseForm(forms.Form):
    """Which release did it."""

    suspect = PickOne(label="Which release did it", required=False, empty="known, but no release")
    reason = forms.CharField(label="Why we think so", max_length=500, required=False)

    def __init__(self, data: Any = None, *, incident: Incident, person: Person) -> None:
        super().__init__(data, initial={"suspect": incident.suspect_id}, auto_id="cause_%s")
        let_choose(self, suspect=picker("releases", person, incident.environment_id))


class ResolveForm(forms.Form):
    """Why it is over."""

    note = forms.CharField(
        label="How it was fixed",
        required=False,
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Stays inside. Stakeholders read that it is resolved.",
    )


class ReopenForm(forms.Form):
    """Why it is not over."""

    reason = forms.CharField(
        label="Why is it not over?",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Internal. Stakeholders read that the incident is open again.",
    )


class FilterForm(forms.Form):
    """Which incidents to list."""

    state = forms.ChoiceField(
        label="State",
        required=False,
        choices=[
            ("", "all"), ("active", "active"), ("investigating", "investigating"), ("identified", "identified"),
            ("rolling_back", "rolling back"), ("monitoring", "monitoring"), ("resolved", "resolved"),
        ],
    )  # fmt: skip
    severity = forms.ChoiceField(label="Severity", required=False, choices=[("", "all"), *Severity.choices])
    service = forms.CharField(label="Service", required=False, max_length=60)
    q = forms.CharField(label="Find", required=False, max_length=100, widget=forms.TextInput(attrs={"type": "search"}))

    def given(self) -> dict[str, str]:
        """The filters that can be used; one that cannot is left out."""
        self.is_valid()
        return {name: value for name, value in self.cleaned_data.items() if value}
