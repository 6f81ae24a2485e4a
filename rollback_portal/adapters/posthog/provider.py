"""PostHog adapter: usage and error metrics, chart annotations and feature flags."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from rollback_portal.adapters.posthog import flags, measurements, outcomes, preflight
from rollback_portal.adapters.posthog.client import API, paginate, project_path
from rollback_portal.sdk.capabilities.choices import Choice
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
    ResolvedParameters,
    ResourceKind,
    Risk,
    ValueFormat,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome, dig

MAX_TEXT_LENGTH = 340  # older versions allow 400 characters, including our marker
ANNOTATION = Action(
    name="annotation",
    title="Add a chart annotation",
    parameters=(
        Parameter("text", "Text", help=f"Up to {MAX_TEXT_LENGTH} characters.", value_format=ValueFormat.TEXT),
        Parameter("time", "Time", kind="time", required=False, help="Defaults to the current time."),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Delete the annotation in PostHog.",
    usual_seconds=1,
    timeout_seconds=30,
    settle_seconds=1,
)
CHECKS = {
    Check("active_users", "Active users", (), "users", 60): measurements.measure_active_users,
    Check(
        "events", "Events", (Parameter("event", "Event", help="The event name."),), "events", 60
    ): measurements.measure_event_count,
    Check("failed_sessions", "Sessions with exceptions", (), "%", 60): measurements.measure_failed_sessions,
    Check(
        "web_vital_p95",
        "Web vital (p95)",
        (Parameter("vital", "Web vital", kind="choice", required=False, choices=measurements.VITAL_NAMES),),
        "ms",
        60,
    ): measurements.measure_web_vital_p95,
}


class PostHog(Provider):
    """Adapter for one PostHog project."""

    slug = "posthog"
    name = "PostHog"
    default_base_url = API.default_base_url
    settings = (
        Field("project_id", "Project ID", help="The number in the project's URL."),
        Field(
            "host", "Host", required=False, help="Only count events from this hostname.", placeholder="app.example.com"
        ),
    )
    credentials = (
        Field(
            "api_key",
            "Personal API key",
            help="Starts with phx_.",
            source="PostHog → Settings → Personal API keys.",
            scope="“Query: read”. Add “Annotation: write” for annotations and “Feature flag: write” for flags.",
        ),
    )
    actions = (ANNOTATION, flags.FLAGS_OFF, flags.FLAGS_ON)
    checks = tuple(CHECKS)
    roles = ("metrics", "flags")
    account_settings = ("project_id",)
    support = "https://posthog.com/docs/support-options"

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Add the annotation length limit to the base validation."""
        errors = super().validate_action(call)
        if not errors and len(call.parameters.get("text", "")) > MAX_TEXT_LENGTH:
            return (f"The text must be at most {MAX_TEXT_LENGTH} characters.",)
        return errors

    def list_choices(self, access: ConnectionConfig, kind: ResourceKind) -> Sequence[Choice]:
        """List the flags with their states. Raises ProviderError."""
        return flags.list_flags(access) if kind is ResourceKind.FLAG else ()

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Run the read-only connection check: one query and the resource lists."""
        return preflight.run_checks(access)

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Order a step's flags by their dependencies. Raises ProviderError."""
        return flags.resolve_order(access, call) if call.action in flags.TOGGLE_ACTIONS else ResolvedParameters()

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run the named metric check."""
        check = self.get_check(call.action)
        return CHECKS[check](check, access, call.parameters)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Read the flags' states or, for an annotation, search for the unique marker that `apply` added to its text."""
        if call.action in flags.TOGGLE_ACTIONS:
            return flags.observe_flags(access, call)
        if not attempt:
            return Observation(ObservedState.OTHER, "Nothing has been sent to PostHog yet.", {"sent": "no"})
        query = {"search": attempt.marker}
        for annotation in paginate(access, f"{project_path(access)}/annotations/", query, "The annotation list"):
            if attempt.marker in str(dig(annotation, "content")) and not dig(annotation, "deleted"):
                return Observation(ObservedState.DESIRED, "The annotation was found in PostHog.", {"sent": "yes"})
        return Observation(ObservedState.OTHER, "No annotation from this step was found in PostHog.", {"sent": "no"})

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Create the annotation, or toggle the call's single flag."""
        if call.action in flags.TOGGLE_ACTIONS:
            return flags.toggle_flag(access, call, attempt)
        content = f"{call.parameters['text']} [{attempt.marker}]"  # the marker lets `observe` find the annotation
        body = {
            "content": content,
            "date_marker": call.parameters.get("time") or datetime.now(UTC).isoformat(timespec="seconds"),
            "scope": "project",
        }
        response = API.mutate(access, attempt, "POST", f"{project_path(access)}/annotations/", body=body)
        return outcomes.classify_annotation(response, API.extract_error_text(access, response), content)

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that reverts the flags that this call changes."""
        return flags.inverse_of(call, baseline) if call.action in flags.TOGGLE_ACTIONS else None

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """List what an undo does not revert: annotations, and flag values cached by applications."""
        if call.action in flags.TOGGLE_ACTIONS:
            return ("Applications use a flag's cached value until they next refresh it from PostHog.",)
        return ("Annotations remain in PostHog until they are deleted.",)

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the URL of the annotations or feature flags page, or "" for a connection with a custom base URL."""
        page_path = "feature_flags" if call.action in flags.TOGGLE_ACTIONS else "data-management/annotations"
        if access.base_url not in ("", self.default_base_url):
            return ""
        return f"{self.default_base_url}/project/{access.settings.get('project_id', '')}/{page_path}"
