"""The first words of a postmortem, made of what the record knows. People say why, and change the rest."""

from __future__ import annotations

from typing import Any

from django.utils import timezone

from apps.accounts.time_zones import zone_of
from apps.communications.updates.fact_check import losses_of
from apps.deployments.releases.redeployment import told_about
from apps.deployments.targets.suspects import changes_of, span
from apps.incidents.models import Incident
from apps.metrics.report import MISSED, NOTHING, Figure, of_incident
from apps.postmortems import chosen_events
from apps.rollbacks.states import RollbackState


def first_words(incident: Incident) -> dict[str, Any]:
    """Return the texts of the first wording, and the events it tells."""
    figures = [figure for figure in of_incident(incident) if figure.state != NOTHING]
    return {
        "summary": _summary(incident),
        "impact": _impact(incident),
        "causes": _causes(incident),
        "went_well": _listed([_line(figure) for figure in figures if figure.state != MISSED]),
        "went_badly": _listed([_line(figure) for figure in figures if figure.state == MISSED]),
        "chosen": chosen_events.telling(chosen_events.offered(incident)),
    }


def _summary(incident: Incident) -> str:
    zone = zone_of(incident.organisation)
    began = timezone.localtime(incident.started_at, zone)
    until = timezone.localtime(incident.resolved_at, zone) if incident.resolved_at else None
    day = "%H:%M %Z" if until and until.date() == began.date() else "%d %B, %H:%M %Z"
    lasted = f" until {until:{day}}, for {span((until - began).total_seconds())}" if until else ""
    where = f"{incident.service.name}, {incident.environment.name}"
    lines = [f"{incident.title} ({incident.severity}; {where}), from {began:%d %B %Y, %H:%M %Z}{lasted}."]
    done = incident.rollbacks.filter(state=RollbackState.SUCCEEDED, finished_at__isnull=False)
    for run in done.select_related("question").order_by("finished_at"):
        at = timezone.localtime(run.finished_at, zone)
        lines.append(f"{run.question.title}: finished at {at:%H:%M %Z} ({run.reference}).")
    return "\n".join(lines)


def _impact(incident: Incident) -> str:
    share = incident.affected_users_percent
    lines = [f"About {share:g} % of users were affected."] if share is not None else []
    if incident.externally_visible:  # otherwise nobody has said so, which does not mean that nobody felt it
        lines.append("It was visible to customers.")
    return "\n".join([*lines, *(f"Lost: {loss}" for loss in losses_of(incident))])


def told_causes(incident: Incident) -> list[str]:
    """Return what people said of the cause so that a release could go out again, oldest first."""
    told = told_about(incident.rollbacks.values_list("pk", flat=True))
    return list(dict.fromkeys(f"{one['root_cause']}\n\nChanged and tested since: {one['evidence']}" for one in told))


def _causes(incident: Incident) -> str:
    lines, suspect = told_causes(incident), incident.suspect
    if suspect:
        changes = changes_of(suspect)
        words = f"{suspect.version}{f' by {suspect.author}' if suspect.author else ''}"
        lines.insert(0, f"Release {words}: {suspect.summary or 'no summary'}{f' ({changes})' if changes else ''}.")
    return "\n\n".join(lines)


def _line(figure: Figure) -> str:
    said = f"{figure.counted.good} of {figure.counted.cases}" if figure.measure.is_share else figure.words
    return f"{figure.measure.title}: {said}; the target is {figure.aim_words}."


def _listed(lines: list[str]) -> str:
    return "\n".join(f"- {line}" for line in lines)
