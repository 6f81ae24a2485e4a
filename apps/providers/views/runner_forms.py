"""The form for a runner, and the field that selects one."""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from django import forms
from django.db.models import Q

from apps.core.editing.edit_form import EditForm
from apps.providers.models import Runner, RunnerState
from rollback_portal.sdk.contract import Provider
from rollback_portal.sdk.runners import JobKind

MAX_LISTED_TARGETS = 10


class RunnerForm(forms.Form):
    """A runner's name and the environments that may use it."""

    name = forms.CharField(max_length=120, help_text="A display name, for example “web-1”.")
    environments = forms.CharField(
        max_length=40_000,
        widget=forms.Textarea({"rows": "3", "autocapitalize": "off", "spellcheck": "false"}),
        help_text="Only these environments can use the runner. Enter one per line: “shop/production” for one "
        "environment, “shop/*” for all of a service, or “production” for that environment of every service.",
    )

    def clean_environments(self) -> list[str]:
        """Split the patterns at commas and whitespace."""
        return str(self.cleaned_data["environments"]).replace(",", " ").split()


class EditRunnerForm(EditForm, RunnerForm):
    """Edits a runner."""


def list_selectable_runners(organisation_id: UUID, current_id: UUID | None = None) -> list[Runner]:
    """Return the organisation's runners that are not revoked, and the current one even if it is."""
    runners = Runner.objects.filter(Q(revoked_at=None) | Q(pk=current_id), organisation_id=organisation_id)
    return list(runners.order_by("name", "pk"))


def build_runner_field(runners: Sequence[Runner], *, required: bool, help_text: str) -> forms.ChoiceField:
    """Return a field that cleans to a runner's ID, or "". If one is required, the only runner is preselected."""
    blank_choice = ("", "Select a runner" if required else "No runner")
    runner_choices = [_build_choice(runner) for runner in runners]
    return forms.ChoiceField(
        label="Runner",
        required=required,
        help_text=help_text,
        choices=[blank_choice, *runner_choices],
        initial=runners[0].pk if required and len(runners) == 1 else None,
        error_messages={
            "required": "Select a runner.",
            "invalid_choice": "This runner is unavailable. Select another runner.",
        },
    )


def describe_runner_use(provider: Provider, runners: Sequence[Runner]) -> str:
    """Return the hint of a connection's runner field, with the targets that the runners report for the provider."""
    if provider.runner_kind == JobKind.HTTP:
        return "Only needed if the portal cannot reach the URL, such as in a private network."
    targets = []
    for runner in runners:
        target_names = runner.inventory.get(provider.runner_kind, {})
        targets += [f"{name} on {runner}" for name in target_names]
    hint = "The agent that runs this connection's jobs on your server."
    if targets:
        listed_targets = ", ".join(targets[:MAX_LISTED_TARGETS])
        hint += f" Reported targets: {listed_targets}."
    return hint


def _build_choice(runner: Runner) -> tuple[str, str]:
    state = runner.state
    label = runner.name if state == RunnerState.ONLINE else f"{runner} ({state.label.lower()})"
    return str(runner.pk), label
