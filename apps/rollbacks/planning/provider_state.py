"""Reads the present state of everything that a plan would change, in parallel. Changes nothing."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

from django.db import connections

from rollback_portal.sdk.contract import (
    Access,
    Action,
    Airlock,
    Call,
    IdempotencyClass,
    Observation,
    Provider,
    ProviderError,
    Risk,
    Seen,
)

READ_AT_ONCE = 6


@dataclass
class Reading:
    """One part of one step to look at while planning."""

    said: dict[str, Any]
    provider: Provider
    access: Access
    call: Call
    findings: list[dict[str, str]] = field(default_factory=list)
    refusals: Sequence[str] = ()
    seen: Observation | None = None
    unasked: str = ""  # why it is not read now


def look(readings: Sequence[Reading]) -> list[dict[str, str]]:
    """Observe every part at once; what could not be read is a finding, and is read again when its step begins."""
    with ThreadPoolExecutor(READ_AT_ONCE, thread_name_prefix="planning") as pool:
        list(pool.map(_read, readings))
    return [finding for reading in readings for finding in reading.findings]


def _read(reading: Reading) -> None:
    action = reading.provider.action(reading.call.action)
    try:
        if action.risk is Risk.DESTRUCTIVE:
            _pass_airlock(reading)
        reading.seen = seen = _settle(reading) or _seen(reading)
    finally:
        connections.close_all()
    _keep(reading, action, seen)


def _settle(reading: Reading) -> Observation | None:
    """Write into the step what it leaves to the provider. Returns why it cannot be told, if so."""
    if reading.unasked:
        return None
    try:
        settled = reading.provider.settle(reading.access, reading.call)
    except ProviderError as error:
        return Observation(Seen.UNREADABLE, str(error))
    position = reading.said["position"]
    reading.findings += [{"level": level, "text": f"Step {position}: {text}"} for level, text in settled.told]
    reading.refusals = (*reading.refusals, *settled.refusals)
    if settled.losses:
        reading.said.setdefault("losses", []).extend(settled.losses)
    if settled.parameters:
        reading.said["parameters"] = parameters = {**reading.call.parameters, **settled.parameters}
        reading.call = replace(reading.call, parameters=parameters)
    return None


def _seen(reading: Reading) -> Observation:
    if reading.unasked:
        return Observation(Seen.UNREADABLE, reading.unasked)
    return reading.provider.observe(reading.access, reading.call)


def _pass_airlock(reading: Reading) -> None:
    judged = judge(reading.provider, reading.access, reading.call)
    reading.refusals = judged.refusals
    if judged.airlock:
        reading.said["airlock"][reading.call.part] = as_planned(judged.airlock)


def _keep(reading: Reading, action: Action, seen: Observation) -> None:
    """Write what was seen into the step of the plan."""
    said, part = reading.said, reading.call.part
    if seen.seen is Seen.UNREADABLE:
        if action.idempotency_class is not IdempotencyClass.UNREPEATABLE:
            reading.findings.append({"level": "warning", "text": f"Step {said['position']}: {seen.summary}"})
        return
    if said.get("turns_off"):
        return  # what it finds then is the run's own doing, and turning it on again would undo nothing
    said["baseline"][part] = dict(seen.identity)
    if seen.seen is Seen.DESIRED:
        reading.findings.append(
            {"level": "ok", "text": f"Step {said['position']} has nothing to do now: {seen.summary}"}
        )
    if inverse := reading.provider.inverse_of(reading.call, seen):
        said["compensation"][part] = {
            "action": inverse.action, "parameters": dict(inverse.parameters), "part": inverse.part,
        }  # fmt: skip


logger = logging.getLogger(__name__)


UNTOLD = "It cannot be told what would be lost, so nothing is let out."


@dataclass(frozen=True)
class Judged:
    """What a provider told of one destructive call, and the sentences that forbid it."""

    airlock: Airlock | None
    refusals: Sequence[str] = ()


def judge(provider: Provider, access: Access, call: Call) -> Judged:
    """Ask the provider what a call would lose and whether it can be done. Whatever it cannot tell is a refusal."""
    try:
        found = provider.airlock(access, call)
    except ProviderError as error:
        return Judged(None, (f"{error} {UNTOLD}",))
    except Exception as error:
        logger.exception("%s: what %s loses could not be told, by our own fault", provider.slug, call.action)
        unread = f"{provider.name} gave an answer that the portal cannot read ({type(error).__name__}). {UNTOLD}"
        return Judged(None, (unread,))
    return Judged(found, tuple(found.refusals) if found else ())


def as_planned(airlock: Airlock) -> dict[str, Any]:
    """Return what people agree to, as it stands in the plan. Times are in UTC."""
    return {
        "loses": airlock.loses,
        "safety_copy": airlock.safety_copy,
        "lost_from": _in_utc(airlock.lost_from),
        "lost_until": _in_utc(airlock.lost_until),
    }


def _in_utc(moment: datetime | None) -> str | None:
    return moment.astimezone(UTC).isoformat(timespec="seconds") if moment else None
