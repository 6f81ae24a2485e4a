"""Provides verification charts and connection errors to the service page, whose app cannot import this one."""

from collections.abc import Iterable, Mapping
from uuid import UUID

from django import template

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.deployments.models import Deployment, Environment, VerificationState
from apps.health.models import VerificationSample
from apps.releases.verification import Chart, load_charts, load_connection_errors
from apps.releases.views import HistoryRow

register = template.Library()


@register.simple_tag
def verification_charts(deployment: Deployment, environment: Environment) -> list[Chart]:
    return load_charts(environment, [deployment]).get(deployment.pk, [])


@register.filter
def current_verification(environments: Iterable[Environment]) -> Deployment | None:
    """Return the live deployment to show first: one that failed, else one being verified, else the first."""
    deployments = [environment.live for environment in environments if environment.live]
    for state in (VerificationState.FAILED, VerificationState.PENDING):
        for deployment in deployments:
            if deployment.verification_state == state:
                return deployment
    return deployments[0] if deployments else None


@register.simple_tag
def history_charts(history: Iterable[HistoryRow], environment: Environment) -> dict[UUID, list[Chart]]:
    """Load the charts of all rows in bulk. Select a row's with `for_deployment`."""
    return load_charts(environment, [row.target.deployment for row in history])


@register.simple_tag
def history_connection_errors(
    history: Iterable[HistoryRow], environment: Environment, person: Person
) -> dict[UUID, list[VerificationSample]]:
    """Load the connection errors of all rows, if the person has internal access to the environment."""
    if not may(person, SEE_INTERNAL, environment):
        return {}
    return load_connection_errors(row.target.deployment for row in history)


@register.filter
def for_deployment(items_by_deployment: Mapping[UUID, list[object]], deployment: Deployment) -> list[object]:
    """Return one deployment's part of the result of `history_charts` or `history_connection_errors`."""
    return items_by_deployment.get(deployment.pk, [])
