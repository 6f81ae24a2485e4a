"""Tells the runner channel which rollback an attempt belongs to."""

from __future__ import annotations

from uuid import UUID

from apps.providers.runners.attempts import AttemptOrigin
from apps.rollbacks.models import Attempt


def find_origin(organisation_id: UUID, attempt_id: UUID) -> AttemptOrigin | None:
    """Return the attempt's rollback, step and environment, or None if there is no such attempt."""
    attempts = Attempt.objects.filter(organisation_id=organisation_id, pk=attempt_id)
    attempt = attempts.select_related("rollback__environment__service").first()
    if attempt is None:
        return None
    rollback = attempt.rollback
    return AttemptOrigin(rollback, attempt.position, rollback.incident_id, rollback.environment.to_ref())
