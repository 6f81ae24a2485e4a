"""Offers the rollback of a failed release on pages of apps that cannot import this one."""

from collections import defaultdict
from collections.abc import Iterable
from functools import partial

from django import template

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.deployments.models import Deployment, Environment
from apps.detection.failed_releases import rollback_offers
from apps.detection.failed_releases.failed_verifications import VerificationFailure, find_live_failure
from apps.rollbacks.advice import Button, find_button, list_remedies
from apps.rollbacks.diagnosis import Diagnosis, diagnose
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
def rollback_offer(deployment: Deployment, person: Person, diagnosis: Diagnosis | None = None) -> dict[str, object]:
    """Offer the next step as the primary button. A rollback that is not the next step can still be proposed."""
    environment = deployment.environment
    context: dict[str, object] = {
        "deployment": deployment,
        "proposal_url": get_proposal_url(environment.pk, deployment),
        "permission": rollback_offers.may_roll_back(person, environment),
        "rollback": None,
        "recommendation": None,
        "button": None,
    }
    if not may(person, SEE_INTERNAL, deployment):
        return context
    diagnosis = diagnosis or diagnose(environment)
    return context | {
        "rollback": rollback_offers.find_pending_rollback(deployment),
        "recommendation": diagnosis.recommendation,
        "button": _find_button(diagnosis, deployment, person),
    }


def _find_button(diagnosis: Diagnosis, deployment: Deployment, person: Person) -> Button | None:
    environment, recommendation = diagnosis.environment, diagnosis.recommendation
    proposal_url = get_proposal_url(environment.pk, deployment)
    button = find_button(diagnosis, proposal_url, partial(list_remedies, environment, person))
    if button and recommendation and recommendation.is_rollback:
        return button._replace(label=f"Roll back from {deployment.version}")
    return button
