"""The form field that selects the playbook for a proposal."""

from __future__ import annotations

from uuid import UUID

from django import forms

from apps.accounts.models import Person
from apps.accounts.pickers.registry import with_search_url
from apps.core.exceptions import NotFoundError
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.core.pickers.picker import Choice, StaticPicker
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.incidents.scope import focus_on
from apps.rollbacks.planning.available_playbooks import PlaybookOption, PlaybookOptions, find_option, list_available


class PlaybookForm(forms.Form):
    """Selects the playbook for a proposal."""

    playbook = PickerField(label="Playbook", by_value=True)

    def __init__(self, incident: Incident, kind: str, playbooks: PlaybookOptions, requested_slug: str) -> None:
        default_slug = playbooks[0].playbook.slug if playbooks else ""
        super().__init__({"playbook": requested_slug or default_slug}, auto_id="choose_%s")
        picker_key = f"{incident.pk}/{kind}/{incident.environment_id}"
        picker = with_search_url("fitting-playbooks", picker_key, _build_choices(playbooks))
        bind_pickers(self, playbook=picker)

    def get_selected(self, playbooks: PlaybookOptions) -> PlaybookOption | None:
        """Return the selected playbook. If the selection is invalid, return the default; the field shows the error."""
        slug = self.cleaned_data["playbook"] if self.is_valid() else ""
        return find_option(playbooks, slug)


def get_picker_choices(person: Person, picker_key: str) -> StaticPicker:
    """Return the search picker's choices. `picker_key` is "<incident ID>/<kind>", optionally with "/<environment ID>".

    Raises `NotFoundError`.
    """
    incident_id, _, remainder = picker_key.partition("/")
    kind, _, environment_id = remainder.partition("/")
    try:
        incidents = Incident.objects.visible_to(person).filter(pk=UUID(incident_id))
        environment_ids = [UUID(environment_id)] if environment_id else []
    except ValueError:
        raise NotFoundError("Not found.") from None
    incident = incidents.select_related("environment").first()
    if incident is None:
        raise NotFoundError("Not found.")
    environments = Environment.objects.visible_to(person).filter(pk__in=environment_ids)
    environment = environments.select_related("service").first() or incident.environment
    return _build_choices(list_available(focus_on(incident, environment), kind))


def _build_choices(playbooks: PlaybookOptions) -> StaticPicker:
    choices = []
    for playbook, definition in playbooks:
        step_count = len(definition.steps)
        label = f"{playbook.name} ({step_count} {'step' if step_count == 1 else 'steps'})"
        choices.append(Choice(playbook.slug, label, instance=playbook, aliases=(playbook.name,)))
    return StaticPicker("playbook", choices)
