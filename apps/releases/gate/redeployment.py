"""Redeployment after a rollback: where that is required, the gate waits for approval of the root cause and tests.

An approval request covers one version and one pin, so a later rollback needs a new request.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Q
from django.urls import reverse
from django.utils.text import capfirst

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE, REGISTER_DEPLOYMENTS
from apps.accounts.permissions import Visibility, list_roles_with_permission
from apps.approvals.break_glass.rule import EmergencyAction, may_use
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.outdated_requests import lock_rules_shared
from apps.approvals.requests import Fact, list_approval_blockers, request_approval, run_granted_handler, void_request
from apps.approvals.rules import (
    PolicyDecision,
    SubjectPolicy,
    build_any_of,
    evaluate_policy,
    find_self_approver_id,
    may_self_approve,
    requires_redeployment_approval,
)
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny
from apps.core.parsing.text import clean_name, clean_text
from apps.deployments import events, permissions
from apps.deployments.models import Environment, Pin, RunPurpose, build_purpose_filter
from apps.deployments.services import format_archived_reason, get_environment_names, require_active
from apps.releases.gate import lookup
from apps.releases.identity import resolving
from apps.releases.identity.names import parse_name
from apps.releases.tracking.live_release import get_active_pin
from apps.releases.tracking.pin_approvals import APPROVAL_KIND, covers, get_verified_content, list_pin_requests
from apps.releases.verdicts import ROLLED_BACK, Verdict
from apps.timeline.audit_log import System, record_event

EXPIRES_MINUTES = 24 * 60


def get_redeployment_path(environment: Environment) -> str:
    return reverse("releases:redeployments", args=[environment.service.slug, environment.name])


def may_request(person: Person, pin: Pin) -> PermissionResult:
    """Check that the person may request a redeployment, and that votes, self-approval or break-glass could grant it."""
    environment = pin.environment
    permission = permissions.may_register(person, environment)
    if not permission:
        return permission
    if environment.archived_at:
        return deny(format_archived_reason(environment))
    policy_decision = evaluate_redeployment_policy(environment, person)
    unsaved_request = ApprovalRequest(
        organisation_id=environment.organisation_id,
        requester=person,
        environment=environment,
        service_id=environment.service_id,
        required_permission=policy_decision.required_permission,
        rule=policy_decision.as_plan(),
    )
    [blocker] = list_approval_blockers([unsaved_request], REGISTER_DEPLOYMENTS, "request")
    if not blocker or may_use(person, _build_emergency_action(pin)):
        return ALLOWED
    return deny(f"No one could approve a redeployment that you request. {blocker}")


@transaction.atomic
def request_redeployment(
    environment: Environment, *, by: Person, version: str, root_cause: str, evidence: str
) -> ApprovalRequest:
    """Request approval to deploy `version` after a rollback. Self-approval grants it immediately.

    `evidence` describes the fix and the added tests. Raises `ForbiddenError`, `InvalidInputError`, or
    `ApplicationError` if nothing blocks the version, a request already exists, or no one could grant it.
    """
    permissions.may_register(by, environment).raise_if_denied()
    require_active(environment)
    content = {
        "version": clean_name(version, "version", limit=100),
        "root_cause": clean_text(root_cause, "root_cause", limit=2000),
        "evidence": clean_text(evidence, "evidence", limit=2000),
    }
    if may_self_approve(by):  # requests are locked before the rules
        _void_pending_requests(environment, content["version"], by)
    lock_rules_shared(environment.organisation_id)
    pin = _lock_blocking_pin(environment, content["version"])  # the deploy block that the rollback left
    _reject_duplicate_request(pin, environment, content["version"])
    permission = may_request(by, pin)
    if not permission:
        raise ApplicationError(permission.reason, code="nobody_else")

    policy_decision = evaluate_redeployment_policy(environment, by)
    content["pin"] = str(pin.pk)
    approval_request = request_approval(
        organisation=by.organisation,
        kind=APPROVAL_KIND,
        title=f"Redeploy {content['version']} to {environment} after the rollback",
        url=get_redeployment_path(environment),
        subject=pin,
        requester=by,
        content=content,
        environment=environment,
        rule_reason=policy_decision.explanation[:300],
        **policy_decision.as_request_kwargs(),
    )
    details = content | {"question": str(approval_request.pk)}  # the stored key for an approval request's ID
    record_event(events.REDEPLOYMENT_REQUESTED, environment, details, by=by, **get_environment_names(environment))
    if policy_decision.is_self_approval:
        run_granted_handler(approval_request, by)
    return approval_request


def describe_emergency(approval_request: ApprovalRequest, person: Person) -> EmergencyAction:
    return _build_emergency_action(Pin.objects.select_related("environment").get(pk=approval_request.subject_id))


def _build_emergency_action(pin: Pin) -> EmergencyAction:
    """A rollback that was made outside the portal has no incident."""
    runs = pin.environment.rollbacks
    incident_id = (
        runs.filter(pk=pin.rollback_id).values_list("incident_id", flat=True).first() if pin.rollback_id else None
    )
    refusal = "Another release has gone live since this request, so it no longer applies." if pin.lifted_at else ""
    return EmergencyAction(pin.environment, incident_id, deploys_fix=True, refusal=refusal)


def on_granted(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Log the approval in the audit log. The gate reads the decision from the approval request itself."""
    pin = Pin.objects.select_related("environment__service").get(pk=approval_request.subject_id)
    content = get_verified_content(approval_request) or {}
    # "question" is the stored key for the approval request's ID.
    details = {"version": content.get("version", ""), "question": str(approval_request.pk)}
    record_event(events.REDEPLOYMENT_ALLOWED, pin.environment, details, by=by, **get_environment_names(pin.environment))


def get_pin_block_reason(environment: Environment, version: str, commit: str = "") -> str:
    """Return why `version` is blocked after a rollback and what is needed, or "" if it may be deployed."""
    pin = get_active_pin(environment)  # a deploy block on every release but the one that was rolled back to
    if pin is None or not requires_redeployment_approval(environment):
        return ""
    if lookup.is_release(pin.deployment, version, commit):
        return ""
    exempt_ids = pin.exempt_deployment_ids
    exempt_deployments = environment.deployments.filter(Q(pk__in=exempt_ids) | Q(merged_ids__overlap=exempt_ids))
    if any(lookup.is_release(deployment, version, commit) for deployment in exempt_deployments):
        return ""
    version_requests = _list_covering_requests(pin, environment, version, commit)
    if any(approval_request.state == ApprovalState.GRANTED for approval_request in version_requests):
        return ""

    was_blocked_outside_portal = pin.is_enforced_by_provider and pin.rollback_id is None
    change = "pinned" if was_blocked_outside_portal else "rolled back"
    is_alone = find_self_approver_id(environment.organisation_id) is not None
    requirement = "a redeployment request with" if is_alone else "another user to approve"
    url = f"{settings.BASE_URL}{get_redeployment_path(environment)}"
    reason = (
        f"{environment} was {change} to {pin.deployment.version} on {pin.since:%Y-%m-%d %H:%M} UTC. "
        f"Deploying {parse_name(version)} requires {requirement} the root cause and added tests"
    )
    open_requests = [request for request in version_requests if request.state == ApprovalState.OPEN]
    if open_requests and not is_alone:
        pending_request = open_requests[0]
        until = f"{pending_request.expires_at:%Y-%m-%d %H:%M} UTC"
        return f"{reason}. The request from {pending_request.requester.name} is pending and expires at {until}: {url}"
    if lookup.is_ambiguous(environment, version, commit):
        if commit:
            advice = f"Request approval for {commit}"
        else:
            advice = "Pass the commit to the deploy gate and request approval for that commit"
        return f"{reason}. {version} refers to more than one release. {advice} at {url}"
    advice = resolving.suggest_similar_name(environment.deployments.filter(pk=pin.deployment_id), version)
    return " ".join(filter(None, [f"{reason}. Approval has not been requested.", advice, f"Request it at {url}"]))


def list_hold_warnings(environment: Environment, version: str, commit: str) -> list[str]:
    """Warn that a hold would keep the release from going live. It is no reason to block: the pipeline may lift it."""
    pin = get_active_pin(environment) if environment.hold_reason else None
    if pin is None or lookup.is_release(pin.deployment, version, commit):
        return []
    return [f"Deploying {parse_name(version)} will not make it live. {environment.hold_reason}"]


def list_blocking_rollbacks(
    environment: Environment,
    version: str,
    commit: str,
    verdicts: Sequence[Verdict],
    run_approval: ApprovalRequest | None,
) -> list[Verdict]:
    """Return the past rollbacks among `verdicts` that still block deploying the release to this environment.

    `run_approval` is the approval of a run that ships the release, if it counts as a redeployment approval.
    """
    rollbacks = [verdict for verdict in verdicts if verdict.kind == ROLLED_BACK]
    # Both exceptions below require a pin: the deploy block that a rollback of this environment left.
    pin = get_active_pin(environment) if rollbacks else None
    if pin is None:
        return rollbacks

    requests = _list_covering_requests(pin, environment, version, commit)
    approved = next((request for request in requests if request.state == ApprovalState.GRANTED), run_approval)
    if approved:
        # Once redeployment is approved, only a rollback elsewhere that is newer than the request still blocks it.
        elsewhere = [verdict for verdict in rollbacks if verdict.environment != environment]
        return [verdict for verdict in elsewhere if _get_rollback_time(verdict, pin) > approved.requested_at]
    if lookup.is_release(pin.deployment, version, commit):  # it is the release that was rolled back to
        return [verdict for verdict in rollbacks if _blocks_pinned_release(verdict, pin, environment)]
    return rollbacks


def _get_rollback_time(past_rollback: Verdict, pin: Pin) -> datetime:
    """Return when the release was rolled back or, if that was not recorded, when the deploy block began."""
    return past_rollback.deployment.rolled_back_at or pin.since


def _blocks_pinned_release(past_rollback: Verdict, pin: Pin, environment: Environment) -> bool:
    """Return True if a past rollback blocks even the version that the environment was last rolled back to."""
    if past_rollback.environment != environment:  # a rollback elsewhere always counts
        return True
    undo_runs = environment.rollbacks.filter(build_purpose_filter(RunPurpose.UNDO), target=past_rollback.deployment)
    if undo_runs.filter(approved_at__isnull=False).exists():
        return True  # it is live again only because the rollback made things worse
    # After a rollback between two images of one commit, the version matches both. Keep blocking the bad one.
    is_other_release = past_rollback.deployment.release_id != pin.deployment.release_id
    was_between_images_of_one_commit = lookup.is_build_rollback(past_rollback)
    return was_between_images_of_one_commit and is_other_release


def list_requests(environment: Environment) -> list[tuple[ApprovalRequest, Mapping[str, str]]]:
    """Return the approval requests for the environment's open pin with their content, latest first."""
    pin = get_active_pin(environment)
    pin_requests = list_pin_requests(pin) if pin else []
    pairs = [(approval_request, get_verified_content(approval_request)) for approval_request in pin_requests]
    return [(approval_request, content) for approval_request, content in pairs if content]


def list_root_causes(rollback_ids: Iterable[UUID]) -> list[Mapping[str, str]]:
    """Return the `root_cause` and `evidence` submitted after these rollbacks, oldest first."""
    # A rollback leaves a pin, which blocks deployments. The root cause is part of the request to deploy despite it.
    pin_ids = [str(pin_id) for pin_id in Pin.objects.filter(rollback_id__in=rollback_ids).values_list("pk", flat=True)]
    pin_requests = ApprovalRequest.objects.filter(
        kind=APPROVAL_KIND, subject_kind="pin", subject_id__in=pin_ids
    ).order_by("requested_at")
    contents = [get_verified_content(approval_request) for approval_request in pin_requests]
    return [content for content in contents if content]


def list_facts(approval_request: ApprovalRequest) -> list[Fact]:
    """Return the facts shown to approvers: what broke, how it was fixed, and the effect of approving."""
    content = get_verified_content(approval_request) or {}
    pin = Pin.objects.select_related("deployment", "environment__service").get(pk=approval_request.subject_id)
    block_reasons = _list_block_reasons(pin, content.get("version", ""))
    facts = [
        Fact("Version", content.get("version", "")),
        Fact("Rolled back to", f"{pin.deployment.version} in {pin.environment}"),
    ]
    if block_reasons:
        status = "; ".join(dict.fromkeys(block_reasons))  # without duplicates
        facts.append(Fact("Release status", f"{capfirst(status)}."))
    return [
        *facts,
        Fact("Root cause", content.get("root_cause", "")),
        Fact("Changes and tests", content.get("evidence", "")),
        Fact("Effect of approval", f"This version passes the deploy gate. {_describe_activation(pin)}"),
    ]


def _list_block_reasons(pin: Pin, version: str) -> list[str]:
    """Describe where the version was rolled back or marked as bad."""
    # Approvers may lack access to other environments, so those are not named.
    visibility = Visibility(environments=frozenset({pin.environment_id}))
    resolved_version = lookup.resolve_release_name(pin.environment, parse_name(version))
    verdicts = lookup.find_verdicts(pin.environment, resolved_version)
    return [verdict.redact(visibility).describe() for verdict in verdicts]


def _describe_activation(pin: Pin) -> str:
    """Tell approvers how the release will go live once it is approved."""
    if pin.environment.hold_reason:
        return pin.environment.hold_reason
    if pin.is_enforced_by_provider:
        return "It goes live when someone rolls forward to it."
    return "It can go live as soon as it is deployed, without another approval."


def _lock_blocking_pin(environment: Environment, version: str) -> Pin:
    """Lock and return the deploy block that a rollback left, so that requests to override it are serialized.

    Raises an error if there is no block, or the version is ambiguous.
    """
    pin = get_active_pin(environment)
    is_blocked = False
    if pin:  # check again under the row lock, as it may have just been lifted
        is_blocked = Pin.objects.select_for_update(no_key=True).filter(pk=pin.pk, lifted_at=None).exists()
    if pin is None or not is_blocked:
        raise ApplicationError(f"A new release to {environment} needs no redeployment approval.", code="not_pinned")
    if not requires_redeployment_approval(environment):
        raise ApplicationError(
            f"A new release to {environment} needs no redeployment approval. To deploy a rolled-back release again, "
            "mark it as known good.",
            code="not_pinned",
        )
    _require_unambiguous_version(environment, version)
    return pin


def _require_unambiguous_version(environment: Environment, version: str) -> None:
    """Raise an error if the version is a short hash of several commits, or a label of several releases."""
    commit_hash = parse_name(version).possible_commit_hash
    if candidates := resolving.list_commit_candidates(environment.service_id, commit_hash):
        raise resolving.build_ambiguity_error(version, candidates, advice="Enter the full hash.", field="version")
    if lookup.is_ambiguous(environment, version):
        raise ApplicationError(
            f"{version} refers to more than one release in {environment}. Enter the commit SHA as the version.",
            code="ambiguous_version",
        )


def _void_pending_requests(environment: Environment, version: str, by: Person) -> None:
    """Withdraw the requests for the version that wait for colleagues whom the team no longer has."""
    pin = get_active_pin(environment)
    for approval_request in _list_covering_requests(pin, environment, version, "") if pin else ():
        void_request(approval_request, by=by, reason="it was replaced by a self-approved request")


def _reject_duplicate_request(pin: Pin, environment: Environment, version: str) -> None:
    """Raise ApplicationError if an open or granted redeployment request already covers the version."""
    name = parse_name(version)
    for approval_request in list_pin_requests(pin):
        is_active = approval_request.state in {ApprovalState.OPEN, ApprovalState.GRANTED}
        if is_active and covers(approval_request, environment.service_id, name):
            is_open = approval_request.state == ApprovalState.OPEN
            status_text = (
                "has a pending request, which its requester can withdraw" if is_open else "is already approved"
            )
            raise ApplicationError(
                f"{version} {status_text}. No new request was created.",
                code="already_asked",
                approval=str(approval_request.pk),
            )


def _list_covering_requests(pin: Pin, environment: Environment, version: str, commit: str) -> list[ApprovalRequest]:
    """Return the redeployment approval requests made under this pin (deploy block) that apply to the release."""
    # If the version label has been used for several releases, a request must match by commit or digest instead.
    trust_label = not lookup.is_ambiguous(environment, version, commit)
    return [
        approval_request
        for approval_request in list_pin_requests(pin)
        if covers(approval_request, environment.service_id, parse_name(version, commit), trust_label=trust_label)
    ]


def evaluate_redeployment_policy(environment: Environment, requester: Person | None = None) -> PolicyDecision:
    """Return who must approve a redeployment: any one of the environment's approvers, unless a rule is stricter."""
    roles = sorted(role.slug for role in list_roles_with_permission(environment.organisation_id, APPROVE, environment))
    minimum_policy = SubjectPolicy(
        name="Second approver",
        required_approvers=build_any_of(roles),
        expires_minutes=EXPIRES_MINUTES,
        floor=True,  # the organisation's rules can tighten this policy, but not relax it
    )
    return evaluate_policy(
        environment.organisation_id,
        kind=APPROVAL_KIND,
        environment=environment,
        subject_policy=minimum_policy,
        requester_id=str(requester.pk) if requester else "",
    )
