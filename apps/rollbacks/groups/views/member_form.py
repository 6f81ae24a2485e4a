"""The fields for one environment in the proposal form of a coordinated rollback."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from django import forms

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Environment
from apps.incidents.causes import get_present_failure
from apps.incidents.impact import focus_on_environment
from apps.incidents.models import Incident
from apps.playbooks.definition import Definition, Input
from apps.playbooks.models import Playbook
from apps.releases.targets import Target, list_unstored_releases
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.groups.proposals import MemberRequest
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.available_playbooks import PlaybookOptions, find_option
from apps.rollbacks.planning.effects import selects_target
from apps.rollbacks.planning.target_choice import choose_target, get_candidate_page
from apps.rollbacks.planning.target_risk import TargetRisk, find_worst_risks, format_option
from apps.rollbacks.views.input_fields import build_input_field, format_default, parse_input
from rollback_portal.sdk.capabilities.hosting import HostedDeployment


class MemberForm(forms.Form):
    """One environment's stage, playbook, target and inputs. Fields that are not in `values` take their defaults.

    A page may have dozens of these, so the hosting provider is queried only if the user asks for its releases or has
    selected one. It is validated only if `is_submitted`.
    """

    selected_playbook: Playbook | None
    use_required_attribute = False  # the environment may not be selected

    stage = forms.TypedChoiceField(coerce=int)
    target = forms.ChoiceField(
        error_messages={
            "required": "Select the release to roll back to.",
            "invalid_choice": "This release is no longer listed, or the hosting provider did not respond. Select a "
            "release again.",
        }
    )
    target_page = forms.CharField(required=False, label="Show older releases", widget=forms.Select)
    include_unregistered = forms.BooleanField(required=False, label="Include unregistered releases")
    playbook = forms.ChoiceField(
        error_messages={"required": "No published playbook can run with this environment's connections."}
    )
    reason = forms.CharField(
        required=False,
        max_length=500,
        help_text="Required if the target was rolled back, is known bad or has a missing image. Shown to approvers.",
    )

    def __init__(
        self,
        incident: Incident,
        environment: Environment,
        playbooks: PlaybookOptions,
        values: Mapping[str, str],
        *,
        max_stage: int,
        is_submitted: bool,
        unfinished_run: Rollback | None = None,
    ) -> None:
        """Build one environment's row of the proposal form. `values` are its field values, without the form prefix."""
        self.incident = focus_on_environment(incident, environment)
        self.environment = environment
        self.unfinished_run = unfinished_run
        self.is_selected = bool(values.get("selected"))
        self.page = get_candidate_page(
            self.incident,
            cursor=values.get("target_page", ""),
            selected=values.get("target", ""),
            query_host=False,
        )
        # While another release is rolling out, choosing the live release undoes that rollout.
        is_rolling_out = environment.desired_id not in (None, environment.live_id)
        self.targets = [target for target in self.page.targets if is_rolling_out or not target.is_live]
        self.risks = find_worst_risks(environment, self.targets)

        self.selected_playbook = None
        self.definition: Definition | None = None
        self.input_specs: Sequence[Input] = ()
        self.has_no_target_field = False  # whether the playbook needs no selected target
        playbook_option = find_option(playbooks, values.get("playbook"))
        if playbook_option:
            self.selected_playbook, self.definition = playbook_option
            self.input_specs = self.definition.inputs
            self.has_no_target_field = not selects_target(self.definition, self.environment)

        self.values = {**self._get_defaults(), **values}
        if self.selected_target:  # the submitted value may be an alias, but the field's choices are primary keys
            self.values["target"] = str(self.selected_target.deployment.pk)
        self.unstored_releases = self._list_unstored_releases()  # targets that only the hosting provider knows of

        prefix = str(environment.pk)
        data = {f"{prefix}-{name}": value for name, value in self.values.items()}
        should_validate = is_submitted and self.is_selected
        super().__init__(data if should_validate else None, initial=self.values, prefix=prefix)
        self._populate_choices(playbooks, max_stage)
        self._configure_fields()

    def _populate_choices(self, playbooks: PlaybookOptions, max_stage: int) -> None:
        self._set_choices("stage", [(number, f"Stage {number}") for number in range(1, max_stage + 1)])
        self._set_choices("playbook", [(playbook.slug, playbook.name) for playbook, _ in playbooks])
        self.fields["target_page"].widget.choices = self.page.cursor_choices
        target_choices = [
            (str(target.deployment.pk), format_option(target, self.risks[target.deployment.pk]))
            for target in self.targets
            if target in self.page.listed
        ]
        target_choices += [(release.reference, _format_hosted_release(release)) for release in self.unstored_releases]
        self._set_choices("target", [("", "Select a release"), *target_choices])
        if self.values.get("include_unregistered") and not self.unstored_releases:
            self.fields["include_unregistered"].help_text = "The hosting provider lists no others, or did not respond."

    def _configure_fields(self) -> None:
        """Add the playbook's inputs, and remove the fields that do not apply."""
        self.fields["stage"].widget.attrs["aria-label"] = f"Stage of {self.environment}"
        for spec in self.input_specs:
            self.fields[f"input-{spec.name}"] = build_input_field(spec)
        if self.has_no_target_field:
            del self.fields["target"], self.fields["reason"]
        if self.has_no_target_field or not self.page.cursor_choices:
            del self.fields["target_page"]
        if self.has_no_target_field or "hosting" not in self.environment.connected_roles:
            del self.fields["include_unregistered"]

    @property
    def selected_target(self) -> Target | None:
        return next((target for target in self.targets if _has_identifier(target, self.values["target"])), None)

    @property
    def selected_risk(self) -> TargetRisk | None:
        """The selected target's worst risk. Show only its label, because the viewer may lack internal access."""
        return self.risks[self.selected_target.deployment.pk] if self.selected_target else None

    @property
    def selected_unstored_release(self) -> HostedDeployment | None:
        return next((release for release in self.unstored_releases if release.reference == self.values["target"]), None)

    @property
    def shows_reason(self) -> bool:
        """Whether to show the field for justifying the target release."""
        if self.has_no_target_field:
            return False
        target = self.selected_target
        return target is None or not target.is_eligible or bool(self.values.get("reason")) or "reason" in self.errors

    @property
    def needs_attention(self) -> bool:
        """Whether it has an error, or lacks a value that has no default."""
        missing = any(field.required and not self.values.get(name) for name, field in self.fields.items())
        return bool(self.errors) or (self.is_selected and missing)

    def to_request(self) -> MemberRequest:
        """Return the proposal for this environment. The form must be valid."""
        assert self.selected_playbook is not None
        return MemberRequest(
            self.environment,
            revision=self.selected_playbook.published,
            target=self.cleaned_data.get("target"),
            inputs={spec.name: parse_input(spec, self.cleaned_data[f"input-{spec.name}"]) for spec in self.input_specs},
            reason=self.cleaned_data.get("reason", ""),
        )

    def to_preview(self, incident: Incident, requester: Person) -> ProposalPreview:
        """Return the current selection, which need not be valid. The environment must have a playbook."""
        assert self.selected_playbook is not None
        assert self.selected_playbook.published is not None
        target = self.selected_target.deployment if self.selected_target else None
        return ProposalPreview(
            incident=incident,
            environment=self.environment,
            revision=self.selected_playbook.published,
            target=self.environment.live if self.has_no_target_field else target,
            inputs={spec.name: parse_input(spec, self.values[f"input-{spec.name}"]) for spec in self.input_specs},
            requester=requester,
            reason=self.values.get("reason", ""),
        )

    def add_application_error(self, error: ApplicationError) -> None:
        """Show an error from planning on the field that it names, or else on the environment."""
        field_name = str(error.extra.get("field", "")).replace("inputs.", "input-", 1)
        message = str(error)  # unlike `error.message`, it does not name the environment
        self.add_error(field_name if field_name in self.fields else None, message)

    def _get_defaults(self) -> dict[str, str]:
        default = self._select_default_target()
        input_defaults = {f"input-{spec.name}": format_default(spec) for spec in self.input_specs}
        return {
            "stage": "1",
            "playbook": self.selected_playbook.slug if self.selected_playbook else "",
            "target": str(default.deployment.pk) if default else "",
            **input_defaults,
        }

    def _select_default_target(self) -> Target | None:
        choice = choose_target(
            self.environment, get_present_failure(self.incident, self.environment.pk), candidates=self.targets
        )
        conflict = choice.schema_conflict
        if conflict is None or self.definition is None or not conflict.rules_out(self.definition):
            return choice.target
        # One risk is easily overlooked among many rows, so a person must select the default target.
        return conflict.alternative.target if conflict.alternative else None

    def _list_unstored_releases(self) -> list[HostedDeployment]:
        """Return the releases that only the hosting provider knows of, if the user asked for them or selected one."""
        if self.has_no_target_field:
            return []
        is_target_unknown_to_portal = self.values["target"] and self.selected_target is None
        if self.values.get("include_unregistered") or is_target_unknown_to_portal:
            return list_unstored_releases(self.environment)
        return []

    def _set_choices(self, field_name: str, choices: Sequence[tuple[int | str, str]]) -> None:
        self.fields[field_name].choices = choices  # type: ignore[attr-defined]


def _has_identifier(target: Target, identifier: str) -> bool:
    """Return whether `identifier` is the target's ID, its provider reference, or an ID that it had before a merge."""
    deployment = target.deployment
    return identifier in (str(deployment.pk), deployment.reference, *map(str, deployment.merged_ids))


def _format_hosted_release(release: HostedDeployment) -> str:
    reference = "" if release.version == release.reference else f"{release.reference}; "
    return f"{release.version} ({reference}not registered)"
