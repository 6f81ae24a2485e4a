"""Forms for registering and marking deployments. Application errors become errors on the form."""

from __future__ import annotations

from typing import Any

from django import forms

from apps.accounts.models import Person
from apps.core.local_times import LocalDateTimeField
from apps.deployments.models import Deployment, Environment
from apps.deployments.views import LinesField, TokensField
from apps.providers.views import call_with_form_errors
from apps.releases.tracking.registration import poll_and_register

TRISTATE_CHOICES = [("", "Unknown"), ("yes", "Yes"), ("no", "No")]


class MigrationsField(LinesField):
    """Migrations, one per line: id, additive or destructive, reversible or irreversible."""

    def to_python(self, value: object) -> Any:
        """Return the migrations in the format that `register_deployment` expects."""
        return [self._parse_migration(line.split()) for line in super().to_python(value)]

    def _parse_migration(self, tokens: list[str]) -> dict[str, str | bool]:
        if len(tokens) == 3:
            migration_id, kind, reversibility = tokens
            if reversibility in ("reversible", "irreversible"):
                return {"id": migration_id, "kind": kind, "reversible": reversibility == "reversible"}
        raise forms.ValidationError(
            "Each line must contain an ID, “additive” or “destructive”, and “reversible” or “irreversible”."
        )


class DeploymentForm(forms.Form):
    """Registers a release and what it changed."""

    version = forms.CharField(max_length=100)
    reference = forms.CharField(
        required=False,
        max_length=200,
        help_text="Deployment ID at the hosting provider, such as dpl_…. Leave empty to match by version or commit.",
    )
    commit = forms.CharField(required=False, max_length=64)
    deployed_at = LocalDateTimeField(
        label="Deployment time", required=False, help_text="Leave empty to use the current time."
    )
    author = forms.CharField(label="Author", required=False, max_length=200)
    summary = forms.CharField(required=False, max_length=300)
    good = forms.ChoiceField(label="Known good", choices=TRISTATE_CHOICES, required=False)
    preview_reviewed = forms.ChoiceField(label="Preview reviewed", choices=TRISTATE_CHOICES, required=False)
    flags = TokensField(required=False, help_text="Feature flags shipped with this release, one per line.")
    migrations = MigrationsField(
        required=False, help_text="One per line. For example: 0042_drop_tokens destructive irreversible"
    )
    has_no_migrations = forms.BooleanField(
        label="This release has no migrations",
        required=False,
        help_text="If you neither select this nor list migrations, rollback plans show “Migrations unknown”.",
    )
    env_changes = TokensField(
        label="Changed environment variables", required=False, help_text="One name per line. Do not include values."
    )
    losses = LinesField(
        label="Data loss on rollback",
        required=False,
        help_text="One per line. Approvers must accept each item.",
    )
    playbook = forms.CharField(
        required=False, max_length=100, help_text="Slug of the playbook for rolling back this deployment."
    )

    def clean_has_no_migrations(self) -> bool:
        """Reject the checkbox together with a list of migrations."""
        has_no_migrations = bool(self.cleaned_data["has_no_migrations"])
        if has_no_migrations and self.cleaned_data.get("migrations"):
            raise forms.ValidationError("Clear this checkbox, or remove the migrations listed above.")
        return has_no_migrations

    def register(self, environment: Environment, by: Person) -> Deployment | None:
        """Register the deployment, or add the errors to the form and return None."""
        values = dict(self.cleaned_data)
        for name in ("good", "preview_reviewed"):
            values[name] = {"yes": True, "no": False}.get(values[name])  # None if the user chose "Unknown"
        has_no_migrations = values.pop("has_no_migrations")
        if not has_no_migrations and not values["migrations"]:
            values["migrations"] = None  # unknown, whereas an empty list means that there are none
        return call_with_form_errors(self, lambda: poll_and_register(environment, by=by, **values))


class VerdictForm(forms.Form):
    """Marks a deployment as good or as unfit for rollback, with a reason."""

    reason = forms.CharField(max_length=500)
    good = forms.ChoiceField(choices=[("yes", "Known good"), ("no", "Known bad")])
