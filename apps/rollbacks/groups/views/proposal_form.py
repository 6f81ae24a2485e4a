"""The proposal form of a coordinated rollback: its environments and their order."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import NamedTuple
from uuid import UUID

from django import forms
from django.http import QueryDict

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.core.exceptions import ApplicationError
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.deployments.models import Environment
from apps.incidents.impact import MAX_ENVIRONMENTS
from apps.incidents.models import Incident
from apps.rollbacks.groups.proposals import MAX_MEMBERS, MemberRequest
from apps.rollbacks.groups.views.member_form import MemberForm
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning.available_playbooks import PlaybookOptions, list_available
from apps.web.pickers import get_picker

INVALID_MEMBER_MESSAGE = "Correct the errors below, or leave those environments out."

Rows = dict[UUID, dict[str, str]]  # each listed environment's field values, in display order


@dataclass(frozen=True)
class Preset:
    """A common order. `assign` returns a stage for each of the selected environments."""

    label: str
    assign: Callable[[Sequence[Environment]], list[int]]


class PresetChoice(NamedTuple):
    """A preset as the form offers it. `is_current` means that the selected environments already have its stages."""

    name: str
    label: str
    is_current: bool


def _assign_by_service(environments: Sequence[Environment]) -> list[int]:
    service_ids = list(dict.fromkeys(environment.service_id for environment in environments))
    return [service_ids.index(environment.service_id) + 1 for environment in environments]


def _assign_canary(environments: Sequence[Environment]) -> list[int]:
    """Put the first environment in stage 1, and all others in stage 2."""
    return [1 if index == 0 else 2 for index in range(len(environments))]


PRESETS = {
    "all": Preset("All in parallel", lambda environments: [1] * len(environments)),
    "canary": Preset("One first, then the rest", _assign_canary),
    "services": Preset("One service at a time", _assign_by_service),
    "sequential": Preset("One at a time", lambda environments: list(range(1, len(environments) + 1))),
}


class AddEnvironmentForm(forms.Form):
    """Selects an environment that is not listed yet."""

    add = PickerField(label="Another environment", required=False, empty="Select an environment")

    def __init__(self, person: Person, data: QueryDict | None = None) -> None:
        super().__init__(data)
        bind_pickers(self, add=get_picker("environments", person, PROPOSE))


class EditActionForm(forms.Form):
    """The button that was pressed to change the form instead of submitting it, if any."""

    add = forms.CharField(required=False, strip=False)
    refresh = forms.CharField(required=False, strip=False)
    preset = forms.CharField(required=False, strip=False)
    edit = forms.CharField(required=False, strip=False)  # the environment whose row is expanded


def parse_rows(data: QueryDict) -> Rows:
    """Return the submitted rows. Field names are prefixed with the environment's ID."""
    rows: Rows = {}
    for environment_id in parse_ids(data.getlist("row")):
        prefix = f"{environment_id}-"
        rows[environment_id] = {name.removeprefix(prefix): str(data[name]) for name in data if name.startswith(prefix)}
    return rows


def parse_ids(texts: Sequence[str]) -> list[UUID]:
    """Return the valid IDs, up to as many as an incident can affect."""
    ids = []
    for text in texts[:MAX_ENVIRONMENTS]:
        try:
            ids.append(UUID(text))
        except ValueError:
            continue
    return ids


class GroupProposalForm:
    """A `MemberForm` for each listed environment in which the person may propose a rollback."""

    def __init__(
        self, incident: Incident, person: Person, rows: Rows, *, preset: str = "", is_submitted: bool = False
    ) -> None:
        """Build a subform for each environment in `rows` in which the person may propose a rollback.

        `rows` maps environment IDs to field values. `preset` names a predefined assignment of environments to stages.
        """
        visible = list_visible_environments(person, rows)
        environments = [environment for environment in visible if may_propose(person, environment)]
        self.denied_environments = [environment for environment in visible if environment not in environments]
        self.error = ""
        if preset in PRESETS:
            rows = _apply_preset(PRESETS[preset], environments, rows)

        self._playbooks: dict[object, PlaybookOptions] = {}  # cache for _list_playbooks()
        unfinished_runs = _map_unfinished_runs(environments)
        self.members = [
            MemberForm(
                incident,
                environment,
                self._list_playbooks(environment),
                rows[environment.pk],
                max_stage=max(len(environments), 2),  # one stage per environment; a group has at least two members
                is_submitted=is_submitted,
                unfinished_run=unfinished_runs.get(environment.pk),
            )
            for environment in environments
        ]

        unavailable_ids = rows.keys() - {environment.pk for environment in environments}
        has_unavailable_selection = any(rows[environment_id].get("selected") for environment_id in unavailable_ids)
        if is_submitted and has_unavailable_selection:
            self.error = "A selected environment is no longer available to you and was removed. Check the others."

    @property
    def selected(self) -> list[MemberForm]:
        return [member for member in self.members if member.is_selected]

    @property
    def presets(self) -> list[PresetChoice]:
        """The predefined rollback orders to offer, such as "All in parallel" or "One at a time"."""
        all_environments = [member.environment for member in self.members]
        selected_environments = [member.environment for member in self.selected]
        current_stages = [member.values["stage"] for member in self.selected]

        seen_assignments = []
        choices = []
        for name, preset in PRESETS.items():
            stages_for_all = preset.assign(all_environments)
            if stages_for_all in seen_assignments:  # an earlier preset has the same effect
                continue
            seen_assignments.append(stages_for_all)
            stages_for_selected = [str(stage) for stage in preset.assign(selected_environments)]
            choices.append(PresetChoice(name, preset.label, is_current=stages_for_selected == current_stages))
        return choices

    def is_valid(self) -> bool:
        """Validate the selected environments, and set `error` if the proposal cannot be submitted."""
        if not 2 <= len(self.selected) <= MAX_MEMBERS:
            self.error = self.error or f"Select 2 to {MAX_MEMBERS} environments."
        elif not all(member.is_valid() for member in self.selected):
            self.error = self.error or INVALID_MEMBER_MESSAGE
        return not self.error

    def get_stages(self) -> list[list[MemberRequest]]:
        """Return the selected environments by stage. Unused stage numbers are skipped."""

        def get_stage(member: MemberForm) -> int:
            return int(member.cleaned_data["stage"])

        stages = groupby(sorted(self.selected, key=get_stage), key=get_stage)
        return [[member.to_request() for member in members] for _, members in stages]

    def add_error(self, error: ApplicationError) -> None:
        """Show the error beside the environment that it concerns, or else at the top."""
        self.error = error.message
        for member in self.selected:
            if str(member.environment.pk) == error.extra.get("environment_id"):
                member.add_application_error(error)
                self.error = INVALID_MEMBER_MESSAGE

    def _list_playbooks(self, environment: Environment) -> PlaybookOptions:
        """Return the environment's playbooks, loaded once for environments that are alike."""
        key = (environment.service_id, environment.kind, environment.connected_roles)
        if key not in self._playbooks:
            self._playbooks[key] = list_available(environment, "rollback")
        return self._playbooks[key]


def _apply_preset(preset: Preset, environments: Iterable[Environment], rows: Rows) -> Rows:
    """Return a copy of `rows` in which the selected environments have the preset's stages."""
    selected = [environment for environment in environments if rows[environment.pk].get("selected")]
    updated_rows = dict(rows)
    for environment, stage in zip(selected, preset.assign(selected), strict=True):
        updated_rows[environment.pk] = {**rows[environment.pk], "stage": str(stage)}
    return updated_rows


def list_visible_environments(person: Person, rows: Rows) -> list[Environment]:
    """Return the active environments that the person can see, in the order of `rows` (keyed by environment ID)."""
    queryset = Environment.objects.visible_to(person).active().select_related("service", "live", "desired")
    environments_by_id = queryset.in_bulk(rows)
    return [environments_by_id[environment_id] for environment_id in rows if environment_id in environments_by_id]


def _map_unfinished_runs(environments: Sequence[Environment]) -> Mapping[UUID, Rollback]:
    runs = Rollback.objects.filter(environment__in=environments)
    return {run.environment_id: run for run in runs.select_related("group").order_by("proposed_at").list_open()}
