"""Writes the conditions that a host's report shows: a stuck rollout and failing data stores.

The caller holds the environment's lock.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from datetime import datetime, timedelta

from apps.core.clock import is_recent
from apps.core.hooks import RequiredHook
from apps.deployments.models import MAX_HOST_REPORT_AGE, Environment
from apps.health.conditions import STORE_PREFIX, DependencyFigures, Lapse, RolloutFigures, Sighting, record_conditions
from apps.health.models import Condition, ConditionKind

_release_writer: RequiredHook[Callable[[Environment, datetime], None]] = RequiredHook("writer of release conditions")


def register_release_writer(writer: Callable[[Environment, datetime], None]) -> None:
    """Register the function that stores what verification holds against an environment's live release."""
    _release_writer.set(writer)


def record_live_release(environment: Environment, at: datetime) -> None:
    """Replace the conditions that are about a release, after the live one has changed."""
    record_rollout(environment, at)
    _release_writer.get()(environment, at)


def record_rollout(environment: Environment, at: datetime) -> None:
    sightings = []
    if release := environment.stuck_release:
        figures = RolloutFigures(release.version, environment.stuck_reason)
        sightings.append(Sighting(str(release.pk), environment.waiting_since or at, asdict(figures)))
    record_conditions(environment, ConditionKind.ROLLOUT, sightings, at)


def record_data_stores(environment: Environment) -> None:
    host = environment.host_state
    if host.reported_at is None:
        return
    delay_seconds = host.poll_delay.total_seconds()
    sightings = [
        Sighting(STORE_PREFIX + name, host.reported_at, asdict(DependencyFigures(name, problem, delay_seconds)))
        for name, problem in host.store_problems.items()
    ]
    record_conditions(environment, ConditionKind.DEPENDENCY, sightings, host.reported_at, prefix=STORE_PREFIX)


def iter_unreported_stores(conditions: Sequence[Condition], now: datetime) -> Iterator[Lapse]:
    """A data store that cannot be checked is not failing, so its outage ends with the host's last report."""
    for condition in conditions:
        if condition.is_open and condition.subject.startswith(STORE_PREFIX):
            delay = timedelta(seconds=DependencyFigures.from_condition(condition).poll_delay_seconds)
            if not is_recent(condition.last_seen_at, now, MAX_HOST_REPORT_AGE + delay):
                yield Lapse(condition, condition.last_seen_at)
