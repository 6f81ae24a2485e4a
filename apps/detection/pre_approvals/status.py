"""Decides whether a watch's pre-approval applies now. Read-only.

This covers what is known before a failure. Freezes, the interval between starts and the plan are checked at each start.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Any, NamedTuple
from uuid import UUID

from django.db import connection
from django.db.models import Func, QuerySet, TextField

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.approvals import requests
from apps.approvals.break_glass.rule import may_reach
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.rules import (
    START_KIND,
    PolicyDecision,
    SelfApprovers,
    Situation,
    evaluate_automatic_action,
    explain_missing_self_approval,
    get_environment_scopes,
    may_self_approve_request,
)
from apps.core.array_lookups import EqualsAny
from apps.core.clock import database_now
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.deployments.production import Reach, list_reached_environments
from apps.detection.models import PreApproval, Watch
from apps.detection.pre_approvals.after_switch import AFTER_SWITCH_CHANGED_REASON, has_only_command_changed
from apps.playbooks.definition import Definition, build_playbook_rule, get_installed_catalogue, get_playbook_impacts
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.rollbacks.planning import get_production_roles, predict_targets, uses_unreviewed_names, would_change

CONFIGURATION_CHANGED_REASON = (
    "The environment, its monitoring settings or one of its connections changed after the pre-approval was requested."
)
OUT_OF_REACH_REASON = (
    "The plan changes resources shared with a production environment in which the pre-approval's requester may not "
    "propose rollbacks. An administrator can give them that permission."
)
SELF_APPROVAL_ENDED_REASON = (
    "The pre-approval was self-approved, and self-approval has ended because the team or what it shares changed, "
    "or break-glass was disabled."
)
RENEW_ADVICE = "Renew the pre-approval."
PENDING_ADVICE = "Ask an approver to review the pending request."


class PreApprovalState(StrEnum):
    NONE = "none"
    PENDING = "pending"
    ACTIVE = "active"
    SUSPENDED = "suspended"
    EXPIRED = "expired"


class SuspensionCause(StrEnum):
    PLAYBOOK_UNUSABLE = "playbook_unusable"
    UNREVIEWED_NAMES = "unreviewed_names"
    REQUESTER_NOT_PERMITTED = "requester_not_permitted"
    SELF_APPROVAL_ENDED = "self_approval_ended"
    APPROVER_INELIGIBLE = "approver_ineligible"
    OUT_OF_REACH = "out_of_reach"
    REVISION_CHANGED = "revision_changed"
    CONFIGURATION_CHANGED = "configuration_changed"
    AFTER_SWITCH_CHANGED = "after_switch_changed"
    RULES_CHANGED = "rules_changed"


NOT_RENEWABLE_CAUSES = (
    SuspensionCause.PLAYBOOK_UNUSABLE,
    SuspensionCause.UNREVIEWED_NAMES,
    SuspensionCause.OUT_OF_REACH,
)


class Suspension(NamedTuple):
    cause: SuspensionCause
    problem: str
    remedy: str = RENEW_ADVICE


@dataclass(frozen=True)
class PreApprovalStatus:
    """`reason` says why no pre-approval applies and what to do about it, and is "" if one is active."""

    state: PreApprovalState
    pre_approval: PreApproval | None
    reason: str
    cause: SuspensionCause | None = None
    pending: PreApproval | None = None  # a first request or a renewal that awaits approval, unless it is outdated
    allows_proposal: bool = False  # even if it is suspended, a rollback can be proposed on its requester's behalf

    @property
    def is_active(self) -> bool:
        return self.state is PreApprovalState.ACTIVE

    @property
    def covers_since(self) -> datetime | None:
        """When it, or the first of the pre-approvals that it continues without a gap, was granted."""
        if self.pre_approval is None:
            return None
        return self.pre_approval.starts_at or self.pre_approval.approval_request.decided_at

    @property
    def requester(self) -> Person | None:
        """On whose behalf rollbacks are proposed, or None if that falls to the watch's owner."""
        return self.pre_approval.approval_request.requester if self.pre_approval and self.allows_proposal else None


def load_status(watch: Watch) -> PreApprovalStatus:
    """Return whether the watch's pre-approval applies now. One query if there is none."""
    return load_statuses([watch])[watch.pk]


def load_statuses(watches: Sequence[Watch]) -> dict[UUID, PreApprovalStatus]:
    """Return each watch's status by its ID. Only granted, unexpired pre-approvals add queries of their own."""
    missing = PreApprovalStatus(PreApprovalState.NONE, None, "There is no pre-approval. Request one.")
    statuses = {watch.pk: missing for watch in watches}
    current = _fetch_current(list(statuses)) if watches else []
    if not current:
        return statuses
    now = database_now()
    voted_ids = [row.approval_request_id for row in current if not requests.is_self_approved(row.approval_request)]
    ineligible_approvers = requests.find_ineligible_approvers(voted_ids)
    pending = {row.watch_id: row for row in current if _awaits_approval(row, row.live_hash)}
    for row in current:
        watch = row.watch
        assert watch is not None
        if row.approval_request.state == ApprovalState.GRANTED and not row.is_pending_renewal:
            suspension = _check_playbook(watch, row)
            if suspension is None and row.until > now:
                ineligible_approver = ineligible_approvers.get(row.approval_request_id, "")
                suspension = _check_people(watch, row, ineligible_approver) or _check_scope(watch, row, row.live_hash)
            statuses[watch.pk] = _build_status(watch, row, suspension, pending.get(watch.pk), now)
        elif row.approval_request.state == ApprovalState.OPEN and statuses[watch.pk] is missing:
            reason = f"The pre-approval has not been granted yet. {PENDING_ADVICE}"
            if watch.pk not in pending:
                reason = "The playbook or the environment changed after the pre-approval was requested. Renew it."
            statuses[watch.pk] = PreApprovalStatus(PreApprovalState.PENDING, row, reason, pending=pending.get(watch.pk))
    return statuses


@compiled_query
def _fetch_current(watch_ids: list[UUID]) -> QuerySet[Any]:
    # The watch is read again, because a caller's copy may predate a change to its environment or playbook.
    return (
        PreApproval.objects.filter(EqualsAny("watch", watch_ids), ended_at=None)
        .filter(approval_request__state__in=[ApprovalState.OPEN, ApprovalState.GRANTED])
        .select_related("approval_request", "revision", "watch__environment__service", "watch__playbook")
        .prefetch_related("approval_request__requester")
        # Read in the same snapshot, so that one that is being carried over never appears suspended.
        .annotate(
            live_hash=Func("watch__environment", function="environment_configuration_hash", output_field=TextField())
        )
        .order_by("is_pending_renewal")
    )


def _awaits_approval(pre_approval: PreApproval, live_hash: str) -> bool:
    """Return whether its request is open, and is still for the current playbook and settings."""
    watch = pre_approval.watch
    assert watch is not None
    return (
        pre_approval.approval_request.state == ApprovalState.OPEN
        and pre_approval.revision_id == watch.playbook.published_id
        and covers_configuration(pre_approval, watch.environment, live_hash)
    )


def _build_status(
    watch: Watch, pre_approval: PreApproval, suspension: Suspension | None, pending: PreApproval | None, now: datetime
) -> PreApprovalStatus:
    cause, problem, remedy = suspension or (None, "", RENEW_ADVICE)
    if pending and cause not in NOT_RENEWABLE_CAUSES:
        remedy = PENDING_ADVICE
    reason = f"{problem} {remedy}".strip()
    if pre_approval.until <= now:
        reason = f"The pre-approval expired on {pre_approval.until:%-d %b %Y, %H:%M} UTC. {reason}"
        return PreApprovalStatus(PreApprovalState.EXPIRED, pre_approval, reason, cause, pending)
    if suspension is None:
        return PreApprovalStatus(PreApprovalState.ACTIVE, pre_approval, "", pending=pending, allows_proposal=True)
    is_published = pre_approval.revision_id == watch.playbook.published_id
    allows_proposal = is_published and bool(may(pre_approval.approval_request.requester, PROPOSE, watch.environment))
    return PreApprovalStatus(PreApprovalState.SUSPENDED, pre_approval, reason, cause, pending, allows_proposal)


def _check_playbook(watch: Watch, pre_approval: PreApproval) -> Suspension | None:
    playbook, cause = watch.playbook, SuspensionCause.PLAYBOOK_UNUSABLE
    if playbook.retired_at:
        return Suspension(cause, "The playbook is retired.", "Set up automatic rollback with another playbook.")
    if playbook.file_deleted_at:
        return Suspension(cause, "The playbook was deleted in Git.", "Restore its file, or use another playbook.")
    if playbook.published_id != pre_approval.revision_id:
        assert playbook.published is not None
        if problem := get_ineligible_reason(get_definition(playbook.published)):
            return Suspension(cause, problem, "Publish a revision without those steps, then renew the pre-approval.")
    return None


def _check_people(watch: Watch, pre_approval: PreApproval, ineligible_approver: str) -> Suspension | None:
    requester = pre_approval.approval_request.requester
    if not may(requester, PROPOSE, watch.environment):
        problem = f"The requester, {requester.name_with_status}, can no longer propose rollbacks here."
        return Suspension(
            SuspensionCause.REQUESTER_NOT_PERMITTED, problem, "A user who can must renew the pre-approval."
        )
    if has_self_approval_ended(pre_approval):
        remedy = (
            explain_missing_self_approval(watch.environment)
            or "Renew it for another user to approve, or enable break-glass if you work alone."
        )
        return Suspension(SuspensionCause.SELF_APPROVAL_ENDED, SELF_APPROVAL_ENDED_REASON, remedy)
    if ineligible_approver:
        return Suspension(
            SuspensionCause.APPROVER_INELIGIBLE, f"{ineligible_approver} is no longer an eligible approver."
        )
    return None


def _check_scope(watch: Watch, pre_approval: PreApproval, live_hash: str) -> Suspension | None:
    """Compare what a start would do now, and who would have to approve it, with what was approved."""
    environment, approval_request = watch.environment, pre_approval.approval_request
    if pre_approval.revision_id != watch.playbook.published_id:
        return Suspension(SuspensionCause.REVISION_CHANGED, "Another revision of the playbook was published.")
    if has_only_command_changed(pre_approval, live_hash):
        return Suspension(SuspensionCause.AFTER_SWITCH_CHANGED, AFTER_SWITCH_CHANGED_REASON)
    if not covers_configuration(pre_approval, environment, live_hash):
        return Suspension(SuspensionCause.CONFIGURATION_CHANGED, CONFIGURATION_CHANGED_REASON)
    if reason := explain_unreviewed_names(pre_approval, environment):
        return Suspension(SuspensionCause.UNREVIEWED_NAMES, reason, remedy="")
    policy_decision = evaluate_start_policy(pre_approval.revision, environment, watch.severity)
    reach = Reach(environment, policy_decision.situation.targets)
    if policy_decision.is_self_approval and not may_reach(approval_request.requester, reach):
        return Suspension(SuspensionCause.OUT_OF_REACH, OUT_OF_REACH_REASON, remedy="")
    if not _has_same_approvers(approval_request, policy_decision):
        return Suspension(
            SuspensionCause.RULES_CHANGED, "The required approvers differ from those of the pre-approval."
        )
    return None


def _has_same_approvers(approval_request: ApprovalRequest, policy_decision: PolicyDecision) -> bool:
    """Make the same comparison as Postgres does at each start."""
    required = policy_decision.required_approvers
    has_same_roles = all(
        approval_request.rule.get(key) == required.get(key) for key in ("all_of", "any_of", "needed", "also")
    )
    return has_same_roles and approval_request.required_permission == policy_decision.required_permission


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


def has_self_approval_ended(pre_approval: PreApproval) -> bool:
    """Return whether its requester granted it alone and could no longer do so. It then starts nothing."""
    approval_request = pre_approval.approval_request
    return requests.is_self_approved(approval_request) and not may_self_approve_request(approval_request)


def list_self_approvable_ids(watches: Iterable[Watch], person: Person) -> set[UUID]:
    """Return the IDs of the watches that the person could pre-approve alone. Cheaper than evaluating each policy."""
    self_approvers = SelfApprovers(person.organisation_id)
    watch_ids = set()
    for watch in watches:
        revision = watch.playbook.published
        targets = predict_targets(get_definition(revision), get_installed_catalogue(), {}) if revision else ()
        situation = Situation(START_KIND, scopes=get_environment_scopes(watch.environment), targets=targets)
        if self_approvers.find_id(situation) == person.pk:
            watch_ids.add(watch.pk)
    return watch_ids


def fetch_configuration_hash(environment: Environment) -> str:
    """Return a hash of where and how a run in the environment acts: its name, kind, URL, connections and commands."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT environment_configuration_hash(%s)", [environment.pk])
        return str(cursor.fetchone()[0])


def covers_configuration(pre_approval: PreApproval, environment: Environment, live_hash: str = "") -> bool:
    """Return True if what the environment measures and acts on is as it was when the pre-approval was requested."""
    measures_the_same = pre_approval.monitoring_revision == environment.monitoring_revision
    return measures_the_same and pre_approval.configuration_hash == (live_hash or fetch_configuration_hash(environment))


def explain_unreviewed_names(pre_approval: PreApproval, environment: Environment) -> str:
    """Return why a rename suspends the pre-approval, or "" if none does."""
    if not uses_unreviewed_names(get_definition(pre_approval.revision), environment):
        return ""
    return (
        "A step uses a name or URL that awaits review. "
        "Request a review under Settings → Approval rules → Unreviewed changes."
    )
