"""Warns on the forms of apps that cannot import this one that an edit suspends a pre-approval."""

from django import template
from django.db.models.functions import Now

from apps.deployments.models import Environment
from apps.detection.models import PreApproval

register = template.Library()


@register.filter
def has_pre_approval(environment: Environment) -> bool:
    """Return whether a pending or granted pre-approval depends on the environment's monitoring settings."""
    current = PreApproval.objects.filter(watch__environment=environment, ended_at=None, until__gt=Now())
    return current.filter(monitoring_revision=environment.monitoring_revision).exists()
