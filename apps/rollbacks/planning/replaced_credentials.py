"""Determines who replaced a step's credentials after planning, and who may accept the new ones."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE, PROPOSE
from apps.accounts.permissions import may
from apps.approvals.rules import may_self_approve, may_self_approve_request
from apps.core.exceptions import PermissionResult, deny
from apps.people.users import get_cached_duplicates
from apps.providers import events
from apps.providers.connections import get_withheld_reason
from apps.providers.models import Connection
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approved_plan import load_planned_steps
from apps.rollbacks.states import StepKind
from apps.timeline.models import Event
from rollback_portal.text import join_names


@dataclass(frozen=True)
class CredentialReplacement:
    """Credentials that are not approved for a run, with the audit events of their replacement, oldest first."""

    connection: Connection
    replacement_events: Sequence[Event]

    @property
    def operator_message(self) -> str:
        """Explains who replaced the credentials and when."""
        replacements_text = join_names(
            [f"{event.actor_name} on {event.occurred_at:%-d %b %Y, %H:%M} UTC" for event in self.replacement_events],
            "and",
        )
        return (
            f"The credentials for “{self.connection.name}” were replaced by "
            f"{replacements_text or 'an unknown user'} after the plan was created. No request was sent with "
            "them. They must be accepted before the run continues."
        )

    def may_accept(self, person: Person, rollback: Rollback) -> PermissionResult:
        """Check whether the person may accept the new credentials. In a team, those who replaced them may not."""
        # Credentials are not sent at all if the connection now points to another server than they were entered for.
        if withheld_reason := get_withheld_reason(self.connection):
            return deny(withheld_reason)
        is_requester = person.pk == rollback.requester_id
        if may_self_approve(person) or (is_requester and may_self_approve_request(rollback.approval_request)):
            return may(person, PROPOSE, rollback)
        if any(event.actor_id == person.pk for event in self.replacement_events):
            return deny(
                f"You replaced the credentials for “{self.connection.name}”, so another approver must accept "
                "them. Alternatively, cancel the run and propose a new plan that uses the new credentials."
            )
        # `get_cached_duplicates` returns pairs of account IDs that may belong to the same person.
        if any((person.pk, event.actor_id) in get_cached_duplicates(person) for event in self.replacement_events):
            return deny(
                f"Your account may be a duplicate of the one that replaced the credentials for "
                f"“{self.connection.name}”, so another approver must accept them."
            )
        return may(person, APPROVE, rollback)


def find_replacement(rollback: Rollback, position: int) -> CredentialReplacement | None:
    """Return the unapproved credentials that the step would use, or None."""
    step = load_planned_steps(rollback).get(position)
    connection_spec = step.spec.get("connection") if step and step.kind != StepKind.MANUAL else None
    if connection_spec is None:
        return None
    connection = Connection.objects.filter(pk=connection_spec["id"], organisation_id=rollback.organisation_id).first()
    # The connection's version in the plan is approved, as is a later one that an approver accepted during the run.
    approved_versions = (connection_spec["version"], rollback.accepted_versions.get(connection_spec["id"]))
    if connection is None or connection.version in approved_versions:
        return None
    replacement_events = Event.objects.filter(
        organisation_id=rollback.organisation_id,
        subject_kind="connection",
        subject_id=str(connection.pk),
        kind__in=[events.CREDENTIALS_REPLACED.name, events.CHANGED.name],  # a new URL or runner counts too
        details__version__gt=connection_spec["version"],
    )
    return CredentialReplacement(connection, list(replacement_events.order_by("id")))
