"""The target trial fields, which the environment form and set-up share."""

from __future__ import annotations

from django import forms
from django.http import QueryDict

from apps.core.editing.edit_form import EditForm
from apps.deployments.models import Environment
from apps.deployments.services.trial_settings import TrialChange, find_trial_host, sends_trial_headers
from apps.deployments.views.monitoring_forms import MonitoringForm


class TrialSettingsForm(MonitoringForm):
    """Also asks whether to try the rollback target, if the environment's host has deployment URLs."""

    def __init__(
        self, environment: Environment | None, data: QueryDict | None = None, initial: dict[str, object] | None = None
    ) -> None:
        super().__init__(environment, data, initial)
        if environment is None or not (environment.tries_target or find_trial_host(environment)):
            return
        self.fields["target_trials_enabled"] = forms.NullBooleanField(
            label="Try the rollback target",
            initial=environment.tries_target,
            widget=forms.Select(choices=[(False, "No"), (True, "Yes, at its deployment URL")]),
            help_text="Requests these paths daily, after a schema change and before a rollback. This runs the earlier "
            "release's code against this environment's data.",
        )
        self.fields["target_trials_send_headers"] = forms.NullBooleanField(
            label="Send the secret headers to deployment URLs",
            initial=sends_trial_headers(environment),
            widget=forms.Select(choices=[(False, "No"), (True, "Yes, when trying the target")]),
            help_text="Earlier releases then receive them. To turn this on, enter the headers in the same change.",
        )

    def get_trial_change(self) -> TrialChange:
        values = self.cleaned_data
        return TrialChange(values.get("target_trials_enabled"), values.get("target_trials_send_headers"))


class EditMonitoringForm(EditForm, TrialSettingsForm):
    """Edits only the monitoring settings of an environment."""
