"""Retitles an environment's open incidents when a later failure begins in them."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from apps.deployments.models import Environment
from apps.detection.response.reporting import RELEASE_PROBLEMS
from apps.detection.response.state import Problem
from apps.incidents import lifecycle
from apps.incidents.causes import get_present_failure
from apps.incidents.models import Incident
from apps.rollbacks.diagnosis import ProblemKind

# These are not failures of the service, or are the result of a run.
UNTITLED_PROBLEMS = (ProblemKind.WORSE_OUTCOME, ProblemKind.UNREACHABLE, ProblemKind.SIGNED_OUT)
# These name a cause, so their title must not outlast them while something else is wrong.
CAUSE_PROBLEMS = (ProblemKind.STUCK_ROLLOUT, ProblemKind.INVALID_CERTIFICATE, ProblemKind.DEPENDENCY_REGRESSION)


def retitle_incidents(environment: Environment, problems: Sequence[Problem]) -> None:
    """`problems` are all of the environment's current ones, the most important first."""
    ended_problems = set(CAUSE_PROBLEMS) - {problem.kind for problem in problems}
    for incident in Incident.objects.active().filter(environment=environment):
        retitle_incident(incident, problems[0], ended_problems)


def retitle_incident(incident: Incident, problem: Problem, ended_problems: Collection[ProblemKind] = ()) -> Incident:
    """Return the incident, titled after the problem if that is a later failure of its primary environment."""
    title = problem.incident_title or problem.title
    if get_present_failure(incident).is_first or incident.title == title or problem.kind in UNTITLED_PROBLEMS:
        return incident
    # A restored release can fail like the one that it replaced, and is not the subject of the failure.
    names_release = problem.kind in RELEASE_PROBLEMS and not problem.doubt and not problem.is_known
    return lifecycle.retitle(
        incident,
        title=title,
        summary=problem.figures,
        names_release=names_release,
        problem=problem.kind,
        ended_problems=ended_problems,
    )
