"""Jira provider (Cloud and Data Center): issues, comments, links and statuses of one project."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from rollback_portal.adapters.jira import issue_status, preflight
from rollback_portal.adapters.jira.client import get_issue_url, normalise_config, parse_issue_key, validate_issue_key
from rollback_portal.adapters.jira.issues import ACTION_HANDLERS
from rollback_portal.sdk.account_identity.account import Account, normalise_url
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
    OutcomeKind,
    Provider,
    ProviderError,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome
from rollback_portal.sdk.shared import trackers
from rollback_portal.sdk.shared.action_handler import PrerequisiteReadError
from rollback_portal.sdk.shared.trackers import SET_ISSUE_STATUS_ACTION, TRACKER_ROLE, IssueStatus
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, WebhookScheme

HELP_TEXTS = trackers.TrackerHelpTexts(
    name="Jira",
    issue="The issue key, such as PP-12.",
    assignee="The user's email address or name in Jira.",
    status="The status name in Jira, such as In Progress.",
    first_status="Defaults to the workflow's initial status.",
    labels="Spaces are replaced with “-”.",
)
SEARCH_DELAY_SECONDS = 15.0  # until a new issue is searchable


class Jira(Provider):
    """One Jira project."""

    slug = "jira"
    name = "Jira"
    address_example = "https://example.atlassian.net"
    settings = (
        Field("project", "Project", help="The project key, such as PP for issue PP-12.", placeholder="PP"),
        Field(
            "email",
            "Email address",
            required=False,
            help="Jira Cloud only: the email address of the API token's owner. Leave blank for Data Center.",
            kind="email",
        ),
        Field("issue_type", "Issue type", required=False, help="The issue type name in Jira. Defaults to Task."),
        Field(
            "fields",
            "Additional fields",
            required=False,
            help=(
                "Values for fields that the project requires on new issues, by field name or ID. Text is converted to "
                "the field's format, and objects are sent as they are."
            ),
            placeholder='{"Components": ["Portal"], "Environment": "Production"}',
            kind="json",
            allow_nested=True,
        ),
    )
    credentials = (
        Field(
            "token",
            "Token",
            source="Cloud: id.atlassian.com → Security → API tokens. Data Center: Profile → Personal Access Tokens.",
            scope="Create, comment on, link and transition issues in the project.",
        ),
        WEBHOOK_SECRET,
    )
    # X-Atlassian-Webhook-Identifier is unsigned and the body has no ID, so deliveries are deduplicated by content.
    hook = WebhookScheme("X-Hub-Signature", "sha256", (), ("webhookEvent",), prefix="sha256=")
    actions = trackers.build_tracker_actions(HELP_TEXTS, IdempotencyClass.FINDABLE, settle_seconds=SEARCH_DELAY_SECONDS)
    checks = (trackers.build_issue_status_check(HELP_TEXTS),)
    roles = (TRACKER_ROLE,)
    support = "https://support.atlassian.com"

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Identify the project within its Jira site."""
        url = normalise_url(access.base_url)
        return (Account.from_names(f"{self.slug} {url}", url, project=access.settings.get("project", "")),)

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Add validation of the issue key and the link URL."""
        return list(super().validate_action(call)) or trackers.validate_issue_and_link(call, validate_issue_key)

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Add validation of the issue key."""
        if errors := list(super().validate_check(call)):
            return errors
        key_error = validate_issue_key(call.parameters["issue"])
        return [key_error] if key_error else []

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check authentication, the project, permissions and required fields. Read-only."""
        try:
            return preflight.run_checks(normalise_config(access))
        except ProviderError as error:
            return [Finding.from_error(error, "sign-in")]

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Read the current state of the action's target."""
        return ACTION_HANDLERS[call.action].observe(normalise_config(access), call, attempt)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Read the prerequisites, then send one write request (two for a new issue with an initial status)."""
        try:
            return ACTION_HANDLERS[call.action].apply(normalise_config(access), call, attempt)
        except PrerequisiteReadError as error:
            return Outcome(OutcomeKind.RETRY_LATER, str(error), retryable=True)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Check that an issue has the expected status, for example to confirm that prerequisite work is done."""
        observation = ACTION_HANDLERS[SET_ISSUE_STATUS_ACTION].observe(normalise_config(access), call, None)
        passed = observation.state is ObservedState.DESIRED
        return CheckResult.from_message(passed, observation.summary)

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that restores the previous status."""
        return trackers.build_issue_status_inverse(call, baseline)

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """Return warnings about effects that remain after a rollback is undone."""
        return trackers.describe_lasting_tracker_effects(call, self.name)

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the issue's URL."""
        key = parse_issue_key(call.parameters.get("issue") or "")
        return get_issue_url(access, key) if key and access.base_url else ""

    def issue_at(self, access: ConnectionConfig, url: str) -> str:
        """Return the issue key for an issue URL."""
        return issue_status.parse_issue_url(access, url)

    def fetch_issue_status(self, access: ConnectionConfig, name: str) -> IssueStatus:
        """Fetch an issue's current status."""
        return issue_status.fetch_status(normalise_config(access), name)

    def parse_issue_statuses(self, access: ConnectionConfig, payload: Mapping[str, object]) -> Sequence[IssueStatus]:
        """Return the issue status reported in a webhook payload."""
        return issue_status.parse_webhook(payload)
