"""Views for the environments that an incident affects: add and remove them, set their impact, move the incident."""

from __future__ import annotations

from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE
from apps.core.editing.edit_form import EditForm
from apps.core.exceptions import ApplicationError
from apps.core.forms import capture_form_errors, clean_or_raise
from apps.core.pickers.form_fields import MultiplePickerField, PickerField, bind_pickers
from apps.core.pickers.picker import QuerySetPicker
from apps.deployments.models import Environment
from apps.incidents.impact import scope, scope_changes
from apps.incidents.impact.environment_status import list_statuses
from apps.incidents.impact.scope_changes import ImpactChange
from apps.incidents.models import IMPACT_BY_SEVERITY, AffectedEnvironment, ImpactLevel, Incident
from apps.incidents.permissions import may_declare, may_lead
from apps.incidents.views.corrections import render_action_form
from apps.incidents.views.forms import ImpactForm
from apps.incidents.views.lookup import get_internal_incident, render_incident_page
from apps.people.sign_in import get_next_url
from apps.web.edits import render_conflict, with_edit_lock
from apps.web.pickers import get_picker
from apps.web.requests import Request
from apps.web.rest_api import get_or_404

RECOVERED = "recovered"


def _list_impact_choices(incident: Incident) -> list[tuple[str, str]]:
    default_label = ImpactLevel(IMPACT_BY_SEVERITY[incident.severity]).label
    return [("", f"{default_label} (from severity)"), *ImpactLevel.choices]


class AddEnvironmentsForm(forms.Form):
    environments = MultiplePickerField(label="Environments")
    impact = forms.ChoiceField(label="Impact", required=False)

    def __init__(self, data: QueryDict | None = None, *, incident: Incident, person: Person) -> None:
        super().__init__(data, auto_id="add_%s")
        picker = get_picker("environments", person, DECLARE)
        assert isinstance(picker, QuerySetPicker)
        # Offer only unaffected environments, but accept a submitted one that someone else has just added.
        if not self.is_bound:
            picker.rows = picker.rows.exclude(pk__in=scope.get_environment_ids(incident))
        bind_pickers(self, environments=picker)
        if picker.is_empty:
            self.fields["environments"].help_text = "Every environment that you can add is already affected."
        self.fields["impact"].choices = _list_impact_choices(incident)  # type: ignore[attr-defined]


class MoveForm(EditForm):
    """Selects the new primary environment."""

    environment = PickerField(
        label="Primary environment",
        help_text="It decides who can see and lead the incident. The current one stays affected only if it has an "
        "unfinished rollback, or if the new one is already affected. Existing rollbacks do not change.",
    )

    def __init__(self, data: QueryDict | None = None, *, incident: Incident, person: Person) -> None:
        super().__init__(data, initial={"environment": incident.environment_id}, auto_id="move_%s")
        bind_pickers(self, environment=get_picker("environments", person, DECLARE))


@require_GET
def environment_list(request: Request, pk: UUID) -> HttpResponse:
    """Show the affected environments, with the forms that change them."""
    return _render_page(request, get_internal_incident(request, pk))


@require_http_methods(["GET", "POST"])
def add_environments(request: Request, pk: UUID) -> HttpResponse:
    incident = get_internal_incident(request, pk)
    if request.method == "GET":
        return render_action_form(
            request, incident, AddEnvironmentsForm(incident=incident, person=request.person), "Add environments"
        )
    may_lead(request.person, incident).raise_if_denied()
    form = AddEnvironmentsForm(request.POST, incident=incident, person=request.person)
    if form.is_valid():
        environments = form.cleaned_data["environments"]
        impacts = {environment.pk: form.cleaned_data["impact"] for environment in environments}
        with capture_form_errors(form):
            added = scope.add_environments(incident, environments, by=request.person, impacts=impacts)
            names = ", ".join(str(environment) for environment in added)
            message = f"Added {names}." if added else "Already affected. Nothing was changed."
            return _redirect_to_list(request, pk, message)
    return render_action_form(request, incident, form, "Add environments")


@require_POST
@with_edit_lock
def update_impact(request: Request, pk: UUID, environment_id: UUID) -> HttpResponse:
    """Set an environment's impact, or mark it as recovered."""
    incident = get_internal_incident(request, pk)
    environment = _get_environment(request, environment_id)
    may_lead(request.person, incident).raise_if_denied()
    may_declare(request.person, environment).raise_if_denied()
    rows = {row.environment_id: row for row in scope.list_affected_environments(incident)}
    if environment.pk not in rows:
        raise ApplicationError(
            f"This incident no longer affects {environment}. Nothing was changed. To set an impact, add it again."
        )
    form = _build_impact_form(incident, rows[environment.pk], request.POST)
    if form.conflicts:
        cancel_url = reverse("incidents:environments", args=[pk])
        return render_conflict(request, form, title=f"Impact on {environment}", cancel_url=cancel_url)
    impact = clean_or_raise(form)["impact"]
    if impact == RECOVERED:
        change = ImpactChange(environment, recovered=True)
    elif incident.resolved_at:  # recovery cannot change after the incident is resolved
        change = ImpactChange(environment, impact)
    else:
        change = ImpactChange(environment, impact, recovered=False)
    scope_changes.set_impacts(incident, [change], by=request.person)
    message = f"{environment} marked as recovered." if impact == RECOVERED else f"Impact on {environment} saved."
    return _redirect_to_list(request, pk, message)


@require_POST
def remove_environment(request: Request, pk: UUID, environment_id: UUID) -> HttpResponse:
    incident = get_internal_incident(request, pk)
    environment = _get_environment(request, environment_id)
    may_lead(request.person, incident).raise_if_denied()
    may_declare(request.person, environment).raise_if_denied()
    try:
        scope_changes.remove_environment(incident, environment, by=request.person)
    except ApplicationError as error:
        messages.error(request, error.message)
        return _render_page(request, incident, status=error.status)
    return _redirect_to_list(request, pk, f"Removed {environment}.")


@require_http_methods(["GET", "POST"])
@with_edit_lock
def move_incident(request: Request, pk: UUID) -> HttpResponse:
    """Change the incident's primary environment."""
    incident = get_internal_incident(request, pk)
    if request.method == "GET":
        return render_action_form(
            request, incident, MoveForm(incident=incident, person=request.person), "Move incident"
        )
    may_lead(request.person, incident).raise_if_denied()
    form = MoveForm(request.POST, incident=incident, person=request.person)
    if form.is_valid():
        with capture_form_errors(form):
            moved = scope_changes.move(incident, form.cleaned_data["environment"], by=request.person)
            return _redirect_to_list(request, pk, f"{moved.environment} is now the primary environment.")
    return render_action_form(request, incident, form, "Move incident")


def _get_environment(request: Request, environment_id: UUID) -> Environment:
    return get_or_404(Environment.objects.select_related("service"), request, pk=environment_id)


def _build_impact_form(incident: Incident, affected: AffectedEnvironment, data: QueryDict | None = None) -> ImpactForm:
    choices = _list_impact_choices(incident)
    impact = affected.impact
    if not incident.resolved_at:
        choices.append((RECOVERED, "Recovered"))
        if affected.recovered_at:
            impact = RECOVERED
    form = ImpactForm(data, initial={"impact": impact})
    form.fields["impact"].widget.choices = choices
    return form


def _redirect_to_list(request: Request, pk: UUID, message: str) -> HttpResponse:
    messages.success(request, message)
    return redirect(get_next_url(request, default=reverse("incidents:environments", args=[pk])))


def _render_page(request: Request, incident: Incident, status: int = 200) -> HttpResponse:
    context = {
        "may_lead": may_lead(request.person, incident),
        "rows": [
            (row, may_declare(request.person, row.environment), _build_impact_form(incident, row.affected))
            for row in list_statuses(incident)
        ],
    }
    return render_incident_page(request, "incidents/environments.html", incident, context, status=status)
