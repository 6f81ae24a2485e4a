"""Withdraws open approval requests when a rule changes their approvers, or their requester's account is reclaimed.

Each request stores the inputs of its policy decision, so that it can be re-evaluated against the current rules.
"""

from __future__ import annotations

from collections.abc import Mapping
from uuid import UUID

from django.db import OperationalError, connection, transaction
from django.db.models import QuerySet

from apps.accounts.authentication import CredentialRevocation
from apps.accounts.models import Organisation, Person
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import lifecycle as approval_requests
from apps.approvals.requests.votes import StaleRequestError
from apps.approvals.rules.evaluation import PolicyDecision, SubjectPolicy, evaluate_situation
from apps.approvals.rules.matching import Situation
from apps.core.exceptions import ApplicationError
from apps.timeline.audit_log import SYSTEM, System

ADVISORY_LOCK_SQL = "SELECT {}(hashtext('approval-rules'), hashtext(%s))"


def lock_rules_shared(organisation_id: UUID) -> None:
    """Take the shared advisory lock on the rules, which blocks rule changes until the transaction ends.

    Lock order: existing approval requests, then the organisation, freezes and runs, then the rules, then incidents,
    their updates and maintenance announcements.
    """
    _take_advisory_lock("pg_advisory_xact_lock_shared", organisation_id)


def lock_rules_exclusive(organisation: Organisation) -> set[UUID]:
    """Block new requests, votes and other rule changes until the transaction ends. Return the locked requests' IDs.

    Their rows are locked before the advisory lock is taken. Voters use the same order, which prevents a deadlock.
    """
    locked_requests = _get_open_rule_requests(organisation).select_for_update(of=("self",))
    locked_ids = {approval_request.pk for approval_request in locked_requests}
    _take_advisory_lock("pg_advisory_xact_lock", organisation.pk)
    return locked_ids


def require_current_decision(policy_decision: PolicyDecision, organisation: Organisation) -> None:
    """Take the shared rules lock, and raise StaleRequestError if the rules no longer yield `policy_decision`."""
    lock_rules_shared(organisation.pk)
    current_decision = evaluate_situation(organisation.pk, policy_decision.situation, policy_decision.subject_policy)
    if get_effective_terms(current_decision.as_plan()) != get_effective_terms(policy_decision.as_plan()):
        raise StaleRequestError(
            "An approval rule changed while you were submitting. The request was not created. Try again."
        )


def void_outdated_requests(
    organisation: Organisation, *, by: Person | System, rule_name: str, locked_ids: set[UUID]
) -> int:
    """Cancel the open approval requests whose requirements differ under the current rules. Return the count.

    `locked_ids` must come from `lock_rules_exclusive` in the same transaction. Any other requests are locked without
    waiting, which raises ApplicationError if one is being voted on.
    """
    outdated_requests = [
        approval_request for approval_request in _get_open_rule_requests(organisation) if _is_outdated(approval_request)
    ]
    outdated_ids = {approval_request.pk for approval_request in outdated_requests}
    _lock_requests_nowait(outdated_ids - locked_ids)
    for approval_request in outdated_requests:
        approval_requests.void_request(
            approval_request, by=by, reason=f"the rule “{rule_name}” changed; submit it again"
        )
    return len(outdated_requests)


def void_unverified_requests(revocation: CredentialRevocation) -> None:
    """Void the open requests that an account made before its owner verified their email address.

    A user who copied the account's invite link could have signed in and made them. That user is barred from approving
    the account's requests only until the verification, and could then approve their own.
    """
    if not revocation.is_account_reclaimed:
        return
    person = revocation.person
    copier_id = person.invite_link_copied_by
    is_confirmed_as_another_person = copier_id in person.distinct_from
    if copier_id is None or is_confirmed_as_another_person:
        return
    reason = f"it was made before {person.name} verified their email address; submit it again"
    for approval_request in ApprovalRequest.objects.filter(requester=person, state=ApprovalState.OPEN).order_by("pk"):
        approval_requests.void_request(approval_request, by=SYSTEM, reason=reason)


def get_effective_terms(stored_decision: Mapping[str, object]) -> dict[str, object]:
    """Return a stored policy decision without its name, explanation and inputs, which do not affect who approves."""
    return {key: value for key, value in stored_decision.items() if key not in {"name", "because", "decided_by"}}


def _get_open_rule_requests(organisation: Organisation) -> QuerySet[ApprovalRequest]:
    """Return the open requests that can be re-evaluated, because they store their policy inputs in `decided_by`."""
    return ApprovalRequest.objects.filter(
        organisation=organisation, state=ApprovalState.OPEN, rule__has_key="decided_by"
    ).order_by("pk")


def _lock_requests_nowait(request_ids: set[UUID]) -> None:
    """Lock with NOWAIT to avoid a deadlock: a holder of these rows may be waiting for the rules lock."""
    try:
        with transaction.atomic():
            # A plain FOR UPDATE would also fail while the request's notifications are being queued.
            list(ApprovalRequest.objects.filter(pk__in=request_ids).select_for_update(nowait=True, no_key=True))
    except OperationalError as error:
        raise ApplicationError(
            "An approval under this rule is being submitted. Nothing was changed. Try again."
        ) from error


def _is_outdated(approval_request: ApprovalRequest) -> bool:
    """Return whether the current rules require different approval than when the request was created."""
    stored_decision = approval_request.rule
    decision_inputs = stored_decision["decided_by"]
    stored_subject_policy = decision_inputs["own"]  # for example, the approvers that a playbook itself requires
    subject_policy = SubjectPolicy.from_json(stored_subject_policy) if stored_subject_policy else None
    situation = Situation.from_json(decision_inputs["situation"])
    current_decision = evaluate_situation(approval_request.organisation_id, situation, subject_policy)
    serialised_decision = current_decision.as_plan()
    return get_effective_terms(serialised_decision) != get_effective_terms(stored_decision)


def _take_advisory_lock(lock_function: str, organisation_id: UUID) -> None:
    with connection.cursor() as cursor:
        cursor.execute(ADVISORY_LOCK_SQL.format(lock_function), [str(organisation_id)])
