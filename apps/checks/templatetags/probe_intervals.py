"""Shows how often each environment is probed on the service page, which cannot import this app."""

from collections.abc import Sequence
from uuid import UUID

from django import template

from apps.checks.probe_interval import describe_intervals
from apps.health.samples import list_latest_rounds
from apps.releases.views import EnvironmentPanel

register = template.Library()


@register.simple_tag
def describe_probe_intervals(panels: Sequence[EnvironmentPanel]) -> dict[UUID, str]:
    """Return each environment's probe interval or schedule, or why it cannot be probed, by ID."""
    environments = [panel.environment for panel in panels]
    descriptions = describe_intervals(environments)
    for environment in environments:
        if environment.public_url and not environment.monitoring.is_continuous:
            seconds = environment.monitoring.interval_seconds
            descriptions[environment.pk] = f"Every {seconds:.0f}s around releases and incidents, and paused in between."
    for latest_round in list_latest_rounds(environments):
        measured_nothing = not latest_round.requests  # `requests` is a count
        if measured_nothing or latest_round.edge_failure:
            descriptions[latest_round.environment_id] = latest_round.problem
    return descriptions
