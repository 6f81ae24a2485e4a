"""Offers container logs on the pages of a service and a run. It reads none until the viewer asks."""

from __future__ import annotations

from collections.abc import Sequence

from django import template

from apps.accounts.models import Person
from apps.deployments.models import Environment
from apps.rollbacks.progress.container_logs import offers_logs

register = template.Library()


@register.inclusion_tag("rollbacks/_container_logs.html")
def container_logs(subject: Environment | Sequence[Environment], person: Person) -> dict[str, object]:
    """Render a button for each of the subject's environments whose logs the person may read."""
    environments = [subject] if isinstance(subject, Environment) else list(subject)
    return {
        "environments": [environment for environment in environments if offers_logs(person, environment)],
        "has_several": len(environments) > 1,
    }
