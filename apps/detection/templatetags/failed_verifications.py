"""Offers the rollback of a failed release on pages of apps that cannot import this one."""

from collections import defaultdict
from collections.abc import Iterable

from django import template

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.deployments.models import Deployment, Environment
from apps.detection.failed_releases import one_click_rollback
from apps.detection.failed_releases.failed_verifications import VerificationFailure, find_live_failure
from apps.detection.response import recommend_for_environment
from apps.rollbacks.proposals import get_proposal_url
from rollback_portal.text import join_names

register = template.Library()
register.filter("live_failure", find_live_failure)


@register.filter
def live_failures(environments: Iterable[Environment]) -> list[VerificationFailure]:
    return [failure for environment in environments if (failure := find_live_failure(environment))]


@register.filter
def describe_failures(failures: Iterable[VerificationFailure]) -> str:
    """Return a sentence for each version, such as "v3.9.0 failed verification in eu and us."."""
    names_by_version = defaultdict(list)
    for failure in failures:
        names_by_version[failure.deployment.version].append(failure.deployment.environment.name)
    return " ".join(
        f"{version} failed verification in {join_names(names, 'and')}." for version, names in names_by_version.items()
    )


@register.inclusion_tag("detection/_rollback_offer.html")
def rollback_offer(deployment: Deployment, person: Person) -> dict[str, object]:
    """Link to the proposal form, or to the rollback that has already been proposed or whose outcome comes first."""
    may_see_rollbacks = may(person, SEE_INTERNAL, deployment)
    return {
        "deployment": deployment,
        "proposal_url": get_proposal_url(deployment.environment_id, deployment),
        "rollback": one_click_rollback.find_pending_rollback(deployment) if may_see_rollbacks else None,
        "recommendation": recommend_for_environment(deployment.environment) if may_see_rollbacks else None,
        "permission": one_click_rollback.may_roll_back(person, deployment.environment),
    }
