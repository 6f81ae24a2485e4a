"""Retitles an environment's open incidents when a later failure begins in them."""

from __future__ import annotations

from apps.deployments.models import Environment
from apps.detection.response.reporting import RELEASE_PROBLEMS
from apps.detection.response.state import Problem, ProblemKind
from apps.incidents import lifecycle
from apps.incidents.causes import get_present_failure
from apps.incidents.models import Incident

# These are not failures of the service, or are the result of a run.
UNTITLED_PROBLEMS = (ProblemKind.WORSE_OUTCOME, ProblemKind.UNREACHABLE, ProblemKind.SIGNED_OUT)


def retitle_incidents(environment: Environment, problem: Problem) -> None:
    for incident in Incident.objects.active().filter(environment=environment):
        retitle_incident(incident, problem)


def retitle_incident(incident: Incident, problem: Problem) -> Incident:
    """Return the incident, titled after the problem if that is a later failure of its primary environment."""
    failure = get_present_failure(incident)
    is_changed = not failure.is_first and incident.title != problem.title
    if not is_changed or problem.kind in UNTITLED_PROBLEMS:
        return incident
    # A restored release can fail like the one that it replaced, and is not the subject of the failure.
    names_release = problem.kind in RELEASE_PROBLEMS and not problem.doubt and not problem.is_known
    return lifecycle.retitle(incident, title=problem.title, summary=problem.figures, names_release=names_release)
