"""The service page's state panel. It is about one environment, so its cost does not grow with their number."""

from __future__ import annotations

from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.deployments.models import Environment, Service
from apps.deployments.permissions import get_release_visibility
from apps.detection.failed_releases.rollback_offers import may_roll_back
from apps.rollbacks.advice import StatePanel, build_state_panel, get_urgency, list_remedies
from apps.rollbacks.diagnosis import Diagnosis, Rule, StateReport, build_reports, load_states
from apps.rollbacks.proposals import get_proposal_url
from apps.web.decision_panel import Action


def build_service_panel(service: Service, person: Person, environment_name: str) -> StatePanel | None:
    """Return the panel of the named environment or else the most urgent one, or None if nothing is wrong."""
    visible = filter_by_visibility(service.environments.active(), get_internal_visibility(person))
    visible = filter_by_visibility(visible, get_release_visibility(person))
    environments = list(visible.select_related("service", "live", "desired", "response").order_by("created_at"))
    states = load_states(environments)
    reports = build_reports(states.values())
    candidates = [row for row in environments if get_urgency(reports[row.pk])]
    if not candidates:
        return None
    environment = max(
        candidates, key=lambda row: (row.name == environment_name, get_urgency(reports[row.pk]), row.is_production)
    )
    permission = may_roll_back(person, environment)
    panel = build_state_panel(
        Diagnosis(environment, None, states[environment.pk]),
        person,
        proposal_url=get_proposal_url(environment.pk, environment.live),
        remedies=list_remedies(environment, person),
        permission=permission,
    )
    release_ids = [_find_faulty_release_id(row, reports[row.pk]) for row in candidates]
    release_id = _find_faulty_release_id(environment, panel.report)
    if permission and release_id and release_ids.count(release_id) > 1:
        url = reverse("rollbacks:new", query={"release": release_id})
        return panel.with_secondary(Action("Roll back several environments", url=url))
    return panel


def _find_faulty_release_id(environment: Environment, report: StateReport) -> str:
    is_faulty = report.next_step is not None and report.next_step.rule is Rule.FAULTY_RELEASE
    return str(environment.live.release_id or "") if is_faulty and environment.live else ""
