"""The form field that selects the playbook for a proposal."""

from __future__ import annotations

from uuid import UUID

from django import forms

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may_in_any_scope
from apps.core.exceptions import NotFoundError
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.core.pickers.picker import Choice, StaticPicker
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.playbooks.defaults import PlaybookOption, label_options
from apps.rollbacks.planning.available_playbooks import PlaybookOptions, find_option, list_available
from apps.web.pickers import picker_factory, with_search_url


class PlaybookForm(forms.Form):
    playbook = PickerField(label="Playbook", by_value=True)

    def __init__(self, incident: Incident, kind: str, playbooks: PlaybookOptions, requested_slug: str) -> None:
        default_slug = playbooks[0].playbook.slug if playbooks else ""
        super().__init__({"playbook": requested_slug or default_slug}, auto_id="choose_%s")
        picker_key = f"{incident.environment_id}/{kind}"
        picker = with_search_url("fitting-playbooks", picker_key, _build_choices(playbooks))
        bind_pickers(self, playbook=picker)

    def get_selected(self, playbooks: PlaybookOptions) -> PlaybookOption | None:
        """Return the selected playbook. If the selection is invalid, return the default; the field shows the error."""
        slug = self.cleaned_data["playbook"] if self.is_valid() else ""
        return find_option(playbooks, slug)


@picker_factory("fitting-playbooks", permission_check=lambda person: may_in_any_scope(person, PROPOSE))
def get_picker_choices(person: Person, picker_key: str) -> StaticPicker:
    """Return the search picker's choices. `picker_key` is "<environment ID>/<kind>". Raises `NotFoundError`."""
    environment_id, _, kind = picker_key.partition("/")
    try:
        environment = Environment.objects.visible_to(person).select_related("service").get(pk=UUID(environment_id))
    except ValueError, Environment.DoesNotExist:
        raise NotFoundError("Not found.") from None
    return _build_choices(list_available(environment, kind))


def _build_choices(playbooks: PlaybookOptions) -> StaticPicker:
    labels = label_options(playbooks)
    choices = [Choice(playbook.slug, labels[playbook.slug], instance=playbook) for playbook, _ in playbooks]
    return StaticPicker("playbook", choices)
