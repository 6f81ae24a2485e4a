"""Looks at the hosts every few seconds, so that what people change there is known here within half a minute."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from apps.deployments.models import Environment
from apps.deployments.production import poll_schedule
from apps.deployments.production.host import HostSays, ask_host, ask_what_is_live
from apps.deployments.production.live_sync import believe_host, newest_served, says_the_same, seen_again
from apps.providers.models import Connection

EVERY = timedelta(seconds=10)


def look(environment: Environment) -> Environment:
    """Ask the host now, for at most 2.5 s, and return the environment with what is live. Call it outside transactions.

    Where no host can tell, or it does not answer, the environment is as it was.
    """
    said = ask_host(environment, anew=True)
    return believe_host(environment, said) if said else environment


def look_due() -> int:
    """Ask about every environment whose time has come; returns about how many. Many workers make one round."""
    places = poll_schedule.take("look_at", EVERY)
    answers = poll_schedule.ask_for(places, ask_what_is_live)
    same = {place.pk: said for place, said in answers if said and says_the_same(place, said)}
    seen_again(same)
    poll_schedule.keep_each([(place, said) for place, said in answers if said and place.pk not in same], _keep)
    return len(places)


def hear(sender: Any, *, connection: Connection, **_: Any) -> None:
    """Look soon where a host has reported something, in the transaction that takes the report."""
    told = Environment.objects.filter(connections__role="hosting", connections__connection=connection)
    Environment.objects.filter(pk__in=told.values("pk")).update(look_at=None)


def _keep(environment: Environment, said: HostSays) -> None:
    believe_host(environment, _with_list(environment, said))


def _with_list(environment: Environment, said: HostSays) -> HostSays:
    """Return what the host says of a release that nobody has registered as well: its commit, its author, its time."""
    references = {newest_served(said.live), said.live.moving_to} - {""} if said.live else set()
    if environment.deployments.filter(reference__in=references).count() == len(references):
        return said
    return ask_host(environment, anew=True) or said
