"""Whether anything would notice an outage of a production environment."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID

from apps.deployments.models import Environment
from apps.detection.models import AlertRule, Watch
from apps.detection.monitors.measurement import is_readable, reads_synthetic_checks
from apps.detection.monitors.trigger import OFF, get_trigger_key
from apps.detection.monitors.watches import list_triggers
from apps.playbooks.definition import Trigger

REPORT_SIGNALS = ("critical_reports", "user_reports")


def find_unwatched(environments: Iterable[Environment]) -> set[UUID]:
    """Return the IDs of the production environments that have no outage notifications, alert rule or trigger."""
    environment_ids = {
        environment.pk
        for environment in environments
        if environment.is_production and not (environment.notifies_outages and _is_checked_continuously(environment))
    }
    # A rule without a connection applies to every source, and also passes this filter.
    rules = AlertRule.objects.filter(environment__in=environment_ids, retired_at=None, connection__removed_at=None)
    environment_ids -= set(rules.values_list("environment", flat=True))
    watches = Watch.objects.filter(environment__in=environment_ids, ended_at=None)
    return environment_ids - {
        watch.environment_id
        for watch in watches.select_related("environment", "playbook__published")
        if any(_detects_outages(watch, trigger) for trigger in list_triggers(watch))
    }


def _is_checked_continuously(environment: Environment) -> bool:
    return bool(environment.public_url) and environment.monitoring.is_continuous


def _detects_outages(watch: Watch, trigger: Trigger) -> bool:
    if watch.modes.get(get_trigger_key(trigger)) == OFF or not is_readable(watch.environment, trigger):
        return False
    if trigger.signal in REPORT_SIGNALS and not trigger.use:  # someone has to notice the outage first
        return False
    return _is_checked_continuously(watch.environment) or not reads_synthetic_checks(watch.environment, trigger)
