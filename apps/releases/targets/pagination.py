"""Pages through an environment's deployments, so that any of them can be selected as a target."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models import Q, QuerySet, Window
from django.db.models.functions import RowNumber
from django.utils import timezone

from apps.accounts.permissions import Visibility
from apps.deployments.models import Deployment, Environment
from apps.releases.targets.candidates import MAX_RECENT_TARGETS, NEWEST_FIRST, Target, list_targets, load_targets
from apps.releases.tracking.host import fetch_host_report


@dataclass(frozen=True)
class TargetPage:
    """The targets of a form. A cursor is the ID of a page's first deployment, or "" for the latest ones."""

    targets: list[Target]  # the latest ones, which include the default, followed by any older ones that are listed
    listed: list[Target]  # the page and the selected target
    cursor: str
    cursor_choices: list[tuple[str, str]]  # empty if there is only one page


def get_target_page(
    environment: Environment,
    before: datetime | None,
    *,
    fixes_since: datetime | None = None,
    cursor: str,
    selected: str,
    query_host: bool = True,
    visibility: Visibility | None = None,
) -> TargetPage:
    """Like `list_targets`, but add the page at `cursor` and the deployment whose ID or reference is `selected`."""
    visibility = visibility or Visibility(environments=frozenset({environment.pk}))
    latest = list_targets(environment, before, fixes_since=fixes_since, query_host=query_host, visibility=visibility)
    if len(latest) < MAX_RECENT_TARGETS:
        return TargetPage(latest, latest, "", [])

    page_ids = {deployment.pk for deployment in get_deployment_page(environment, cursor)}
    latest_ids = {target.deployment.pk for target in latest}
    listed_ids = set(page_ids or latest_ids)
    if deployment := _find_deployment(environment, selected):
        listed_ids.add(deployment.pk)
    targets = list(latest)
    if older_ids := listed_ids - latest_ids:
        older = environment.deployments.filter(pk__in=older_ids).order_by(*NEWEST_FIRST)
        host_report = fetch_host_report(environment) if query_host else None
        targets += load_targets([environment], older, visibility, before, host_report, fixes_since)
    listed = [target for target in targets if target.deployment.pk in listed_ids]
    listed.sort(key=lambda target: target.deployment.deployed_at, reverse=True)
    return TargetPage(targets, listed, cursor, _list_cursor_choices(environment))


def get_deployment_page(environment: Environment, cursor: str) -> QuerySet[Deployment]:
    """Return the deployment that `cursor` identifies and those just before it, or none if it is unknown."""
    first = _find_deployment(environment, cursor)
    if first is None:
        return environment.deployments.none()
    is_on_page = Q(deployed_at__lt=first.deployed_at) | Q(deployed_at=first.deployed_at, pk__lte=first.pk)
    return environment.deployments.filter(is_on_page).order_by(*NEWEST_FIRST)[:MAX_RECENT_TARGETS]


def _find_deployment(environment: Environment, identifier: str) -> Deployment | None:
    if not identifier:
        return None
    try:
        deployment_id = UUID(identifier)
    except ValueError:
        has_id = Q()
    else:
        has_id = Q(pk=deployment_id) | Q(merged_ids__contains=[deployment_id])
    return environment.deployments.filter(has_id | Q(reference=identifier)).order_by(*NEWEST_FIRST).first()


def _list_cursor_choices(environment: Environment) -> list[tuple[str, str]]:
    rows = environment.deployments.annotate(position=Window(RowNumber(), order_by=NEWEST_FIRST) % MAX_RECENT_TARGETS)
    first_rows = rows.filter(position=1).order_by(*NEWEST_FIRST).values_list("pk", "version", "deployed_at")
    choices = [
        (str(pk), f"{version} ({timezone.localtime(deployed_at):%-d %b %Y}) and older")
        for pk, version, deployed_at in first_rows[1:]
    ]
    return [("", "Latest releases"), *choices] if choices else []
