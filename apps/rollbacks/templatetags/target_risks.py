"""Shows a rollback target with its worst risk, and tells two deployments of one version apart."""

from __future__ import annotations

from django import template

from apps.accounts.permissions import Visibility, get_scope
from apps.deployments.models import Deployment, Environment
from apps.rollbacks.planning.target_risk import TargetRisk

register = template.Library()


@register.filter
def name_beside(deployment: Deployment | None, other: Deployment | None) -> str:
    return deployment.get_name_beside(other) if deployment else "an unknown release"


@register.filter
def is_in_scope(environment: Environment, visibility: Visibility) -> bool:
    return visibility.includes(get_scope(environment))


@register.simple_tag
def visible_risk(
    risk: TargetRisk | None, environment: Environment, internal_visibility: Visibility
) -> TargetRisk | None:
    return risk.redact() if risk and not is_in_scope(environment, internal_visibility) else risk
