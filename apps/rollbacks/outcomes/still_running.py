"""Finds the environments that still run a release which a run or an incident rolled back elsewhere."""

from __future__ import annotations

from collections.abc import Iterable

from django.db.models import Q

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.deployments.models import Deployment, Environment
from apps.incidents.impact import get_affected_services
from apps.incidents.models import Incident
from apps.releases import still_running
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_planned_effects


def list_still_running(subject: Incident | Rollback, person: Person) -> list[still_running.StillRunningWarning]:
    """Return warnings about environments that still run a release which this run or incident rolled back elsewhere.

    An open incident shows every such warning for its services, since a rollback may have been made outside the portal.
    """
    if isinstance(subject, Rollback):
        environment_filter = _match_running_reverted_code([subject])
    elif subject.resolved_at:
        environment_filter = _match_running_reverted_code(subject.rollbacks.select_related("plan", "organisation"))
    else:
        environment_filter = Q(service__in=get_affected_services(subject))
    visibility = get_internal_visibility(person)
    environments = Environment.objects.filter(environment_filter, organisation_id=subject.organisation_id)
    return still_running.list_warnings(filter_by_visibility(environments, visibility), visibility)


def _match_running_reverted_code(runs: Iterable[Rollback]) -> Q:
    """Match the environments that still run code which the release switch of one of `runs` has reverted.

    For example, if production went from v3 back to the target v2, this matches a staging environment that runs v3.
    """
    switches = [run for run in runs if get_planned_effects(run).release]
    targets = [run.target_id for run in switches]
    reverted = Deployment.objects.filter(rolled_back_to__in=targets).exclude(rolled_back_by="")
    commits = reverted.exclude(release__commit="").values("release__commit")
    # Each environment may have its own build of a commit, so match by commit as well as by release.
    runs_same_commit = Q(service__in=reverted.values("service"), live__release__commit__in=commits)
    runs_same_code = Q(live__release__in=reverted.values("release")) | runs_same_commit
    # Listing the services keeps Postgres from looking up the rollback origin of every environment first.
    return Q(service__in={run.service_id for run in switches}) & runs_same_code
