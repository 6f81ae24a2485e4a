"""Tells pages which release a pin holds."""

from django import template

from apps.deployments.models import Environment, Pin
from apps.releases.tracking.live_release import get_held_deployment

register = template.Library()


@register.filter
def held_version(environment: Environment, pin: Pin) -> str:
    """Return the version that the hosting provider keeps live while it blocks releases."""
    return get_held_deployment(environment, pin).version
