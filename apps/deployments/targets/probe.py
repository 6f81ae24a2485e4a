"""Look at the host ahead of need: can the targets still be served?"""

from __future__ import annotations

from datetime import timedelta
from functools import partial

from apps.deployments.models import Deployment, Environment
from apps.deployments.production import poll_schedule
from apps.deployments.production.host import HostSays, ask_host
from apps.deployments.production.live_sync import believe_host
from apps.deployments.production.variable_fingerprints import remember_variables
from apps.deployments.targets.candidates import SHOWN, look_up

EVERY = timedelta(minutes=5)
PATIENCE_SECONDS = 20.0
ASK = partial(ask_host, within_seconds=PATIENCE_SECONDS, anew=True)


def probe_targets(environment: Environment, *, within_seconds: float = PATIENCE_SECONDS) -> HostSays | None:
    """Ask the host about every candidate and keep the answers; returns what it said, None without a host.

    An unreachable host changes no verdict: what was found before stays, with its age. Call it outside a
    transaction.
    """
    host = ask_host(environment, within_seconds=within_seconds, anew=True)
    if host is not None:
        _keep(environment, host)
    return host


def probe_due() -> int:
    """Probe what nobody has probed for five minutes; returns how many environments. Many workers make one round."""
    probed = 0
    while places := poll_schedule.take("targets_at", EVERY):
        poll_schedule.keep_each(poll_schedule.ask_for(places, ASK), _keep_all)
        probed += len(places)
    return probed


def _keep_all(environment: Environment, host: HostSays | None) -> None:
    if host is not None:
        _keep(environment, host)
    remember_variables(environment)


def _keep(environment: Environment, host: HostSays) -> None:
    believe_host(environment, host)
    if host.problem:
        return
    rows = list(environment.deployments.order_by("-deployed_at", "-pk")[:SHOWN])
    for row in rows:
        usable, reason = look_up(row, host)
        hosted = host.listed.get(row.reference)
        served_at = row.served_at
        if served_at is None and hosted and hosted.served_production:
            served_at = hosted.created_at or row.deployed_at
        if (usable, reason, served_at) != (row.usable, row.usable_reason, row.served_at):  # seldom
            row.usable, row.usable_reason, row.served_at = usable, reason, served_at
            row.save(update_fields=["usable", "usable_reason", "served_at"])
    # Last, so that an old verdict never looks as if it were new.
    Deployment.objects.filter(pk__in=[row.pk for row in rows]).update(checked_at=host.at)
