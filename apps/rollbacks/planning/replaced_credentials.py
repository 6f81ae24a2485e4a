"""Says who replaced the credentials that a step acts with since its plan was made, and who may accept the new ones."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from apps.accounts.permission_codes import APPROVE
from apps.accounts.permissions import may
from apps.approvals.rules.seats import listed
from apps.providers import events
from apps.providers.models import Connection
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approved_plan import steps_of
from apps.timeline.exceptions import Answer, no
from apps.timeline.models import Event


@dataclass(frozen=True)
class NewCredentials:
    """Credentials that nobody has approved for a run, and every time that they were replaced, oldest first."""

    connection: Connection
    replaced: Sequence[Event]

    @property
    def question(self) -> str:
        """Say who replaced them and when, what was done, and who lets the run go on."""
        who = listed([f"{one.actor_name} on {one.occurred_at:%-d %B at %H:%M} UTC" for one in self.replaced], "and")
        return (
            f"The credentials of “{self.connection.name}” are not those that the plan was approved with: replaced by "
            f"{who or 'somebody'}. Nothing was sent with them. Somebody who may approve here, and did not replace "
            "them, can let it go on."
        )

    def may_accept(self, person: Any, rollback: Rollback) -> Answer:
        """Answer whether a person may let the run go on with them."""
        if any(one.actor_id == person.pk for one in self.replaced):
            return no(
                f"You replaced the credentials of “{self.connection.name}”, so somebody else who may approve here says "
                "that they are right. Or cancel, and propose it again: the new plan names the new ones."
            )
        return may(person, APPROVE, rollback)


def new_credentials(rollback: Rollback, position: int) -> NewCredentials | None:
    """Return what a step would act with although nobody has approved it, or None."""
    step = steps_of(rollback).get(position)
    planned = step.said.get("connection") if step else None
    if planned is None:
        return None
    connection = Connection.objects.filter(pk=planned["id"], organisation_id=rollback.organisation_id).first()
    known = (planned["version"], rollback.accepted_versions.get(planned["id"]))
    if connection is None or connection.version in known:
        return None
    rows = Event.objects.filter(
        organisation_id=rollback.organisation_id, subject_kind="connection", subject_id=str(connection.pk),
        kind=events.CREDENTIALS_REPLACED.name, details__version__gt=planned["version"],
    )  # fmt: skip
    return NewCredentials(connection, list(rows.order_by("id")))
