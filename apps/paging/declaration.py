"""The option on the declaration form that pages the on-call responder."""

from __future__ import annotations

from dataclasses import dataclass

from django import forms
from django.contrib import messages
from django.http import QueryDict

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.incidents.models import URGENT_SEVERITIES, Incident
from apps.incidents.views import DeclareForm
from apps.paging import manual_paging, recipients, status
from apps.paging.models import PageLevel
from apps.people.on_call import list_on_call
from apps.web.requests import Request

# The checkbox's values. Without JavaScript it stays checked when a lower severity is selected, which must wake no one.
IF_URGENT = "if_urgent"
ALWAYS = "always"


class PagingOptionForm(forms.Form):
    page_on_call = forms.CharField(required=False)
    paging_preselected = forms.BooleanField(required=False)


@dataclass(frozen=True)
class PagingOption:
    """The checkbox. Without `names`, no one can be paged, and `hint` says why."""

    names: str = ""
    hint: str = ""
    value: str = IF_URGENT
    is_preselected: bool = False
    is_checked: bool = False


def build_paging_option(person: Person, form: DeclareForm, data: QueryDict) -> PagingOption:
    """Return the option for the form's current values. It follows the severity unless the user has changed it."""
    if form["resolved_at"].value():
        return PagingOption(hint="The incident has already ended.")
    is_urgent = form["severity"].value() in URGENT_SEVERITIES
    is_preselected = is_urgent
    names, hint = "the on-call responder", ""
    if environments := form.list_selected_environments():
        if not recipients.has_access(person, environments[0]):
            return PagingOption(hint="Paging requires access to the incident's internal details.")
        routing = manual_paging.route_to_on_call(environments, person)
        if routing is None:
            return PagingOption(hint=manual_paging.NO_ONE_ON_CALL_MESSAGE)
        names = routing.names
        if routing.level != PageLevel.ADMINISTRATORS:
            names += f" ({routing.level.label})"
        elif {shift.person for shift in list_on_call(person.organisation_id)} == {person}:
            is_preselected = False
            hint = "You are the only one on call."
        else:
            hint = "No on-call responder is available."

    previous = PagingOptionForm(data)
    was_checked = bool(previous["page_on_call"].value())
    is_checked = is_preselected if was_checked == previous["paging_preselected"].value() else was_checked
    return PagingOption(names, hint, IF_URGENT if is_urgent else ALWAYS, is_preselected, is_checked)


def page_if_selected(request: Request, incident: Incident) -> None:
    """Page for a newly declared incident, and tell the user the result. A refusal leaves the incident declared."""
    selection = PagingOptionForm(request.POST)["page_on_call"].value()
    if not selection or incident.resolved_at:
        return
    if selection != ALWAYS and incident.severity not in URGENT_SEVERITIES:
        messages.info(request, f"No one was paged for this {incident.severity} incident.")
        return
    try:
        page = manual_paging.send_page(incident, by=request.person)
    except ApplicationError as error:
        messages.warning(request, error.message)
    else:
        messages.success(request, status.describe_sending(page))
