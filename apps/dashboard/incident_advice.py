"""Selects the environment that an incident's next step is about, and diagnoses it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from uuid import UUID

from django.db.models import prefetch_related_objects

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.dashboard import next_step
from apps.dashboard.next_step import NextStep
from apps.dashboard.related_rows import RelatedRows
from apps.deployments.models import Environment
from apps.health.status import Health
from apps.incidents.impact import (
    EnvironmentHealth,
    EnvironmentStatus,
    combine_health,
    list_health,
    list_statuses,
)
from apps.incidents.models import Incident
from apps.rollbacks.advice import Remedy, list_remedies
from apps.rollbacks.diagnosis import Diagnosis, Preloaded, diagnose
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import RecentChanges


@dataclass(frozen=True)
class IncidentAdvisor:
    """`incident` is the viewer's copy, so it has only the environments whose internal details they may see."""

    incident: Incident
    person: Person | None
    runs: Sequence[Rollback]
    related_rows: RelatedRows
    get_primary_changes: Callable[[], RecentChanges]
    get_primary_remedies: Callable[[], Sequence[Remedy]]
    get_primary_baseline: Callable[[], Mapping[str, float]]

    def get_next_step(self) -> NextStep:
        incident = self.incident
        if incident.resolved_at:
            return next_step.build_resolved_step(incident, self.person, self._overall_health)
        statuses = list_statuses(incident)
        if not self._overall_health.exceeds_threshold and all(status.affected.recovered_at for status in statuses):
            return next_step.build_ready_step(incident, self.person)
        if len(statuses) > 1:
            prefetch_related_objects([status.environment for status in statuses], "live", "response")
            return self._advise_on_several([self._diagnose(status.environment, statuses) for status in statuses])
        return self._advise_on(self._diagnose(statuses[0].environment, statuses))

    @cached_property
    def _healths(self) -> list[EnvironmentHealth]:
        return list_health(self.incident)

    @cached_property
    def _overall_health(self) -> Health:
        return combine_health(self._healths)

    def _diagnose(self, environment: Environment, statuses: Sequence[EnvironmentStatus]) -> Diagnosis:
        # The page shows signals only for the primary environment, so the others need no baseline.
        preloaded = Preloaded(dict(self._healths)[environment], statuses, load_baseline=dict)
        if environment.pk == self.incident.environment_id:
            has_runs = self.related_rows.has_environment_runs
            preloaded = replace(
                preloaded,
                changes=self.get_primary_changes(),
                has_runs=has_runs,
                load_baseline=self.get_primary_baseline,
            )
        return diagnose(environment, self.incident, preloaded=preloaded)

    def _advise_on_several(self, diagnoses: Sequence[Diagnosis]) -> NextStep:
        """Offer one approval for all that need a rollback, or else advise on the one that most needs attention."""
        unresolved = [diagnosis for diagnosis in diagnoses if not diagnosis.is_recovering]
        to_roll_back = self._list_to_roll_back(unresolved)
        permitted = [row for row in to_roll_back if self.person is None or may(self.person, PROPOSE, row.environment)]

        is_partly_mitigated = 0 < len(unresolved) < len(diagnoses)
        title = f"{len(diagnoses)} environments affected"
        if is_partly_mitigated:
            title = f"{len(unresolved)} of {len(diagnoses)} environments still affected"
        if len(permitted) > 1:
            return next_step.build_group_step(self.incident, title, [row.environment for row in permitted])
        diagnosis = (permitted or to_roll_back or unresolved or diagnoses)[0]
        step = self._advise_on(diagnosis)
        if not is_partly_mitigated or step.target is None:
            return step
        header = replace(step.panel.header, caption=title)
        note = step.panel.note or f"If {diagnosis.environment} is healthy again, mark it as recovered instead."
        return replace(step, panel=replace(step.panel, header=header, note=note))

    def _list_to_roll_back(self, diagnoses: Sequence[Diagnosis]) -> list[Diagnosis]:
        """An incident can affect a hundred environments, so one diagnosis stands for all with the same release."""
        run_environment_ids = {run.environment_id for run in self.runs}
        first_by_release: dict[UUID | None, Diagnosis] = {}
        to_roll_back = []
        for diagnosis in diagnoses:
            environment, decision = diagnosis.environment, diagnosis.decision
            if environment.pk in run_environment_ids:
                is_advised = diagnosis.objection is None
            elif decision and decision.recommendation:
                is_advised = decision.recommendation.points_at_release
            else:
                release_id = environment.live.release_id if environment.live else None
                recommendation = first_by_release.setdefault(release_id, diagnosis).recommendation
                is_advised = recommendation is not None and recommendation.points_at_release
            if is_advised:
                to_roll_back.append(diagnosis)
        return to_roll_back

    def _advise_on(self, diagnosis: Diagnosis) -> NextStep:
        get_remedies = self.get_primary_remedies
        if diagnosis.environment.pk != self.incident.environment_id:
            get_remedies = partial(list_remedies, diagnosis.environment, self.person, self.incident)
        return next_step.build_step(self.incident, self.person, diagnosis, self._overall_health, get_remedies)
