"""Lists the playbooks that can be proposed for an incident, and provides the form field to select one."""

from __future__ import annotations

from uuid import UUID

from django import forms

from apps.accounts.models import Person
from apps.accounts.pickers.form_fields import PickerField, bind_pickers
from apps.accounts.pickers.picker import Choice, StaticPicker
from apps.accounts.pickers.registry import with_search_url
from apps.approvals.rules.slots import join_names
from apps.deployments.connection_roles import ROLES
from apps.incidents.models import Incident
from apps.playbooks.definition.drill_dates import can_run_in
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.library import get_available, preference_key, with_definitions
from apps.playbooks.models import Playbook
from apps.timeline.exceptions import NotFoundError

PlaybookOptions = list[tuple[Playbook, Definition]]


class PlaybookForm(forms.Form):
    """Selects the playbook for a proposal."""

    playbook = PickerField(label="Playbook", by_value=True)

    def __init__(self, incident: Incident, kind: str, playbooks: PlaybookOptions, requested_slug: str) -> None:
        default_slug = playbooks[0][0].slug if playbooks else ""
        super().__init__({"playbook": requested_slug or default_slug}, auto_id="choose_%s")
        bind_pickers(
            self, playbook=with_search_url("fitting-playbooks", f"{incident.pk}/{kind}", _build_choices(playbooks))
        )

    def get_selected(self, playbooks: PlaybookOptions) -> tuple[Playbook, Definition] | None:
        """Return the selected playbook. If the selection is invalid, return the default; the field shows the error."""
        slug = self.cleaned_data["playbook"] if self.is_valid() else ""
        return next((pair for pair in playbooks if pair[0].slug == slug), playbooks[0] if playbooks else None)


def list_available(incident: Incident, kind: str) -> PlaybookOptions:
    """Return the published playbooks of this kind that the environment has all connections for, default first.

    Playbooks written for other services come last.
    """
    available = [
        (playbook, definition)
        for playbook, definition, missing_roles in _list_published(incident, kind)
        if not missing_roles
    ]
    if kind == "forward":  # simplest first; a hotfix is a deliberate choice
        available.sort(key=lambda pair: len(pair[1].steps))
    else:
        available.sort(key=lambda pair: preference_key(pair[1]))
    return sorted(available, key=lambda pair: not pair[1].fits.includes_service(incident.service.slug))


def list_unavailable(incident: Incident, kind: str) -> list[tuple[str, str]]:
    """Return (playbook, roles) for each playbook that is unavailable because those roles are not connected."""
    playbooks = _list_published(incident, kind)
    return [
        (playbook.name, join_names([ROLES[role] for role in missing_roles], "and"))
        for playbook, _, missing_roles in playbooks
        if missing_roles
    ]


def get_picker_choices(person: Person, picker_key: str) -> StaticPicker:
    """Return the search picker's choices. `picker_key` is "<incident ID>/<kind>". Raises `NotFoundError`."""
    incident_id, _, kind = picker_key.partition("/")
    try:
        incidents = Incident.objects.visible_to(person).filter(pk=UUID(incident_id))
    except ValueError:
        raise NotFoundError("Not found.") from None
    if (incident := incidents.select_related("environment").first()) is None:
        raise NotFoundError("Not found.")
    return _build_choices(list_available(incident, kind))


def _build_choices(playbooks: PlaybookOptions) -> StaticPicker:
    choices = []
    for playbook, definition in playbooks:
        step_count = len(definition.steps)
        label = f"{playbook.name} ({step_count} {'step' if step_count == 1 else 'steps'})"
        choices.append(Choice(playbook.slug, label, instance=playbook, aliases=(playbook.name,)))
    return StaticPicker("playbook", choices)


def _list_published(incident: Incident, kind: str) -> list[tuple[Playbook, Definition, list[str]]]:
    """Return the published playbooks of this kind, each with the connection roles that the environment lacks."""
    environment = incident.environment
    playbooks = with_definitions(get_available(incident.organisation_id).filter(kind=kind))
    return [
        (playbook, definition, sorted(definition.required_roles - environment.connected_roles))
        for playbook, definition in playbooks
        if can_run_in(definition, environment.kind)
    ]
