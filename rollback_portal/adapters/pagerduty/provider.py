"""PagerDuty adapter: paging, incident status changes, notes, status updates and responder requests."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from rollback_portal.adapters.pagerduty import incident_state, notes, on_call, page, preflight
from rollback_portal.adapters.pagerduty.actions import (
    ACKNOWLEDGE,
    ACTIONS,
    MAX_SUMMARY_LENGTH,
    NOTE,
    REQUEST_RESPONDERS,
    RESOLVE,
    STATUS_UPDATE,
    TRIGGER,
)
from rollback_portal.adapters.pagerduty.client import REST_API, list_open_incidents
from rollback_portal.adapters.pagerduty.webhooks import PagerDutyHook
from rollback_portal.sdk.capabilities.choices import Choice
from rollback_portal.sdk.check_support import always_returns_check_result
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CheckResult,
    ConnectionConfig,
    Field,
    Finding,
    ManualProcedure,
    Observation,
    ObservedState,
    Outcome,
    Provider,
    ResourceKind,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET


class PagerDuty(Provider):
    """Adapter for one PagerDuty account."""

    slug = "pagerduty"
    name = "PagerDuty"
    default_base_url = REST_API.default_base_url
    settings = (
        Field(
            "service_id",
            "Service ID",
            required=False,
            help="Required to page with an API token.",
            placeholder="P…",
        ),
        Field(
            "from_email",
            "From",
            kind="email",
            help="The email address of a PagerDuty user. Notes are attributed to this user.",
        ),
    )
    credentials = (
        Field(
            "api_token",
            "API token",
            required=False,
            help="Required for everything except paging with a routing key, including verifying pages.",
            source="PagerDuty → Integrations → API Access Keys.",
            scope="Not read-only. The portal reads incidents, users, services and abilities, and writes incidents.",
        ),
        Field(
            "routing_key",
            "Routing key",
            required=False,
            help="Sufficient for paging.",
            source="PagerDuty → your service → Integrations.",
            scope="An Events API v2 integration.",
        ),
        WEBHOOK_SECRET,
    )
    # Deduplicate on the body's event id: the X-Webhook-Id header is unsigned, so a replay could change it.
    hook = PagerDutyHook("X-PagerDuty-Signature", "sha256", ("event", "id"), ("event", "event_type"), prefix="v1=")
    actions = ACTIONS
    checks = (on_call.ON_CALL_CHECK,)
    roles = ("paging",)
    support = "https://support.pagerduty.com"

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Add PagerDuty's length limits and per-action rules to the base validation."""
        if errors := super().validate_action(call):
            return errors
        if len(call.parameters.get("summary") or "") > MAX_SUMMARY_LENGTH:
            return (f"The summary must be at most {MAX_SUMMARY_LENGTH} characters.",)
        if len(call.parameters.get("key") or "") > page.MAX_KEY_LENGTH:
            return (f"The key must be at most {page.MAX_KEY_LENGTH} characters.",)
        validators = {
            ACKNOWLEDGE.name: incident_state.get_validation_error,
            RESOLVE.name: incident_state.get_validation_error,
            REQUEST_RESPONDERS.name: notes.get_responder_validation_error,
        }
        error = validators[call.action](call) if call.action in validators else ""
        return (error,) if error else ()

    def list_choices(self, access: ConnectionConfig, kind: ResourceKind) -> Sequence[Choice]:
        """List the open incidents. Raises ProviderError."""
        return list_open_incidents(access) if kind is ResourceKind.INCIDENT else ()

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check the credentials, user and service without paging anyone."""
        return preflight.run_checks(access)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Report who is currently on call."""
        return on_call.check_on_call(access)

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        """Replace a responder request, which the plan may lack in the web app too."""
        if call.action != "request_responders":
            return None
        parameters = call.parameters
        responders = [f"user {user}" for user in parameters.get("users") or ()]
        responders += [f"the on-call user of policy {policy}" for policy in parameters.get("policies") or ()]
        instructions = (
            f"In PagerDuty, look up under People: {', '.join(responders)}.",
            f"Call or message them about incident {parameters['incident']}: {parameters['message']}",
        )
        return ManualProcedure(instructions, "https://app.pagerduty.com/")

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Observe whether the incident has the target status, or whether our page, note or request exists."""
        if call.action in incident_state.STATUS_BY_ACTION:
            return incident_state.observe_status(access, call)
        if call.action == STATUS_UPDATE.name:
            return Observation(ObservedState.UNREADABLE, notes.STATUS_UPDATES_UNREADABLE_MESSAGE)
        if not attempt:
            return Observation(ObservedState.OTHER, "Nothing has been sent to PagerDuty yet.", {"sent": "no"})
        if call.action == TRIGGER.name:
            return page.observe_trigger(access, call, attempt)
        return notes.observe_note_or_request(access, call, attempt)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Send the action's write request."""
        handlers: dict[str, Callable[[ConnectionConfig, ActionCall, AttemptContext], Outcome]] = {
            TRIGGER.name: page.trigger_incident,
            NOTE.name: notes.add_note,
            ACKNOWLEDGE.name: incident_state.set_status,
            RESOLVE.name: incident_state.set_status,
            STATUS_UPDATE.name: notes.send_status_update,
            REQUEST_RESPONDERS.name: notes.request_responders,
        }
        return handlers[call.action](access, call, attempt)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify by reading back. If that is impossible, rely on PagerDuty's confirmation."""
        observation = self.observe(access, call, attempt)
        if observation.state is ObservedState.DESIRED:
            return Verification(VerificationStatus.SATISFIED, observation.summary, (("done", observation.summary),))
        if observation.state is ObservedState.UNREADABLE:
            message = f"PagerDuty accepted the request, but the result could not be verified: {observation.summary}"
            return Verification(VerificationStatus.SATISFIED, message, (("done", message),))
        return Verification(VerificationStatus.NOT_YET, observation.summary, (("running", observation.summary),))

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """List the effects that undoing a rollback does not revert."""
        return (
            "Pages and notifications cannot be recalled. Notes and status changes remain in the incident timeline.",
        )
