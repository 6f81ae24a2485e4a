"""Finds the rollback that a job's attempt belongs to."""

from __future__ import annotations

from dataclasses import dataclass
from uuid import UUID

from django.db.models import Model

from apps.accounts.models import Organisation
from apps.providers.runner_environments import EnvironmentRef


@dataclass(frozen=True)
class AttemptOrigin:
    """The rollback and step that made an attempt."""

    rollback: Model
    position: int
    incident_id: UUID | None
    environment: EnvironmentRef


def find_origin(organisation: Organisation, attempt_id: str) -> AttemptOrigin | None:
    """Return the rollback step that the attempt belongs to, or None if there is none, as for a notification."""
    try:
        primary_key = UUID(attempt_id)
    except ValueError:
        return None
    attempt = organisation.attempts.select_related("rollback__environment__service").filter(pk=primary_key).first()
    if attempt is None:
        return None
    rollback = attempt.rollback
    return AttemptOrigin(rollback, attempt.position, rollback.incident_id, rollback.environment.to_ref())
