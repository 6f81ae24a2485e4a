"""The incident page's state panel, for the environment that most needs attention."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE, PROPOSE
from apps.accounts.permissions import get_scope, get_visibility, may
from apps.core.exceptions import ALLOWED
from apps.deployments.models import Environment
from apps.health.status import get_health
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.rollbacks.advice import STATE_PANEL_ID, Remedy, StatePanel, build_state_panel
from apps.rollbacks.diagnosis import Diagnosis, Rule, StateReport, describe_action
from apps.rollbacks.models import Rollback
from apps.rollbacks.progress import offers_logs
from apps.web.decision_panel import Action, DecisionPanel, Header, Link


def build_open_panel(
    incident: Incident,
    person: Person | None,
    diagnosis: Diagnosis,
    remedies: Sequence[Remedy],
    *,
    advice_query: str,
    shows_step: bool,
) -> StatePanel:
    """`incident` is the viewer's copy, so it has only the environments whose internal details they may see."""
    environment, step = diagnosis.environment, diagnosis.report.next_step
    query = {"incident": str(incident.pk)}
    if environment.pk != incident.environment_id:
        query["environment"] = str(environment.pk)
    panel = build_state_panel(
        diagnosis,
        person,
        proposal_url=reverse("rollbacks:new", query=query),
        remedies=remedies,
        permission=may(person, PROPOSE, environment) if person else ALLOWED,
        shows_step=shows_step,
    )
    link = Link("Compare options", reverse("rollbacks:advice", args=[incident.pk]) + advice_query)
    decision = replace(panel.decision, header=replace(panel.decision.header, link=link))
    is_recovered = step is not None and step.rule is Rule.RECOVERED
    is_monitored = step is None and incident.state == IncidentState.MONITORING
    if (is_recovered or is_monitored) and (person is None or may(person, DECLARE, incident)):
        resolve = Action("Resolve incident", url=reverse("incidents:resolve", args=[incident.pk]), hook="dialog-link")
        secondary = (*decision.secondary, resolve)
        decision = replace(decision, primary=resolve) if is_recovered else replace(decision, secondary=secondary)
    environments = [incident.environment, *(row.environment for row in incident.additional_environments)]
    log_environments = [row for row in environments if person and offers_logs(person, row)]
    return replace(panel, decision=decision, log_environments=log_environments)


def add_group_action(
    panel: StatePanel, incident: Incident, person: Person | None, environments: Sequence[Environment]
) -> StatePanel:
    """Offer one approval for those of the environments that the person may roll back."""
    count = sum(person is None or get_visibility(person, PROPOSE).includes(get_scope(row)) for row in environments)
    if count < 2:
        return panel
    url = reverse("rollbacks:new_group", query={"incident": str(incident.pk)})
    return panel.with_secondary(Action(f"Roll back {count} environments", url=url))


def build_resolved_panel(incident: Incident, diagnosis: Diagnosis, runs: Sequence[Rollback]) -> StatePanel:
    """State what the incident's runs did, and what has outlasted it, because resolving an incident repairs nothing."""
    environment, is_failing = diagnosis.environment, get_health(diagnosis.environment).is_failing
    actions = [describe_action(run) for run in reversed(runs) if run.environment_id == environment.pk]
    closed_at = incident.marked_resolved_at or incident.resolved_at
    observed = [row for row in diagnosis.report.observed if closed_at and row.at <= closed_at]
    report = StateReport(observed=observed, done=[action for action in actions if action])
    header = Header(icon="check", title="Resolved", caption="The incident ended", at=incident.resolved_at)
    postmortem = Action("Open post-mortem", url=reverse("postmortems:postmortem", args=[incident.pk]))
    if not is_failing and not report.observed:
        return StatePanel(
            environment, report, DecisionPanel(id=STATE_PANEL_ID, header=header, primary=postmortem), "resolved"
        )
    header = replace(header, icon="activity", title=f"{environment} is failing now" if is_failing else header.title)
    url = reverse("releases:service", args=[environment.service.slug], query={"environment": environment.name})
    decision = DecisionPanel(id=STATE_PANEL_ID, header=header, secondary=(Action("View service", url=url), postmortem))
    return StatePanel(environment, report, decision, "failing" if is_failing else "neutral")
