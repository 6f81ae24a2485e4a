"""Dates a release in a post-mortem's timeline by its deployment, which can be long before the portal heard of it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from pydantic import TypeAdapter

from apps.deployments.events import DEPLOYMENT_REGISTERED, LIVE_AFTER_RUN, OBSERVED_LIVE
from apps.deployments.models import Deployment
from apps.incidents.causes import LIVE, START_TIME_TOLERANCE, GoLive, get_go_live
from apps.incidents.models import Incident
from apps.timeline.models import Event

REPORT_KINDS = (DEPLOYMENT_REGISTERED.name, OBSERVED_LIVE.name, LIVE_AFTER_RUN.name)
RELEASE_TIMES_JSON = TypeAdapter(dict[int, GoLive])


def get_release_times(incident: Incident, events: Iterable[Event]) -> dict[int, GoLive]:
    """Return when the releases that the events report went live, by sequence number. Unknown times are left out."""
    release_times = {}
    for event in events:
        if event.kind not in REPORT_KINDS or event.seq is None or not (deployment := _find_deployment(event)):
            continue
        if event.kind == DEPLOYMENT_REGISTERED.name:
            go_live = get_incident_go_live(incident, deployment)
            if go_live.is_known:
                release_times[event.seq] = go_live
        else:
            # A release can go live several times. Cancel the tolerance to get the last time before this event.
            go_live = get_go_live(deployment, event.occurred_at - START_TIME_TOLERANCE)
            if go_live.is_known and go_live.at < event.occurred_at:
                release_times[event.seq] = go_live
    return release_times


def get_incident_go_live(incident: Incident, deployment: Deployment) -> GoLive:
    """Return when the release went live for the incident, and not when an undo soon brought it back."""
    periods = deployment.live_periods.exclude(ended_at__lte=incident.started_at).order_by("started_at")
    until = [incident.started_at + START_TIME_TOLERANCE, *periods.values_list("started_at", flat=True)[:1]]
    return get_go_live(deployment, min(until) - START_TIME_TOLERANCE)


def apply_release_times(events: list[Event], release_times: Mapping[int, GoLive]) -> list[Event]:
    """Move the events to their releases' times in memory, and return all of them by time."""
    for event in events:
        if go_live := release_times.get(event.seq or 0):
            event.occurred_at = go_live.at
            if event.kind == DEPLOYMENT_REGISTERED.name:  # its own text would misdate the registration
                place = "{service} {environment}".format_map(event.details)
                event.text = f"{describe_go_live(event.details['version'], place, go_live)}."
    return sorted(events, key=lambda event: event.occurred_at)


def describe_go_live(version: str, place: str, go_live: GoLive) -> str:
    return f"{version} went live in {place}" if go_live.label == LIVE else f"{version} was deployed to {place}"


def _find_deployment(event: Event) -> Deployment | None:
    deployments = Deployment.objects.filter(organisation_id=event.organisation_id)
    deployment = deployments.filter(pk=event.subject_id).first()
    return deployment or deployments.filter(merged_ids__contains=[event.subject_id]).first()
