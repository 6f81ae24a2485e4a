"""The form that proposes a single run."""

from __future__ import annotations

from django import forms
from django.http import QueryDict

from apps.playbooks.definition import Definition, Input
from apps.rollbacks.views.input_fields import format_default, parse_input


class SelectionForm(forms.Form):
    """The incident and environment that a page is about. The query string prefills what was not submitted."""

    incident = forms.CharField(required=False, strip=False)
    environment = forms.CharField(required=False, strip=False)

    def __init__(self, data: QueryDict, query: QueryDict) -> None:
        super().__init__(data.dict(), initial=query.dict())

    def get_selection(self, field_name: str) -> str:
        """Return the submitted value or, if that is empty, the one in the query string."""
        return str(self.data.get(field_name) or self.initial.get(field_name, ""))


class ProposalForm(SelectionForm):
    """The playbook, target, inputs and reason of a proposal.

    Planning validates the values, because which are allowed depends on the playbook and on the providers.
    """

    kind = forms.CharField(required=False, strip=False)
    playbook = forms.CharField(required=False, strip=False)
    rendered_playbook = forms.CharField(required=False, strip=False)  # whose inputs the page showed
    target = forms.CharField(required=False, strip=False)
    reason = forms.CharField(required=False, strip=False)

    @property
    def is_refresh(self) -> bool:
        """Whether the page was submitted only to be rendered again for another selection."""
        return "refresh" in self.data

    @property
    def repair_schema(self) -> bool:
        return self.get_text("repair_schema") == "on"

    @property
    def restore_database(self) -> bool:
        return self.get_text("restore_database") == "on"

    @property
    def skip_hooks(self) -> bool:
        return self.get_text("skip_hooks") == "on"

    def get_text(self, field_name: str, default: str = "") -> str:
        """Return the submitted value, else the one in the query string, else the default."""
        return str(self.data.get(field_name, self.initial.get(field_name, default)))

    def get_input_text(self, input_spec: Input) -> str:
        return self.get_text(_get_field_name(input_spec), format_default(input_spec))

    def read_inputs(self, definition: Definition) -> dict[str, object]:
        """Return the playbook's input values. Lists are comma-separated."""
        return {spec.name: parse_input(spec, self.get_input_text(spec)) for spec in definition.inputs}

    def drop_unedited_inputs(self, definition: Definition) -> None:
        """Drop the inputs that still have this playbook's defaults, so that another playbook's defaults apply."""
        defaults = {_get_field_name(spec): format_default(spec) for spec in definition.inputs}
        self.data = {name: value for name, value in self.data.items() if value != defaults.get(name)}


def _get_field_name(input_spec: Input) -> str:
    return f"input-{input_spec.name}"
