"""Overrides the deploy gate's readiness requirement, so that a fix can always be deployed."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from apps.accounts.permissions import Actor
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.core.parsing.text import clean_text
from apps.deployments.models import Environment
from apps.deployments.services import require_active
from apps.readiness import events, permissions
from apps.readiness.models import GateOverride
from apps.timeline.audit_log import record_event

OVERRIDE_MINUTES = 60
MAX_REASON_LENGTH = 500


@transaction.atomic
def create_override(environment: Environment, *, by: Actor, reason: str) -> GateOverride:
    """Suspend the environment's readiness requirement for `OVERRIDE_MINUTES`, and record the reason.

    Raises ForbiddenError, InvalidInputError, or ApplicationError if the environment does not require readiness.
    """
    permissions.may_override_gate(by, environment).raise_if_denied()
    require_active(environment)
    reason = clean_text(reason, "reason", limit=MAX_REASON_LENGTH)
    if not environment.requires_rollback_readiness:
        raise ApplicationError(
            f"{environment} does not require rollback readiness, so there is nothing to override.", code="not_required"
        )
    override = GateOverride.objects.create(
        organisation_id=environment.organisation_id,
        environment=environment,
        expires_at=database_now() + timedelta(minutes=OVERRIDE_MINUTES),
    )
    record_event(
        events.GATE_OVERRIDDEN,
        environment,
        by=by,
        service=environment.service.name,
        environment=environment.name,
        minutes=OVERRIDE_MINUTES,
        reason=reason,
    )
    return override


def get_override_expiries(environments: Iterable[Environment]) -> dict[UUID, datetime]:
    """Return when the override ends, by ID of each environment that has an active one. At most one query."""
    enforcing = [environment for environment in environments if environment.requires_rollback_readiness]
    active = GateOverride.objects.filter(environment__in=enforcing, expires_at__gt=Now()).order_by("expires_at")
    # With several active overrides, the last to expire overwrites the others.
    return {override.environment_id: override.expires_at for override in active}
