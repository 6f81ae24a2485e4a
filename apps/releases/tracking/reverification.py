"""Verifies the live deployment again, on request or because a pipeline has deployed it again."""

from __future__ import annotations

from django.db import transaction

from apps.accounts.permissions import Actor
from apps.core.exceptions import ApplicationError
from apps.deployments import events, permissions
from apps.deployments.models import Deployment, VerificationState
from apps.deployments.services import get_deployment_names, lock_environment, require_locked_active
from apps.releases.tracking.live_release import request_verification
from apps.timeline.audit_log import record_event


@transaction.atomic
def verify_again(deployment: Deployment, *, by: Actor, reason: str = "") -> None:
    """Queue another verification attempt for the live deployment.

    A pending attempt is left running, so that repeated requests cannot postpone its verdict.
    Raises ForbiddenError, or ApplicationError if the deployment is not live or its environment is archived.
    """
    permissions.may_register(by, deployment).raise_if_denied()
    environment = lock_environment(deployment.environment)
    require_locked_active(environment)
    live = environment.live
    if live is None or live != deployment:
        raise ApplicationError(
            f"{deployment.version} is not live in {environment}, so it cannot be verified. Nothing was changed.",
            code="not_live",
        )
    if live.verification_state == VerificationState.PENDING:
        return
    request_verification(live)
    reason = reason or "no reason given"
    record_event(events.VERIFICATION_REQUESTED, live, by=by, reason=reason, **get_deployment_names(live))


def verify_redeployment(deployment: Deployment, *, by: Actor) -> None:
    """Observe the live deployment afresh after a pipeline has deployed it again. The caller holds the lock."""
    if deployment.verification_state == VerificationState.PENDING:
        request_verification(deployment)  # the samples so far are of what the pipeline has just replaced
    else:
        verify_again(deployment, by=by, reason="it was deployed again")
