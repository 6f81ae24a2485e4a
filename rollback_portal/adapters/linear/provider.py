"""Linear provider: issues, comments, links and statuses. Client-generated IDs make creation idempotent."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from rollback_portal.adapters.linear import issue_status, issues, preflight
from rollback_portal.adapters.linear.client import API
from rollback_portal.adapters.linear.search import validate_issue_reference
from rollback_portal.adapters.linear.webhooks import LinearHook
from rollback_portal.sdk.check_support import always_returns_check_result
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CheckResult,
    ConnectionConfig,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    Provider,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome
from rollback_portal.sdk.shared import trackers
from rollback_portal.sdk.shared.trackers import TRACKER_ROLE, IssueStatus
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET

HELP_TEXTS = trackers.TrackerHelpTexts(
    name="Linear",
    issue="The issue identifier, such as PP-12.",
    assignee="The user's email address in Linear.",
    status="The status name in Linear, such as In Progress.",
    first_status="Defaults to the team's initial status.",
    labels="Names of existing labels.",
)


class Linear(Provider):
    """One team of a Linear workspace."""

    slug = "linear"
    name = "Linear"
    default_base_url = API.default_base_url
    settings = (
        Field("team", "Team", help="The team key (such as PP for issue PP-12) or ID.", placeholder="PP"),
        Field(
            "sign_in",
            "Authentication method",
            required=False,
            help="Leave blank to detect automatically: tokens starting with lin_oauth_ are OAuth tokens, others "
            "are personal API keys.",
            kind="choice",
            choices=("personal API key", "OAuth token"),
            alias="token_type",
        ),
    )
    credentials = (
        Field(
            "token",
            "API key or token",
            placeholder="lin_api_…",
            source="Linear → Settings → Account → Security & access → New API key.",
            scope="Read and Write, restricted to the team.",
        ),
        WEBHOOK_SECRET,
    )
    # Linear-Delivery is unsigned and webhookId identifies the webhook, so deliveries are deduplicated by content.
    hook = LinearHook("Linear-Signature", "sha256", (), ("type",))
    actions = trackers.build_tracker_actions(HELP_TEXTS, IdempotencyClass.KEYED)
    checks = (trackers.build_issue_status_check(HELP_TEXTS),)
    roles = (TRACKER_ROLE,)
    support = "https://linear.app/contact"

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Add validation of the issue identifier and the link URL."""
        return list(super().validate_action(call)) or trackers.validate_issue_and_link(call, validate_issue_reference)

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Add validation of the issue identifier."""
        if errors := super().validate_check(call):
            return list(errors)
        reference_error = validate_issue_reference(call.parameters["issue"])
        return [reference_error] if reference_error else []

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check authentication, the team, its statuses, the plan and the rate limits. Read-only."""
        return preflight.run_checks(access)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Read the current state of the action's target."""
        return issues.observe(access, call, attempt)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Read the prerequisites, then send one mutation."""
        return issues.apply(access, call, attempt)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify that the effect is visible."""
        observation = self.observe(access, call, attempt)
        done = observation.state is ObservedState.DESIRED
        readings = (("done" if done else "running", observation.summary),)
        return Verification(
            VerificationStatus.SATISFIED if done else VerificationStatus.NOT_YET,
            observation.summary,
            readings,
            cause=observation.cause,
        )

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Check that an issue has the expected status, for example to confirm that prerequisite work is done."""
        # Observing a "set_status" action only reads whether the issue already has that status.
        observation = issues.observe(access, ActionCall("set_status", call.parameters), None)
        passed = observation.state is ObservedState.DESIRED
        mark = "done" if passed else "failed"
        return CheckResult(passed, observation.summary, readings=((mark, observation.summary),))

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that restores the previous status."""
        return trackers.build_issue_status_inverse(call, baseline)

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """Return warnings about effects that remain after a rollback is undone."""
        return trackers.describe_lasting_tracker_effects(call, self.name)

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the issue's URL, or "" if the call names no issue or the connection does not use linear.app."""
        if access.base_url not in ("", self.default_base_url) or "issue" not in call.parameters:
            return ""
        return f"https://linear.app/issue/{call.parameters['issue']}"

    def issue_at(self, access: ConnectionConfig, url: str) -> str:
        """Return the issue identifier for an issue URL."""
        return issue_status.parse_issue_url(url)

    def fetch_issue_status(self, access: ConnectionConfig, name: str) -> IssueStatus:
        """Fetch an issue's current status."""
        return issue_status.fetch_status(access, name)

    def parse_issue_statuses(self, access: ConnectionConfig, payload: Mapping[str, object]) -> Sequence[IssueStatus]:
        """Return the issue status reported in a webhook payload."""
        return issue_status.parse_webhook(payload)
