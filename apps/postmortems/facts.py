"""The facts about an incident that the post-mortem editor shows beside the text."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta

from apps.deployments.models import RunPurpose, build_purpose_filter
from apps.incidents.impact import Recovery, get_recovery, get_runs_with_duplicates
from apps.incidents.models import Incident
from apps.metrics.definitions import TIME_TO_DETECTION
from apps.metrics.report import MISSED, MetricResult, get_incident_metrics
from apps.postmortems.document import filter_measurements
from apps.rollbacks.outcomes import CodeChanges, get_code_changes
from apps.rollbacks.states import RollbackState


@dataclass(frozen=True)
class Facts:
    measurements: list[MetricResult]
    recovery: Recovery
    code_changes: list[CodeChanges]

    @property
    def time_to_detect(self) -> MetricResult | None:
        return next((result for result in self.measurements if result.metric is TIME_TO_DETECTION), None)

    @property
    def time_to_recover(self) -> timedelta | None:
        recovered_at = self.recovery.recovered_at
        return recovered_at - self.recovery.started_at if recovered_at else None

    @property
    def missed_target_count(self) -> int:
        return sum(result.state == MISSED for result in self.measurements)


def load_facts(incident: Incident) -> Facts:
    measurements = filter_measurements(get_incident_metrics(incident))
    return Facts(measurements, get_recovery(incident), _list_code_changes(incident))


def _list_code_changes(incident: Incident) -> list[CodeChanges]:
    """Return the commits that the incident's successful rollbacks removed, where they are known."""
    runs = (
        get_runs_with_duplicates(incident)
        .filter(build_purpose_filter(RunPurpose.ROLL_BACK), state=RollbackState.SUCCEEDED)
        .order_by("finished_at")
    )
    all_changes = (get_code_changes(run) for run in runs.select_related("previous", "target", "plan"))
    # Runs in several environments often remove the same commits.
    return list({changes.summary_with_url: changes for changes in all_changes if changes and changes.result}.values())
