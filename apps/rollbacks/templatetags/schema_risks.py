"""Lets the service page show which releases no longer fit the database. The deployments app cannot import this one."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID

from django import template

from apps.deployments.models import Environment
from apps.deployments.views.service_page import HistoryRow
from apps.rollbacks.planning.schema_compatibility import assess_targets

register = template.Library()


@register.simple_tag
def history_schema_risks(history: Iterable[HistoryRow], environment: Environment) -> dict[UUID, list[str]]:
    """Map the ID of each listed deployment to the database schema warnings about rolling back to it, if it has any."""
    targets = [row.target.deployment for row in history if not row.target.is_live]
    current_release = environment.rollback_source()
    verdicts = assess_targets(targets, current_release)
    # `loss` is the text of the warning.
    return {deployment_id: [verdict.loss] for deployment_id, verdict in verdicts.items() if verdict.loss}
