"""Pre-approvals: advance approval for exactly one revision to start automatically in one environment.

A pre-approval covers either a watch or a drill schedule. The approvers are those that the rules require for a start in
the environment. It expires, and anyone who may approve, propose or freeze there can end it immediately. Postgres checks
every start against it (`check_pre_approval`).

Whoever chooses what is measured can make a healthy release look broken, at any later time. A watch's pre-approval
therefore applies only to the monitoring settings, and to the connections, that its approvers saw.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple
from uuid import UUID

import psycopg
from django.db import DatabaseError, connection, transaction
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE, FREEZE, PROPOSE
from apps.accounts.permissions import list_roles_with_permission, may
from apps.approvals import requests
from apps.approvals.break_glass.rule import may_reach
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.outdated_requests import lock_rules_shared
from apps.approvals.requests import Fact, grant_from_pre_approval
from apps.approvals.rules import (
    PolicyDecision,
    Situation,
    evaluate_automatic_action,
    explain_self_approval_cooldown,
    get_environment_scopes,
    may_self_approve,
    suggest_self_approval,
)
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, ApplicationError, InvalidInputError, PermissionResult
from apps.deployments.models import Environment
from apps.deployments.production import Reach, list_reached_environments
from apps.deployments.services import describe_monitoring
from apps.detection import conflict_of_interest, events
from apps.detection.models import PreApproval, Proposal, Watch
from apps.detection.trigger import AUTO, get_trigger_key, is_measurable
from apps.health.definition import list_paths
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.playbooks.definition import Definition, build_playbook_rule, get_installed_catalogue, get_playbook_impacts
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.playbooks.views import describe_trigger
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import get_production_roles, predict_targets, uses_unreviewed_names, would_change
from apps.timeline.audit_log import SYSTEM, System, record_event

APPROVAL_KIND = "rollback.standing"
MAX_DAYS = 31
MIN_INTERVAL_MINUTES, MAX_INTERVAL_MINUTES = 10, 7 * 24 * 60
REQUEST_TTL = timedelta(days=1)  # not urgent; no one is paged
NOT_COVERED_SQLSTATE = "RG017"
CONFIGURATION_CHANGED_REASON = (
    "The environment, its monitoring settings or one of its connections changed after the pre-approval was requested."
)
OUT_OF_REACH_REASON = (
    "The plan changes resources shared with a production environment in which the pre-approval's requester may not "
    "propose rollbacks. An administrator can give them that permission."
)
SELF_APPROVAL_ENDED_REASON = (
    "The pre-approval was self-approved, and self-approval has ended because the team changed or break-glass was "
    "disabled."
)


class PreApprovalTerms(NamedTuple):
    days: int
    every_minutes: int


@transaction.atomic
def request_approval(watch: Watch, *, by: Person, days: int, every_minutes: int) -> PreApproval:
    """Request advance approval for the watched playbook's published revision to start automatically for `days` days.

    Runs start on behalf of `by`, at most once per `every_minutes`. Raises `ForbiddenError`, `InvalidInputError`, or
    `ApplicationError` if the playbook is not eligible, a pre-approval already exists or no one could approve it.
    """
    may(by, PROPOSE, watch.environment).raise_if_denied()
    watch = (
        Watch.objects.select_for_update(of=("self",))
        .select_related("environment__service", "playbook__published", "organisation")
        .get(pk=watch.pk)
    )
    lock_rules_shared(watch.organisation_id)  # the approval rules must not change while the request is created

    if not 1 <= days <= MAX_DAYS:
        raise InvalidInputError(f"Duration must be between 1 and {MAX_DAYS} days.", field="days")
    if not MIN_INTERVAL_MINUTES <= every_minutes <= MAX_INTERVAL_MINUTES:
        message = f"Interval must be between {MIN_INTERVAL_MINUTES} and {MAX_INTERVAL_MINUTES} minutes."
        raise InvalidInputError(message, field="every_minutes")
    revision = watch.playbook.published
    if watch.ended_at or watch.playbook.retired_at or revision is None:
        raise ApplicationError("This playbook is no longer monitored. No approval was requested.")
    if reason := get_ineligible_reason(get_definition(revision)):
        raise ApplicationError(f"{reason} No approval was requested.", code="never_by_itself")
    if existing := find_current(watch):
        _close_stale_or_raise(existing, revision)

    policy_decision = evaluate_policy(watch)
    if reason := get_request_blocker(watch, by, policy_decision):
        raise ApplicationError(f"{reason} No approval was requested.", code="nobody_else")
    pre_approval = _create(watch, revision, policy_decision, PreApprovalTerms(days, every_minutes), by)
    if policy_decision.is_self_approval:
        on_granted(pre_approval.approval_request, by)
    return pre_approval


def get_request_blocker(watch: Watch, requester: Person, policy_decision: PolicyDecision) -> str:
    """Return why no one could grant the requester's pre-approval and what would help, or ""."""
    if policy_decision.is_self_approval:
        return may_reach(requester, Reach(watch.environment, policy_decision.situation.targets)).reason
    unsaved_request = ApprovalRequest(
        organisation_id=watch.organisation_id,
        service_id=watch.environment.service_id,
        environment=watch.environment,
        requester=requester,
        rule=policy_decision.as_plan(),
        required_permission=policy_decision.required_permission,
        involved_ids=[UUID(person_id) for person_id in conflict_of_interest.find_watch_authors(watch)],
    )
    [reason] = requests.list_approval_blockers([unsaved_request], PROPOSE, "request")
    if not list_roles_with_permission(watch.organisation_id, APPROVE, watch.environment):
        reason = "No role can approve here. An administrator can give a second user a role that can."
    if reason and (notice := explain_self_approval_cooldown(requester.organisation_id)):
        return f"No other user can approve it. {notice}"
    return f"{reason} {suggest_self_approval(requester)}".strip() if reason else ""


def _create(
    watch: Watch, revision: Revision, policy_decision: PolicyDecision, terms: PreApprovalTerms, by: Person
) -> PreApproval:
    until = database_now() + timedelta(days=terms.days)
    configuration_hash = fetch_configuration_hash(watch.environment)
    approval_request = requests.request_approval(
        organisation=watch.organisation,
        kind=APPROVAL_KIND,
        requester=by,
        subject=watch,
        environment=watch.environment,
        title=f"Start “{watch.playbook.name}” automatically in {watch.environment}"[:300],
        url=f"{reverse('detection:automatic_rollbacks')}#watch-{watch.pk}",
        content={
            "kind": APPROVAL_KIND,
            "watch": str(watch.pk),
            "revision": str(revision.pk),
            "content": revision.content_hash,
            "environment": str(watch.environment_id),
            "until": until.isoformat(),
            "every_minutes": terms.every_minutes,
            "covers_verification": True,  # a failed release verification may also start it
            "monitoring_revision": watch.environment.monitoring_revision,
            "configuration": configuration_hash,
        },
        involvement_by_person=conflict_of_interest.find_watch_authors(watch),  # they cannot approve it alone
        **build_request_options(policy_decision),
    )
    return PreApproval.objects.create(
        organisation_id=watch.organisation_id,
        watch=watch,
        revision=revision,
        approval_request=approval_request,
        every_minutes=terms.every_minutes,
        until=until,
        covers_verification=True,
        monitoring_revision=watch.environment.monitoring_revision,
        configuration_hash=configuration_hash,
    )


def evaluate_policy(watch: Watch) -> PolicyDecision:
    """Return who must approve a start of the watch's published revision."""
    assert watch.playbook.published is not None
    return evaluate_start_policy(watch.playbook.published, watch.environment, watch.severity)


def evaluate_start_policy(revision: Revision, environment: Environment, severity: str) -> PolicyDecision:
    """Return who must approve an automatic start. Only self-approval needs no approver."""
    definition = get_definition(revision)
    catalogue = get_installed_catalogue()
    reaches_production = would_change(definition, catalogue, get_production_roles(environment))
    situation = Situation(
        "rollback.start",
        severity,
        definition.slug,
        get_environment_scopes(environment, reaches_production=reaches_production),
        targets=predict_targets(definition, catalogue, list_reached_environments(environment)),
        revision_hash=revision.content_hash,
    )
    return evaluate_automatic_action(environment, situation, build_playbook_rule(definition, revision.number, severity))


def get_ineligible_reason(definition: Definition) -> str:
    """Return why a playbook can never start automatically, or "" if it can be pre-approved."""
    if get_playbook_impacts(definition, get_installed_catalogue()):
        return f"{definition.name} can be destructive or cause data loss, so each run requires approval."
    return ""


def find_current(watch: Watch) -> PreApproval | None:
    """Return the watch's pending or active pre-approval, if any."""
    return find_current_by_watch([watch]).get(watch.pk)


def find_current_by_watch(watches: Sequence[Watch]) -> dict[UUID | None, PreApproval]:
    """Return pending or active pre-approvals by watch id, with their requesters and votes prefetched."""
    current = PreApproval.objects.filter(watch__in=watches, ended_at=None)
    current = current.select_related("approval_request", "revision").prefetch_related(
        "approval_request__requester", "approval_request__votes__person"
    )
    return {pre_approval.watch_id: pre_approval for pre_approval in current}


def find_in_force(watch: Watch) -> PreApproval | None:
    """Return the watch's pre-approval if it is granted, unexpired and for the playbook's published revision."""
    pre_approval = find_current(watch)
    if pre_approval is None or pre_approval.revision_id != watch.playbook.published_id:
        return None
    if pre_approval.until <= database_now():
        return None
    requester = pre_approval.approval_request.requester
    if not may(requester, PROPOSE, watch.environment):  # nothing can be proposed on their behalf
        return None
    return pre_approval if pre_approval.approval_request.state == ApprovalState.GRANTED else None


def has_self_approval_ended(pre_approval: PreApproval) -> bool:
    """Return whether its requester granted it alone and could no longer do so. It then starts nothing."""
    approval_request = pre_approval.approval_request
    return requests.is_self_approved(approval_request) and not may_self_approve(approval_request.requester)


def fetch_configuration_hash(environment: Environment) -> str:
    """Return a hash of what decides where a run in the environment acts: its name, kind, URL and connections."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT environment_configuration_hash(%s)", [environment.pk])
        return str(cursor.fetchone()[0])


def covers_configuration(pre_approval: PreApproval, environment: Environment) -> bool:
    """Return True if what the environment measures and acts on is as it was when the pre-approval was requested."""
    measures_the_same = pre_approval.monitoring_revision == environment.monitoring_revision
    return measures_the_same and pre_approval.configuration_hash == fetch_configuration_hash(environment)


def explain_unreviewed_names(pre_approval: PreApproval, environment: Environment) -> str:
    """Return why a rename suspends the pre-approval, or "" if none does."""
    if not uses_unreviewed_names(get_definition(pre_approval.revision), environment):
        return ""
    return "A step uses a name or URL that awaits review. Request a review under More features → Unreviewed changes."


def covers_failure(watch: Watch, failed_at: datetime) -> bool:
    """Return True if a verification that failed at `failed_at` may start the rollback under the pre-approval."""
    pre_approval = find_in_force(watch)
    if pre_approval is None:
        return False
    not_covered_reason = explain_uncovered_verification(watch, pre_approval)
    if not_covered_reason:
        return False
    granted_at = pre_approval.approval_request.decided_at
    return granted_at is not None and granted_at <= failed_at


def explain_uncovered_verification(watch: Watch, pre_approval: PreApproval) -> str:
    """Return why a release that fails verification would not be rolled back automatically, or "" if it would."""
    if not pre_approval.covers_verification:
        return "This pre-approval does not cover it. Revoke it and request a new one to include it."
    if watch.playbook.retired_at:
        return "The playbook is retired."
    if watch.playbook.file_deleted_at:
        return "The playbook was deleted in Git."
    # Verification may measure the same metric as any trigger, so it must not bypass one set to "off" or "suggest".
    triggers = get_definition(pre_approval.revision).triggers
    modes = [watch.modes.get(get_trigger_key(trigger), AUTO) for trigger in triggers]
    if any(mode != AUTO for mode in modes):
        return "That requires every trigger to start automatically."
    return ""


def may_end(by: Person | System, environment: Environment | None) -> PermissionResult:
    """Allow anyone who may approve, freeze or propose to end a pre-approval."""
    if any(may(by, permission, environment) for permission in (APPROVE, FREEZE)):
        return ALLOWED
    return may(by, PROPOSE, environment)


@transaction.atomic
def end(pre_approval: PreApproval, *, by: Person | System, reason: str) -> PreApproval:
    """End a pre-approval immediately. A started run continues. Idempotent. Raises `ForbiddenError`."""
    may_end(by, pre_approval.approval_request.environment).raise_if_denied()
    requests.void_request(pre_approval.approval_request, by=by, reason=reason)
    pre_approval = PreApproval.objects.select_for_update(no_key=True).get(pk=pre_approval.pk)
    if pre_approval.ended_at is None:
        _close(pre_approval, by, reason)
    return pre_approval


def start_rollback(proposal: Proposal) -> None:
    """Start a proposed rollback under its pre-approval. Raises `ApplicationError` if it is not covered."""
    rollback = proposal.rollback
    pre_approval = proposal.pre_approval
    assert pre_approval is not None
    if Rollback.objects.filter(build_incident_filter(rollback.incident_id), approved_at__isnull=False).exists():
        raise ApplicationError("A rollback has already run for this incident.")
    if rollback.revision.playbook.file_deleted_at:
        raise ApplicationError("The playbook was deleted in Git.")
    environment = Environment.objects.get(pk=rollback.environment_id)  # it may have changed since the poll began
    if not covers_configuration(pre_approval, environment):
        raise ApplicationError(CONFIGURATION_CHANGED_REASON)
    if has_self_approval_ended(pre_approval):
        raise ApplicationError(SELF_APPROVAL_ENDED_REASON)
    _check_other_incidents(rollback)
    grant_start(rollback, pre_approval)


def _check_other_incidents(rollback: Rollback) -> None:
    """Raise `ApplicationError` if another open incident, which may be the same problem, rules out an automatic start.

    The message does not name that incident, because its readers may not be allowed to see it.
    """
    approved_runs = Rollback.objects.filter(environment=rollback.environment_id, approved_at__isnull=False)
    for other in Incident.objects.active().affecting(rollback.environment_id).exclude(pk=rollback.incident_id):
        if approved_runs.filter(build_incident_filter(other.pk)).exists():
            raise ApplicationError("A rollback has already run for another open incident in this environment.")


def grant_start(rollback: Rollback, pre_approval: PreApproval) -> None:
    """Approve a rollback with the votes cast in advance for the pre-approval.

    The database checks that the pre-approval covers this rollback; its rejection is raised as `ApplicationError`.
    """
    situation = Situation.from_json(rollback.approval_request.rule["decided_by"]["situation"])
    reach = Reach(rollback.environment, situation.targets)
    if rollback.approval_request.is_self_approval and not may_reach(rollback.requester, reach):
        raise ApplicationError(OUT_OF_REACH_REASON)
    if edit := situation.difference_cause:
        raise ApplicationError(f"The pre-approval does not cover these steps because of {edit}.", code="steps_differ")
    try:
        with transaction.atomic():
            grant_from_pre_approval(rollback.approval_request, pre_approval.approval_request)
    except DatabaseError as error:
        cause = error.__cause__
        if not isinstance(cause, psycopg.Error) or cause.sqlstate != NOT_COVERED_SQLSTATE:
            raise
        raise ApplicationError(cause.diag.message_primary or "") from error


def on_granted(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Write the audit event for a pre-approval that has come into force."""
    pre_approval = _get_for_request(approval_request)
    until = f"{pre_approval.until:%-d %B, %H:%M} UTC"
    record_event(events.PRE_APPROVAL_GRANTED, pre_approval, _get_event_names(pre_approval), by=by, until=until)


def on_rejected(approval_request: ApprovalRequest, by: Person) -> None:
    _close(_get_for_request(approval_request), by, "the request was rejected")


def on_expired(approval_request: ApprovalRequest) -> None:
    _close(_get_for_request(approval_request), SYSTEM, "the request expired")


def list_facts(approval_request: ApprovalRequest) -> Sequence[Fact]:
    """Return the facts shown to approvers."""
    pre_approval = _get_for_request(approval_request)
    definition = get_definition(pre_approval.revision)
    triggers = [describe_trigger(trigger) for trigger in definition.triggers if is_measurable(trigger)]
    if pre_approval.covers_verification:
        triggers.append("a release fails verification")
    return [
        Fact("Triggers", "; ".join(triggers)),
        Fact("Monitoring", _describe_monitoring(pre_approval)),
        Fact("Playbook version", f"Revision {pre_approval.revision.number} only (currently published)"),
        Fact("Frequency", f"Once per release, and at most once every {pre_approval.every_minutes} minutes"),
        Fact("Expires", f"{pre_approval.until:%-d %B %Y, %H:%M} UTC, unless revoked earlier"),
        Fact(
            "Exceptions",
            "Does not apply during a rollback freeze, or if the plan is destructive, causes data loss or has risks "
            "to accept. A user must then approve or start it.",
        ),
    ]


def _describe_monitoring(pre_approval: PreApproval) -> str:
    environment = pre_approval.approval_request.environment
    assert environment is not None
    if not covers_configuration(pre_approval, environment):
        return f"{CONFIGURATION_CHANGED_REASON} It starts no rollback."
    pages = f"{' '.join(list_paths(environment))} at {environment.public_url}"
    settings = describe_monitoring(environment.monitoring)
    return f"{pages if environment.public_url else 'No public URL'}, {settings}. A change suspends the pre-approval."


def _close_stale_or_raise(existing: PreApproval, published: Revision) -> None:
    """Close a pre-approval that has expired or covers an older revision. Raise if it is pending or in force."""
    if existing.approval_request.state == ApprovalState.OPEN:
        raise ApplicationError("A pre-approval request is already pending.", code="already_asked")
    is_valid = existing.until > database_now() and existing.revision_id == published.pk
    if is_valid and existing.approval_request.state == ApprovalState.GRANTED:
        raise ApplicationError(
            "A pre-approval is already active. Revoke it before requesting another.", code="in_force"
        )
    _close(existing, SYSTEM, "replaced by a new request")


def _close(pre_approval: PreApproval, by: Person | System, reason: str) -> None:
    pre_approval.ended_at = database_now()
    pre_approval.save(update_fields=["ended_at"])
    record_event(events.PRE_APPROVAL_ENDED, pre_approval, _get_event_names(pre_approval), by=by, because=reason)


def _get_for_request(approval_request: ApprovalRequest) -> PreApproval:
    queryset = PreApproval.objects.select_related("approval_request__environment__service", "revision__playbook")
    return queryset.get(approval_request=approval_request)


def build_request_options(policy_decision: PolicyDecision) -> dict[str, Any]:
    """Return the policy's request options without deadline or escalation, so that no one is paged at night."""
    ttl_minutes = REQUEST_TTL.total_seconds() / 60
    return {
        **policy_decision.as_request_kwargs(),
        "due_minutes": None,
        "expires_minutes": ttl_minutes,
        "escalation_policy": (),
        "acknowledgement_roles": (),
    }


def _get_event_names(pre_approval: PreApproval) -> dict[str, str]:
    environment = pre_approval.approval_request.environment
    return {"playbook": pre_approval.revision.playbook.name, "environment": str(environment)}
