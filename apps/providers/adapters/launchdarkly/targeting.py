"""Put a flag's settings of one environment back to an earlier version: who gets it, its rollout, whether it is on.

LaunchDarkly keeps what a flag was before each change in the entries of its audit log. The settings are sent back as
they stand there, by JSON Patch, as LaunchDarkly's own Terraform provider sets them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from typing import Any

from apps.providers.adapters.launchdarkly import approvals, outcomes
from apps.providers.adapters.launchdarkly.client import (
    API,
    LONGEST_KEY,
    PAST_CONFLICTS,
    environment_key,
    flag_path,
    project_key,
    read_flag,
    time_of,
)
from rollback_portal.sdk.api_client import segment
from rollback_portal.sdk.contract import (
    Access,
    Action,
    Call,
    IdempotencyClass,
    Observation,
    Outcome,
    OutcomeKind,
    Parameter,
    ProviderError,
    Reversibility,
    Risk,
    Seen,
    Sending,
    Settled,
)
from rollback_portal.sdk.outcomes import LOOK, dig, quoted, unknown

RESTORE_TARGETING = Action(
    name="restore_targeting",
    title="Put a flag's targeting back",
    parameters=(
        Parameter("flag", "Flag", help="Its key."),
        Parameter(
            "version",
            "Version",
            kind="number",
            required=False,
            help="Of the flag's settings in this environment. Left empty, it is the one before the newest change.",
        ),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Put the targeting back that the flag had before this step.",
    usual_seconds=3,
    gives_up_seconds=30,
    settle_seconds=1,
    inverse="restore_targeting",
    reversibility=Reversibility.AUTOMATIC,
)
PARTS = ("on", "fallthrough", "rules", "targets", "contextTargets", "prerequisites", "offVariation")
CHANGES_READ = 20  # of the newest; one request each


@dataclass(frozen=True)
class Earlier:
    """What a flag was until a change: its settings then, and the change in LaunchDarkly's words."""

    version: int
    settings: Mapping[str, Any]
    change: str


def settle(access: Access, call: Call) -> Settled:
    """Name the version from before the newest change. Raises ProviderError where the audit log tells none."""
    flag, version = call.parameters["flag"], call.parameters.get("version")
    if version is not None:
        return Settled(
            told=(("ok", f"{flag} was at version {version:g} until this: {_earlier(access, call).change}."),)
        )
    now = _settings(access, read_flag(access, flag))
    found = next((one for one in history(access, flag) if _differing(now, one.settings)), None)
    if found is None:
        raise ProviderError(f"LaunchDarkly's audit log tells no earlier targeting of {flag} in this environment.")
    text = f"{flag} goes back to version {found.version}, to before this: {found.change}."
    return Settled({"version": found.version}, (("ok", text),))


def observe(access: Access, call: Call) -> Observation:
    """Say whether the flag is set as it was in the wanted version. Raises ProviderError."""
    flag, wanted = call.parameters["flag"], _earlier(access, call)
    now = _settings(access, read_flag(access, flag))
    identity, other = {"version": dig(now, "version")}, _differing(now, wanted.settings)
    if not other:
        text = f"{flag} is set as it was in version {wanted.version}."
        return Observation(Seen.DESIRED, text, identity, as_of=datetime.now(UTC))
    text = f"{flag} is at version {identity['version']}; {', '.join(other)} differ from version {wanted.version}."
    readings = {name: quoted(_plain(now.get(name))) for name in other}
    return Observation(Seen.OTHER, text, identity, readings, datetime.now(UTC))


def apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Send the earlier settings, in one request that counts as a whole or not at all."""
    flag, wanted, where = call.parameters["flag"], _earlier(access, call), environment_key(access)
    now = _settings(access, read_flag(access, flag))
    if not (other := _differing(now, wanted.settings)):
        return Outcome(OutcomeKind.SUCCEEDED, f"{flag} is set as in version {wanted.version}. Nothing was sent.")
    patch = [_operation(f"/environments/{where}/{name}", now.get(name), wanted.settings.get(name)) for name in other]
    body = {"comment": sending.reason, "patch": patch}
    answer = API.change(access, sending, "PATCH", flag_path(access, flag), PAST_CONFLICTS, body=body)
    doing = f"put {flag} back to version {wanted.version}"
    if not answer.ok:
        standing = partial(approvals.standing, access, flag, "")
        return outcomes.refusal(access, answer, flag, doing, f"put back to version {wanted.version}", standing)
    if dig(answer.json(), "key") != flag:
        return unknown(f"LaunchDarkly answered {answer.status}, but not with the flag {flag}. {LOOK}", answer)
    return Outcome(OutcomeKind.SUCCEEDED, f"LaunchDarkly put {flag} back to version {wanted.version}.", answer.status)


def inverse(call: Call, baseline: Observation) -> Call | None:
    """Return the call that puts the version back that was there before."""
    version = baseline.identity.get("version")
    if baseline.seen is not Seen.OTHER or not isinstance(version, int):
        return None
    return Call(RESTORE_TARGETING.name, {"flag": call.parameters["flag"], "version": version})


def history(access: Access, flag: str) -> Iterator[Earlier]:
    """Yield what the flag was before each of its newest changes in this environment. Raises ProviderError."""
    where = environment_key(access)
    spec = f"proj/{project_key(access)}:env/{where}:flag/{segment(flag, 'a flag key', LONGEST_KEY)}"
    answer = API.read(access, "/api/v2/auditlog", {"spec": spec, "limit": CHANGES_READ})
    entries = dig(answer.json(), "items") if answer.ok else None
    if not isinstance(entries, list):
        raise API.unreadable(access, answer, f"The audit log of {flag}")
    for entry in entries:
        found = API.read(access, f"/api/v2/auditlog/{segment(dig(entry, '_id'), 'an id of the audit log')}")
        if not found.ok:
            raise API.unreadable(access, found, f"A change of {flag}")
        before = dig(found.json(), "previousVersion")
        settings = dig(before, "environments", where) or before  # the whole flag, or only its part of the environment
        if isinstance(version := dig(settings, "version"), int) and isinstance(dig(settings, "on"), bool):
            yield Earlier(version, settings, _change(entry))


def _earlier(access: Access, call: Call) -> Earlier:
    """Return the wanted version. Raises ProviderError where the audit log does not have it."""
    flag, version = call.parameters["flag"], call.parameters.get("version")
    if version is None:
        raise ProviderError(f"Which version of {flag} is wanted was not settled with the plan. Propose again.")
    if found := next((one for one in history(access, flag) if one.version == version), None):
        return found
    raise ProviderError(f"LaunchDarkly's audit log does not tell version {version:g} of {flag} in its newest changes.")


def _settings(access: Access, flag: Any) -> Mapping[str, Any]:
    settings = dig(flag, "environments", environment_key(access))
    if not isinstance(settings, dict):
        raise ProviderError("LaunchDarkly does not tell how the flag is set in this environment.")
    return settings


def _differing(now: Mapping[str, Any], then: Mapping[str, Any]) -> list[str]:
    """Return which parts are not as they were; an empty list and none at all are the same."""
    return [name for name in PARTS if _set(now, name) != _set(then, name)]


def _set(settings: Mapping[str, Any], name: str) -> Any:
    value = settings.get(name)
    return None if value == [] else _plain(value)


def _plain(value: Any) -> Any:
    """Return a setting without the ids that LaunchDarkly gives to rules and clauses anew."""
    if isinstance(value, dict):
        return {name: _plain(one) for name, one in value.items() if name not in ("_id", "ref")}
    return [_plain(one) for one in value] if isinstance(value, list) else value


def _operation(path: str, now: Any, then: Any) -> dict[str, Any]:
    """Return the operation of a JSON Patch that sets a part, or takes it away where it was not set then."""
    if then is None and not isinstance(now, list):
        return {"op": "remove", "path": path}
    return {
        "op": "add" if now is None else "replace",
        "path": path,
        "value": _plain(then or []) if isinstance(now, list) else _plain(then),
    }


def _change(entry: Any) -> str:
    """Return who changed what, and when."""
    who = dig(entry, "member", "email") or dig(entry, "token", "name") or "somebody"
    return f"{quoted(who)} {quoted(dig(entry, 'titleVerb') or 'changed it')}{time_of(dig(entry, 'date'))}"
