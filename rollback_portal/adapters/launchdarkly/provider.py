"""LaunchDarkly provider: turns an environment's feature flags off or on, one flag per request."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from rollback_portal.adapters.launchdarkly import (
    approvals,
    environments,
    outcomes,
    pending,
    preflight,
    targeting,
    verification,
)
from rollback_portal.adapters.launchdarkly.client import (
    API,
    IGNORE_CONFLICTS_QUERY,
    MAX_KEY_LENGTH,
    SEMANTIC_PATCH_CONTENT_TYPE,
    fetch_flag,
    get_flag_path,
    list_flags,
)
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.capabilities.choices import Choice
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.check_support import always_returns_check_result
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    Check,
    CheckResult,
    CommandLine,
    ConnectionConfig,
    Field,
    Finding,
    IdempotencyClass,
    ManualProcedure,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Parameter,
    Provider,
    ProviderError,
    ResolvedParameters,
    ResourceKind,
    Reversibility,
    Risk,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome, dig, rejected_outcome
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, WebhookScheme

TOGGLE_OPTIONS = "--flag {flags} [--project {project_key}] [--environment {environment_key}]"
FLAGS_OFF = Action(
    name="flags_off",
    title="Turn off feature flags",
    parameters=(
        Parameter(
            "flags", "Flags", kind="list", help="Flag keys. An empty list makes no changes.", resource=ResourceKind.FLAG
        ),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Turn the same flags back on.",
    usual_seconds=2,
    timeout_seconds=30,
    settle_seconds=1,
    parts_of="flags",
    inverse="flags_on",
    reversibility=Reversibility.AUTOMATIC,
    commands=(
        CommandLine(
            f"ldcli flags toggle-off {TOGGLE_OPTIONS}",
            "Turn off the feature flag[ {flags}]",
            instructions="Turn the flag off in LaunchDarkly, or run {command}.",
        ),
    ),
)
FLAGS_ON = replace(
    FLAGS_OFF,
    name="flags_on",
    title="Turn on feature flags",
    risk=Risk.DISRUPTIVE,
    undo="Turn the same flags back off.",
    inverse="flags_off",
    commands=(
        CommandLine(
            f"ldcli flags toggle-on {TOGGLE_OPTIONS}",
            "Turn on the feature flag[ {flags}]",
            instructions="Turn the flag on in LaunchDarkly, or run {command}.",
        ),
    ),
)
FLAG_STATE = Check(
    name="flag_state",
    title="Check flag states",
    parameters=(
        Parameter("flags", "Flags", kind="list", help="Flag keys."),
        Parameter("state", "State", kind="choice", choices=("off", "on")),
    ),
)


class LaunchDarkly(Provider):
    """Feature flags of one LaunchDarkly project and environment."""

    slug = "launchdarkly"
    name = "LaunchDarkly"
    default_base_url = API.default_base_url
    settings = (
        Field("project_key", "Project key", placeholder="default"),
        Field("environment_key", "Environment key", placeholder="production"),
    )
    credentials = (
        Field(
            "token",
            "Access token",
            help="A personal or service token (api-…). SDK keys are not supported.",
            source="LaunchDarkly → Account settings → Authorization.",
            scope="The Writer role, or a custom role that can view the project and allows updateOn for the "
            "environment's flags.",
        ),
        WEBHOOK_SECRET,
    )
    hook = WebhookScheme("X-LD-Signature", "sha256", identity=("_id",), event=("kind",))
    actions = (FLAGS_OFF, FLAGS_ON, targeting.RESTORE_TARGETING)
    checks = (FLAG_STATE,)
    roles = ("flags",)
    account_settings = ("project_key", "environment_key")
    support = "https://support.launchdarkly.com"

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Add validation of flag keys."""
        return super().validate_action(call) or _validate_flag_keys(call)

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Add validation of flag keys, and require at least one."""
        if errors := super().validate_check(call):
            return errors
        return _validate_flag_keys(call) if _get_flag_keys(call) else ("“flags” must contain at least one flag.",)

    def discover_resources(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """List the environments that the token can access. Raises ProviderError."""
        return environments.discover_environments(access)

    def list_choices(self, access: ConnectionConfig, kind: ResourceKind) -> Sequence[Choice]:
        """List the newest flags with their states. Raises ProviderError."""
        return list_flags(access) if kind is ResourceKind.FLAG else ()

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check authentication, the project, the environment and its approval settings. Read-only."""
        return preflight.run_checks(access)

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Resolve the targeting version to restore, or warn about scheduled changes and prerequisites."""
        if call.action == targeting.RESTORE_TARGETING.name:
            return targeting.resolve_parameters(access, call)
        warnings: list[str] = []
        for flag in _get_flag_keys(call):
            warnings += pending.get_warnings(access, flag, _is_turning_on(call))
        return ResolvedParameters(notes=tuple(("warning", message) for message in warnings))

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Check that the flags have the expected state."""
        return verification.check_flag_state(access, call)

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        if call.action == targeting.RESTORE_TARGETING.name:
            version = call.parameters.get("version")
            change = f"open its history and restore {f'version {version}' if version else 'the previous version'}"
        elif call.action in (FLAGS_OFF.name, FLAGS_ON.name):
            change = f"turn it {'off' if call.action == FLAGS_OFF.name else 'on'}"
        else:
            return None
        environment = f"{access.settings.get('project_key')}/{access.settings.get('environment_key')}"
        instructions = tuple(
            f"Select the flag `{flag}` in {environment}, {change}, then save." for flag in _get_flag_keys(call)
        )
        return ManualProcedure(instructions, self.link(access, call))

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Read each flag's state. The desired state is reached when all of them match the action."""
        if call.action == targeting.RESTORE_TARGETING.name:
            return targeting.observe(access, call)

        environment = access.settings.get("environment_key", "")
        states = {}  # whether each flag is on; compared between observations to detect outside changes
        readings = {}  # a description of each flag, for display
        for flag in _get_flag_keys(call):
            flag_data = fetch_flag(access, flag)
            states[flag] = dig(flag_data, "environments", environment, "on")
            if not isinstance(states[flag], bool):
                message = f"LaunchDarkly did not return the state of {flag} in {environment}."
                return Observation(ObservedState.UNREADABLE, message)
            readings[flag] = outcomes.describe_flag_state(flag_data, environment)
        if not states:
            return Observation(ObservedState.DESIRED, "No flags specified. Nothing to change.")

        turn_on = _is_turning_on(call)
        all_match = all(is_on == turn_on for is_on in states.values())
        observed_state = ObservedState.DESIRED if all_match else ObservedState.OTHER
        summary = "; ".join(f"{flag} is {'on' if is_on else 'off'}" for flag, is_on in states.items())
        return Observation(observed_state, f"In {environment}: {summary}.", identity=states, readings=readings)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Toggle the single flag of this call, or restore its targeting."""
        if call.action == targeting.RESTORE_TARGETING.name:
            return targeting.apply(access, call, attempt)
        flags = _get_flag_keys(call)
        if not flags:
            message = "No flags specified. Nothing was sent."
            return Outcome(OutcomeKind.SUCCEEDED, message)
        if len(flags) > 1:
            return rejected_outcome("Only one flag can be changed per request. Nothing was sent.", needs_operator=True)

        flag = flags[0]
        environment = access.settings.get("environment_key", "")
        turn_on = _is_turning_on(call)
        instruction_kind = "turnFlagOn" if turn_on else "turnFlagOff"
        body: dict[str, object] = {
            "environmentKey": environment,
            "comment": attempt.reason,
            "instructions": [{"kind": instruction_kind}],
        }
        headers = {"Content-Type": SEMANTIC_PATCH_CONTENT_TYPE}
        path = get_flag_path(access, flag)
        response = API.mutate(access, attempt, "PATCH", path, IGNORE_CONFLICTS_QUERY, body=body, headers=headers)
        if response.ok:
            return outcomes.build_toggle_outcome(response, flag, environment, turn_on)

        state_name = "on" if turn_on else "off"
        # `build_failure` calls this only if LaunchDarkly requires approval for the change.
        request_approval = partial(approvals.request_approval, access, attempt, flag, instruction_kind)
        return outcomes.build_failure(
            access, response, flag, f"turn {flag} {state_name}", f"turned {state_name}", request_approval
        )

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that restores the flags changed by this one, or None."""
        if call.action == targeting.RESTORE_TARGETING.name:
            return targeting.build_inverse(call, baseline)
        was_on_by_flag = baseline.identity  # as observed before the call
        is_turning_off = not _is_turning_on(call)
        # The call changed only the flags that were on and that it turned off, or the reverse.
        changed_flags = [flag for flag in _get_flag_keys(call) if was_on_by_flag.get(flag) is is_turning_off]
        if not changed_flags:
            return None
        inverse_action = self.action(call.action).inverse
        return ActionCall(inverse_action, {"flags": changed_flags})

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """Return warnings about the limits and side effects of a flag change."""
        return (
            "Applications keep using a flag's previous value until they receive the update from LaunchDarkly.",
            "A flag that is off serves its off variation, which may not be “false”.",
            "Flags that have a toggled flag as a prerequisite are also affected.",
            "Scheduled changes and approval requests remain in LaunchDarkly. Any that conflict with this "
            "change will fail.",
        )

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the URL of the first flag's page."""
        flags = _get_flag_keys(call)
        has_custom_url = access.base_url not in ("", self.default_base_url)
        if not flags or has_custom_url:
            return ""
        project = access.settings.get("project_key")
        environment = access.settings.get("environment_key")
        return f"{self.default_base_url}/projects/{project}/flags/{flags[0]}/targeting?env={environment}"


def _validate_flag_keys(call: ActionCall) -> list[str]:
    errors = []
    for flag in _get_flag_keys(call):
        try:
            quote_path_segment(flag, "a flag key", MAX_KEY_LENGTH)
        except ProviderError as error:
            errors.append(str(error))
    return errors


def _is_turning_on(call: ActionCall) -> bool:
    return call.action == "flags_on"


def _get_flag_keys(call: ActionCall) -> list[str]:
    if "flag" in call.parameters:
        return [call.parameters["flag"]]
    if call.part:  # a step with several flags is split into one call per flag
        return [call.part]
    flags = call.parameters.get("flags") or ()
    return list(dict.fromkeys(flags))
