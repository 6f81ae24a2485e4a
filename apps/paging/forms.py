"""The form that pages someone."""

from __future__ import annotations

from django import forms
from django.http import QueryDict

from apps.accounts.models import Person
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.incidents.impact import get_environments
from apps.incidents.models import Incident
from apps.paging.manual_paging import MAX_MESSAGE_LENGTH, NO_ONE_ON_CALL_MESSAGE, route_to_on_call
from apps.paging.pickers import ON_CALL, build_target_picker
from apps.web.pickers import with_search_url


class SendPageForm(forms.Form):
    target = PickerField(label="Recipient", empty="Select a reachable user or role")
    message = forms.CharField(
        label="Message", required=False, max_length=MAX_MESSAGE_LENGTH, widget=forms.Textarea({"rows": 2})
    )

    def __init__(self, data: QueryDict | None, *, incident: Incident, sender: Person) -> None:
        super().__init__(data, auto_id="page_%s")
        picker = build_target_picker(sender, incident.environment)
        bind_pickers(self, target=with_search_url("page-targets", str(incident.environment_id), picker))
        if routing := route_to_on_call(get_environments(incident), sender):
            self.fields["target"].initial = ON_CALL
            self.fields["target"].help_text = f"An on-call page goes to {routing.names}."
        else:
            self.fields["target"].help_text = NO_ONE_ON_CALL_MESSAGE
