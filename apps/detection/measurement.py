"""Read the number that a trigger is about: from a provider, the outside probe, or what users have reported."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from math import ceil
from typing import Any

from django.db.models import Count, Q, QuerySet, Sum
from django.utils import timezone

from apps.checks.models import ProbeRound
from apps.deployments.models import Environment, EnvironmentConnection
from apps.detection.models import UserReport
from apps.detection.trigger import Look
from apps.playbooks.definition.guidance import Trigger
from apps.playbooks.definition.vocabulary import TOLD_BY
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.connections.credentials import KeysMissing, SealBroken
from rollback_portal.sdk.contract import Access, Call, Provider

USUAL_MINUTES = 24 * 60  # what is usual is the same number over the last day
SHORTEST_MINUTES = 1.0
UNTOLD_MINUTES = 5.0  # the window of a trigger that names no time
REPORTED_MINUTES = 60.0  # the same, where it counts what users report


def look(environment: Environment, trigger: Trigger) -> Look:
    """Look once at the number of a trigger. Asks the outside: call it in no transaction. Never raises for a source."""
    if use := _source(environment, trigger):
        return _ask(environment, trigger, use)
    if trigger.signal in COUNTED and trigger.above is not None:
        return COUNTED[trigger.signal](environment, trigger)
    return Look(f"Nothing that is connected here measures “{trigger.signal.replace('_', ' ')}”.")


def is_readable(environment: Environment, trigger: Trigger) -> bool:
    """Say whether the number can be read here: its source is connected, or it is counted by the portal itself."""
    if use := _source(environment, trigger):
        return _connected(environment, use.partition(".")[0]) is not None
    return trigger.signal in COUNTED and trigger.above is not None


def _source(environment: Environment, trigger: Trigger) -> str:
    """Return `<connection role>.<check>` that tells the number: as the trigger says, or whatever is connected here."""
    name = TOLD_BY.get(trigger.signal)
    if trigger.use or name is None:
        return trigger.use
    for one in environment.connections.select_related("connection").order_by("role"):
        if any(check.name == name for check in registry.provider(one.connection.provider).checks):
            return f"{one.role}.{name}"
    return ""


def _ask(environment: Environment, trigger: Trigger, use_of: str) -> Look:
    role, _, name = use_of.partition(".")
    use = _connected(environment, role)
    if use is None:
        return Look(f"There is no {role} connection to read it from.")
    provider = registry.provider(use.connection.provider)
    try:
        declared, access = provider.declared_check(name), credentials.access(use.connection)
    except KeyError:
        return Look(f"{provider.name} does not tell this number.")
    except (SealBroken, KeysMissing) as broken:
        return Look(str(broken))
    if not declared.measures:
        return _whether_it_fails(provider, access, Call(name, trigger.parameters))
    if trigger.above is None and trigger.above_usual_percent is None:
        return Look("This trigger says no limit, so it starts nothing.")
    minutes = _window(trigger, declared.resolution_seconds / 60)
    value, text = _number(provider, access, name, minutes, trigger)
    limit = trigger.above
    if trigger.above is None and value is not None:
        usual, why = _number(provider, access, name, USUAL_MINUTES, trigger)
        if usual is None:
            return Look(f"What is usual cannot be read: {why}")
        limit = usual * (1 + (trigger.above_usual_percent or 0) / 100)
    if value is None or limit is None:
        return Look(text)
    text = f"{declared.title}: {value:.4g} {declared.unit} over {minutes:g} min; too high above {limit:.4g}."
    return Look(text, value, limit, timedelta(minutes=minutes))


def _window(trigger: Trigger, finest: float) -> float:
    """Return over how many minutes to look: what must last is looked at finely, but a source needs time to count."""
    lasting = min(trigger.for_minutes or UNTOLD_MINUTES, max(SHORTEST_MINUTES, 2 * finest))
    return max(1, ceil(finest), trigger.within_minutes or (lasting if trigger.for_minutes else UNTOLD_MINUTES))


def _number(
    provider: Provider, access: Access, name: str, minutes: float, trigger: Trigger
) -> tuple[float | None, str]:
    told = provider.examine(access, Call(name, {**trigger.parameters, "window_minutes": minutes, "above": 0}))
    return told.value, told.message


def _whether_it_fails(provider: Provider, access: Access, call: Call) -> Look:
    """Ask a check that answers yes or no. What cannot be asked has not failed: we may be the ones who are cut off."""
    told = provider.examine(access, call)
    return Look(told.message) if told.holds is None else Look(told.message, float(not told.holds), 0)


def _connected(environment: Environment, role: str) -> EnvironmentConnection | None:
    return environment.connections.filter(role=role).select_related("connection").first()


def _rounds(environment: Environment, minutes: float) -> dict[str, Any]:
    rows = ProbeRound.objects.filter(environment=environment, at__gte=timezone.now() - timedelta(minutes=minutes))
    return rows.aggregate(
        asked=Sum("requests"), broken=Sum("failures"), rounds=Count("pk"), bad=Count("pk", filter=Q(failures__gt=0))
    )


def _health_checks(environment: Environment, trigger: Trigger) -> Look:
    minutes = trigger.within_minutes or UNTOLD_MINUTES
    seen = _rounds(environment, minutes)
    if not seen["rounds"]:
        return Look("The outside probe has not looked lately.")
    text = f"{seen['bad']} of {seen['rounds']} looks from outside failed within {minutes:g} min"
    return _counted(trigger, seen["bad"], text, minutes)


def _failed_requests(environment: Environment, trigger: Trigger) -> Look:
    minutes = trigger.within_minutes or (SHORTEST_MINUTES if trigger.for_minutes else UNTOLD_MINUTES)
    seen = _rounds(environment, minutes)
    if not seen["asked"]:
        return Look("The outside probe has not looked lately.")
    percent = 100.0 * seen["broken"] / seen["asked"]
    return _counted(trigger, percent, f"{percent:.3g} % of requests from outside fail over {minutes:g} min", minutes)


def reports_counted(environment: Environment, trigger: Trigger, at: datetime) -> QuerySet[UserReport]:
    """Return the users' reports that a trigger counts at a time; none where it is about something else."""
    minutes = trigger.within_minutes or REPORTED_MINUTES
    rows = UserReport.objects.filter(environment=environment, reported_at__gte=at - timedelta(minutes=minutes))
    kinds = {"critical_reports": rows.filter(critical=True), "user_reports": rows}
    return kinds.get(trigger.signal, rows.none())


def _reports(environment: Environment, trigger: Trigger) -> Look:
    minutes = trigger.within_minutes or REPORTED_MINUTES
    made = reports_counted(environment, trigger, timezone.now()).count()
    words = "critical reports" if trigger.signal == "critical_reports" else "reports"
    return _counted(trigger, made, f"{made} {words} of users within {minutes:g} min", minutes)


def _counted(trigger: Trigger, value: float, text: str, minutes: float) -> Look:
    assert trigger.above is not None
    return Look(f"{text}; too many above {trigger.above:g}.", value, trigger.above, timedelta(minutes=minutes))


# What the portal measures by itself, by the signal's name.
COUNTED: dict[str, Callable[[Environment, Trigger], Look]] = {
    "health_check_failures": _health_checks,
    "error_rate_percent": _failed_requests,
    "critical_reports": _reports,
    "user_reports": _reports,
}
