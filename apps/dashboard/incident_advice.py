"""Selects the environment that an incident's next step is about, and asks `recommend` about it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from django.db.models import prefetch_related_objects

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.dashboard import next_step
from apps.dashboard.next_step import NextStep
from apps.dashboard.related_rows import RelatedRows
from apps.detection.response import Advice, recommend_briefly, recommend_for_incident
from apps.health.status import Health
from apps.incidents.causes import get_present_failure
from apps.incidents.impact import (
    EnvironmentHealth,
    EnvironmentStatus,
    combine_health,
    focus_on_environment,
    list_health,
    list_statuses,
)
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import RecentChanges, list_recent_changes


@dataclass(frozen=True)
class IncidentAdvisor:
    """`incident` is the viewer's copy, so it has only the environments whose internal details they may see."""

    incident: Incident
    person: Person | None
    runs: Sequence[Rollback]
    related_rows: RelatedRows
    get_primary_changes: Callable[[], RecentChanges]

    def get_next_step(self) -> NextStep:
        incident = self.incident
        if incident.resolved_at:
            return next_step.build_resolved_step(incident, self.person, self._overall_health)
        statuses = list_statuses(incident)
        if not self._overall_health.exceeds_threshold and all(status.affected.recovered_at for status in statuses):
            return next_step.build_ready_step(incident, self.person)
        if len(statuses) > 1:
            return self._advise_on_several(statuses)
        (status,) = statuses
        is_mitigated = status.is_mitigated or incident.state == IncidentState.MONITORING
        return self._advise_on(replace(status, is_mitigated=is_mitigated))

    @cached_property
    def _healths(self) -> list[EnvironmentHealth]:
        return list_health(self.incident)

    @cached_property
    def _overall_health(self) -> Health:
        return combine_health(self._healths)

    def _advise_on_several(self, statuses: Sequence[EnvironmentStatus]) -> NextStep:
        """Offer one approval for all that need a rollback, or else advise on the one that most needs attention."""
        prefetch_related_objects([status.environment for status in statuses], "live", "response")
        healths = dict(self._healths)
        run_environment_ids = {run.environment_id for run in self.runs}
        unresolved, to_roll_back = [], []
        for status in statuses:
            environment = status.environment
            has_runs = environment.pk in run_environment_ids
            recommendation = recommend_briefly(status, healths[environment], has_runs=has_runs)
            if recommendation.advice is not Advice.MONITOR:
                unresolved.append(status)
            if recommendation.is_rollback:
                to_roll_back.append(status)
        permitted = [row for row in to_roll_back if self.person is None or may(self.person, PROPOSE, row.environment)]

        is_partly_mitigated = 0 < len(unresolved) < len(statuses)
        title = f"{len(statuses)} environments affected"
        if is_partly_mitigated:
            title = f"{len(unresolved)} of {len(statuses)} environments still affected"
        if len(permitted) > 1:
            return next_step.build_group_step(self.incident, title, len(permitted))
        status = (permitted or to_roll_back or unresolved or statuses)[0]
        step = self._advise_on(status)
        if is_partly_mitigated and step.target and not step.target.restores_configuration:
            text = f"Roll back {status.environment} to {step.target.deployment.version}, or mark it as recovered."
            return replace(step, title=title, text=text, action=step.action and f"Roll back {status.environment}")
        return step

    def _advise_on(self, status: EnvironmentStatus) -> NextStep:
        environment, health = status.environment, dict(self._healths)[status.environment]
        if environment.pk == self.incident.environment_id:
            focused, changes = self.incident, self.get_primary_changes()
        else:
            focused = focus_on_environment(self.incident, environment)
            changes = list_recent_changes(focused.environment, get_present_failure(focused))
        has_runs = focused is not self.incident or self.related_rows.has_environment_runs
        result = recommend_for_incident(focused, status, health, changes, has_runs=has_runs)
        is_monitoring = result.recommendation.advice is Advice.MONITOR
        return next_step.build_step(
            self.incident, self.person, result, self._overall_health if is_monitoring else health
        )
