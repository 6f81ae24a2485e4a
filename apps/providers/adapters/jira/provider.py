"""Jira: issues, comments, links and statuses of one project, in the cloud or in a data center of one's own."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from apps.providers.adapters.jira import issue_status, preflight
from apps.providers.adapters.jira.client import issue_key, issue_problem, page_of, plain
from apps.providers.adapters.jira.issues import DEEDS
from rollback_portal.sdk.account_identity.account import Account, plain_address
from rollback_portal.sdk.check_support import ends_in_a_check_result
from rollback_portal.sdk.contract import (
    Access,
    Call,
    CheckResult,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    Outcome,
    OutcomeKind,
    Provider,
    ProviderError,
    Seen,
    Sending,
)
from rollback_portal.sdk.outcomes import ends_in_an_observation, ends_in_an_outcome
from rollback_portal.sdk.shared import trackers
from rollback_portal.sdk.shared.action_handler import Unready
from rollback_portal.sdk.shared.trackers import SET_STATUS, TRACKER, Standing
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, Hook

WORDS = trackers.Words(
    name="Jira",
    issue="Its key, such as PP-12.",
    assignee="The person's e-mail address or name in Jira.",
    status="As the project calls it, such as In Progress.",
    first_status="The workflow's first one when empty.",
    labels="Spaces in them become “-”.",
)
SEARCH_SECONDS = 15.0  # until what was made is found


class Jira(Provider):
    """One project of a Jira."""

    slug = "jira"
    name = "Jira"
    settings = (
        Field("project", "Project", help="Its key, as it stands before the number of an issue.", placeholder="PP"),
        Field(
            "email",
            "E-mail address",
            required=False,
            help="Jira Cloud only: of the person whose API token signs in. Leave it empty for a Data Center.",
            kind="email",
        ),
        Field("issue_type", "Kind of issue", required=False, help="As the project calls it; a task when empty."),
        Field(
            "fields",
            "More fields",
            required=False,
            help="What the project insists on for a new issue, by name or id.",
            placeholder='{"Team": "Portal"}',
            kind="json",
        ),
    )
    credentials = (
        Field("token", "Token", help="An API token (Cloud) or a personal access token (Data Center)."),
        WEBHOOK_SECRET,
    )
    # X-Atlassian-Webhook-Identifier is not signed and the body has no id: a delivery is known by its bytes.
    hook = Hook("X-Hub-Signature", "sha256", (), ("webhookEvent",), prefix="sha256=")
    actions = trackers.actions(WORDS, IdempotencyClass.FINDABLE, settle_seconds=SEARCH_SECONDS)
    checks = (trackers.issue_status(WORDS),)
    roles = (TRACKER,)
    support = "https://support.atlassian.com"

    def accounts(self, access: Access) -> tuple[Account, ...]:
        """Return the project of its Jira."""
        address = plain_address(access.base_url)
        return (Account.of(f"{self.slug} {address}", address, project=access.settings.get("project", "")),)

    def problems(self, call: Call) -> Sequence[str]:
        """Refuse what can be no issue or address, besides what every provider checks."""
        found = list(super().problems(call))
        if not found and "issue" in call.parameters and (text := issue_problem(call.parameters["issue"])):
            found.append(text)
        if not found and call.action == "link" and not trackers.is_web_address(call.parameters["url"]):
            found.append("“url” must be a web address.")
        return found

    def check_problems(self, call: Call) -> Sequence[str]:
        """Refuse what can be no issue, besides what every provider checks."""
        found = list(super().check_problems(call))
        return found or [text for text in [issue_problem(call.parameters["issue"])] if text]

    def check(self, access: Access) -> list[Finding]:
        """Sign in and look for the project, the rights in it and what it wants of a new issue; change nothing."""
        try:
            return preflight.findings(plain(access))
        except ProviderError as error:
            return [Finding("error", str(error), "sign-in")]

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Say how that stands which the action is about."""
        return DEEDS[call.action].observe(plain(access), call, sending)

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Read what is needed, then send the one request (two for an issue that begins in a status of its own)."""
        try:
            return DEEDS[call.action].apply(plain(access), call, sending)
        except Unready as error:
            return Outcome(OutcomeKind.RETRY_LATER, str(error), retryable=True)

    @ends_in_a_check_result
    def examine(self, access: Access, call: Call) -> CheckResult:
        """Ask whether an issue has a status: the proof that work which has to come first is done."""
        seen = DEEDS[SET_STATUS].observe(plain(access), call, None)
        holds = seen.seen is Seen.DESIRED
        return CheckResult(holds, seen.summary, (("done" if holds else "failed", seen.summary),))

    def inverse_of(self, call: Call, baseline: Observation) -> Call | None:
        """Return the call that puts the former status back."""
        return trackers.former_status(call, baseline)

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what undoing a rollback does not take back."""
        return trackers.what_stays(call, self.name)

    def link(self, access: Access, call: Call) -> str:
        """Return the issue's page."""
        key = issue_key(call.parameters.get("issue") or "")
        return page_of(access, key) if key and access.base_url else ""

    def issue_at(self, access: Access, page: str) -> str:
        """Return the key of the issue whose page this is."""
        return issue_status.issue_at(access, page)

    def standing(self, access: Access, name: str) -> Standing:
        """Return how an issue stands now."""
        return issue_status.standing(plain(access), name)

    def standings_told(self, access: Access, told: Mapping[str, Any]) -> Sequence[Standing]:
        """Return how the issue stands that a delivery is about."""
        return issue_status.told(told)
