"""Warns about a rollback target that is weeks old, or many releases behind the live one."""

from __future__ import annotations

from datetime import timedelta

from django.db.models import Count, IntegerField, OuterRef, QuerySet, Subquery
from django.db.models.functions import Coalesce
from django.utils import timezone

from apps.core.database_functions import database_function
from apps.deployments.models import Deployment

MIN_STALE_AGE = timedelta(days=14)
MIN_STALE_RELEASE_COUNT = 5


def annotate_releases_behind(deployments: QuerySet[Deployment]) -> QuerySet[Deployment]:
    """Annotate the deployments so that `describe_staleness` needs no query."""
    return deployments.annotate(releases_behind=_build_releases_behind())


def count_releases_behind(deployment: Deployment) -> int:
    """Return how many releases a rollback to the deployment reverts. One query, unless it is already annotated."""
    if hasattr(deployment, "releases_behind"):
        return int(deployment.releases_behind)
    annotated = annotate_releases_behind(Deployment.objects.only("pk")).get(pk=deployment.pk)
    return count_releases_behind(annotated)


def describe_staleness(deployment: Deployment) -> str:
    """Return a warning if the target is old or many releases behind, or else "". One query, unless it is annotated."""
    releases_behind = count_releases_behind(deployment)
    age = timezone.now() - deployment.deployed_at
    facts = []
    if age >= MIN_STALE_AGE:
        facts.append(f"{age.days} days old")
    if releases_behind >= MIN_STALE_RELEASE_COUNT:
        facts.append(f"{releases_behind} releases behind the live one")
    return f"{deployment.version} is {' and '.join(facts)}." if facts else ""


@database_function(Deployment, IntegerField())
def _build_releases_behind() -> Coalesce:
    """Count the releases that a rollback to the deployment would revert, including the live one."""
    reverted = Deployment.objects.filter(
        environment=OuterRef("environment"),
        deployed_at__gt=OuterRef("deployed_at"),
        deployed_at__lte=OuterRef("environment__live__deployed_at"),
    )
    release_key = Coalesce("release", "pk")  # an unlinked deployment counts as a release of its own
    counts = reverted.values("environment").annotate(count=Count(release_key, distinct=True))
    return Coalesce(Subquery(counts.values("count")), 0)
