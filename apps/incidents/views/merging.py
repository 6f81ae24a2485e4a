"""The page that previews and performs the merge of a duplicate incident."""

from __future__ import annotations

from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.incidents.views.lookup import get_internal_incident, render_incident_page
from apps.web.pickers import get_picker
from apps.web.requests import Request


class MergeForm(forms.Form):
    """Selects the incident that continues."""

    into = PickerField(label="Merge into", help_text="The incident that continues. It keeps its title and commander.")
    reason = forms.CharField(label="Reason", max_length=500, required=False, help_text="Recorded in the timeline.")

    def __init__(self, data: QueryDict | None, *, incident: Incident, person: Person) -> None:
        super().__init__(data)
        bind_pickers(self, into=get_picker("merge-targets", person, incident.number))


@require_http_methods(["GET", "POST"])
def merge_incident(request: Request, pk: UUID) -> HttpResponse:
    """Select the surviving incident and preview the merge with GET, then merge with POST."""
    incident = get_internal_incident(request, pk)
    is_post = request.method == "POST"
    may_lead(request.person, incident).raise_if_denied()
    preview_data = request.GET or None  # without a query string, the form is unbound
    form = MergeForm(request.POST if is_post else preview_data, incident=incident, person=request.person)
    context: dict[str, object] = {"form": form}
    post_status = 422 if form.errors else 200
    if form.is_valid():
        survivor = form.cleaned_data["into"]
        context["survivor"] = survivor
        try:
            if is_post:
                merging.merge(incident, survivor, by=request.person, reason=form.cleaned_data["reason"])
                messages.success(request, f"{incident.reference} was merged into {survivor.reference}.")
                return redirect(survivor)
            context["preview"] = merging.preview_merge(incident, survivor, by=request.person)
        except ApplicationError as error:
            context["error"] = error
            post_status = error.status
    status = post_status if is_post else 200  # a preview that shows an error is still a successful request
    return render_incident_page(request, "incidents/merge.html", incident, context, status=status)
