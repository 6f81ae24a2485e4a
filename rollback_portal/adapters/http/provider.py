"""Generic HTTP provider: sends the requests declared in a plan and evaluates the responses."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from rollback_portal.adapters.http import conditions, observed_state, preflight
from rollback_portal.adapters.http.client import API, METHODS, WRITE_METHODS, get_secret_headers, validate_path
from rollback_portal.sdk.account_identity.account import WILDCARD_KIND, Account, normalise_url
from rollback_portal.sdk.account_identity.cluster_url import qualify_cluster_url
from rollback_portal.sdk.check_support import always_returns_check_result
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    Check,
    CheckResult,
    ConnectionConfig,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Parameter,
    Provider,
    Risk,
    ValueFormat,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    always_returns_observation,
    always_returns_outcome,
    ambiguous_outcome,
    classify_error_response,
)

PATH_PARAMETER = Parameter(
    "path", "Path", help="Must start with “/”. Appended to the connection's base URL.", value_format=ValueFormat.URL
)
BODY_PARAMETER = Parameter("json", "JSON body", kind="json", required=False)
CONDITION_FORMATS = {"path": ValueFormat.URL, "json": ValueFormat.JSON}
SUCCESS_HELP = (
    "The expected response: {status: 200 or [200, 204], json: required fields, contains: required text}. "
    "Defaults to any 2xx status."
)
OBSERVED_HELP = (
    "The path to read with GET and the expected response after the change: {path, json: required fields, "
    "contains: required text, status}."
)
REQUEST_ACTION = Action(
    name="request",
    title="Send an HTTP request",
    parameters=(Parameter("method", "Method", help=", ".join(METHODS)), PATH_PARAMETER, BODY_PARAMETER),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="The portal cannot undo this request. Revert the change in the target system.",
    usual_seconds=2,
    timeout_seconds=30,
    settle_seconds=0,
    max_attempts=1,
    changes_release=True,
)
SEND_ACTION = replace(
    REQUEST_ACTION,
    name="send",
    title="Send an HTTP request and validate the response",
    parameters=(
        Parameter("method", "Method", kind="choice", choices=METHODS),
        PATH_PARAMETER,
        BODY_PARAMETER,
        Parameter(
            "success",
            "Success condition",
            kind="json",
            help=SUCCESS_HELP,
            value_format=ValueFormat.VALUE,
            member_formats=CONDITION_FORMATS,
        ),
    ),
)
SET_ACTION = Action(
    name="set",
    title="Set and verify a state over HTTP",
    parameters=(
        Parameter("method", "Method", kind="choice", choices=WRITE_METHODS),
        PATH_PARAMETER,
        BODY_PARAMETER,
        Parameter(
            "success",
            "Success condition",
            kind="json",
            required=False,
            help=SUCCESS_HELP,
            value_format=ValueFormat.VALUE,
            member_formats=CONDITION_FORMATS,
        ),
        Parameter(
            "observed",
            "Expected state",
            kind="json",
            help=OBSERVED_HELP,
            value_format=ValueFormat.VALUE,
            member_formats=CONDITION_FORMATS,
        ),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Send a request that restores the previous state, which is shown in the plan.",
    usual_seconds=2,
    timeout_seconds=60,
    changes_release=True,
)
ENDPOINT_CHECK = Check(
    name="check",
    title="Check an endpoint",
    parameters=(
        PATH_PARAMETER,
        Parameter("status", "Status", kind="number", required=False, help="Defaults to any 2xx status."),
        Parameter("contains", "Body contains", required=False),
        Parameter(
            "header", "Header", kind="json", required=False, help="“Name: value”, or an object for multiple headers."
        ),
        Parameter("json", "Expected JSON", kind="json", required=False, help="Fields that the response must include."),
        Parameter(
            "within_ms", "Max latency (ms)", kind="number", required=False, help="Slower responses fail the check."
        ),
    ),
)


class HttpRequest(Provider):
    """Any HTTP API that no other provider covers, such as an in-house flag service or a health endpoint."""

    slug = "http"
    name = "HTTP"
    address_example = "https://api.example.com"
    credentials = (
        Field(
            "headers",
            "Headers",
            required=False,
            kind="json",
            help='For example {"Authorization": "Bearer …"}.',
            source="The service that you are connecting.",
            scope="Only the requests that your playbooks send.",
        ),
    )
    actions = (REQUEST_ACTION, SEND_ACTION, SET_ACTION)
    checks = (ENDPOINT_CHECK,)
    roles = (
        *("hosting", "flags", "cache", "chat", "paging", "database"),
        *("code", "tracker", "mail", "status", "errors", "metrics"),
        *("backend", "media", "payments", "identity"),
    )

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the identities used to detect that another connection affects the same system.

        This connection can call any path, so it is taken to affect every kind of resource at its base URL.
        """
        urls = [normalise_url(access.base_url)]
        if access.runner:  # also match Kubernetes connections, which qualify in-cluster URLs with the runner's ID
            urls.append(qualify_cluster_url(access.base_url, access.runner.runner_id))
        return tuple(Account.from_names(kind=WILDCARD_KIND, address=url) for url in dict.fromkeys(urls))

    def list_runner_token_urls(self, access: ConnectionConfig) -> tuple[str, ...]:
        """Return the URLs at which a self-hosted runner may authenticate with its own token.

        There are none if the connection supplies an Authorization header.
        """
        headers = get_secret_headers(access)
        has_authorization = any(name.lower() == "authorization" and value for name, value in headers.items())
        return () if has_authorization else (access.base_url,)

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Reject unsupported methods, paths that could escape the base URL, and malformed conditions."""
        if errors := super().validate_action(call):
            return errors
        params = call.parameters
        if params["method"] not in METHODS:
            return (f"Invalid method “{params['method']}”: expected one of {', '.join(METHODS)}.",)
        messages = [validate_path(params["path"])]
        if params.get("success") is not None:
            messages.append(conditions.validate_condition(params["success"], "success", require_any=True))
        if call.action == SET_ACTION.name:
            messages.append(observed_state.validate_declaration(params["observed"]))
        return tuple(filter(None, messages))

    def has_custom_read(self, call: ActionCall) -> bool:
        """Return True for `set`, which reads a path of the author's choice."""
        return call.action == SET_ACTION.name

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Also reject paths that could escape the base URL."""
        if errors := super().validate_check(call):
            return errors
        path_error = validate_path(call.parameters["path"])
        return (path_error,) if path_error else ()

    def may_check_unattended(self, access: ConnectionConfig) -> bool:
        """A base URL with a path may be a deploy hook, which even a GET request can trigger."""
        return not urlsplit(access.base_url).path.strip("/")

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check that the base URL responds, with any status."""
        return preflight.run_checks(access)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Request an endpoint once and check its status, latency, body and headers."""
        return preflight.check_endpoint(access, call)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Read the current state for the `set` action, whose `observed` parameter says where to look.

        The other actions declare no way to check their effect, so their state is reported as unreadable.
        """
        if call.action == SET_ACTION.name:
            return observed_state.read_state(access, call.parameters["observed"])
        return Observation(
            ObservedState.UNREADABLE, "The portal cannot observe this request's effect. Check the target system."
        )

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Send the request and evaluate the success condition. Without one, any 2xx is a success."""
        method, path = call.parameters["method"], call.parameters["path"]
        success_condition = call.parameters.get("success") or {}
        response = API.mutate(access, attempt, method, path, body=call.parameters.get("json"))
        if conditions.is_met(response, success_condition):
            message = f"{response.name} returned {response.status} for {method} {path}."
            return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status)
        if response.ok:
            failures = conditions.describe_failures(response, success_condition)
            message = (
                f"{response.name} did not meet the success condition: {method} {path} {failures}. "
                f"{UNKNOWN_EFFECT_MESSAGE}"
            )
            return ambiguous_outcome(message, response)
        return classify_error_response(response, f"process {method} {path}", API.extract_error_text(access, response))

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify the `set` action by reading the state back. Other actions cannot be observed, so they always pass."""
        if call.action == SET_ACTION.name:
            return super().verify(access, call, attempt)
        message = (
            f"{API.get_display_name(access)} returned a successful response. The portal cannot observe the "
            "effect; use a check step to verify it."
        )
        return Verification(VerificationStatus.SATISFIED, message, (("done", message),))

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """Warn that the request's effect is not reverted."""
        return ("The portal does not undo changes made by the request.",)
