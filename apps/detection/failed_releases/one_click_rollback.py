"""Turns a failed verification into an incident and a rollback proposal, which then needs the normal approval."""

from __future__ import annotations

from dataclasses import dataclass

from django.db import transaction

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import require_active
from apps.detection.alarms.correlation import Signal
from apps.detection.alarms.detections import lock_environment, match_incident
from apps.detection.failed_releases.failed_verifications import VerificationFailure, find_failure
from apps.health.onset import find_failure_start
from apps.incidents import lifecycle
from apps.incidents.causes import get_causes, get_present_failure
from apps.incidents.impact import focus_on_environment, mark_affected_again
from apps.incidents.models import Incident, IncidentQuerySet
from apps.incidents.permissions import may_declare, may_lead
from apps.playbooks.library import get_definition
from apps.releases.tracking import poll_host_now
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning import TargetPolicy, choose_target, needs_target, select_playbook_for_release
from apps.rollbacks.proposals import get_default_severity


@dataclass(frozen=True)
class ProposalResult:
    """The incident, with either its rollback or the reason why none could be proposed."""

    incident: Incident
    rollback: Rollback | None = None
    problem: str = ""


def may_roll_back(person: Person, environment: Environment) -> PermissionResult:
    """Require permission to propose and, unless the user can see an open incident, to declare one."""
    permission = may_propose(person, environment)
    if not permission:
        return permission
    if _filter_open_incidents(person, environment).exists():
        return ALLOWED
    return may_declare(person, environment)


def _filter_open_incidents(person: Person, environment: Environment) -> IncidentQuerySet:
    """An incident that affects the environment is hidden from users without access to its primary environment."""
    return Incident.objects.visible_to(person).active().affecting(environment).order_by("-declared_at")


def find_pending_rollback(deployment: Deployment) -> Rollback | None:
    """Return this deployment's open rollback, ignoring one that has made its changes and is only monitoring."""
    # A run's `previous` is the release that it replaces.
    runs = Rollback.objects.backward().filter(environment=deployment.environment_id, previous=deployment)
    # An AI assistant's proposal that no user has approved must not block a user's own.
    open_runs = runs.exclude_undecided_assistant_proposals().order_by("-proposed_at").list_open()
    return next((run for run in open_runs if not run.is_only_monitoring()), None)


def propose_rollback(deployment: Deployment, *, by: Person) -> ProposalResult:
    """Declare or reuse the incident and propose a rollback to the default target. A repeat returns the same rollback.

    Calls providers, so it must run outside a transaction. Raises `ForbiddenError`, or `ApplicationError` if the
    deployment has not failed or is no longer live; nothing is changed then.
    """
    may_roll_back(by, deployment.environment).raise_if_denied()
    require_active(deployment.environment)
    failure = find_failure(deployment)
    if failure is None:
        raise ApplicationError(
            f"{deployment.version} has not failed verification. To roll it back, declare an incident.",
            code="verification_not_failed",
        )
    if rollback := find_pending_rollback(deployment):
        return ProposalResult(rollback.incident, rollback)
    environment = poll_host_now(deployment.environment)
    if environment.live_id != deployment.pk:
        raise ApplicationError(f"{deployment.version} is no longer live. Nothing was changed.", code="not_live")

    incident = _open_incident(failure, environment, by)
    try:
        rollback = _propose(incident, deployment, environment, by)
    except ApplicationError as error:
        return ProposalResult(incident, problem=error.message)
    return ProposalResult(incident, rollback)


@transaction.atomic
def _open_incident(failure: VerificationFailure, environment: Environment, by: Person) -> Incident:
    """Return an open incident for the failure, declaring one if needed, and blame the deployment where possible."""
    lock_environment(environment)
    severity = get_default_severity(environment)
    signal = Signal(severity, started_at=environment.live_since, release_id=failure.deployment.pk)
    open_incidents = _filter_open_incidents(by, environment)
    incident = match_incident(open_incidents, environment, signal)
    if incident is None and not may_declare(by, environment):
        incident = open_incidents.first()  # the user cannot declare one, so use the latest rather than block them
    if incident is None:
        incident = lifecycle.declare(
            environment.organisation,
            by=by,
            title=failure.title,
            severity=severity,
            service=environment.service,
            environment=environment,
            summary=failure.summary,
            started_at=find_failure_start(environment, database_now()),
            has_generated_title=True,
        )
    if not may_lead(by, incident):  # the changes below require permission to lead the incident
        return incident

    mark_affected_again(incident, environment, by=by)  # in case the environment was marked as recovered
    incident.refresh_from_db()  # this may be a new failure
    if incident.environment_id == environment.pk:
        incident = lifecycle.retitle(incident, title=failure.title, summary=failure.summary, names_release=True)
    # Keep a release that is already blamed, on this incident or on a duplicate that was merged into it.
    duplicates = get_causes().filter(merged_into=incident)
    if incident.suspect_id or duplicates.filter(suspect__isnull=False).exists():
        return incident
    return lifecycle.identify(incident, by=by, suspect=failure.deployment, reason="It failed verification.")


def _propose(incident: Incident, deployment: Deployment, environment: Environment, by: Person) -> Rollback:
    """Plan and propose a rollback of the deployment, or return the one that a concurrent request has proposed."""
    if stuck_release := environment.stuck_upgrade:  # the rollout of a newer release has stalled
        raise ApplicationError(f"The rollout of {stuck_release.version} is stuck. Select the release to restore.")
    incident_in_environment = focus_on_environment(incident, environment)  # an incident can affect several environments
    playbook_revision = select_playbook_for_release(incident_in_environment, deployment)
    definition = get_definition(playbook_revision)
    if not needs_target(definition, environment):
        target = deployment
    else:
        # An unverified target is acceptable, because the user reviews the plan before it starts (`review_first`).
        choice = choose_target(
            environment, get_present_failure(incident, environment.pk), TargetPolicy.REVIEWED, query_host=True
        )
        target = choice.require_fitting_deployment(definition)
    proposal_input, plan_draft = proposals.prepare(
        incident, by=by, revision=playbook_revision, target=target, inputs={}, environment=environment
    )

    with transaction.atomic():
        lock_environment(environment)  # a concurrent click may have finished planning first
        if pending_rollback := find_pending_rollback(deployment):
            return pending_rollback
        return proposals.propose(proposal_input, plan_draft, review_first=True)
