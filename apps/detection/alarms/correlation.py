"""Decides which open incident, if any, is plausibly the same problem as a signal. Pure functions.

A signal is a group of alerts, a trigger that was met, or a failed verification. A duplicate incident can be merged, but
a wrong match cannot be undone, so a signal joins only on evidence.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from apps.incidents.models import Incident, Severity
from apps.incidents.states import IncidentState

CORRELATION_WINDOW = timedelta(minutes=30)
MAX_EVIDENCE_AGE = timedelta(hours=6)  # longer than Alertmanager's default repeat interval of four hours
MAX_SILENCE = timedelta(hours=25)  # allows for a source that renotifies daily
MAX_SEVERITY_GAP = 1
MIN_FLAPPING_INCIDENTS = 2  # an alert with this many open incidents is flapping


@dataclass(frozen=True)
class Signal:
    """A problem that monitoring reports in one environment."""

    severity: str
    started_at: datetime | None = None
    alert_names: frozenset[str] = frozenset()  # empty for a trigger or a failed verification
    alert_keys: frozenset[str] = frozenset()
    release_id: UUID | None = None  # the deployment that the signal blames
    previous_incident_ids: frozenset[UUID] = frozenset()  # those of an earlier, separate firing of the same alerts


@dataclass(frozen=True)
class Candidate:
    """An open incident, with what is known about its alerts and triggers."""

    incident: Incident
    detected_severity: str | None = None
    last_triggered_at: datetime | None = None
    same_alert_firing_at: datetime | None = None  # the last notification of a firing alert with the same name or key
    same_alert_ended_at: datetime | None = None
    other_alert_firing_at: datetime | None = None  # the last notification of a firing alert with another key
    other_alert_joined_at: datetime | None = None  # when the newest of those arrived


def select_incident(signal: Signal, candidates: Sequence[Candidate], now: datetime) -> Incident | None:
    """Return the open incident that new alerts or a trigger (`signal`) should join, or None to declare a new one."""
    matches = [candidate for candidate in candidates if _is_same_problem(signal, candidate, now)]
    if not matches:
        return _select_for_flapping_alert(candidates, now)
    same_signal_matches = [candidate for candidate in matches if _has_same_signal(signal, candidate, now)]
    incidents = [candidate.incident for candidate in same_signal_matches or matches]
    # The most severe (P0 sorts first), then the newest.
    return min(incidents, key=lambda incident: (incident.severity, -incident.number), default=None)


def exceeds_severity_gap(signal_severity: str, incident_severity: str) -> bool:
    """Return whether the signal is too severe for the incident, such as a P1 alert for a P3 incident."""
    gap = Severity.values.index(incident_severity) - Severity.values.index(signal_severity)
    return gap > MAX_SEVERITY_GAP


def _select_for_flapping_alert(candidates: Sequence[Candidate], now: datetime) -> Incident | None:
    """If the alert has already declared several open incidents, return the newest, to avoid declaring another."""
    last_seen_times = {}  # when each incident last heard from this alert
    for candidate in candidates:
        last_seen_at = max(filter(None, [candidate.same_alert_firing_at, candidate.same_alert_ended_at]), default=None)
        was_declared_automatically = candidate.incident.detected
        if last_seen_at and was_declared_automatically:
            last_seen_times[candidate.incident] = last_seen_at
    if len(last_seen_times) < MIN_FLAPPING_INCIDENTS:
        return None
    incident = max(last_seen_times, key=lambda incident: incident.number)
    is_recent = last_seen_times[incident] >= now - MAX_SILENCE
    # Joining an incident that is reported as recovering would hide the new outage from the status page.
    is_recovering = incident.state == IncidentState.MONITORING
    return incident if is_recent and not is_recovering else None


def _is_same_problem(signal: Signal, candidate: Candidate, now: datetime) -> bool:
    """Return whether new alerts or a trigger (`signal`) plausibly report the same problem as an open incident."""
    incident = candidate.incident
    is_rolling_back = incident.state == IncidentState.ROLLING_BACK
    is_ongoing = is_rolling_back or _is_after(candidate.other_alert_firing_at, now - CORRELATION_WINDOW)
    # Alerts that fire again after a long gap are a new outage, unless their previous incident is still ongoing.
    is_previous_incident = incident.pk in signal.previous_incident_ids
    if is_previous_incident and not is_ongoing:
        return False
    if _has_same_signal(signal, candidate, now):
        return True
    if exceeds_severity_gap(signal.severity, incident.severity):  # an outage must not join a minor incident
        return False
    blames_same_release = signal.release_id is not None and signal.release_id == incident.suspect_id
    if is_rolling_back or blames_same_release or is_previous_incident:
        return True
    return _is_close_in_time(signal, candidate, now) or _is_symptom(signal, candidate, now)


def _has_same_signal(signal: Signal, candidate: Candidate, now: datetime) -> bool:
    """Return whether the incident already tracks this alert or trigger (`signal`), with no long interruption."""
    incident = candidate.incident
    cutoff = (signal.started_at or now) - CORRELATION_WINDOW
    # Use the highest severity (P0 sorts first), so that lowering it does not make the same signal declare a duplicate.
    peak_severity = min(incident.severity, candidate.detected_severity or incident.severity)
    is_much_more_severe = exceeds_severity_gap(signal.severity, peak_severity)
    is_alert = bool(signal.alert_keys)  # otherwise a trigger or a failed verification
    if not is_alert:
        return not is_much_more_severe and _is_after(candidate.last_triggered_at, cutoff)

    # An alert that escalates stays in an automatically declared incident, but not in a minor one that a user declared.
    was_declared_by_user = not incident.detected
    if is_much_more_severe and was_declared_by_user:
        return False
    is_firing = _is_after(candidate.same_alert_firing_at, now - MAX_EVIDENCE_AGE)
    return is_firing or _is_after(candidate.same_alert_ended_at, cutoff)


def _is_close_in_time(signal: Signal, candidate: Candidate, now: datetime) -> bool:
    """Return whether the signal started at about the same time as the incident, or the incident was just active."""
    incident = candidate.incident
    if abs((signal.started_at or now) - incident.started_at) <= CORRELATION_WINDOW:
        return True
    activity_times = [incident.impact_changed_at, candidate.other_alert_joined_at]
    has_started_recently = incident.started_at >= now - MAX_EVIDENCE_AGE
    if has_started_recently:  # declaring an old problem late does not count as activity
        activity_times.append(incident.declared_at)
    return any(_is_after(time, now - CORRELATION_WINDOW) for time in activity_times)


def _is_symptom(signal: Signal, candidate: Candidate, now: datetime) -> bool:
    """Return whether the signal may be a symptom of a more severe incident that is recent or still alerting."""
    cutoff = now - MAX_EVIDENCE_AGE
    is_current = candidate.incident.started_at >= cutoff or _is_after(candidate.other_alert_firing_at, cutoff)
    return is_current and candidate.incident.severity < signal.severity  # P0 is most severe


def _is_after(time: datetime | None, cutoff: datetime) -> bool:
    return time is not None and time >= cutoff
