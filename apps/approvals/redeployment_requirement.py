"""Removes the organisation-wide requirement to approve each fix after a rollback. A rule can require it again."""

from __future__ import annotations

from collections.abc import Mapping

from django.db import transaction

from apps.accounts.dual_control import PendingChange, SensitiveChange, request_second_approval
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE
from apps.accounts.permissions import may
from apps.approvals import events
from apps.timeline.audit_log import record_event

REMOVAL_ACTION = "redeployment_requirement.remove"


@transaction.atomic
def remove_requirement(organisation: Organisation, *, by: Person) -> PendingChange | None:
    """Remove the requirement, or return the pending change if a second user must approve that first."""
    may(by, ADMINISTER, organisation).raise_if_denied()
    if not organisation.requires_redeployment_approval:
        return None
    change = SensitiveChange(
        action=REMOVAL_ACTION,
        subject=organisation,
        title="Stop requiring approval for each fix after a rollback",
        arguments={},
        affected_permissions=frozenset({APPROVE}),
        detail="One responder will be able to name the fix at the deploy gate, unless a rule requires approval.",
    )
    pending_change = request_second_approval(change, by=by)
    if pending_change is None:
        apply_removal(by, change.arguments)
    return pending_change


def apply_removal(by: Person, arguments: Mapping[str, object]) -> None:
    may(by, ADMINISTER, by.organisation).raise_if_denied()
    organisations = Organisation.objects.filter(pk=by.organisation_id, requires_redeployment_approval=True)
    updated_count = organisations.update(requires_redeployment_approval=False)
    if updated_count:
        record_event(events.REDEPLOYMENT_REQUIREMENT_REMOVED, by.organisation, by=by)
