"""Converts a playbook step into a plan step: exactly what is sent, and through which connection.

Makes no provider calls; the parts to observe are collected as `PartReading` objects.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from apps.deployments.connection_roles import READ_ONLY_ROLES
from apps.deployments.models import Environment
from apps.deployments.validation import PUBLIC_PORTS
from apps.playbooks.definition.placeholders import MissingPlaceholderError, substitute
from apps.playbooks.definition.playbook import ActionStep, CheckStep, GateStep, HumanStep, Stage, Step
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.models import Connection
from apps.rollbacks.planning.error_limit import MIN_HOLD_SECONDS
from apps.rollbacks.planning.provider_state import PartReading
from apps.timeline.exceptions import InvalidInputError
from rollback_portal.sdk.contract import ActionCall, Provider, Risk
from rollback_portal.sdk.network import egress_policy

DEFAULT_CHECK_SECONDS = 10


DEFAULT_MANUAL_SECONDS = 300


OPTIONAL_STEP_FIELDS = ("if_it_fails", "turns_on", "turns_off")  # included only when set


RELEASING_ROLES = frozenset({"hosting", "code", "backend"})  # only these can change the release


def plan_step(
    environment: Environment, step: Step, position: int, values: Mapping[str, Any], readings: list[PartReading]
) -> dict[str, Any]:
    """Return the step's plan entry, and append the parts to observe to `readings`.

    `values` are the placeholder values. Raises `InvalidInputError`, naming the field, for a step that can never run.
    """
    spec: dict[str, Any] = {"position": position, "name": step.name, "on_failure": str(step.on_failure)}
    spec |= {name: value for name in OPTIONAL_STEP_FIELDS if (value := getattr(step, name))}
    if step.losses:
        spec["losses"] = [render_placeholders(loss.text, values, 0) for loss in step.losses]
    if isinstance(step, CheckStep):
        check_spec = (
            _plan_provider_check(environment, step, values, position)
            if step.check.use
            else _plan_url_check(step, values, position)
        )
        return {**spec, **check_spec, **_get_check_timings(step)}
    if isinstance(step, HumanStep):
        return {
            **spec,
            "kind": "human",
            "instructions": render_placeholders(step.instructions, values, position),
            "evidence": step.evidence,
            "usual_seconds": step.usual_seconds or DEFAULT_MANUAL_SECONDS,
            "gives_up_seconds": step.gives_up_seconds or 0,
            **_plan_manual_details(step, values, position),
        }
    if isinstance(step, GateStep):
        typical_seconds = step.usual_seconds or DEFAULT_MANUAL_SECONDS
        return {**spec, "kind": "gate", "usual_seconds": typical_seconds, "gives_up_seconds": 0}
    assert isinstance(step, ActionStep)
    return _plan_action(environment, step, spec, values, readings)


def _plan_manual_details(step: HumanStep, values: Mapping[str, Any], position: int) -> dict[str, Any]:
    """Return a manual step's risk, changes and expected result, where the playbook defines them."""
    details = {
        "risk": "" if step.risk is Risk.SAFE else str(step.risk),
        "restores": step.restores,
        "changes": render_placeholders(step.changes, values, position),
        "expect": render_placeholders(step.expect, values, position),
    }
    return {name: text for name, text in details.items() if text}


def _plan_url_check(step: CheckStep, values: Mapping[str, Any], position: int) -> dict[str, Any]:
    check = step.check
    templates = {
        "path": check.path,
        "url": check.url,
        "method": check.method,
        "status": check.status,
        "contains": check.contains,
        "header": dict(check.header),
        "json": check.json,
    }
    check_spec = {key: render_placeholders(value, values, position) for key, value in templates.items() if value}
    if url := check_spec.get("url"):
        _validate_url(url, position)
    if check.failing_percent is not None:
        check_spec["failing_percent"] = check.failing_percent
    return {"kind": "check", "check": check_spec}


def _validate_url(url: str, position: int) -> None:
    try:
        egress_policy.validate_url(url, public_ports=PUBLIC_PORTS)
    except egress_policy.AddressNotAllowedError as error:
        raise InvalidInputError(f"Step {position}: {error}", code="address_not_allowed", field="playbook") from None


def _plan_provider_check(
    environment: Environment, step: CheckStep, values: Mapping[str, Any], position: int
) -> dict[str, Any]:
    """Return the plan entry of a provider check, including its connection."""
    check, connection = step.check, require_connection(environment, step.check.role, position)
    provider = registry.get_provider(connection.provider)
    call = ActionCall(check.name, render_placeholders(dict(check.parameters), values, position))
    if problems := provider.check_problems(call):
        raise InvalidInputError(f"Step {position}: {problems[0]}", field="playbook")
    declaration = provider.declared_check(check.name)
    check_spec: dict[str, Any] = {"name": check.name, "title": declaration.title, "unit": declaration.unit}
    check_spec |= {"parameters": call.parameters, **({"counts": True} if declaration.counts else {})}
    return {"kind": "check", "role": check.role, **_serialize_connection(provider, connection), "check": check_spec}


def _get_check_timings(step: CheckStep) -> dict[str, Any]:
    within_seconds, hold_seconds = step.check.within_seconds, step.check.holds_minutes * 60
    hold_seconds = max(hold_seconds, MIN_HOLD_SECONDS) if step.check.failing_percent is not None else hold_seconds
    return {
        "usual_seconds": step.usual_seconds or min(DEFAULT_CHECK_SECONDS, within_seconds) + hold_seconds,
        "gives_up_seconds": (step.gives_up_seconds or within_seconds) + hold_seconds,
        **({"holds_seconds": hold_seconds} if hold_seconds else {}),
    }


def _serialize_connection(provider: Provider, connection: Connection) -> dict[str, Any]:
    return {"provider": provider.slug, "connection": {"id": str(connection.pk), "version": connection.version}}


def _plan_action(
    environment: Environment,
    step: ActionStep,
    spec: dict[str, Any],
    values: Mapping[str, Any],
    readings: list[PartReading],
) -> dict[str, Any]:
    if step.role in READ_ONLY_ROLES:
        raise InvalidInputError(f"Step {spec['position']}: nothing is changed through {step.role}.", field="playbook")
    connection = require_connection(environment, step.role, spec["position"])
    provider = registry.get_provider(connection.provider)
    action = next((candidate for candidate in provider.actions if candidate.name == step.action), None)
    if action is None or not provider.offers(step.role, action):
        raise InvalidInputError(
            f"Step {spec['position']}: as {step.role}, {provider.name} cannot “{step.action}”. "
            "Choose another playbook or connection.",
            field="playbook",
        )
    parameters = render_placeholders(step.parameters, values, spec["position"])
    parts = [str(part) for part in parameters.get(action.parts_of) or []] if action.parts_of else [""]
    spec.update(
        kind="action",
        role=step.role,
        **_serialize_connection(provider, connection),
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
    _set_parameters(step, spec, parameters, values)
    access = credentials.load_config(connection)
    for part in parts:
        call = ActionCall(action.name, parameters, part)
        if problems := provider.problems(call):
            raise InvalidInputError(f"Step {spec['position']}: {problems[0]}", field="playbook")
        if seconds := provider.call_seconds(access, call):
            spec["call_seconds"] = max(seconds, spec.get("call_seconds", 0))
        readings.append(PartReading(spec, provider, access, call))
    return spec


def _set_parameters(
    step: ActionStep, spec: dict[str, Any], parameters: dict[str, Any], values: Mapping[str, Any]
) -> None:
    """A message is approved as a template and rendered when sent. All other parameters are approved verbatim."""
    if not step.is_message:
        spec["parameters"] = parameters
        return
    spec["parameters"] = dict(step.parameters)
    spec["rendered_when_sent"] = True
    spec["values"] = {key: value for key, value in values.items() if value is not None}
    spec["preview"] = parameters


def render_placeholders(template: Any, values: Mapping[str, Any], position: int) -> Any:
    """Substitute a template's placeholders. Raises `InvalidInputError` if a value is missing."""
    try:
        return substitute(template, {**values, "time.now": "the time it is sent"})
    except MissingPlaceholderError as error:
        raise InvalidInputError(f"Step {position}: {error}", field="inputs")


def require_connection(environment: Environment, role: str, position: int) -> Connection:
    """Return the environment's connection for a role. Raises `InvalidInputError` if there is none."""
    binding = environment.connections.filter(role=role).select_related("connection").first()
    if binding is None:
        raise InvalidInputError(
            f"Step {position} needs a {role} connection, and {environment} has none. "
            "Connect one, or choose another playbook.",
            field="playbook",
        )
    return binding.connection


FOLLOW_UP_POSITION = 0  # follow-up checks are not steps


def plan_stages(environment: Environment, stages: Sequence[Stage], values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the plan's `verification` entry for the stages that have checks, or {} if there are none.

    Raises `InvalidInputError`, naming the check, for a check that can never run.
    """
    stage_specs = [
        {
            "title": stage.title,
            "from_minutes": stage.from_minutes,
            "until_minutes": stage.until_minutes,
            "checks": [_plan_follow_up_check(environment, check, values) for check in stage.checks],
        }
        for stage in stages
        if stage.checks
    ]
    return {"verification": stage_specs} if stage_specs else {}


def _plan_follow_up_check(environment: Environment, check: CheckStep, values: Mapping[str, Any]) -> dict[str, Any]:
    try:
        return plan_step(environment, check, FOLLOW_UP_POSITION, values, [])
    except InvalidInputError as error:
        message = error.message.replace(
            f"Step {FOLLOW_UP_POSITION}", f"“{check.name}”, which is asked after the run", 1
        )
        raise InvalidInputError(message, code=error.code, field="playbook") from error
