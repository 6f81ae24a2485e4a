"""What has happened in an environment since a rollback target was deployed."""

from __future__ import annotations

from typing import Any, NamedTuple

from django.db.models import Exists, OuterRef, Q, QuerySet

from apps.deployments.models import Deployment, Environment


class TargetHistory(NamedTuple):
    has_later_migrations: bool  # another deployment since then reported migrations
    was_run_target: bool  # a run has had it as its target
    skips_release: bool  # a deployment between it and the live one was not rolled back to it


def annotate_history(deployments: QuerySet[Deployment]) -> QuerySet[Deployment]:
    """Annotate the deployments so that `get_history` needs no query."""
    others = Deployment.objects.filter(environment=OuterRef("environment")).exclude(pk=OuterRef("pk"))
    between = others.filter(
        deployed_at__gt=OuterRef("deployed_at"), deployed_at__lt=OuterRef("environment__live__deployed_at")
    )
    return deployments.annotate(
        has_later_migrations=Exists(others.filter(deployed_at__gte=OuterRef("deployed_at")).exclude(migrations=[])),
        was_run_target=Exists(Environment.objects.filter(pk=OuterRef("environment"), rollbacks__target=OuterRef("pk"))),
        skips_release=Exists(between.filter(Q(rolled_back_by="") | ~Q(rolled_back_to=OuterRef("pk")))),
    )


def get_history(deployment: Deployment) -> TargetHistory:
    """Return the deployment's history. One query, unless it was loaded with `annotate_history`."""
    row: Any = deployment
    if not hasattr(row, "skips_release"):
        row = annotate_history(Deployment.objects.only("pk")).get(pk=deployment.pk)
    return TargetHistory(row.has_later_migrations, row.was_run_target, row.skips_release)
