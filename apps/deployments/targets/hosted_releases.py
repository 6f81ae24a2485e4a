"""Takes over releases that the host knows and nobody registered, as something to go back to."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.deployments import events, permissions
from apps.deployments.models import Deployment, Environment
from apps.deployments.production.host import HostSays, ask_host
from apps.deployments.production.live_release import locked, names_of
from apps.deployments.production.live_sync import release_of
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Unacceptable
from rollback_portal.sdk.capabilities.hosting import HostedDeployment

SHOWN = 10
LATELY = timedelta(days=90)
REASON = "It served production and worked."


@dataclass(frozen=True)
class Offer:
    """What the host has: releases that served production before the live one, newest first, or why it cannot tell."""

    releases: list[HostedDeployment]
    problem: str = ""


def offered(environment: Environment) -> Offer:
    """Return what could be taken over. Asks the host, for a few seconds at most.

    What is newer than the live release and served before was taken back there: nobody should be led to it.
    """
    said = ask_host(environment)
    if said is None:
        return Offer([], "No connection can tell what was served here.")
    if said.problem:
        return Offer([], said.problem)
    judged = set(environment.deployments.exclude(good=None).values_list("reference", flat=True))
    live = said.listed.get(said.live.reference) if said.live else None
    until = (live.created_at if live else None) or timezone.now()
    since = timezone.now() - LATELY
    found = [
        one
        for one in dict.fromkeys(said.listed.values())
        if one is not live
        and _may_serve_again(one)
        and since < (one.created_at or since) <= until
        and judged.isdisjoint(one.references)
    ]
    return Offer(found[:SHOWN])


def take_over(environment: Environment, references: Collection[str], *, by: Any) -> list[Deployment]:
    """Mark these releases as good, as the host describes them. Call it outside transactions: the host is asked.

    Raises Forbidden, or Unacceptable for one that the host does not list.
    """
    permissions.may_register(by, environment).or_refuse()
    said = ask_host(environment)
    if said is None or said.problem:
        raise Unacceptable(f"{said.problem if said else 'There is no host to ask.'} Nothing was changed.")
    if unknown := [one for one in references if one not in said.listed]:
        raise Unacceptable(f"{said.host} does not list {unknown[0][:100]}. Nothing was changed.", field="releases")
    return _keep(environment, [said.listed[one] for one in references], said, by)


@transaction.atomic
def _keep(environment: Environment, found: list[HostedDeployment], said: HostSays, by: Any) -> list[Deployment]:
    row = locked(environment)
    kept = []
    for one in found:
        deployment = release_of(row, one.reference, one, said.at)
        deployment.good = True
        deployment.served_at = deployment.served_at or one.created_at
        deployment.save(update_fields=["good", "served_at"])
        record(events.MARKED_GOOD, deployment, by=by, reason=REASON, **names_of(deployment))
        kept.append(deployment)
    return kept


def _may_serve_again(one: HostedDeployment) -> bool:
    return one.ready and one.served_production is not False and one.is_candidate is not False
