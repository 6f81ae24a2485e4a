"""Asks for a second user on the incident page, but only if the change can remove an approver."""

from __future__ import annotations

from typing import NamedTuple

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility
from apps.approvals.models import Rule
from apps.approvals.rules import IMPACTS, SEVERITIES, expand_slots
from apps.incidents.impact import filter_confirmable, get_environment_ids
from apps.incidents.models import Incident, RetainedAssessment
from apps.playbooks.models import Playbook
from rollback_portal.text import join_names


class UnconfirmedChange(NamedTuple):
    description: str  # of the earlier assessments
    may_confirm: bool


def find_unconfirmed_change(incident: Incident, person: Person) -> UnconfirmedChange | None:
    retained = filter_by_visibility(incident.retained_assessments.in_force(), incident.viewer_visibility)
    rules = list(Rule.objects.filter(organisation_id=incident.organisation_id, active=True))
    playbooks = Playbook.objects.filter(organisation_id=incident.organisation_id, retired_at=None)
    has_severity_playbook = playbooks.filter(published__content__contains="by_severity").exists()
    assessments = [
        assessment
        for assessment in retained.select_related("environment")
        if _can_add_approvers(assessment, incident, rules, has_severity_playbook)
    ]
    if not assessments:
        return None
    description = join_names(sorted({assessment.severity for assessment in assessments}), "and")
    if impacts := sorted({IMPACTS[impact] for assessment in assessments for impact in assessment.impacts}):
        description += f" when {join_names(impacts, 'and')}"
    return UnconfirmedChange(description, may_confirm=bool(filter_confirmable(assessments, person)))


def _can_add_approvers(
    assessment: RetainedAssessment, incident: Incident, rules: list[Rule], has_severity_playbook: bool
) -> bool:
    """Return whether a rule or playbook tells the earlier assessment from one that a rollback could now have."""
    lower_severities = {severity for severity in SEVERITIES if severity > assessment.severity}
    removed_impacts = set(assessment.impacts)
    if not incident.resolved_at and assessment.environment_id in get_environment_ids(incident):
        lower_severities &= {incident.approval_severity}
        removed_impacts -= incident.impacts
    for rule in rules:
        if assessment.severity in rule.severities:
            can_remove = bool(expand_slots(rule.required_approvers) and lower_severities - set(rule.severities))
        else:  # a rule that matches only now can replace the default approvers
            can_remove = not lower_severities.isdisjoint(rule.severities)
        if can_remove or removed_impacts & set(rule.impacts):
            return True
    return has_severity_playbook and bool(lower_severities)
