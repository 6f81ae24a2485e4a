"""Tells pages which release a pin holds, and whether a new one needs approval."""

from django import template

from apps.approvals import rules
from apps.deployments.models import Environment, FixBlock, Pin
from apps.releases.gate.fixes import get_fix_block
from apps.releases.tracking.live_release import get_held_deployment

register = template.Library()


@register.filter
def held_version(environment: Environment, pin: Pin) -> str:
    """Return the version that the hosting provider keeps live while it blocks releases."""
    return get_held_deployment(environment, pin).version


@register.filter
def requires_redeployment_approval(environment: Environment) -> bool:
    return rules.requires_redeployment_approval(environment)


@register.filter
def fix_block(environment: Environment) -> FixBlock | None:
    return get_fix_block(environment)
