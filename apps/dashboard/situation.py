"""An incident at a glance: what is broken, since when, the suspect release, the rollback target and the next step."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.requests.acknowledgements import list_person_names
from apps.communications.updates.posting import get_stakeholder_reminder
from apps.dashboard.next_step import get_next_step
from apps.deployments.releases.windows import find_window
from apps.deployments.schedule_models import ReleaseWindow
from apps.deployments.targets.candidates import Suspect, Target
from apps.incidents.affected import AffectedNames, get_affected_names
from apps.incidents.commitments import get_acknowledgements
from apps.incidents.environment_status import EnvironmentStatus, list_health, list_statuses
from apps.incidents.health import Health, format_percent
from apps.incidents.models import Incident
from apps.incidents.next_step import NextStep, RecoveryForecast, Reminder
from apps.incidents.page.situation import find_rollback_target, get_recovered_at, get_recovery_deadline, rank_suspects
from apps.rollbacks.incident_progress import get_forecast
from apps.rollbacks.progress.chart import ChartData, build_chart


@dataclass(frozen=True)
class Situation:
    """The contents of the situation card.

    `suspects` are ranked, most likely first. `unacknowledged_names` are the people whose acknowledgement is pending.
    """

    incident: Incident
    suspects: list[Suspect]
    rollback_target: Target | None
    chart: ChartData
    next: NextStep
    forecast: RecoveryForecast
    unacknowledged_names: list[str]
    reminders: list[Reminder]
    affected: AffectedNames
    window: ReleaseWindow | None  # the suspect's release window
    recovered_at: datetime | None = None  # measured as healthy since then
    environments: Sequence[tuple[EnvironmentStatus, Health]] = ()  # only if there are several

    @property
    def suspect(self) -> Suspect | None:
        """The most likely suspect."""
        return self.suspects[0] if self.suspects else None

    @property
    def recovery_deadline(self) -> datetime:
        """When the recovery time objective (RTO) expires."""
        return get_recovery_deadline(self.incident)

    @property
    def elapsed_until(self) -> datetime:
        """The end of the elapsed part of the time bar: now, or when the clock stopped, capped at the deadline."""
        return min(self.clock_stopped_at or self.chart.now, self.recovery_deadline)

    @property
    def clock_stopped_at(self) -> datetime | None:
        """When the service recovered or the incident was resolved, or None."""
        return self.recovered_at or self.incident.resolved_at

    @property
    def elapsed_label(self) -> str:
        """The caption for the end of the incident's elapsed time."""
        if self.recovered_at:
            return "recovered"
        return "resolved" if self.incident.resolved_at else "now"

    @property
    def is_past_deadline(self) -> bool:
        """True if the RTO was exceeded."""
        return (self.clock_stopped_at or self.chart.now) > self.recovery_deadline

    @property
    def is_counting_down(self) -> bool:
        """True while the RTO countdown is running."""
        return self.clock_stopped_at is None and not self.is_past_deadline

    @property
    def error_rate_text(self) -> str:
        """The chart's current error rate as a sentence. Empty below the threshold."""
        percent = self.chart.readings.error_percent
        return f"{format_percent(percent)} of requests are failing" if percent and self.chart.is_failing else ""


def build_situation(incident: Incident, person: Person | None = None, now: datetime | None = None) -> Situation:
    """Build the status summary of an incident loaded with `with_related()`, with the next step for `person`.

    The suspects are the deployments that may have caused the incident, most likely first.
    """
    now = now or timezone.now()
    suspects = rank_suspects(incident)
    suspect = suspects[0].deployment if suspects else None
    rollback_target = find_rollback_target(incident)
    return Situation(
        incident=incident,
        suspects=suspects,
        rollback_target=rollback_target,
        chart=build_chart(incident, suspect, now),
        next=get_next_step(incident, person, rollback_target),
        forecast=get_forecast(incident) or RecoveryForecast(),
        unacknowledged_names=list_person_names(get_acknowledgements(incident).filter(acknowledged_at=None)),
        reminders=_list_reminders(incident),
        affected=get_affected_names(incident),
        window=find_window(suspect),
        recovered_at=get_recovered_at(incident),
        environments=_list_environments(incident) if incident.additional_environments else (),
    )


def _list_environments(incident: Incident) -> list[tuple[EnvironmentStatus, Health]]:
    return list(zip(list_statuses(incident), (health for _, health in list_health(incident)), strict=True))


def _list_reminders(incident: Incident) -> list[Reminder]:
    reminder = None if incident.resolved_at else get_stakeholder_reminder(incident)
    return [reminder] if reminder else []
