"""Confirms a monitor's problem with fresh requests, and raises its alarm. Call these outside a transaction."""

from __future__ import annotations

from abc import ABC, abstractmethod
from dataclasses import dataclass
from datetime import datetime, timedelta

from apps.core.clock import database_now
from apps.deployments.models import PUBLIC_URL_SOURCE, VerificationState
from apps.detection.alarms.detections import record_detection
from apps.detection.models import Watch
from apps.detection.monitors.measurement import ERROR_RATE_SIGNAL, get_signal_window, reads_synthetic_checks
from apps.detection.monitors.onset import estimate_onset
from apps.detection.monitors.trigger import TriggerState, get_trigger_key
from apps.detection.monitors.watches import list_triggers
from apps.detection.pre_approvals import conflict_of_interest
from apps.detection.response.actions import Decision
from apps.detection.response.loading import Snapshot
from apps.detection.response.state import CaseKey, Evidence, Problem
from apps.health.confirmation import Confirmation, confirm_errors, confirm_symptoms
from apps.health.definition import list_paths
from apps.health.edge_outages import check_edge
from apps.health.models import IS_SMOKE_TEST_FAILURE, ReleaseObservation
from apps.health.onset import find_failure_start
from apps.health.round_queries import find_latest_round
from apps.health.symptoms import Symptom, SymptomKind, list_symptoms
from apps.incidents.causes import get_present_failure
from apps.incidents.models import Incident
from apps.playbooks.definition import Trigger
from apps.rollbacks.diagnosis import ProblemKind
from apps.rollbacks.planning import check_edge_outage, find_edge_cause

MAX_PAGE_DELAY = timedelta(seconds=30)  # the page waits for the plan, so that it can say what happens next


@dataclass(frozen=True)
class Case(ABC):
    """One monitor's response to one problem."""

    watch: Watch
    problem: Problem

    @property
    def key(self) -> CaseKey:
        return CaseKey(self.watch.pk, self.problem.key)

    @property
    @abstractmethod
    def description(self) -> str:
        """The problem and its figures, for the incident and the approvers."""

    @abstractmethod
    def find_involved_people(self) -> dict[str, str]:
        """Return those who may have caused the problem to be reported, and so cannot be the only approver."""

    @abstractmethod
    def _measure_again(self) -> Confirmation: ...

    @abstractmethod
    def _find_onset(self) -> datetime | None: ...

    def confirm(self) -> Evidence:
        confirmation = self._measure_again()
        if confirmation is not Confirmation.UNKNOWN:
            return Evidence(confirmation)
        latest = find_latest_round(self.watch.environment, self.problem.since)
        return Evidence(confirmation, doubt=latest.detail if latest and latest.edge_failure else "")

    def raise_alarm(self) -> Incident:
        return record_detection(
            self.watch.environment,
            title=self.problem.title,
            description=self.description,
            severity=self.watch.severity,
            began_at=self._find_onset(),
            page_delay=MAX_PAGE_DELAY,
        )

    def check_edge(self, incident: Incident) -> Evidence:
        """Look for a cause in front of the application."""
        return Evidence(incident_id=incident.pk)


class VerificationCase(Case):
    @property
    def description(self) -> str:
        return f"{self.problem.title}."  # the timeline already has the figures, in the verdict

    def find_involved_people(self) -> dict[str, str]:
        return conflict_of_interest.find_involved_in_verification(self.watch)

    def _measure_again(self) -> Confirmation:
        observations = ReleaseObservation.objects.filter(live_period__deployment=self.problem.release_id)
        observations = observations.exclude(IS_SMOKE_TEST_FAILURE)
        observation = observations.filter(state=VerificationState.FAILED).order_by("finished_at").last()
        if observation is None:  # the verdict is not based on the portal's measurements
            return Confirmation.CONFIRMED
        symptoms = list_symptoms(observation) or [Symptom(PUBLIC_URL_SOURCE, "", SymptomKind.ERRORS)]
        return confirm_symptoms(self.watch.environment, symptoms, observation.finished_at or self.problem.since)

    def _find_onset(self) -> datetime | None:
        now = database_now()
        started_at = find_failure_start(self.watch.environment, now)
        return started_at if started_at < now else None


@dataclass(frozen=True)
class TriggerCase(Case):
    trigger: Trigger

    @property
    def description(self) -> str:
        return self.problem.figures

    def find_involved_people(self) -> dict[str, str]:
        reading = TriggerState.from_json(self.watch.trigger_states[get_trigger_key(self.trigger)])
        return conflict_of_interest.find_involved_people(self.watch, self.trigger, reading)

    def _measure_again(self) -> Confirmation:
        environment = self.watch.environment
        if not reads_synthetic_checks(environment, self.trigger):  # it was just read from its source
            return Confirmation.CONFIRMED
        threshold_percent = self.trigger.above if self.trigger.signal == ERROR_RATE_SIGNAL else 0
        return confirm_errors(environment, list_paths(environment), threshold_percent or 0, self.problem.since)

    def _find_onset(self) -> datetime:
        return estimate_onset(self.watch.environment, self.trigger, self.problem.since)

    def check_edge(self, incident: Incident) -> Evidence:
        environment = self.watch.environment
        if reads_synthetic_checks(environment, self.trigger):  # only they can tell a bad certificate from a crash
            return super().check_edge(incident)
        check_edge(environment)
        failure = get_present_failure(incident, environment.pk)
        outage = find_edge_cause(environment, failure, database_now(), get_signal_window(self.trigger))
        caution = check_edge_outage(outage)
        if outage is None or caution is None:
            return super().check_edge(incident)
        # A release gets one automatic proposal, and may turn out to need it after the repair.
        obstacle = caution.text if outage.is_certain_outage else ""
        return Evidence(obstacle=obstacle, doubt=caution.text, incident_id=incident.pk)


def open_case(snapshot: Snapshot, decision: Decision) -> Case:
    assert decision.monitor_id is not None
    assert decision.problem is not None
    watch = snapshot.watches[decision.monitor_id]
    if decision.problem.kind is not ProblemKind.MET_TRIGGER:
        return VerificationCase(watch, decision.problem)
    [key] = [row.breach.trigger_key for row in snapshot.state.monitors if row.id == watch.pk and row.breach]
    trigger = next(trigger for trigger in list_triggers(watch) if get_trigger_key(trigger) == key)
    return TriggerCase(watch, decision.problem, trigger)
