"""The provider contract: capabilities declared as data, a connection check, and `observe`, `apply` and `verify`.

An adapter never imports models, requests or HTML. It receives a `ConnectionConfig` (URL, settings, decrypted
credentials) and an `ActionCall` from the approved plan, and returns value objects. It never retries a mutating request
itself.
"""

from __future__ import annotations

import functools
import inspect
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, TypeVar

from rollback_portal.sdk.account_identity.account import Account, normalise_url
from rollback_portal.sdk.aliases import match_keys, match_name
from rollback_portal.sdk.availability import Availability, AvailabilityResult, ManualProcedure
from rollback_portal.sdk.command_lines import CommandLine
from rollback_portal.sdk.declarations import (
    Action,
    Check,
    Field,
    IdempotencyClass,
    Parameter,
    RateLimit,
    ResourceKind,
    Reversibility,
    Risk,
    ValueFormat,
    validate_measurement,
    validate_parameters,
)
from rollback_portal.sdk.results import (
    Build,
    CheckResult,
    DestructivePreview,
    ErrorCategory,
    ErrorCause,
    Finding,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.runners import JobKind, RunnerChannel
from rollback_portal.sdk.webhook_signatures import WebhookScheme

__all__ = [
    "Action",
    "ActionCall",
    "AttemptContext",
    "Availability",
    "AvailabilityResult",
    "Build",
    "CallProgress",
    "Check",
    "CheckResult",
    "CommandLine",
    "ConnectionConfig",
    "DestructivePreview",
    "ErrorCategory",
    "ErrorCause",
    "Field",
    "Finding",
    "IdempotencyClass",
    "ManualProcedure",
    "Observation",
    "ObservedState",
    "Outcome",
    "OutcomeKind",
    "Parameter",
    "Provider",
    "ProviderError",
    "RateLimit",
    "ResolvedParameters",
    "ResourceKind",
    "Reversibility",
    "Risk",
    "ValueFormat",
    "Verification",
    "VerificationStatus",
    "always_permitted",
]

ProviderT = TypeVar("ProviderT", bound="Provider")

ROLLOUT_POLL_SPEEDUP = 6
CALL_METHODS = (  # the methods of `Provider` that receive an `ActionCall`
    "adapt_to_manual_step",
    "apply",
    "call_seconds",
    "check_availability",
    "get_manual_procedure",
    "has_custom_read",
    "inverse_of",
    "link",
    "list_lasting_effects",
    "list_lasting_effects_for",
    "list_queries",
    "observe",
    "preview_data_loss",
    "resolve_parameters",
    "run_check",
    "validate_action",
    "validate_check",
    "verify",
)


@dataclass(frozen=True)
class ConnectionConfig:
    """The base URL, settings and decrypted credentials of one connection, and its runner if it has one."""

    base_url: str
    settings: Mapping[str, str]
    credentials: Mapping[str, Any]
    name: str = ""
    runner: RunnerChannel | None = field(default=None, compare=False)
    external_id: str = ""  # identifies the organisation when it assumes a cloud role; users cannot choose it
    may_use_portal_identity: bool = False  # the operator lets this organisation use the portal's cloud identity
    fingerprint_key: bytes = field(default=b"", compare=False, repr=False)  # for `HostedDeployment.variables`


@dataclass(frozen=True)
class ActionCall:
    """One approved invocation of an action. `part` selects one item of its `parts_of` parameter, or is empty."""

    action: str
    parameters: Mapping[str, Any]
    part: str = ""


def always_permitted() -> bool:
    """Permit every request. The default `AttemptContext.permit`, for calls whose permission cannot be revoked."""
    return True


class CallProgress:
    """Progress reporting and cancellation for a long-running call. This base class is a no-op."""

    def report(self, line: str) -> None:
        """Report one line of progress, which must not contain secrets. Users see the latest lines."""

    def get_stop_reason(self) -> str:
        """Return the reason why the call must stop now, or "". Cheap enough to poll several times a second."""
        return ""


NO_PROGRESS = CallProgress()


@dataclass(frozen=True)
class AttemptContext:
    """Identifies one attempt to the provider and carries its limits.

    - `idempotency_key` is the same for all attempts of a step; `attempt_id` is unique.
    - `marker` is a short string that a class C action leaves behind so that its effect can be found later.
    - `reason` is a human-readable sentence, and `deadline_seconds` bounds the call.
    - `permit` is called just before each mutating request, once the connection is established. If it returns False (a
      freeze, a lost lease), the request is not sent.
    - `progress` tracks the progress of an action that has `call_seconds`.

    Three fields tie a safety copy to its step and run. `run` is a short token unique to the run: copies carry it in
    their name, and actions that overwrite data require it. `run_started_at` serves for copies without a name. For an
    action with `keeps_copy`, `baseline_readings` holds the readings observed before the step's first attempt (None
    until then); anything listed there was not created by the step.

    `accepted_evidence` is the `evidence` of the previous attempt's outcome. With it, `verify` can follow a long-running
    operation. It is empty if that response was lost.

    No attempt is older than `run_started_at`, so a search for the marker can stop there.
    """

    idempotency_key: str
    attempt_id: str
    marker: str
    reason: str
    deadline_seconds: float = 20.0
    permit: Callable[[], bool] = always_permitted
    progress: CallProgress = NO_PROGRESS
    run: str = ""
    run_started_at: datetime | None = None
    baseline_readings: Mapping[str, Any] | None = None
    accepted_evidence: Mapping[str, Any] = field(default_factory=dict)


def _accept_aliases(cls: type[ProviderT]) -> type[ProviderT]:
    """Wrap the methods that take an `ActionCall`, so that they also accept aliases of actions and parameters."""
    for name in CALL_METHODS:
        method = inspect.getattr_static(cls, name, None)
        is_already_wrapped = hasattr(method, "accepts_aliases")
        if inspect.isfunction(method) and not is_already_wrapped:
            setattr(cls, name, _translate_calls(method))
    return cls


def _translate_calls(method: Callable[..., object]) -> Callable[..., object]:
    """Wrap a provider's method so that each `ActionCall` argument uses the names that the provider declares."""

    @functools.wraps(method)
    def wrapper(provider: Provider, /, *args: object, **kwargs: object) -> object:
        def translate(argument: object) -> object:
            return _to_declared_names(provider, argument) if isinstance(argument, ActionCall) else argument

        translated_args = [translate(argument) for argument in args]
        translated_kwargs = {name: translate(value) for name, value in kwargs.items()}
        return method(provider, *translated_args, **translated_kwargs)

    vars(wrapper)["accepts_aliases"] = True  # keeps a subclass from wrapping it again
    return wrapper


def _to_declared_names(provider: Provider, call: ActionCall) -> ActionCall:
    """Return the call with its action and parameter names spelled as the provider declares them."""
    declarations: list[Action | Check] = [*provider.actions, *provider.checks]
    action = match_name(call.action, {declaration.name for declaration in declarations})
    parameter_names: set[str] = set()
    for declaration in declarations:
        if declaration.name == action:
            parameter_names.update(parameter.name for parameter in declaration.parameters)
    return replace(call, action=action, parameters=match_keys(call.parameters, parameter_names))


@_accept_aliases
class Provider(ABC):
    """An external system that the portal reads and acts on. Subclasses declare data and implement the operations."""

    slug: str
    name: str
    settings: tuple[Field, ...] = ()
    credentials: tuple[Field, ...] = ()
    actions: tuple[Action, ...] = ()
    checks: tuple[Check, ...] = ()
    default_base_url: str = ""
    address_schemes: tuple[str, ...] = ("https", "http")  # allowed URL schemes; () if there is no URL
    address_example = ""  # sample URL, if there is no default
    address_required = True  # applies without a default URL; False for inbound-only use
    roles: tuple[str, ...] = ()  # connection roles this provider can fill
    account_settings: tuple[str, ...] = ()  # settings that, with the URL, identify the target account
    account_in_credentials = False  # True if identifying the account needs decrypted credentials
    hook: WebhookScheme | None = None  # how its webhooks are signed
    support: str = ""  # the vendor's support contact
    runner_kind: JobKind | None = JobKind.HTTP  # the jobs that it sends to a connection's runner; None if it cannot
    requires_runner = False
    discovery_settings: tuple[str, ...] = ()  # settings that are needed to list resources, such as a region
    uses_external_id = False  # forms then show the organisation's external ID
    inserts_unsubscribe_link = False  # into HTML emails; if False, subscribers get plain text only
    min_poll_seconds = 0.0  # between routine polls, if the provider's rate limit is tight
    rate_limit: RateLimit | None = None  # of a hosting provider; background work leaves part of it for rollbacks
    scales_to_zero = False  # a database that is suspended while idle, so synthetic checks can keep it running

    def __init_subclass__(cls, **kwargs: object) -> None:
        super().__init_subclass__(**kwargs)
        _accept_aliases(cls)

    def action(self, name: str) -> Action:
        """Return the declared action that has this name or alias. Raises `KeyError` if there is none."""
        actions = {action.name: action for action in self.actions}
        return actions[match_name(name, actions)]

    def has_deployment_urls(self, settings: Mapping[str, str]) -> bool:
        """Return True if a connection with these settings reports `HostedDeployment.immutable_url`."""
        return False

    def get_rollout_poll_seconds(self) -> float:
        """Return the shortest interval between polls that follow a change. They are few, and users wait for them."""
        return self.min_poll_seconds / ROLLOUT_POLL_SPEEDUP

    @staticmethod
    def offers(role: str, declaration: Action | Check) -> bool:
        """Return True if the action or check is available to connections in this role."""
        return not declaration.roles or role in declaration.roles

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the accounts that a connection acts on, so that connections with the same target can be recognised.

        Makes no requests. By default, the URL and `account_settings` identify the account. A provider with globally
        unique IDs overrides this to leave out the URL.
        """
        url = self.address_of(access)
        setting_values = [_normalise_setting(access.settings.get(name)) for name in self.account_settings]
        identifier = " ".join([normalise_url(url), *setting_values])
        # `address` is for matching connections that can call anything under a URL, such as generic HTTP ones.
        account = Account.from_names(kind=self.slug, address=url, account=identifier)
        return (account,)

    def list_ambient_credentials(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the identities that the connection acts as without a secret of their own, such as an assumed role.

        Any administrator can use them, so sharing one with production counts as production. Makes no requests.
        """
        return ()

    def list_runner_token_urls(self, access: ConnectionConfig) -> tuple[str, ...]:
        """Return the URLs at which the connection could authenticate with a self-hosted runner's token.

        A runner adds its token to requests that have neither an Authorization header nor a client certificate. The
        portal uses these URLs to detect connections that share that token. The default is all of the connection's URLs.
        """
        url_settings = [access.settings.get(setting.name, "") for setting in self.settings if setting.kind == "url"]
        return (self.address_of(access), *url_settings)

    def signs_in_as_portal(self, access: ConnectionConfig) -> bool:
        """Return True if the connection uses the portal's identity instead of stored credentials.

        That identity would be shared between organisations, so it is allowed only if there is a single organisation.
        """
        return False

    def get_runner_requirement(self) -> str:
        """Return why connections without a runner cannot be used on this installation, or "". It blocks plans."""
        return ""

    def address_of(self, access: ConnectionConfig) -> str:
        """Return the connection's base URL with `<setting>` placeholders substituted."""
        url = access.base_url or self.default_base_url
        for name, value in access.settings.items():
            url = url.replace(f"<{name}>", str(value).strip())
        return url

    def get_check(self, name: str) -> Check:
        """Return the declared check that has this name or alias. Raises `KeyError` if there is none."""
        checks = {check.name: check for check in self.checks}
        return checks[match_name(name, checks)]

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Return a message for each reason why the call is invalid as written. Empty if it is valid."""
        try:
            action = self.action(call.action)
        except KeyError:
            return (f"{self.name} does not support the action “{call.action}”.",)
        return validate_parameters(action.title, action.parameters, call.parameters)

    def list_queries(self, call: ActionCall) -> Sequence[str]:
        """Return the user-written database queries in a call. Only published queries may be run manually."""
        return ()

    def has_custom_read(self, call: ActionCall) -> bool:
        """Return True if `observe` sends a request that the playbook's author wrote, such as a query or a path."""
        return bool(self.list_queries(call))

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Return a message for each reason why the check named by `call.action` is invalid as written."""
        try:
            check = self.get_check(call.action)
        except KeyError:
            return (f"{self.name} does not support the check “{call.action}”.",)
        errors = validate_parameters(check.title, check.list_parameters(), call.parameters)
        return errors or validate_measurement(self.name, check, call.parameters)

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Resolve provider-chosen parameters at planning time, so that approvers see exactly what will be sent.

        Read-only. Raises `ProviderError` if they cannot be resolved; the step then waits for an operator.
        """
        return ResolvedParameters()

    def check_availability(self, access: ConnectionConfig, call: ActionCall) -> AvailabilityResult:
        """Ask the provider, at planning time, whether the account can run this action or check.

        Read-only. If the result is unknown, or this raises `ProviderError`, the latest connection check decides.
        """
        return AvailabilityResult()

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        """Return how a person performs an unavailable call, or None for generic instructions. Sends no request."""
        return None

    def adapt_to_manual_step(self, call: ActionCall, manual_call: ActionCall) -> ActionCall | None:
        """Return `call` with the parameters that it needs after a person performs the earlier `manual_call`.

        Return None if it must be manual too. By default, a destructive call cannot find a safety copy that a person
        took. If the parameters change, the manual step cannot be skipped. Sends no request.
        """
        needs_copy = self.action(call.action).risk is Risk.DESTRUCTIVE
        return None if needs_copy and self.action(manual_call.action).keeps_copy else call

    def may_check_unattended(self, access: ConnectionConfig) -> bool:
        """Return False if `check_connection` could have a side effect here. It then runs only on request."""
        return True

    @abstractmethod
    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Authenticate and verify every permission that the actions need. Read-only."""

    @abstractmethod
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Read the state that the call targets. Returns `ObservedState.UNREADABLE` instead of raising."""

    @abstractmethod
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Send the single mutating request. Never retries and never raises: every result is an `Outcome`."""

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Report whether the call's effect is visible. The default implementation calls `observe` again."""
        observation = self.observe(access, call, attempt)
        if observation.state is ObservedState.DESIRED:
            return Verification(VerificationStatus.SATISFIED, observation.summary)
        return Verification(VerificationStatus.NOT_YET, observation.summary, cause=observation.cause)

    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run the check named by `call.action`. Read-only and never raises. Providers with `checks` override this."""
        return CheckResult(None, f"{self.name} does not support the check “{call.action}”.")

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Preview a destructive call: what is lost and which backup is taken first. None for other calls.

        Read-only. Raises `ProviderError` if the impact cannot be determined, which blocks planning.
        """
        return None

    def call_seconds(self, access: ConnectionConfig, call: ActionCall) -> float:
        """Return the time limit for this specific call, or 0 if the default applies."""
        return self.action(call.action).call_seconds

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that restores `baseline`, or None if that is impossible or unnecessary."""
        return None

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """Return messages that describe what this call does not roll back."""
        return ()

    def list_lasting_effects_for(self, access: ConnectionConfig, call: ActionCall) -> Sequence[str]:
        """Like `list_lasting_effects`, for text that depends on the connection's settings. Sends no request."""
        return self.list_lasting_effects(call)

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the URL of the provider's page for the resource that the call changes, or ""."""
        return ""


def find_action(provider: Provider, name: str) -> Action | None:
    """Return the provider's action that has this name or alias, or None."""
    try:
        return provider.action(name)
    except KeyError:
        return None


def _normalise_setting(value: object) -> str:
    return str(value or "").strip().strip("/").lower()
