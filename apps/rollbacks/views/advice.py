"""What should we do? A few questions, the ways out in their order, and the choice with its reason."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.requests import Request
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.incidents.page.situation import strip
from apps.incidents.permissions import may_declare, may_lead
from apps.incidents.views.lookup import inside_incident
from apps.playbooks.library import matrix_of
from apps.rollbacks.advice import decision_record
from apps.rollbacks.advice.advisor import Advised, advise, known_answers
from apps.rollbacks.advice.questions import QuestionsForm, judged_while_declared
from apps.rollbacks.advice.ranking import WayOut
from apps.rollbacks.permissions import may_propose


@require_GET
def advice(request: Request, incident: UUID) -> HttpResponse:
    """The questions and what follows from them, on a page of their own."""
    found = inside_incident(request, incident)
    return render(request, "rollbacks/advice.html", {**_context(request, found), "strip": strip(found), "own": True})


@require_GET
def weighed(request: Request, incident: UUID) -> HttpResponse:
    """The same as a part of the incident's page, and again after each answer."""
    return render(request, "rollbacks/_advice.html", _context(request, inside_incident(request, incident)))


@require_GET
def judged(request: Request) -> HttpResponse:
    """How bad the matrix calls a trouble that is only being declared: a proposal beside the field."""
    may_declare(request.person).or_refuse()
    return render(request, "rollbacks/_judged.html", judged_while_declared(request.organisation.pk, request.GET))


@require_POST
def create_choice(request: Request, incident: UUID) -> HttpResponse:
    """Record what is decided, and open its proposal."""
    found = inside_incident(request, incident)
    given = request.POST
    advised = advise(found, _form(found, given).answers)
    way, playbook = given.get("way", ""), given.get("playbook", "")
    decision_record.choose(advised, by=request.person, way=way, playbook=playbook, reason=given.get("reason", ""))
    messages.success(request, "What you decided is in the incident's timeline, with its reason.")
    return redirect(_onward(advised, way, playbook))


def _form(incident: Incident, given: QueryDict) -> QuestionsForm:
    return QuestionsForm(given, matrix=matrix_of(incident.organisation_id), known=known_answers(incident))


def _context(request: Request, incident: Incident) -> dict[str, Any]:
    form = _form(incident, request.GET)
    return {
        "incident": incident,
        "form": form,
        "advised": advise(incident, form.answers),
        "may_propose": may_propose(request.person, incident.environment),
        "may_lead": may_lead(request.person, incident),
        "own": request.GET.get("own") == "1",
    }


def _onward(advised: Advised, way: str, playbook: str) -> str:
    """Return where the choice is carried out. A fix is proposed once its release is known; until then it is built."""
    if way == WayOut.ROLLBACK:
        kind = "rollback"
    elif way == WayOut.HOTFIX and _has_newer(advised.incident.environment):
        kind = "forward"
    else:
        return advised.incident.get_absolute_url()
    asked = {"incident": advised.incident.pk, "kind": kind, "playbook": playbook}
    return f"{reverse('rollbacks:new')}?{urlencode(asked)}"


def _has_newer(environment: Environment) -> bool:
    live = environment.rollback_source()
    return live is not None and environment.deployments.filter(deployed_at__gt=live.deployed_at).exists()
