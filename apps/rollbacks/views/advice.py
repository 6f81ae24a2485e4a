"""Views for recovery advice: the triage questions, the ranked options, and recording the choice."""

from __future__ import annotations

from urllib.parse import urlencode
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.core.forms import clean_or_raise
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.incidents.permissions import may_declare, may_lead
from apps.incidents.views import get_internal_incident
from apps.playbooks.library import get_decision_matrix
from apps.playbooks.matrix import filter_by_service
from apps.rollbacks.advice import decision_record
from apps.rollbacks.advice.advisor import IncidentAdvice, assess_incident, get_default_answers
from apps.rollbacks.advice.ranking import RecoveryStrategy, find_option
from apps.rollbacks.advice.triage_form import TriageForm, get_declaration_context
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.views.environment_selection import EnvironmentSelection, select_environment
from apps.rollbacks.views.forms import StrategyForm
from apps.web.requests import Request


@require_GET
def advice_page(request: Request, incident: UUID) -> HttpResponse:
    visible_incident = get_internal_incident(request, incident)
    context = _build_context(request, visible_incident)
    return render(request, "rollbacks/advice.html", context)


@require_GET
def advice_fragment(request: Request, incident: UUID) -> HttpResponse:
    """The advice as a fragment, reloaded after each answer."""
    return render(request, "rollbacks/_advice.html", _build_context(request, get_internal_incident(request, incident)))


@require_GET
def severity_suggestion(request: Request) -> HttpResponse:
    """The decision matrix's suggested severity for an incident being declared, shown next to the field."""
    may_declare(request.person).raise_if_denied()
    return render(request, "rollbacks/_suggested_severity.html", get_declaration_context(request.person, request.GET))


@require_POST
def create_choice(request: Request, incident: UUID) -> HttpResponse:
    """Record the decision and redirect to its proposal form."""
    visible_incident = get_internal_incident(request, incident)
    # A copy of the incident whose `environment` is the one that the user selected.
    focused_incident = _select_environment(request, visible_incident).focused_incident
    answers = _build_form(focused_incident, request.POST).answers
    assessment = assess_incident(focused_incident, answers, requester=request.person)
    data = clean_or_raise(StrategyForm(request.POST))
    strategy = data["strategy"]
    playbook = data["playbook"]
    decision_record.record_choice(
        assessment, by=request.person, strategy=strategy, playbook=playbook, reason=data["reason"]
    )
    messages.success(request, "Decision added to the incident timeline.")
    return redirect(_get_next_url(assessment, strategy, playbook, visible_incident))


def _build_form(incident: Incident, params: QueryDict) -> TriageForm:
    matrix = filter_by_service(get_decision_matrix(incident.organisation_id), incident.service.known_slugs)
    return TriageForm(params, matrix=matrix, defaults=get_default_answers(incident))


def _select_environment(request: Request, incident: Incident) -> EnvironmentSelection:
    selection = select_environment(request, incident, reverse("rollbacks:advice", args=[incident.pk]))
    may(request.person, SEE_INTERNAL, selection.environment).raise_if_denied()
    return selection


def _build_context(request: Request, incident: Incident) -> dict[str, object]:
    selection = _select_environment(request, incident)
    focused_incident = selection.focused_incident  # a copy whose `environment` is the one that the user selected
    form = _build_form(focused_incident, request.GET)
    return {
        "incident": focused_incident,
        "selection": selection,
        "form": form,
        "incident_advice": assess_incident(focused_incident, form.answers, requester=request.person),
        "may_propose": may_propose(request.person, selection.environment),
        "may_lead": may_lead(request.person, incident),
    }


def _get_next_url(assessment: IncidentAdvice, strategy: str, playbook: str, incident: Incident) -> str:
    """Return the proposal form's URL for the selected recovery strategy, or else the incident's page."""
    if strategy == RecoveryStrategy.ROLLBACK:
        kind = "rollback"
    elif strategy == RecoveryStrategy.HOTFIX and _has_newer_deployment(assessment.incident.environment):
        kind = "forward"  # the hotfix release is registered, so a roll-forward to it can be proposed
    else:
        return assessment.incident.get_absolute_url()
    query_params = {"incident": assessment.incident.pk, "kind": kind, "playbook": playbook}
    option = find_option(assessment.options, strategy, playbook)
    if option and option.offer.rollback:
        query_params = {**option.offer.rollback.form_params, **query_params}
    # `assessment.incident` is a copy of `incident` that has the user's selected environment instead of the primary one.
    selected_environment_id = assessment.incident.environment_id
    if selected_environment_id != incident.environment_id:
        query_params["environment"] = selected_environment_id
    return f"{reverse('rollbacks:new')}?{urlencode(query_params)}"


def _has_newer_deployment(environment: Environment) -> bool:
    """Return True if a deployment is newer than the faulty release, so that it could be the hotfix."""
    live = environment.rollback_source()
    deployments = environment.deployments.exclude(confirmed=False)
    return live is not None and deployments.filter(deployed_at__gt=live.deployed_at).exists()
