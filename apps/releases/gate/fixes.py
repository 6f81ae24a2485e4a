"""Tells the deploy gate, pages and messages whether an environment waits for someone to name a fix."""

from __future__ import annotations

from django.urls import reverse

from apps.approvals.rules import requires_redeployment_approval
from apps.deployments.models import Environment, FixBlock
from apps.releases.tracking.live_release import get_active_pin


def get_fix_block(environment: Environment) -> FixBlock | None:
    """Return the latest rollback's block, if it applies. No query unless there is one.

    A required redeployment approval takes its place, because that request names the fix.
    """
    if not environment.stored_fix_blocks or not environment.is_production or environment.archived_at:
        return None
    if get_active_pin(environment) and requires_redeployment_approval(environment):
        return None
    return environment.fix_blocks[-1]


def get_fix_path(environment: Environment) -> str:
    return reverse("readiness:fix", args=[environment.service.slug, environment.name])
