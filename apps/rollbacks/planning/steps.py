"""Converts a playbook step into a plan step: exactly what is sent, and through which connection.

Makes no provider calls; the parts to observe are collected as `PartReading` objects.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, cast

from apps.accounts.models import get_organisation_time_zone
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import READ_ONLY_ROLES, Environment
from apps.deployments.validation import PUBLIC_PORTS
from apps.playbooks.definition import (
    DEFAULT_CHECK_SECONDS,
    DEFAULT_MANUAL_SECONDS,
    RELEASING_ROLES,
    ActionStep,
    CheckStep,
    Definition,
    GateStep,
    HumanStep,
    OnFailure,
    PromotionStep,
    RenderError,
    Stage,
    Step,
    format_value,
    get_installed_catalogue,
    iter_nested_names,
    render_name,
    render_parameters,
    render_text,
    resolve_step,
    substitute,
    substitute_known,
)
from apps.providers import registry
from apps.providers.connections import build_config, get_withheld_reason, load_config
from apps.providers.encryption import DecryptionError, EncryptionKeysError
from apps.providers.models import Connection
from apps.rollbacks.planning.error_limit import MIN_HOLD_SECONDS
from apps.rollbacks.planning.errors import StepRejectedError
from apps.rollbacks.planning.manual_instructions import render_instructions
from apps.rollbacks.planning.plan_types import (
    BaseStepFields,
    CheckSpec,
    ProviderFields,
    StageSpec,
    StepSpec,
    TimingFields,
)
from apps.rollbacks.planning.provider_state import PartReading
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    ConnectionConfig,
    Parameter,
    Provider,
    Risk,
    ValueFormat,
    find_action,
)
from rollback_portal.sdk.network import egress_policy
from rollback_portal.sdk.shared.hosting.base import BaseHostingProvider
from rollback_portal.sdk.shared.hosting.state import RESTORE_POINT_KEY
from rollback_portal.sdk.shortening import fit_message

FOLLOW_UP_POSITION = 0  # follow-up checks are not steps
PLANNING_VALUES = {"time.now": "[time of sending]"}
URL_CHECK_FORMATS = {"path": ValueFormat.URL, "url": ValueFormat.URL, "json": ValueFormat.JSON}


@dataclass(frozen=True)
class StepContext:
    """What a step is planned with. `label` names it in errors, and `values` are the placeholder values."""

    environment: Environment
    label: str
    values: Mapping[str, object]
    connections: dict[str, Connection]

    def render(self, template: object, value_format: ValueFormat = ValueFormat.VALUE) -> Any:
        with _rendering(self.label):
            return substitute(template, {**self.values, **PLANNING_VALUES}, value_format)

    def render_text(self, template: str) -> str:
        return render_loss(template, self.values, self.label)

    def render_parameters(self, templates: Mapping[str, object], declarations: Sequence[Parameter]) -> dict[str, Any]:
        with _rendering(self.label):
            return render_parameters(templates, {**self.values, **PLANNING_VALUES}, declarations)

    def build_error(self, problem: object, code: str | None = None) -> InvalidInputError:
        return InvalidInputError(f"{self.label}: {problem}", code=code, field="playbook")


def plan_step(
    environment: Environment,
    step: Step,
    position: int,
    values: Mapping[str, object],
    readings: list[PartReading],
    connections: dict[str, Connection] | None = None,
) -> StepSpec:
    """Return a playbook step's plan entry. Raises `InvalidInputError`, naming the field, if the step can never run.

    `values` fill the step's placeholders. An action also appends to `readings` the provider reads that the caller must
    perform to learn its current state. `connections` caches the steps' connections by role.
    """
    base = _build_base_fields(step, position, values)
    label = f"Follow-up check “{base['name']}”" if position == FOLLOW_UP_POSITION else f"Step {position}"
    context = StepContext(environment, label, values, {} if connections is None else connections)
    if step.data_loss:
        base["losses"] = [context.render_text(loss.text) for loss in step.data_loss]
    _set_reversed_migrations(base, context.render(list(step.reverses_migrations)))

    if isinstance(step, CheckStep):
        if step.check.use:  # `use` names a provider's check
            return _plan_provider_check(step, base, context)
        return {**base, "kind": StepKind.CHECK, "check": _plan_url_check(step, context), **_get_check_timings(step)}
    if isinstance(step, HumanStep):
        return _plan_manual_step(step, base, context)
    if isinstance(step, GateStep):  # waits for an approval, with no timeout
        typical_seconds = step.expected_seconds or DEFAULT_MANUAL_SECONDS
        return {**base, "kind": StepKind.GATE, "usual_seconds": typical_seconds, "gives_up_seconds": 0}
    assert isinstance(step, ActionStep)
    return _plan_action(step, base, context, readings)


def sketch_step(
    step: Step, position: int, values: Mapping[str, object], connections: Mapping[str, Connection]
) -> StepSpec:
    """Return the part of a step's plan entry that decides approvals. Validates nothing and loads no credentials."""
    base = _build_base_fields(step, position, values)
    base["losses"] = [render_loss(loss.text, values) for loss in step.data_loss]
    _set_reversed_migrations(base, substitute_known(list(step.reverses_migrations), values))
    timings: TimingFields = {"usual_seconds": 0, "gives_up_seconds": 0}
    step = resolve_step(step, values)
    if isinstance(step, HumanStep):
        return {
            **base,
            **timings,
            "kind": StepKind.MANUAL,
            "instructions": step.instructions,
            "risk": str(step.risk),
            "restores": step.restores_database,
        }
    if isinstance(step, CheckStep) and step.check.use:
        check: CheckSpec = {"name": step.check.name, "parameters": substitute_known(step.check.parameters, values)}
        return {**base, **timings, "kind": StepKind.CHECK, "check": check}
    if not isinstance(step, ActionStep):
        return {**base, **timings, "kind": StepKind.GATE if isinstance(step, GateStep) else StepKind.CHECK}

    connection = connections.get(step.role)
    offers = get_installed_catalogue().get_actions(step.use)
    if not offers:  # its plugin was uninstalled, which planning reports
        return {**base, **timings, "kind": StepKind.ACTION}
    # Until a provider with this action is connected, assume the riskiest.
    connected = [offer for offer in offers if connection and offer.provider == connection.provider]
    offer = max(connected or offers, key=lambda offer: (list(Risk).index(offer.action.risk), bool(offer.action.lost)))
    fields: ProviderFields = {
        "role": step.role,
        "provider": offer.provider,
        "connection": {"id": str(connection.pk) if connection else "", "version": 0},
    }
    return {**_build_action_spec(step, offer.action, base, fields, parts=[]), "parameters": dict(step.parameters)}


def sketch_steps(definition: Definition, values: Mapping[str, object]) -> list[StepSpec]:
    """Return what the steps can do with any installed provider, without their losses. `values` may be incomplete."""
    steps = (replace(step, data_loss=()) for step in definition.steps)
    return [sketch_step(step, position, values, {}) for position, step in enumerate(steps, start=1)]


def _set_reversed_migrations(base: BaseStepFields, values: Sequence[object]) -> None:
    if names := [name for value in values if (name := str(value).strip())]:  # an optional input may be blank
        base["reverses_migrations"] = names


def _build_base_fields(step: Step, position: int, values: Mapping[str, object]) -> BaseStepFields:
    name = render_name(step.name, values)
    base: BaseStepFields = {"position": position, "name": name, "on_failure": str(step.on_failure)}
    if name != step.name:
        base["name_template"] = step.name
    if step.fallback_playbook:
        base["if_it_fails"] = step.fallback_playbook
    if step.enables:
        base["turns_on"] = step.enables
    if step.disables:
        base["turns_off"] = step.disables
    return base


def _plan_manual_step(step: HumanStep, base: BaseStepFields, context: StepContext) -> StepSpec:
    """Return a manual step's plan entry, with its risk, changes and expected result if the playbook defines them."""
    context.render(step.instructions)  # rejects a missing value
    spec: StepSpec = {
        **base,
        "kind": StepKind.MANUAL,
        "instructions": render_instructions(step.instructions, context.values),
        "evidence": step.evidence,
        "usual_seconds": step.expected_seconds or DEFAULT_MANUAL_SECONDS,
        "gives_up_seconds": step.timeout_seconds or 0,  # 0 means none
    }
    if step.risk is not Risk.SAFE:
        spec["risk"] = str(step.risk)
    if step.restores_database:
        spec["restores"] = step.restores_database
    if changes := context.render_text(step.effect):
        spec["changes"] = changes
    if expected_result := context.render_text(step.expect):
        spec["expect"] = expected_result
    return spec


def _plan_url_check(step: CheckStep, context: StepContext) -> CheckSpec:
    check = step.check
    templates = {
        "path": check.path,
        "url": check.url,
        "method": check.method,
        "status": check.status,
        "contains": check.contains,
        "header": dict(check.expected_headers),
        "json": check.expected_json,
    }
    rendered = {
        key: context.render(value, URL_CHECK_FORMATS.get(key, ValueFormat.VALUE))
        for key, value in templates.items()
        if value
    }
    check_spec = cast(CheckSpec, rendered)
    if url := check_spec.get("url"):
        try:
            egress_policy.validate_url(url, public_ports=PUBLIC_PORTS)
        except egress_policy.AddressNotAllowedError as error:
            raise context.build_error(error, "address_not_allowed") from None
    if check.failing_percent is not None:
        check_spec["failing_percent"] = check.failing_percent
    return check_spec


def _plan_provider_check(step: CheckStep, base: BaseStepFields, context: StepContext) -> StepSpec:
    """Return the plan entry of a provider check, including its connection."""
    check = step.check
    connection = _require_connection(check.role, context)
    # Credentials are withheld if the connection's destination has changed. Only an optional check is still planned.
    withheld_reason = get_withheld_reason(connection)
    if withheld_reason and step.on_failure != OnFailure.CONTINUE:
        if base["position"] == FOLLOW_UP_POSITION:  # a post-rollback check has no step number for the error to cite
            raise context.build_error(withheld_reason, "credentials_withheld")
        raise _build_credentials_error(connection, base["position"], withheld_reason, code="credentials_withheld")
    provider = registry.get_provider(connection.provider)
    offers = get_installed_catalogue().get_checks(check.use)
    declarations = next((offer.check.parameters for offer in offers if offer.provider.slug == provider.slug), ())
    call = ActionCall(check.name, context.render_parameters(check.parameters, declarations))
    if problems := provider.validate_check(call):
        raise context.build_error(problems[0])
    declaration = provider.get_check(check.name)
    check_spec: CheckSpec = {
        "name": check.name,
        "title": declaration.title,
        "unit": declaration.unit,
        "parameters": dict(call.parameters),
    }
    if declaration.counts:  # the check compares row counts with a baseline
        check_spec["counts"] = True
    return {
        **base,
        "kind": StepKind.CHECK,
        **_serialize_connection(check.role, provider, connection),
        "check": check_spec,
        **_get_check_timings(step),
    }


def _get_check_timings(step: CheckStep) -> TimingFields:
    """Return the check's typical duration, its timeout and, if it must keep passing, for how long."""
    must_pass_for_seconds = step.check.stable_minutes * 60
    if step.check.failing_percent is not None:  # an error rate has to be measured over a period
        must_pass_for_seconds = max(must_pass_for_seconds, MIN_HOLD_SECONDS)

    # A check first has to start passing, and then keep passing. Both durations cover the two phases.
    typical_seconds_to_pass = min(DEFAULT_CHECK_SECONDS, step.check.within_seconds)
    max_seconds_to_pass = step.timeout_seconds or step.check.within_seconds
    typical_seconds = step.expected_seconds or (typical_seconds_to_pass + must_pass_for_seconds)
    timeout_seconds = max_seconds_to_pass + must_pass_for_seconds
    timings: TimingFields = {
        "usual_seconds": typical_seconds,
        "gives_up_seconds": timeout_seconds,
    }
    if must_pass_for_seconds:
        timings["holds_seconds"] = must_pass_for_seconds
    return timings


def _serialize_connection(role: str, provider: Provider, connection: Connection) -> ProviderFields:
    fields: ProviderFields = {
        "role": role,
        "provider": provider.slug,
        "connection": {"id": str(connection.pk), "version": connection.version},
    }
    if connection.runner_id:
        fields["runner"] = str(connection.runner_id)
    return fields


def _plan_action(step: ActionStep, base: BaseStepFields, context: StepContext, readings: list[PartReading]) -> StepSpec:
    """Return an action step's plan entry. Raises `InvalidInputError` if the action cannot run.

    Makes no provider calls. It appends to `readings` the reads of the current state that the caller must perform.
    """
    if step.role in READ_ONLY_ROLES:
        raise context.build_error(f"{step.role} connections are read-only.")
    connection = _require_connection(step.role, context)
    provider = registry.get_provider(connection.provider)
    action = find_action(provider, step.action)
    if action is None or not provider.offers(step.role, action):
        raise context.build_error(
            f"{provider.name} does not support “{step.action}” in the {step.role} role. "
            "Select another playbook or connection."
        )

    parameters = context.render_parameters(step.parameters, action.parameters)
    if step.is_message:
        parameters = dict(fit_message(provider, ActionCall(step.action, parameters)).parameters)
    if isinstance(provider, BaseHostingProvider) and RESTORE_POINT_KEY in parameters:
        raise context.build_error(f"Remove “{RESTORE_POINT_KEY}”. Only an undo may set it.")
    parts = _list_parts(action, parameters)
    provider_fields = _serialize_connection(step.role, provider, connection)
    spec = _build_action_spec(step, action, base, provider_fields, parts)
    _set_parameters(step, spec, parameters, context)

    is_optional = step.on_failure == OnFailure.CONTINUE and action.risk is not Risk.DESTRUCTIVE
    # Stored credentials are blocked ("withheld") if the connection's destination has changed since they were saved.
    withheld_reason = get_withheld_reason(connection)
    if not withheld_reason:
        access = _load_config(connection, base["position"])
    elif is_optional:  # plan the step without credentials, and skip its readings
        access = build_config(connection, {})
    else:
        raise _build_credentials_error(connection, base["position"], withheld_reason, code="credentials_withheld")

    for part in parts:
        call = ActionCall(step.action, parameters, part)
        if problems := provider.validate_action(call):
            raise context.build_error(problems[0])
        if call_timeout := provider.call_seconds(access, call):  # the plan stores one limit per step: the longest
            spec["call_seconds"] = max(call_timeout, spec.get("call_seconds", 0))
        reading = PartReading(
            spec, provider, access, call, skip_reason=withheld_reason, has_explicit_timeout=bool(step.timeout_seconds)
        )
        readings.append(reading)
    return spec


def _list_parts(action: Action, parameters: Mapping[str, Any]) -> list[str]:
    """Return the resources, such as feature flags, that each get their own call. [""] means one call for the step."""
    list_parameter = action.parts_of
    if not list_parameter:
        return [""]
    return [str(part) for part in parameters.get(list_parameter) or []]


def _build_action_spec(
    step: ActionStep, action: Action, base: BaseStepFields, provider_fields: ProviderFields, parts: list[str]
) -> StepSpec:
    """Return an action's plan entry without its parameters."""
    # An action changes the live release either by switching traffic to the target, or indirectly, as a merge may.
    may_deploy_indirectly = action.changes_release and step.role in RELEASING_ROLES
    spec: StepSpec = {
        **base,
        "kind": StepKind.ACTION,
        **provider_fields,
        "action": step.action,
        "parts": parts,  # the resources to change one at a time, such as feature flags
        "risk": str(action.risk),
        "idempotency_class": str(action.idempotency_class),
        "settle_seconds": action.settle_seconds,
        "max_attempts": action.max_attempts,
        "usual_seconds": step.expected_seconds or action.usual_seconds,
        "gives_up_seconds": step.timeout_seconds or action.timeout_seconds,
        "undo": action.undo,  # text that describes how it is undone
        "serves_traffic": action.serves_traffic,
        "changes_release": action.serves_traffic or may_deploy_indirectly,
        "lost": action.lost,  # text that describes its data loss
        "interruptible": action.interruptible,
        # These are filled in later, for each of `parts`, when the provider's current state is read.
        "airlock": {},  # data loss previews, under their legacy key
        "baseline": {},  # the state before the change
        "compensation": {},  # the calls that undo the change
    }
    if action.safe_to_retry_manually:  # omitted otherwise, so that other plans keep their hash
        spec["safe_to_retry_manually"] = True
    if isinstance(step, PromotionStep):
        spec["promotes_build"] = True
        spec["serves_traffic"] = False  # that would mean a switch to the plan's target
    return spec


def _load_config(connection: Connection, position: int) -> ConnectionConfig:
    try:
        return load_config(connection)
    except (DecryptionError, EncryptionKeysError) as error:
        raise _build_credentials_error(connection, position, str(error), code="credentials_unreadable") from error


def _build_credentials_error(connection: Connection, position: int, reason: str, *, code: str) -> StepRejectedError:
    return StepRejectedError(position, reason, connection_id=str(connection.pk), is_access_failure=True, code=code)


def _set_parameters(step: ActionStep, spec: StepSpec, parameters: dict[str, object], context: StepContext) -> None:
    """Store the step's rendered `parameters` in `spec`. For a message, store its template, to be rendered when sent."""
    if not step.is_message:
        spec["parameters"] = parameters
        return
    spec["parameters"] = dict(step.parameters)
    spec["rendered_when_sent"] = True
    # Everyone who can see the run can read its plan, so it holds no value that the message does not use.
    used_names = set(iter_nested_names(step.parameters))
    values = {name: value for name, value in context.values.items() if name in used_names and value is not None}
    spec["times"] = [name for name, value in values.items() if isinstance(value, datetime)]
    spec["values"] = values | {name: format_value(values[name], ValueFormat.VALUE) for name in spec["times"]}
    spec["time_zone"] = get_organisation_time_zone(context.environment.organisation).key
    spec["preview"] = parameters


def render_loss(text: str, values: Mapping[str, object], label: str = "Declared data loss") -> str:
    """Fill in text that approvers rely on. Raises `InvalidInputError` if a value is missing, but marks an empty one."""
    values = {**values, **PLANNING_VALUES}
    with _rendering(label):
        substitute(text, values)
    return render_text(text, values)


@contextmanager
def _rendering(label: str) -> Iterator[None]:
    try:
        yield
    except RenderError as error:
        raise InvalidInputError(f"{label}: {error}", field="inputs") from error


def _require_connection(role: str, context: StepContext) -> Connection:
    """Return the environment's connection for a role. Raises `InvalidInputError` if it has no usable one."""
    if role in context.connections:
        return context.connections[role]
    binding = context.environment.connections.filter(role=role).select_related("connection").first()
    if binding is None:
        raise InvalidInputError(
            f"{context.label} requires a connection with the {role} role, but {context.environment} has none. "
            "Add a connection or select another playbook.",
            field="playbook",
        )
    connection = binding.connection
    if connection.runner_id is None:
        # Some providers work only through a runner. The message is empty for all others.
        runner_required_message = registry.get_provider(connection.provider).get_runner_requirement()
        if runner_required_message:
            raise context.build_error(runner_required_message)
    context.connections[role] = connection
    return connection


def plan_stages(environment: Environment, stages: Sequence[Stage], values: Mapping[str, object]) -> list[StageSpec]:
    """Return the plan's `verification` entries for the stages that have checks.

    Raises `InvalidInputError`, naming the check, for a check that can never run.
    """
    return [
        {
            "title": render_name(stage.title, values),
            "from_minutes": stage.from_minutes,
            "until_minutes": stage.until_minutes,
            "checks": [_plan_follow_up_check(environment, check, values) for check in stage.checks],
        }
        for stage in stages
        if stage.checks
    ]


def _plan_follow_up_check(environment: Environment, check: CheckStep, values: Mapping[str, object]) -> StepSpec:
    """Plan a follow-up check. Its errors always refer to the playbook field."""
    try:
        return plan_step(environment, check, FOLLOW_UP_POSITION, values, [])
    except InvalidInputError as error:
        raise InvalidInputError(error.message, code=error.code, field="playbook") from error
