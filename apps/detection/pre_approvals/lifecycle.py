"""Pre-approvals: advance approval for exactly one revision to start automatically in one environment.

A pre-approval covers either a watch or a drill schedule. The approvers are those that the rules require for a start in
the environment. It expires, and anyone who may approve, propose or freeze there can end it immediately. Postgres checks
every start against it (`check_pre_approval`).

Whoever chooses what is measured can make a healthy release look broken, at any later time. A watch's pre-approval
therefore applies only to the monitoring settings, and to the connections, that its approvers saw.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple
from uuid import UUID

import psycopg
from django.db import DatabaseError, transaction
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
    explain_missing_self_approval,
    explain_self_approval_cooldown,
    suggest_self_approval,
)
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, ApplicationError, InvalidInputError, PermissionResult
from apps.deployments.models import Environment
from apps.deployments.production import Reach
from apps.deployments.services import describe_monitoring
from apps.detection import events
from apps.detection.models import PreApproval, Watch
from apps.detection.monitors.trigger import AUTO, get_trigger_key, is_measurable
from apps.detection.pre_approvals import after_switch, conflict_of_interest
from apps.detection.pre_approvals.status import (
    CONFIGURATION_CHANGED_REASON,
    OUT_OF_REACH_REASON,
    SuspensionCause,
    covers_configuration,
    evaluate_start_policy,
    fetch_configuration_hash,
    get_ineligible_reason,
    load_status,
)
from apps.health.definition import list_paths
from apps.health.learned_pages import SINGLE_PAGE_WARNING, list_single_page_ids
from apps.playbooks.library import get_definition
from apps.playbooks.views import describe_trigger
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM, System, record_event

APPROVAL_KIND = "rollback.standing"
MAX_DAYS = 31
MIN_INTERVAL_MINUTES, MAX_INTERVAL_MINUTES = 10, 7 * 24 * 60
REQUEST_TTL = timedelta(days=1)  # not urgent; no one is paged
NOT_COVERED_SQLSTATE = "RG017"
MAX_EXPIRY_NOTICE = timedelta(days=3)
UNKNOWN_MIGRATIONS_RISK = "After an unreported migration, the older release may fail or write bad data."


class PreApprovalTerms(NamedTuple):
    days: int = 7
    every_minutes: int = 60
    accepts_unknown_migrations: bool = False


@transaction.atomic
def request_approval(
    watch: Watch, *, by: Person, days: int, every_minutes: int, accepts_unknown_migrations: bool = False
) -> PreApproval:
    """Request advance approval for the watched playbook's published revision to start automatically for `days` days.

    Runs start on behalf of `by`, at most once per `every_minutes`. An existing pre-approval is replaced only when this
    one is granted. Raises `ForbiddenError`, `InvalidInputError`, or `ApplicationError` if the playbook is not eligible,
    a request is pending or no one could approve it.
    """
    may(by, PROPOSE, watch.environment).raise_if_denied()
    watch = _lock_for_request(watch)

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

    policy_decision = evaluate_policy(watch)
    if load_status(watch).pending and not policy_decision.is_self_approval:
        raise ApplicationError("A pre-approval request is already pending.", code="already_asked")
    if reason := get_request_blocker(watch, by, policy_decision):
        raise ApplicationError(f"{reason} No approval was requested.", code="nobody_else")
    current = watch.pre_approvals.filter(ended_at=None)
    for outdated in current.exclude(approval_request__state=ApprovalState.GRANTED, is_pending_renewal=False):
        end(outdated, by=SYSTEM, reason="replaced by a new request")
    pre_approval = _create(
        watch,
        policy_decision,
        by,
        until=database_now() + timedelta(days=days),
        every_minutes=every_minutes,
        accepts_unknown_migrations=accepts_unknown_migrations,
    )
    if policy_decision.is_self_approval:
        on_granted(pre_approval.approval_request, by)
        pre_approval.refresh_from_db(fields=["is_pending_renewal", "starts_at"])
    return pre_approval


def reissue(pre_approval: PreApproval, authenticate: Callable[[], None]) -> None:
    """Replace a self-approved pre-approval that its requester's own change has just outdated, keeping its terms.

    Call it in the change's transaction. It stays suspended if the requester could not grant the new one alone.
    `authenticate` runs just before the grant, and may raise to reject the change.
    """
    assert pre_approval.watch is not None
    watch = _lock_for_request(pre_approval.watch)
    status = load_status(watch)
    is_outdated = status.cause in (SuspensionCause.CONFIGURATION_CHANGED, SuspensionCause.REVISION_CHANGED)
    if status.pre_approval != pre_approval or not is_outdated:
        return
    requester, policy_decision = pre_approval.approval_request.requester, evaluate_policy(watch)
    if not policy_decision.is_self_approval or get_request_blocker(watch, requester, policy_decision):
        return
    authenticate()
    for renewal in watch.pre_approvals.filter(ended_at=None, is_pending_renewal=True):
        end(renewal, by=SYSTEM, reason="what it would cover has changed")
    successor = _create(
        watch,
        policy_decision,
        requester,
        until=pre_approval.until,
        every_minutes=pre_approval.every_minutes,
        accepts_unknown_migrations=pre_approval.accepts_unknown_migrations,
        covers_verification=pre_approval.covers_verification,
    )
    _replace_predecessor(successor, status.covers_since)
    names = _get_event_names(successor)
    record_event(events.PRE_APPROVAL_CARRIED_OVER, successor, names, by=requester, replaces=pre_approval.pk)


def _lock_for_request(watch: Watch) -> Watch:
    """Lock the watch and the approval rules, and return the reloaded watch."""
    _lock_open_requests(watch)
    Watch.objects.select_for_update(no_key=True).get(pk=watch.pk)
    lock_rules_shared(watch.organisation_id)
    return Watch.objects.select_related("environment__service", "playbook__published", "organisation").get(pk=watch.pk)


def _lock_open_requests(watch: Watch) -> None:
    """Wait for any vote on the watch's pending request, which may replace its current pre-approval."""
    request_ids = watch.pre_approvals.filter(ended_at=None).values("approval_request")
    list(ApprovalRequest.objects.filter(pk__in=request_ids, state=ApprovalState.OPEN).select_for_update())


def _replace_predecessor(renewal: PreApproval, covers_since: datetime | None) -> None:
    """Put a granted renewal in force. The caller records the audit event."""
    current = PreApproval.objects.filter(watch=renewal.watch_id, ended_at=None, is_pending_renewal=False)
    current.update(ended_at=database_now())
    renewal.is_pending_renewal = False
    renewal.starts_at = covers_since
    renewal.save(update_fields=["is_pending_renewal", "starts_at"])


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
    if not reason:
        return ""
    notice = explain_self_approval_cooldown(watch.organisation_id) or explain_missing_self_approval(watch.environment)
    if notice:
        return f"No other user can approve it. {notice}"
    return f"{reason} {suggest_self_approval(requester)}".strip()


def _create(
    watch: Watch,
    policy_decision: PolicyDecision,
    by: Person,
    *,
    until: datetime,
    every_minutes: int,
    accepts_unknown_migrations: bool,
    covers_verification: bool = True,
) -> PreApproval:
    revision = watch.playbook.published
    assert revision is not None
    configuration_hash = fetch_configuration_hash(watch.environment)
    risk = ", even if migrations are unknown" if accepts_unknown_migrations else ""
    approval_request = requests.request_approval(
        organisation=watch.organisation,
        kind=APPROVAL_KIND,
        requester=by,
        subject=watch,
        environment=watch.environment,
        title=f"Start “{watch.playbook.name}” automatically in {watch.environment}"[: 300 - len(risk)] + risk,
        url=f"{reverse('detection:automatic_rollbacks')}#watch-{watch.pk}",
        content={
            "kind": APPROVAL_KIND,
            "watch": str(watch.pk),
            "revision": str(revision.pk),
            "content": revision.content_hash,
            "environment": str(watch.environment_id),
            "until": until.isoformat(),
            "every_minutes": every_minutes,
            "covers_verification": covers_verification,  # a failed release verification may also start it
            "accepts_unknown_migrations": accepts_unknown_migrations,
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
        every_minutes=every_minutes,
        until=until,
        accepts_unknown_migrations=accepts_unknown_migrations,
        covers_verification=covers_verification,
        is_pending_renewal=watch.pre_approvals.filter(ended_at=None).exists(),
        monitoring_revision=watch.environment.monitoring_revision,
        configuration_hash=configuration_hash,
    )


def evaluate_policy(watch: Watch) -> PolicyDecision:
    """Return who must approve a start of the watch's published revision."""
    assert watch.playbook.published is not None
    return evaluate_start_policy(watch.playbook.published, watch.environment, watch.severity)


def get_renewal_terms(watch: Watch | None) -> PreApprovalTerms:
    """Return the terms of the watch's current pre-approval, or the defaults if it has none."""
    current = watch.pre_approvals.filter(ended_at=None, is_pending_renewal=False).first() if watch else None
    if current is None:
        return PreApprovalTerms()
    return PreApprovalTerms(_get_duration_days(current), current.every_minutes, current.accepts_unknown_migrations)


def is_expiring(pre_approval: PreApproval) -> bool:
    """Return whether it is time to renew: in the last third of its duration, but no earlier than three days ahead."""
    remaining = pre_approval.until - database_now()
    return remaining <= MAX_EXPIRY_NOTICE and remaining <= timedelta(days=_get_duration_days(pre_approval)) / 3


def _get_duration_days(pre_approval: PreApproval) -> int:
    """Return the duration that was requested. One that was carried over has the expiry of the original request."""
    versions = PreApproval.objects.filter(watch=pre_approval.watch_id, until=pre_approval.until)
    requested_at = min(versions.values_list("approval_request__requested_at", flat=True))
    return max(1, round((pre_approval.until - requested_at) / timedelta(days=1)))


def explain_uncovered_verification(watch: Watch, pre_approval: PreApproval) -> str:
    """Return why a release that fails verification would not be rolled back automatically, or "" if it would."""
    if not pre_approval.covers_verification:
        return "This pre-approval does not cover it. Renew it to include failed verifications."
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


@transaction.atomic
def revoke(watch: Watch, *, by: Person, reason: str) -> bool:
    """End the watch's pre-approval and any pending renewal, and return whether it had one. Raises `ForbiddenError`."""
    watch = _lock_for_request(watch)
    current = list(watch.pre_approvals.filter(ended_at=None))
    for pre_approval in current:
        end(pre_approval, by=by, reason=reason)
    return bool(current)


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
    after_switch.require_reported_commands(rollback)
    try:
        with transaction.atomic():
            grant_from_pre_approval(rollback.approval_request, pre_approval.approval_request)
    except DatabaseError as error:
        cause = error.__cause__
        if not isinstance(cause, psycopg.Error) or cause.sqlstate != NOT_COVERED_SQLSTATE:
            raise
        raise ApplicationError(cause.diag.message_primary or "") from error


def on_granted(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Put a pre-approval in force, in place of the one that it renews."""
    pre_approval = _get_for_request(approval_request)
    if pre_approval.is_pending_renewal:
        assert pre_approval.watch is not None
        status = load_status(pre_approval.watch)
        _replace_predecessor(pre_approval, status.covers_since if status.is_active else None)
        if status.pre_approval:
            names = _get_event_names(pre_approval)
            record_event(events.PRE_APPROVAL_ENDED, status.pre_approval, names, by=by, because="it was renewed")
    until = f"{pre_approval.until:%-d %b %Y, %H:%M} UTC"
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
    assert approval_request.environment is not None
    live_hash = fetch_configuration_hash(approval_request.environment)
    return [
        Fact("Triggers", "; ".join(triggers)),
        Fact("Monitoring", _describe_monitoring(pre_approval, live_hash)),
        *([Fact("Coverage", SINGLE_PAGE_WARNING)] if list_single_page_ids([approval_request.environment]) else []),
        *after_switch.list_command_facts(pre_approval, live_hash),
        Fact("Playbook version", f"Revision {pre_approval.revision.number} only (currently published)"),
        Fact("Frequency", f"Once per release, and at most once every {pre_approval.every_minutes} minutes"),
        Fact(
            "Unknown migrations",
            f"Accepted. {UNKNOWN_MIGRATIONS_RISK}"
            if pre_approval.accepts_unknown_migrations
            else "Not accepted. If migrations are unknown, a user must approve or start the rollback.",
        ),
        Fact("Expires", f"{pre_approval.until:%-d %B %Y, %H:%M} UTC, unless revoked earlier", has_generated_times=True),
        Fact(
            "Exceptions",
            "Does not apply during a rollback freeze, or if the plan is destructive, causes data loss or has risks "
            "to accept. A user must then approve or start it.",
        ),
    ]


def _describe_monitoring(pre_approval: PreApproval, live_hash: str) -> str:
    environment = pre_approval.approval_request.environment
    assert environment is not None
    if after_switch.has_only_command_changed(pre_approval, live_hash):
        return f"{after_switch.AFTER_SWITCH_CHANGED_REASON} It starts no rollback."
    if not covers_configuration(pre_approval, environment, live_hash):
        return f"{CONFIGURATION_CHANGED_REASON} It starts no rollback."
    pages = f"{' '.join(list_paths(environment))} at {environment.public_url}"
    settings = describe_monitoring(environment.monitoring)
    change = "Anyone else's change" if requests.is_self_approved(pre_approval.approval_request) else "A change"
    return f"{pages if environment.public_url else 'No public URL'}, {settings}. {change} suspends the pre-approval."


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
