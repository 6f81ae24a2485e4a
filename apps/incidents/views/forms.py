"""Incident forms. They only parse input; the lifecycle functions enforce the rules."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django import forms
from django.db.models import Q, QuerySet
from django.http import QueryDict

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE
from apps.core.editing.edit_form import EditForm
from apps.core.local_times import LocalDateTimeField
from apps.core.pickers.form_fields import MAX_SELECTIONS, MultiplePickerField, PickerField, bind_pickers
from apps.deployments.models import Environment, ServiceComponent
from apps.incidents.causes import is_named_for_present_failure
from apps.incidents.impact import scope
from apps.incidents.impact.affected import list_component_marks
from apps.incidents.lifecycle import terms
from apps.incidents.lifecycle.corrections import FIELD_CLEANERS
from apps.incidents.models import Client, ImpactLevel, Incident, Severity
from apps.incidents.page.timeline import FILTER_GROUPS, TimelineFilter
from apps.timeline.event_kinds import list_verbose_kinds
from apps.web.pickers import get_picker

MAX_OPEN_INCIDENTS = 3  # listed on the declaration form


class DeclareForm(forms.Form):
    """Declares an incident. Only the title, severity and environment are required."""

    fields_by_error_field = {"component_names": "parts"}

    title = forms.CharField(
        label="Title",
        max_length=200,
        widget=forms.TextInput({"autofocus": True}),
        help_text="Visible to stakeholders.",
    )
    severity = forms.ChoiceField(label="Severity", choices=Severity.choices, initial=Severity.P1)
    environment = PickerField(label="Environment")
    additional_environments = MultiplePickerField(
        label="Also affects", required=False, help_text="You can set the impact on each environment afterwards."
    )
    impact = forms.ChoiceField(
        label="Impact",
        required=False,
        choices=[("", "Based on the severity"), *ImpactLevel.choices],
        help_text="Shown on the status page.",
    )
    summary = forms.CharField(
        label="Summary",
        required=False,
        widget=forms.Textarea(attrs={"rows": 3}),
        help_text="Internal details for responders. Never shown to stakeholders.",
    )
    started_at = LocalDateTimeField(
        label="Start time", required=False, help_text="Defaults to the start of a measured failure, or else to now."
    )
    resolved_at = LocalDateTimeField(
        label="End time",
        required=False,
        help_text="Only for an incident that has already ended. It is saved as resolved, and no one is notified.",
    )
    affected_users_percent = forms.FloatField(label="Affected users (%)", required=False, min_value=0, max_value=100)
    externally_visible = forms.BooleanField(label="Visible to customers", required=False)
    privacy_at_risk = forms.BooleanField(
        label="Personal data or compliance is at risk",
        required=False,
        help_text="Approval rules may require additional approvers for a rollback.",
    )
    parts = forms.ModelMultipleChoiceField(
        label="Affected components",
        required=False,
        queryset=ServiceComponent.objects.none(),
        widget=forms.CheckboxSelectMultiple,
    )

    def __init__(
        self, data: QueryDict | None = None, *, person: Person, environment_id: str | None = None, **kwargs: Any
    ) -> None:
        super().__init__(data, **kwargs)
        self.person = person
        severity_field = self.fields["severity"]
        assert isinstance(severity_field, forms.ChoiceField)
        severity_field.choices = terms.get_severity_choices(person.organisation_id)

        environment_picker = get_picker("environments", person, DECLARE)
        bind_pickers(self, environment=environment_picker, additional_environments=environment_picker)
        selected: Environment | None = environment_picker.resolve_instance(environment_id or "")
        if selected is None and not self.is_bound:
            # Preselect the first production environment. `plain_choices` is only set if there are few environments.
            environments = [choice.instance for choice in environment_picker.plain_choices or ()]
            selected = next((environment for environment in environments if environment.is_production), None)
        self.fields["environment"].initial = selected

        # Offer the components of the selected environment's service, or none.
        service_id = selected.service_id if selected else None
        components_field = self.fields["parts"]
        assert isinstance(components_field, forms.ModelMultipleChoiceField)
        components_field.queryset = ServiceComponent.objects.filter(service=service_id, retired=False)

    def list_selected_environments(self) -> list[Environment]:
        """Return the primary environment and then the others, without validation. Empty without a primary."""
        field = self.fields["environment"]
        assert isinstance(field, PickerField)
        if field.initial is None:
            return []
        values = (self["additional_environments"].value() or [])[:MAX_SELECTIONS]
        return [field.initial, *filter(None, map(field.picker.resolve_instance, values))]

    def list_open_incidents(self) -> list[Incident]:
        """Return the latest open incidents of the selected environments, which this one could duplicate."""
        incidents = Incident.objects.visible_to(self.person).active().filter(drill=None)
        return list(incidents.affecting_any(self.list_selected_environments()).order_by("-number")[:MAX_OPEN_INCIDENTS])

    @property
    def required_fields(self) -> list[forms.BoundField]:
        return [self[name] for name in ("title", "severity", "environment")]

    @property
    def optional_fields(self) -> list[forms.BoundField]:
        scope_fields = ("summary", "started_at", "resolved_at", "additional_environments")
        impact_fields = ("impact", "affected_users_percent", "externally_visible", "privacy_at_risk")
        return [self[name] for name in (*scope_fields, *impact_fields)]


class NoteForm(forms.Form):
    text = forms.CharField(
        label="Note",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Internal. Never shown to stakeholders.",
    )
    occurred_at = LocalDateTimeField(
        label="Time of event",
        required=False,
        help_text="Defaults to now. Enter an earlier time to backdate the note in the timeline.",
    )


class EditNoteForm(EditForm, NoteForm):
    """Corrects a note."""


class TimelineFilterForm(forms.Form):
    group = forms.ChoiceField(
        label="Event type",
        required=False,
        choices=[("", "All events"), *((name, label) for name, (label, _) in FILTER_GROUPS.items())],
    )
    q = forms.CharField(label="Search", required=False, max_length=100)
    by_people = forms.BooleanField(label="User actions only", required=False)
    rollback = forms.UUIDField(required=False, widget=forms.HiddenInput)

    def get_filter(self, incident: Incident) -> TimelineFilter:
        """Return the filters, ignoring invalid values."""
        self.is_valid()  # fills `cleaned_data` with the valid fields
        values = self.cleaned_data
        return TimelineFilter(
            group=values.get("group", ""),
            query=values.get("q", ""),
            by_people=values.get("by_people", False),
            fold=self._build_collapsed_row_filter(incident),
        )

    def _build_collapsed_row_filter(self, incident: Incident) -> Q | None:
        """Return a filter for the events behind a rollback's collapsed timeline row."""
        if rollback_id := self.cleaned_data.get("rollback"):  # a single rollback, or a group of them
            group_members = scope.get_runs_with_duplicates(incident).filter(group=rollback_id)
            subject_ids = [rollback_id, *group_members.values_list("pk", flat=True)]
            return Q(subject_id__in=subject_ids) & ~Q(kind__in=list_verbose_kinds())
        return None


class SeverityForm(EditForm):
    field_dependencies = {"reason": "severity", "judged_with": "severity"}

    severity = forms.ChoiceField(label="Severity", choices=Severity.choices)
    reason = forms.CharField(label="Reason", max_length=500, required=False)
    judged_with = MultiplePickerField(label="Assessed with", required=False, help_text="Recorded in the timeline.")

    def __init__(self, data: QueryDict | None = None, *, incident: Incident, person: Person) -> None:
        super().__init__(data, initial={"severity": incident.severity}, auto_id="severity_%s")
        bind_pickers(self, judged_with=get_picker("deciders", person))
        field = self.fields["severity"]
        assert isinstance(field, forms.ChoiceField)
        field.choices = terms.get_severity_choices(incident.organisation_id)


class TitleForm(EditForm):
    title = forms.CharField(label="Title", max_length=200, widget=forms.TextInput({"autocomplete": "off"}))


class EditIncidentForm(EditForm):
    keep_if_omitted = ("resolved_at",)

    title = forms.CharField(
        label="Title", max_length=200, help_text="Used as the subject of future emails. Earlier emails are not resent."
    )
    summary = forms.CharField(
        label="Summary", required=False, max_length=4000, widget=forms.Textarea(attrs={"rows": 3})
    )
    started_at = LocalDateTimeField(label="Start time")
    resolved_at = LocalDateTimeField(label="End time", help_text="Used for the status page, uptime and metrics.")
    impact_started_at = LocalDateTimeField(
        label="Backdate current impact to",
        required=False,
        help_text="Status pages show the current severity, visibility and environments from this time.",
    )
    affected_users_percent = forms.FloatField(label="Affected users (%)", required=False, min_value=0, max_value=100)
    externally_visible = forms.BooleanField(label="Visible to customers", required=False)

    def __init__(self, data: QueryDict | None = None, *, incident: Incident) -> None:
        initial = {name: getattr(incident, name) for name in FIELD_CLEANERS}
        super().__init__(data, initial=initial, auto_id="right_%s")
        if incident.impact_changed_at is None:  # the current impact already applies from the start
            del self.fields["impact_started_at"]
        if incident.resolved_at is None:
            del self.fields["resolved_at"]

    def get_changed_values(self) -> dict[str, Any]:
        """Return the cleaned values of the fields that the user changed."""
        return {name: self.cleaned_data[name] for name in self.changed_data}


class CommanderForm(EditForm):
    commander = PickerField(label="Commander", help_text="Only users who may lead this incident are listed.")

    def __init__(self, data: QueryDict | None = None, *, incident: Incident, person: Person) -> None:
        super().__init__(data, initial={"commander": incident.commander_id}, auto_id="command_%s")
        bind_pickers(self, commander=get_picker("commanders", person, incident.pk))

    @property
    def is_taking_command(self) -> bool:
        """Whether the user pressed the button that takes command, which submits no commander."""
        return "commander" not in self.data

    @property
    def expects_no_commander(self) -> bool:
        """Whether the incident had no commander when that button was rendered."""
        return "if_unassigned" in self.data


class AffectedForm(EditForm):
    """Selects the affected components and clients."""

    parts = forms.ModelMultipleChoiceField(
        label="Components",
        required=False,
        queryset=ServiceComponent.objects.none(),
        widget=forms.CheckboxSelectMultiple,
        help_text="Shown on the status page. Save a component to set its impact.",
    )
    clients = forms.ModelMultipleChoiceField(
        label="Clients",
        required=False,
        queryset=Client.objects.none(),
        widget=forms.CheckboxSelectMultiple,
        help_text="Internal. Clients with a notification rule receive your updates.",
    )

    def __init__(self, data: QueryDict | None = None, *, incident: Incident, auto_id: str = "id_%s") -> None:
        """Preselect the components (the "parts" field) and the clients that the incident already affects."""
        affected_rows = incident.affected.all()
        component_ids = [row.component_id for row in affected_rows if row.component_id]
        client_ids = [row.client_id for row in affected_rows if row.client_id]
        super().__init__(data, initial={"parts": component_ids, "clients": client_ids}, auto_id=auto_id)

        services = scope.get_affected_services(incident)
        if len(services) > 1:  # show which service each component belongs to
            field = self.fields["parts"]
            assert isinstance(field, forms.ModelMultipleChoiceField)
            field.label_from_instance = lambda obj: f"{obj.service.name}: {obj.name}"  # type: ignore[method-assign]
        components = ServiceComponent.objects.filter(service__in=services).select_related("service")
        self._set_options("parts", components.order_by("service__name", "position", "name"))
        self._set_options("clients", Client.objects.filter(organisation_id=incident.organisation_id))
        self._add_impact_fields(incident)

    def _set_options(self, name: str, options: QuerySet[ServiceComponent] | QuerySet[Client]) -> None:
        """Offer the options that are active or already selected. Remove the field if there are none."""
        field = self.fields[name]
        assert isinstance(field, forms.ModelMultipleChoiceField)
        field.queryset = options.filter(Q(retired=False) | Q(pk__in=self.initial[name]))
        if not field.queryset:
            del self.fields[name]
            return
        # Reuse the rows loaded above; the default choices would query them again.
        field.widget.choices = [(option.pk, field.label_from_instance(option)) for option in field.queryset]

    def _add_impact_fields(self, incident: Incident) -> None:
        """Add an impact field for each component that is already marked as affected."""
        for _, component, impact in list_component_marks(incident):
            self.fields[f"impact_{component.pk}"] = forms.ChoiceField(
                label=f"Impact on {component.name}",
                required=False,
                initial=impact,
                choices=[("", "Same as the service"), *ImpactLevel.choices],
            )
        # Django puts unlisted fields last, so this moves "clients" below the new fields.
        self.order_fields([name for name in self.fields if name != "clients"])

    def get_impacts(self) -> dict[UUID, str]:
        """Return the submitted impacts of the selected components by ID."""
        impacts = {}
        selected_components = self.cleaned_data.get("parts", ())
        for component in selected_components:
            field_name = f"impact_{component.pk}"
            if field_name in self.fields and field_name in self.data:  # a newly selected component has no field yet
                impacts[component.pk] = self.cleaned_data[field_name]
        return impacts


class CauseForm(EditForm):
    """Selects the release that caused the incident."""

    field_dependencies = {"reason": "suspect"}

    suspect = PickerField(label="Suspected cause", required=False, empty="Not caused by a release")
    reason = forms.CharField(label="Evidence", max_length=500, required=False)

    def __init__(self, data: QueryDict | None = None, *, incident: Incident, person: Person) -> None:
        """Offer the releases of the incident's environments as its cause, with the current suspect preselected."""
        suspect = incident.visible_suspect if is_named_for_present_failure(incident) else None
        super().__init__(data, initial={"suspect": suspect.pk if suspect else None}, auto_id="cause_%s")
        environment_ids = ",".join(map(str, scope.get_environment_ids(incident)))
        bind_pickers(self, suspect=get_picker("releases", person, environment_ids))


class ResolveForm(forms.Form):
    """An optional note on how the incident was resolved, and when it ended."""

    note = forms.CharField(
        label="Resolution note",
        required=False,
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Internal. Stakeholders do not see it.",
    )
    resolved_at = LocalDateTimeField(label="End time", required=False, help_text="Defaults to now.")

    @property
    def is_confirmed(self) -> bool:
        """Whether the user chose to resolve despite a breached threshold or a firing alert."""
        return "anyway" in self.data


class ReopenForm(forms.Form):
    reason = forms.CharField(
        label="Reason for reopening",
        max_length=4000,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Internal. Stakeholders see only that the incident was reopened.",
    )


class PrivacyRiskForm(EditForm):
    """Whether personal data or compliance is at risk."""

    at_risk = forms.CharField(
        label="Personal data or compliance is at risk",
        required=False,
        strip=False,
        widget=forms.Select(choices=[("no", "No"), ("yes", "Yes")]),
        help_text="This can change who must approve a rollback.",
    )

    def clean_at_risk(self) -> bool:
        return bool(self.cleaned_data["at_risk"] == "yes")


class ImpactForm(EditForm):
    """An environment's impact level, or that it has recovered."""

    impact = forms.CharField(required=False, strip=False, widget=forms.Select)
