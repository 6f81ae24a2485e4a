"""Turns one step of a playbook into a step of a plan: what exactly is sent, and through which connection.

Reads no provider; what has to be read is returned as a `Reading`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from apps.deployments.connection_roles import ONLY_READ
from apps.deployments.models import Environment
from apps.deployments.validation import PUBLIC_PORTS
from apps.playbooks.definition.placeholders import Unfilled, substitute
from apps.playbooks.definition.playbook import ActionStep, CheckStep, GateStep, HumanStep, Stage, Step
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.models import Connection
from apps.rollbacks.planning.error_limit import HOLDS_SECONDS
from apps.rollbacks.planning.provider_state import Reading
from apps.timeline.exceptions import Unacceptable
from rollback_portal.sdk.contract import Call, Provider, Risk
from rollback_portal.sdk.network import egress_policy

CHECK_USUAL_SECONDS = 10


HUMAN_USUAL_SECONDS = 300


KEPT = ("if_it_fails", "turns_on", "turns_off")  # said only where there is something to say


RELEASING_ROLES = frozenset({"hosting", "code", "backend"})  # what may change the release does so only there


def plan_step(
    environment: Environment, step: Step, position: int, values: Mapping[str, Any], readings: list[Reading]
) -> dict[str, Any]:
    """Return the step as the plan has it, and note in `readings` what of it is to be looked at.

    `values` are those of the placeholders. Raises Unacceptable, naming the field, for what can never be done.
    """
    said: dict[str, Any] = {"position": position, "name": step.name, "on_failure": str(step.on_failure)}
    said |= {name: value for name in KEPT if (value := getattr(step, name))}
    if step.losses:
        said["losses"] = [filled(loss.text, values, 0) for loss in step.losses]
    if isinstance(step, CheckStep):
        planned = _asked(environment, step, values, position) if step.check.use else _looked_at(step, values, position)
        return {**said, **planned, **_times_of_check(step)}
    if isinstance(step, HumanStep):
        return {
            **said, "kind": "human", "instructions": filled(step.instructions, values, position),
            "evidence": step.evidence, "usual_seconds": step.usual_seconds or HUMAN_USUAL_SECONDS,
            "gives_up_seconds": step.gives_up_seconds or 0, **_by_hand(step, values, position),
        }  # fmt: skip
    if isinstance(step, GateStep):
        usual = step.usual_seconds or HUMAN_USUAL_SECONDS
        return {**said, "kind": "gate", "usual_seconds": usual, "gives_up_seconds": 0}
    assert isinstance(step, ActionStep)
    return _action(environment, step, said, values, readings)


def _by_hand(step: HumanStep, values: Mapping[str, Any], position: int) -> dict[str, Any]:
    """Return what a person's work does, as far as the playbook says it: how bad, what is different, what they see."""
    said = {
        "risk": "" if step.risk is Risk.SAFE else str(step.risk),
        "restores": step.restores,
        "changes": filled(step.changes, values, position),
        "expect": filled(step.expect, values, position),
    }
    return {name: text for name, text in said.items() if text}


def _looked_at(step: CheckStep, values: Mapping[str, Any], position: int) -> dict[str, Any]:
    check = step.check
    asked = {
        "path": check.path, "url": check.url, "method": check.method, "status": check.status,
        "contains": check.contains, "header": dict(check.header), "json": check.json,
    }  # fmt: skip
    planned = {key: filled(value, values, position) for key, value in asked.items() if value}
    if url := planned.get("url"):
        _refuse_address(url, position)
    if check.failing_percent is not None:
        planned["failing_percent"] = check.failing_percent
    return {"kind": "check", "check": planned}


def _refuse_address(url: str, position: int) -> None:
    try:
        egress_policy.check_address(url, public_ports=PUBLIC_PORTS)
    except egress_policy.AddressRefused as refused:
        raise Unacceptable(f"Step {position}: {refused}", code="address_not_allowed", field="playbook") from None


def _asked(environment: Environment, step: CheckStep, values: Mapping[str, Any], position: int) -> dict[str, Any]:
    """Return a check that a provider answers, with the connection through which it is asked."""
    check, connection = step.check, connection_for(environment, step.check.role, position)
    provider = registry.provider(connection.provider)
    call = Call(check.name, filled(dict(check.parameters), values, position))
    if problems := provider.check_problems(call):
        raise Unacceptable(f"Step {position}: {problems[0]}", field="playbook")
    declared = provider.declared_check(check.name)
    asked: dict[str, Any] = {"name": check.name, "title": declared.title, "unit": declared.unit}
    asked |= {"parameters": call.parameters, **({"counts": True} if declared.counts else {})}
    return {"kind": "check", "role": check.role, **_through(provider, connection), "check": asked}


def _times_of_check(step: CheckStep) -> dict[str, Any]:
    within, holds = step.check.within_seconds, step.check.holds_minutes * 60
    holds = max(holds, HOLDS_SECONDS) if step.check.failing_percent is not None else holds
    return {
        "usual_seconds": step.usual_seconds or min(CHECK_USUAL_SECONDS, within) + holds,
        "gives_up_seconds": (step.gives_up_seconds or within) + holds,
        **({"holds_seconds": holds} if holds else {}),
    }


def _through(provider: Provider, connection: Connection) -> dict[str, Any]:
    return {"provider": provider.slug, "connection": {"id": str(connection.pk), "version": connection.version}}


def _action(
    environment: Environment, step: ActionStep, said: dict[str, Any], values: Mapping[str, Any], readings: list[Reading]
) -> dict[str, Any]:
    if step.role in ONLY_READ:
        raise Unacceptable(f"Step {said['position']}: nothing is changed through {step.role}.", field="playbook")
    connection = connection_for(environment, step.role, said["position"])
    provider = registry.provider(connection.provider)
    action = next((one for one in provider.actions if one.name == step.action), None)
    if action is None or not provider.offers(step.role, action):
        raise Unacceptable(
            f"Step {said['position']}: as {step.role}, {provider.name} cannot “{step.action}”. "
            "Choose another playbook or connection.",
            field="playbook",
        )
    given = filled(step.parameters, values, said["position"])
    parts = [str(part) for part in given.get(action.parts_of) or []] if action.parts_of else [""]
    said.update(
        kind="action",
        role=step.role,
        **_through(provider, connection),
        action=action.name,
        parts=parts,
        risk=str(action.risk),
        idempotency_class=str(action.idempotency_class),
        settle_seconds=action.settle_seconds,
        max_attempts=action.max_attempts,
        usual_seconds=step.usual_seconds or action.usual_seconds,
        gives_up_seconds=step.gives_up_seconds or action.gives_up_seconds,
        undo=action.undo,
        serves_traffic=action.serves_traffic,
        changes_release=action.serves_traffic or (action.changes_release and step.role in RELEASING_ROLES),
        lost=action.lost,
        interruptible=action.interruptible,
        airlock={},
        baseline={},
        compensation={},
    )
    _parameters(step, said, given, values)
    access = credentials.access(connection)
    for part in parts:
        call = Call(action.name, given, part)
        if problems := provider.problems(call):
            raise Unacceptable(f"Step {said['position']}: {problems[0]}", field="playbook")
        if seconds := provider.call_seconds(access, call):
            said["call_seconds"] = max(seconds, said.get("call_seconds", 0))
        readings.append(Reading(said, provider, access, call))
    return said


def _parameters(step: ActionStep, said: dict[str, Any], given: dict[str, Any], values: Mapping[str, Any]) -> None:
    """A message is approved as its template and filled when it is sent; everything else is approved as it is sent."""
    if not step.is_message:
        said["parameters"] = given
        return
    said["parameters"] = dict(step.parameters)
    said["rendered_when_sent"] = True
    said["values"] = {key: value for key, value in values.items() if value is not None}
    said["preview"] = given


def filled(template: Any, values: Mapping[str, Any], position: int) -> Any:
    """Return a template with its placeholders filled. Raises Unacceptable for a value that is missing."""
    try:
        return substitute(template, {**values, "time.now": "the time it is sent"})
    except Unfilled as missing:
        raise Unacceptable(f"Step {position}: {missing}", field="inputs")


def connection_for(environment: Environment, role: str, position: int) -> Connection:
    """Return the environment's connection of a role. Raises Unacceptable where it has none."""
    use = environment.connections.filter(role=role).select_related("connection").first()
    if use is None:
        raise Unacceptable(
            f"Step {position} needs a {role} connection, and {environment} has none. "
            "Connect one, or choose another playbook.",
            field="playbook",
        )
    return use.connection


NO_STEP = 0  # these checks have no place among the steps


def plan_stages(environment: Environment, stages: Sequence[Stage], values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the plan's member about the stages that ask something; empty where there are none.

    Raises Unacceptable, naming the check, for what can never be asked.
    """
    said = [
        {
            "title": stage.title,
            "from_minutes": stage.from_minutes,
            "until_minutes": stage.until_minutes,
            "checks": [_check(environment, check, values) for check in stage.checks],
        }
        for stage in stages
        if stage.checks
    ]
    return {"verification": said} if said else {}


def _check(environment: Environment, check: CheckStep, values: Mapping[str, Any]) -> dict[str, Any]:
    try:
        return plan_step(environment, check, NO_STEP, values, [])
    except Unacceptable as refused:
        message = refused.message.replace(f"Step {NO_STEP}", f"“{check.name}”, which is asked after the run", 1)
        raise Unacceptable(message, code=refused.code, field="playbook") from refused
