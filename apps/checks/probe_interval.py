"""Compares each probe's actual interval with its configured interval."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from uuid import UUID

from django.db import connection

from apps.checks.probe import INTERVAL_SQL
from apps.deployments.models import Environment

SAMPLE_ROUNDS = 6  # latest rounds; the median gap is used, so a single pause is ignored
STALL_FACTOR = 3  # after this many intervals without a round, report that gap
TOLERANCE_FACTOR = 1.25  # too slow: over by 25% plus one second
TOLERANCE_SECONDS = 1.0

# Selects each environment's ID, configured interval and actual interval. The actual interval is the median gap between
# the latest rounds or, if the probe has stalled, the time since the last round.
MEASURE_INTERVALS_SQL = f"""
SELECT e.id, {INTERVAL_SQL},
       CASE WHEN silence > %(stall_factor)s * {INTERVAL_SQL} THEN silence ELSE seconds END
  FROM deployments_environment e LEFT JOIN checks_probe p ON p.environment_id = e.id CROSS JOIN LATERAL (
    SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY extract(epoch FROM newer - at)) AS seconds,
           extract(epoch FROM now() - max(newer)) AS silence
      FROM (SELECT at, lag(at) OVER (ORDER BY at DESC) AS newer FROM
             (SELECT at FROM checks_proberound
               WHERE environment_id = e.id AND NOT is_set_aside AND at >= coalesce(p.rescheduled_at, '-infinity')
               ORDER BY at DESC LIMIT %(rounds)s) newest) distances
     WHERE newer IS NOT NULL) gaps
 WHERE e.public_url <> '' AND e.archived_at IS NULL AND seconds IS NOT NULL
   AND e.probe->'continuous' IS DISTINCT FROM 'false'
   AND (%(environment_ids)s::uuid[] IS NULL OR e.id = ANY(%(environment_ids)s))
"""  # noqa: S608 # interpolates constants only


@dataclass(frozen=True)
class ProbeInterval:
    """The configured and the measured probe interval of an environment."""

    configured_seconds: float
    actual_seconds: float

    @property
    def is_on_schedule(self) -> bool:
        """Whether the measured interval is within tolerance of the configured one."""
        return self.actual_seconds <= self.configured_seconds * TOLERANCE_FACTOR + TOLERANCE_SECONDS

    @property
    def description(self) -> str:
        """The interval as text, with advice if the probe is falling behind."""
        if self.is_on_schedule:
            return f"Every {self.configured_seconds:.0f}s."
        return (
            f"Every {self.actual_seconds:.0f}s instead of every {self.configured_seconds:.0f}s. "
            "Check that the workers are running. If they are, add one or increase the interval."
        )


def describe_intervals(environments: Collection[Environment]) -> dict[UUID, str]:
    """Map environment ids to a description of their probe interval, where it is known."""
    return {pk: interval.description for pk, interval in measure_intervals(environments).items()}


def measure_intervals(environments: Collection[Environment] | None = None) -> dict[UUID, ProbeInterval]:
    """Return the configured and actual seconds between health probes, by environment ID, in one query.

    Covers all environments by default. Omits those whose checks are not continuous, or that were probed fewer than two
    times with their current settings.
    """
    environment_ids = None if environments is None else [environment.pk for environment in environments]
    with connection.cursor() as cursor:
        cursor.execute(
            MEASURE_INTERVALS_SQL,
            {"rounds": SAMPLE_ROUNDS, "stall_factor": STALL_FACTOR, "environment_ids": environment_ids},
        )
        return {pk: ProbeInterval(configured, float(actual)) for pk, configured, actual in cursor.fetchall()}
