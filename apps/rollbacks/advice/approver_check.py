"""Answers Check approvers by predicting a run for an incident that starts now. Calls no provider."""

from __future__ import annotations

from dataclasses import replace

from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.approver_preview import PredictedRun, PreviewQuery
from apps.approvals.rules import (
    EXTERNALLY_VISIBLE,
    INCIDENT_IMPACTS,
    MANY_USERS,
    PRIVACY,
    evaluate_automatic_action,
    evaluate_situation,
)
from apps.deployments.models import ROLES, Environment
from apps.incidents.models import Incident
from apps.playbooks.definition import Definition, PlaybookKind, can_run_in
from apps.playbooks.library import get_available, get_definition
from apps.playbooks.models import Revision
from apps.rollbacks import emergency
from apps.rollbacks.advice.dry_run import build_unsaved_incident
from apps.rollbacks.advice.plan_preview import build_anonymous_requester
from apps.rollbacks.planning.available_playbooks import list_available
from apps.rollbacks.planning.prediction import build_prediction_input, predict_run
from apps.rollbacks.planning.target_choice import choose_target
from rollback_portal.text import join_names


def check_approvers(query: PreviewQuery) -> PredictedRun | None:
    """Predict the run with the default target and inputs. Return None if there is no playbook."""
    environment = query.environment
    assert isinstance(environment, Environment)
    requester = (
        query.viewer if isinstance(query.viewer, Person) else build_anonymous_requester(environment.organisation)
    )
    incident = build_unsaved_incident(environment, by=requester, now=timezone.now(), severity=query.severity)
    incident.externally_visible = EXTERNALLY_VISIBLE in query.impacts
    incident.affected_users_percent = 100 if MANY_USERS in query.impacts else None
    incident.privacy_at_risk = PRIVACY in query.impacts
    revision = _find_revision(query, incident)
    if revision is None:
        return None

    definition = get_definition(revision)
    target = choose_target(environment).deployment if definition.kind == PlaybookKind.ROLLBACK else None
    run = predict_run(
        build_prediction_input(incident, environment, revision, definition, requester=requester, target=target)
    )
    policy, action = run.start_policy, emergency.describe_assessment(run)
    if query.impacts - INCIDENT_IMPACTS:  # the reader asks about a loss or a restore that the steps may not have
        situation = replace(policy.situation, impacts=policy.situation.impacts | query.impacts)
        if policy.is_waivable or policy.subject_policy is None:
            policy = evaluate_situation(environment.organisation_id, situation, policy.subject_policy)
        else:
            policy = evaluate_automatic_action(environment, situation, policy.subject_policy, policy.name)
        action = replace(action, loses_data=True)
    return PredictedRun(
        playbook_name=definition.name,
        target_version=target.version if target and target == run.outline.effective_target else "",
        start_policy=policy,
        step_policies=run.named_step_policies,
        action=action,
        changes_production=run.changes_production,
        obstacle=_describe_obstacle(definition, environment),
    )


def _find_revision(query: PreviewQuery, incident: Incident) -> Revision | None:
    if query.procedure:
        playbook = get_available(incident.organisation_id).filter(slug=query.procedure.slug).first()
        return playbook.published if playbook else None
    options = list_available(incident.environment, PlaybookKind.ROLLBACK) if query.uses_default_playbook else []
    return options[0].playbook.published if options else None


def _describe_obstacle(definition: Definition, environment: Environment) -> str:
    if not can_run_in(definition, environment.kind):
        return "This playbook is for drills only, so it cannot run in production."
    if missing_roles := sorted(definition.required_roles - environment.connected_roles):
        labels = join_names([ROLES[role] for role in missing_roles], "and")
        return f"This playbook cannot run until {environment} has a connection for {labels}."
    return ""
