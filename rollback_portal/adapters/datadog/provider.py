"""Datadog adapter: error rate, p95 latency and custom metric checks, and posting events."""

from __future__ import annotations

from collections.abc import Sequence

from rollback_portal.adapters.datadog import measurements, outcomes, preflight
from rollback_portal.adapters.datadog.client import API, iter_events
from rollback_portal.adapters.datadog.webhooks import DatadogWebhookScheme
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
    Parameter,
    Provider,
    Risk,
    ValueFormat,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome, dig
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET

MAX_TITLE_LENGTH, MAX_TEXT_LENGTH = 500, 3800  # the limit is 4000; the rest is for the marker
EVENT = Action(
    name="event",
    title="Post an event",
    parameters=(
        Parameter("title", "Title", help=f"Up to {MAX_TITLE_LENGTH} characters.", value_format=ValueFormat.TEXT),
        Parameter("text", "Text", required=False, help="Markdown is not supported.", value_format=ValueFormat.TEXT),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Cannot be undone. The event remains in Datadog until its retention period ends.",
    usual_seconds=2,
    timeout_seconds=60,
    settle_seconds=15,
)
QUERY = Parameter(
    "query", "Metric query", help="Must return a single series, for example avg:system.cpu.user{service:shop}."
)
DELAY_SECONDS = 120  # until the first minute after a change is complete
CHECKS = {
    Check("error_rate", "Error rate", (), "%", 60, delay_seconds=DELAY_SECONDS): measurements.measure_error_rate,
    Check(
        "latency_p95", "Peak p95 latency", (), "ms", 60, delay_seconds=DELAY_SECONDS
    ): measurements.measure_latency_p95,
    Check(
        "value",
        "Metric",
        (
            QUERY,
            Parameter("aggregation", "Aggregation", "choice", required=False, choices=tuple(measurements.AGGREGATORS)),
        ),
        "units",
        60,
    ): measurements.measure_custom_query,
}


class Datadog(Provider):
    """One service in a Datadog organisation."""

    slug = "datadog"
    name = "Datadog"
    default_base_url = API.default_base_url
    settings = (
        Field("service", "Service", required=False, help="The service tag on your traces."),
        Field("env", "Environment", required=False, placeholder="production"),
        Field(
            "operation",
            "Operation",
            required=False,
            help="The trace operation of incoming requests. Leave it empty to detect it.",
            placeholder="web.request",
        ),
    )
    credentials = (
        Field(
            "api_key",
            "API key",
            source="Datadog → Organization Settings → API Keys.",
            scope="API keys have no scopes. The portal uses this key to post events.",
        ),
        Field(
            "app_key",
            "Application key",
            source="Datadog → Organization Settings → Service Accounts → New Key.",
            scope="timeseries_query and events_read.",
        ),
        WEBHOOK_SECRET,
    )
    # Webhooks are unsigned and the body comes from a user-defined template, so a delivery is identified by its bytes.
    hook = DatadogWebhookScheme(event=("transition",))
    actions = (EVENT,)
    checks = tuple(CHECKS)
    roles = ("metrics",)
    support = "https://www.datadoghq.com/support/"

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Add Datadog's length limits to the standard validation."""
        if errors := super().validate_action(call):
            return errors
        limits = (("title", MAX_TITLE_LENGTH), ("text", MAX_TEXT_LENGTH))
        return [
            f"“{name}” must be at most {max_length} characters."
            for name, max_length in limits
            if len(call.parameters.get(name) or "") > max_length
        ]

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Validate the API key and read metrics and events. Read-only."""
        return preflight.check_connection(access, self.get_check("error_rate"), self.get_check("latency_p95"))

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run the requested metric check."""
        check = self.get_check(call.action)
        return CHECKS[check](check, access, call.parameters)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Report whether the attempt's event exists. It is tagged with `attempt.marker`, which identifies it."""
        if not attempt:
            return Observation(ObservedState.OTHER, "Nothing has been sent to Datadog yet.", {"sent": "no"})
        tag = attempt.marker.lower()
        for event in iter_events(access, tag):
            event_tags = dig(event, "tags") or []
            if tag in event_tags:
                return Observation(ObservedState.DESIRED, "The event was found in Datadog.", {"sent": "yes"})
        return Observation(ObservedState.OTHER, "No event from this step was found in Datadog.", {"sent": "no"})

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Post the event."""
        tags = [attempt.marker.lower()]  # lets `observe` find this attempt's event; Datadog lowercases tags
        tags += [f"{name}:{access.settings[name]}" for name in ("service", "env") if access.settings.get(name)]
        body = {
            "title": call.parameters["title"],
            "text": call.parameters.get("text") or attempt.reason,
            "tags": tags,
            "alert_type": "info",
            "source_type_name": "my_apps",
        }
        response = API.mutate(access, attempt, "POST", "/api/v1/events", body=body)
        return outcomes.classify_event_response(response, API.extract_error_text(access, response))

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """State that events cannot be removed."""
        return ("Posted events remain in Datadog.",)
