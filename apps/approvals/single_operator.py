"""Single-operator mode: a team of one can opt out of second-person approval. The choice is audited.

It is stored as an ordinary rule, and stops applying as soon as another person takes part in production changes.
"""

from __future__ import annotations

from django.db import transaction

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.dual_control import SensitiveChange, record_change, request_second_approval
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE
from apps.accounts.permissions import may
from apps.approvals import events
from apps.approvals.models import Rule
from apps.approvals.outdated_requests import lock_rules_exclusive, void_outdated_requests
from apps.approvals.rules.approvers import get_participants
from apps.approvals.rules.descriptions import describe_rule
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny
from apps.timeline.audit_log import record_event

RULE_NAME = "Self-approval"
RULE_REASON = (
    "No other user can propose or approve production changes. This rule stops applying as soon as another user can."
)
REQUEST_KINDS = ["rollback.start", "rollback.step", "rollback.skip", "rollback.adopt", "rollback.retry", "hotfix.gate"]


def may_work_alone(person: Person) -> PermissionResult:
    """Check whether the person may enable self-approval: they are an administrator, and the only operator."""
    permission = may(person, ADMINISTER)
    if not permission:
        return permission
    if get_participants(person.organisation_id).exclude(pk=person.pk).exists():
        return deny("Self-approval is unavailable because another user can propose or approve production changes.")
    active_rules = Rule.objects.filter(organisation_id=person.organisation_id, active=True)
    if active_rules.filter(required_approvers__alone=True).exists():
        return deny("Self-approval is already enabled. See the approval rules.")
    return ALLOWED


@transaction.atomic
def enable(organisation: Organisation, *, by: Person) -> Rule:
    """Let the sole operator change production without a second person. They must still confirm any data loss.

    Raises ApplicationError if another user can propose or approve changes, or an approver was removed recently.
    """
    permission = may_work_alone(by)
    if not permission:
        raise ApplicationError(f"{permission.reason} Nothing was changed.", code="not_alone")
    change = SensitiveChange(
        "rule.make", organisation, RULE_NAME, arguments={}, affected_permissions=frozenset({APPROVE})
    )
    # No one else can approve, so this creates no request. It raises if that is only due to a recent removal.
    request_second_approval(change, by=by)

    open_request_ids = lock_rules_exclusive(organisation)  # also locks the open requests, which the rule may invalidate
    rule = Rule.objects.create(
        organisation=organisation,
        name=RULE_NAME,
        reason=RULE_REASON,
        kinds=REQUEST_KINDS,
        required_approvers={"alone": True},  # marks the self-approval rule
    )
    description = describe_rule(rule, names_by_role={})
    record_event(events.RULE_CREATED, rule, by=by, name=rule.name, says=description)
    record_change(organisation.pk, by, Selector(EntryKind.RULE, rule.pk))
    void_outdated_requests(organisation, by=by, rule_name=rule.name, locked_ids=open_request_ids)
    return rule
