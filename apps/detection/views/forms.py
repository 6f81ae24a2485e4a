"""Forms for watches, alerts, alert rules, user reports and pre-approvals."""

from __future__ import annotations

from django import forms
from django.db.models import Exists, OuterRef
from django.http import QueryDict

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE, SEE
from apps.core.editing.edit_form import EditForm
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.detection.alarms import user_reports
from apps.detection.alerts import alert_rules, received_alerts
from apps.detection.models import AlertOutcome, AlertRule, AlertState, UserReport, Watch
from apps.detection.monitors import watches
from apps.detection.monitors.trigger import MODE_LABELS
from apps.detection.pre_approvals import UNKNOWN_MIGRATIONS_RISK, PreApprovalTerms
from apps.incidents.models import Severity
from apps.playbooks.editor import ListField
from apps.providers import registry
from apps.providers.models import Connection
from apps.providers.views import call_with_form_errors
from apps.web.pickers import get_picker

SEVERITY_CHOICES = [(severity, f"{severity}") for severity in Severity.values]
DURATION_CHOICES = [(7, "7 days"), (1, "1 day"), (31, "31 days")]
INTERVAL_CHOICES = [(60, "Once per hour"), (240, "Once every 4 hours"), (1440, "Once per day")]


def _build_unknown_migrations_field() -> forms.BooleanField:
    return forms.BooleanField(
        label="Start even if migrations are unknown", required=False, help_text=UNKNOWN_MIGRATIONS_RISK
    )


class _EnvironmentScopedForm(forms.Form):
    """Base form that selects an environment in which the user has `permission`."""

    permission = SEE
    environment = PickerField(label="Environment")
    severity = forms.ChoiceField(label="Incident severity", choices=SEVERITY_CHOICES, initial=Severity.P1)

    def __init__(
        self, data: QueryDict | None = None, *, person: Person, initial: dict[str, object] | None = None
    ) -> None:
        super().__init__(data, initial=initial, auto_id=f"{type(self).__name__.lower()}_%s")
        bind_pickers(self, environment=get_picker("environments", person, self.permission))


class WatchForm(_EnvironmentScopedForm):
    """The playbook to start automatically, its environment, and the terms of an optional pre-approval."""

    permission = PROPOSE
    playbook = PickerField(label="Playbook", initial=watches.DEFAULT_PLAYBOOK_SLUG)
    days = forms.TypedChoiceField(
        label="Pre-approval duration",
        choices=[*DURATION_CHOICES, ("", "No pre-approval (triggers only)")],
        coerce=int,
        initial=7,
        required=False,
    )
    every_minutes = forms.TypedChoiceField(
        label="Maximum frequency",
        choices=INTERVAL_CHOICES,
        coerce=int,
        required=False,
        empty_value=60,  # type: ignore[arg-type]
    )
    accepts_unknown_migrations = _build_unknown_migrations_field()
    field_order = ("environment", "playbook", "severity")

    def __init__(self, data: QueryDict | None = None, *, person: Person, initial: dict[str, object]) -> None:
        super().__init__(data, person=person, initial=initial)
        bind_pickers(self, playbook=get_picker("playbooks", person, "rollback"))

    def create(self, person: Person) -> Watch | None:
        """Start the watch, or add the errors to the form and return None."""
        values = dict(self.cleaned_data)
        terms = PreApprovalTerms(
            values.pop("days"), values.pop("every_minutes"), values.pop("accepts_unknown_migrations")
        )
        return call_with_form_errors(
            self, lambda: watches.start(by=person, terms=terms if terms.days else None, **values)
        )


class AlertRuleForm(_EnvironmentScopedForm):
    """Which alerts declare an incident, and in which environment."""

    connection = forms.ModelChoiceField(
        label="Alert source", queryset=Connection.objects.none(), required=False, empty_label="Any source"
    )
    labels = ListField(
        label="Labels",
        required=False,
        widget=forms.Textarea(attrs={"rows": 3}),
        help_text="Enter one per line, such as severity = critical.",
    )
    externally_visible = forms.BooleanField(label="Visible to customers", required=False)
    field_order = ("connection", "labels", "environment", "severity", "externally_visible")

    def __init__(
        self, data: QueryDict | None = None, *, person: Person, initial: dict[str, object] | None = None
    ) -> None:
        super().__init__(data, person=person, initial=initial)
        webhook_providers = [provider.slug for provider in registry.list_providers() if provider.hook]
        field = self.fields["connection"]
        assert isinstance(field, forms.ModelChoiceField)
        connections = Connection.objects.active_in(person.organisation_id).filter(provider__in=webhook_providers)
        field.queryset = connections.order_by("name")

    def clean_labels(self) -> dict[str, str]:
        """Parse `name = value` lines into a dict."""
        lines = self.cleaned_data["labels"]
        if isinstance(lines, str):
            lines = [lines]
        labels = {}
        for line in lines:
            if line:
                name, _, value = line.partition("=")
                labels[name.strip()] = value.strip()
        return labels

    def build(self, person: Person) -> AlertRule | None:
        """Return the rule without saving it, or add the errors to the form and return None."""
        return call_with_form_errors(
            self, lambda: alert_rules.build_rule(person.organisation, by=person, **self.cleaned_data)
        )

    def create(self, person: Person) -> AlertRule | None:
        """Create the rule, or add the errors to the form and return None."""
        return call_with_form_errors(
            self, lambda: alert_rules.create_rule(person.organisation, by=person, **self.cleaned_data)
        )


class AlertFilterForm(forms.Form):
    """Filters for the list of alerts. Empty fields match everything."""

    q = forms.CharField(label="Search", required=False, max_length=100, widget=forms.SearchInput)
    state = forms.ChoiceField(label="Status", choices=[("", "All statuses"), *AlertState.choices], required=False)
    outcome = forms.ChoiceField(choices=[("", "All outcomes"), *AlertOutcome.choices], required=False)
    connection = forms.ModelChoiceField(
        label="Source", queryset=Connection.objects.none(), required=False, empty_label="All sources"
    )

    def __init__(self, data: QueryDict | None, *, person: Person) -> None:
        super().__init__(data)
        field = self.fields["connection"]
        assert isinstance(field, forms.ModelChoiceField)
        has_alerts = Exists(received_alerts.get_visible_alerts(person).filter(connection=OuterRef("pk")))
        field.queryset = Connection.objects.filter(has_alerts, organisation=person.organisation_id).order_by("name")


class UserReportForm(_EnvironmentScopedForm):
    """A problem reported by a user."""

    severity = None  # type: ignore[assignment]  # a report declares no incident
    text = forms.CharField(label="Description", required=False, max_length=500)
    critical = forms.BooleanField(label="Critical (blocks the user's work)", required=False)

    def create(self, person: Person) -> UserReport | None:
        """Store the report, or add the errors to the form and return None."""
        return call_with_form_errors(self, lambda: user_reports.create_report(by=person, **self.cleaned_data))


class PreApprovalForm(forms.Form):
    """How long a rollback may start automatically, and how often."""

    days = forms.TypedChoiceField(label="Pre-approval duration", choices=DURATION_CHOICES, coerce=int)
    every_minutes = forms.TypedChoiceField(label="Maximum frequency", choices=INTERVAL_CHOICES, coerce=int)
    accepts_unknown_migrations = _build_unknown_migrations_field()


class TriggerModeForm(EditForm):
    """The action to take when one of a watch's triggers is met."""

    trigger = forms.CharField(required=False, strip=False, widget=forms.HiddenInput)
    mode = forms.CharField(
        label="Action when triggered",
        required=False,
        strip=False,
        widget=forms.Select(choices=list(MODE_LABELS.items())),
    )


class IncidentReportForm(forms.Form):
    """A user report about an open incident."""

    text = forms.CharField(required=False, strip=False)
    critical = forms.BooleanField(required=False)


class VerdictForm(forms.Form):
    """Whether the alert behind an incident was real."""

    is_real = forms.TypedChoiceField(
        choices=(("yes", "Real incident"), ("no", "False positive")),
        coerce=lambda answer: answer == "yes",
        error_messages=dict.fromkeys(
            ("required", "invalid_choice"),
            "Select whether the alert was a real incident or a false positive. Nothing was changed.",
        ),
    )
