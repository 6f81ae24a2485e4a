"""Facts that an incident's pages share: the suspect release, the rollback target and the RTO deadline."""

from __future__ import annotations

from datetime import datetime

from apps.incidents.causes.suspects import Suspect, get_go_live, list_suspects
from apps.incidents.models import Incident


def get_recovery_deadline(incident: Incident) -> datetime:
    """Return when the service's RTO expires, counted from the start of the incident."""
    return incident.started_at + incident.rto


def rank_suspects(incident: Incident) -> list[Suspect]:
    """Return the suspected releases. One that a person named comes before those suspected only by timing."""
    by_timing = _exclude_fixes(incident, list_suspects(incident.environment, incident.started_at))
    named_release = incident.visible_suspect
    if named_release is None:
        return by_timing

    named_suspect = next((suspect for suspect in by_timing if suspect.deployment.pk == incident.suspect_id), None)
    if named_suspect is None:
        reason = f"{named_release.version} was manually marked as the cause."
        named_suspect = Suspect(named_release, get_go_live(named_release, incident.started_at), reason)
    other_suspects = [suspect for suspect in by_timing if suspect is not named_suspect]
    return [named_suspect, *other_suspects]


def _exclude_fixes(incident: Incident, suspects: list[Suspect]) -> list[Suspect]:
    """Drop the releases that first appeared after a run was approved in response, such as the run's own revert."""
    if all(_get_first_release_time(suspect) <= incident.declared_at for suspect in suspects):
        return suspects
    runs = incident.environment.rollbacks.filter(approved_at__gte=incident.declared_at)
    responded_at = runs.order_by("approved_at").values_list("approved_at", flat=True).first()
    return [suspect for suspect in suspects if not responded_at or _get_first_release_time(suspect) <= responded_at]


def _get_first_release_time(suspect: Suspect) -> datetime:
    return min(suspect.deployment.served_at or suspect.go_live.at, suspect.go_live.at)


def format_error_rate(percent: float | None) -> str:
    """Describe an error rate in plain language: 70 as "7 in 10", 25 as "1 in 4", and rates below 9 as a percentage."""
    if percent is None or percent <= 0:
        return ""
    if percent >= 95:
        return "Almost all requests are failing"
    if percent > 60:
        return f"About {round(percent / 10)} in 10 requests are failing"
    if percent >= 9:
        requests_per_failure = max(2, round(100 / percent))
        return f"About 1 in {requests_per_failure} requests is failing"
    return f"{percent:.1f}% of requests are failing"
