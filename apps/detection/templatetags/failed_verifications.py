"""Offers the rollback of a failed release on pages of apps that cannot import this one."""

from django import template

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.deployments.models import Deployment
from apps.detection.failed_releases import one_click_rollback
from apps.detection.failed_releases.failed_verifications import find_live_failure
from apps.detection.response import recommend_for_environment
from apps.rollbacks.proposals import get_proposal_url

register = template.Library()
register.filter("live_failure", find_live_failure)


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
