"""Put an environment variable back to the value that an earlier deployment was built with.

Where the plan names no deployment, it is the newest build with another value than now, which may be the live one: the
value from before the variable was changed, not that of an older release.

The value goes from Vercel to Vercel: it is never in the plan, in an event or in a sentence. It does nothing until
something is built again. Sensitive variables never tell their value, so people put those back.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from apps.providers.adapters.vercel import client, deployments, outcomes, production_state, variables
from apps.providers.adapters.vercel.action_kind import Way
from apps.providers.adapters.vercel.actions import PUT_VARIABLE_BACK
from apps.providers.adapters.vercel.client import API
from apps.providers.adapters.vercel.variables import PRODUCTION, Kept
from rollback_portal.sdk.api_client import Denied, credential, segment
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.capabilities.variables import fingerprint
from rollback_portal.sdk.contract import (
    Access,
    Call,
    Observation,
    Outcome,
    OutcomeKind,
    ProviderError,
    Seen,
    Sending,
    Settled,
)
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import LOOK, dig, quoted, refused, unknown

SAME_AS = "as in"
BUILDS_READ = 10  # the newest ones; one request each
ENTER = "Enter the earlier value at Vercel from where you keep it, then build again."


class ByHand(ProviderError):
    """Only people can put it back, because Vercel does not tell the value."""


@dataclass(frozen=True)
class Place:
    """A variable as it is now (`kept` is None where production has none of that name) and the value wanted."""

    kept: Kept | None
    value: str | None
    wanted: str


def settle(access: Access, call: Call) -> Settled:
    """Find the build that had the value from before the change. Raises ProviderError where Vercel does not tell it."""
    name = call.parameters["variable"]
    if call.parameters.get("deployment"):
        return Settled()
    kept = _kept(access, name)
    now = variables.project_values(access, [kept] if kept else []).get(name)
    built = [(one, _built_with(access, one).get(name)) for one in deployments.deployments(access).found[:BUILDS_READ]]
    other = [(one, value) for one, value in built if value != now]
    if not other:
        raise ByHand(f"The newest {len(built)} builds have the same {quoted(name)} as production has now. {ENTER}")
    source, value = other[0]
    if not value:
        if value is not None:
            raise ByHand(f"Vercel tells no value of {quoted(name)} for {_named(source)}. {ENTER}")
        raise ByHand(
            f"{quoted(name)} is new: {_named(source)} was built without it, so there is no earlier value. "
            "If it has to go, delete it at Vercel, then build again."
        )
    changed = f" It was last changed on {kept.changed_at:%Y-%m-%d %H:%M} UTC." if kept and kept.changed_at else ""
    told = [("ok", f"{quoted(name)} gets the value from before the change, of {_named(source)}.{changed}")]
    if further := next((one for one, earlier in other if earlier != value), None):
        text = f"{quoted(name)} was changed more than once: {_named(further)} had yet another value."
        told.append(("warning", f"{text} To get that one, name this build and propose again."))
    return Settled({"deployment": source.reference}, told)


def observe(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say whether production's variable has the value that the deployment was built with."""
    name, source = call.parameters["variable"], call.parameters.get("deployment")
    if sending and (made := _made_again(access, name, sending)):
        text = f"{quoted(name)} was made again with the value of {source}. It is sensitive, so Vercel never tells it."
        return Observation(Seen.DESIRED, text, {"variable": made.id}, as_of=datetime.now(UTC))
    place = _place(access, call)
    kept = place.kept
    changed = kept.changed_at.isoformat() if kept and kept.changed_at else ""
    identity = {"variable": kept.id if kept else "absent", "changed": changed}
    key = credential(access, "token", "Vercel").encode()
    readings = {"wanted": fingerprint(key, name, place.wanted)}
    if place.value is not None:
        readings["now"] = fingerprint(key, name, place.value)
    if place.value == place.wanted:
        text = f"{quoted(name)} has the value that {source} was built with."
        return Observation(Seen.DESIRED, text, identity, readings, datetime.now(UTC))
    if place.value is None:
        text = f"Production has no {quoted(name)}; {source} was built with one."
        return Observation(Seen.OTHER, text, identity, readings, datetime.now(UTC))
    readings[SAME_AS] = _same_as(access, name, place.value)
    others = [target for target in kept.targets if target != PRODUCTION] if kept else []
    shared = f" It is shared with {', '.join(others)}, which change with it." if others else ""
    when = f", changed {kept.changed_at:%Y-%m-%d %H:%M} UTC" if kept and kept.changed_at else ""
    text = f"{quoted(name)} has another value than {source} was built with{when}.{shared}"
    return Observation(Seen.OTHER, text, identity, readings, datetime.now(UTC))


def apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Set the variable to the deployment's value, or make it again where it is gone."""
    name, source = call.parameters["variable"], call.parameters.get("deployment")
    try:
        place = _place(access, call)
    except ByHand as error:
        return refused(f"{error} Nothing was sent.", needs_operator=True)
    base = f"projects/{client.project_path(access)}/env"
    if place.kept:
        path = f"/v9/{base}/{segment(place.kept.id, 'a variable id')}"
        answer = API.change(access, sending, "PATCH", path, client.scope(access), body={"value": place.wanted})
    else:
        kind = "sensitive" if _only_sensitive(access) else "encrypted"
        body = {"key": name, "value": place.wanted, "type": kind, "target": [PRODUCTION], "comment": _comment(sending)}
        answer = API.change(access, sending, "POST", f"/v10/{base}", client.scope(access), body=body)
    doing = f"put {quoted(name)} back to its value of {source}"
    if not answer.ok:
        return outcomes.refusal(access, answer, doing, secret=place.wanted)
    return _accepted(answer, name, doing, place.wanted)


def inverse(call: Call, baseline: Observation) -> Call | None:
    """Return the call that puts the value back that it had; None where no live deployment was built with that."""
    source = str(baseline.readings.get(SAME_AS) or "")
    if not source or baseline.seen is not Seen.OTHER:
        return None
    return Call(PUT_VARIABLE_BACK.name, {"variable": call.parameters["variable"], "deployment": source})


def stays(call: Call) -> Sequence[str]:
    """Say what a changed variable does not change."""
    return (
        "Deployments that are built already: they keep the value they were built with until one is built again.",
        "Variables of one branch only, of other environments and shared ones of the team.",
    )


def _comment(sending: Sending) -> str:
    return f"Put back by the rollback portal, {sending.marker}"


def _made_again(access: Access, name: str, sending: Sending) -> Kept | None:
    """Return the sensitive variable that this step has made, or None: only its comment can tell that it has."""
    for one in variables.in_production(access):
        if one.name == name and not one.readable and sending.marker and one.comment == _comment(sending):
            return one
    return None


def _only_sensitive(access: Access) -> bool:
    """Say whether the team lets nobody make a variable whose value can be read."""
    team = access.settings.get("team_id", "")
    try:
        answer = API.read(access, f"/v2/teams/{segment(team, 'a Vercel team id')}") if team else None
        return bool(answer and answer.ok and dig(answer.json(), "sensitiveEnvironmentVariablePolicy") == "on")
    except ProviderError:
        return False  # Vercel itself refuses it then, or makes it sensitive


def _place(access: Access, call: Call) -> Place:
    """Return the variable now and as wanted. Raises ProviderError, ByHand where Vercel does not tell the value."""
    name, source = call.parameters["variable"], call.parameters.get("deployment")
    kept = _kept(access, name)
    if not source:
        raise ByHand(f"No build was found that had the earlier value of {quoted(name)}. {ENTER}")
    wanted = _wanted(access, name, source)
    value = variables.project_values(access, [kept] if kept else []).get(name)
    if kept and value is None:
        raise ProviderError(f"Vercel does not tell the value of {quoted(name)} to this token.")
    if not wanted and value != wanted:  # which is also what it tells of a variable that was sensitive then
        raise ByHand(f"Vercel tells no value of {quoted(name)} for {source}: it was sensitive then, or empty. {ENTER}")
    return Place(kept, value, wanted)


def _kept(access: Access, name: str) -> Kept | None:
    """Return the variable as production has it, or None. Raises ProviderError, ByHand for a sensitive one."""
    kept = [one for one in variables.in_production(access) if one.name == name]
    if len(kept) > 1:
        raise ProviderError(f"Vercel has {len(kept)} production variables called {quoted(name)}; change them there.")
    if kept and not kept[0].readable:
        raise ByHand(
            f"{quoted(name)} is sensitive: Vercel never tells its value, so the portal cannot put it back. {ENTER}"
        )
    return kept[0] if kept else None


def _built_with(access: Access, build: HostedDeployment) -> dict[str, str]:
    try:
        return variables.deployment_values(access, build.reference)
    except Denied as error:
        raise ByHand(f"{error} {ENTER}") from None


def _named(build: HostedDeployment) -> str:
    return f"{build.reference} (built {build.created_at:%Y-%m-%d %H:%M} UTC)" if build.created_at else build.reference


def _wanted(access: Access, name: str, source: str) -> str:
    try:
        values = variables.deployment_values(access, source)
    except Denied as error:
        raise ByHand(f"{error} Enter the earlier value of {quoted(name)} at Vercel, then build again.") from None
    if name not in values:
        raise ProviderError(f"{source} was built without {quoted(name)}: there is no value to put back.")
    return values[name]


def _same_as(access: Access, name: str, value: str) -> str:
    """Return the live deployment where it was built with this value, else an empty text."""
    try:
        live = production_state.production(access).live.reference
        return live if live and variables.deployment_values(access, live).get(name) == value else ""
    except ProviderError:
        return ""  # only the way back is not known then


def _accepted(answer: Answer, name: str, doing: str, secret: str) -> Outcome:
    """Return how an answer of success ended; Vercel answers 201 also when it made nothing (`failed`)."""
    body = answer.json()
    made = dig(body, "created", 0) or dig(body, "created") or body
    failed = dig(body, "failed") or []
    if failed:
        said = quoted(dig(failed, 0, "error", "message") or dig(failed, 0, "error", "code"))
        quote = f" It says: “{said}”." if said and secret not in said else ""
        return refused(f"Vercel could not {doing}.{quote} Nothing was changed.", answer=answer)
    if dig(made, "key") != name:
        return unknown(f"Vercel answered {answer.status}, but not about {quoted(name)}. {LOOK}", answer)
    text = f"Vercel set {quoted(name)}. It counts from the next build on."
    return Outcome(OutcomeKind.SUCCEEDED, text, status=answer.status, evidence={"variable": str(dig(made, "id") or "")})


WAY = Way(observe, apply, stays, inverse=inverse, settle=settle)
