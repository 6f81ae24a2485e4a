"""Linear: issues, comments, links and statuses, each made once by an id of our own."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from apps.providers.adapters.linear import issue_status, issues, preflight
from apps.providers.adapters.linear.client import API
from apps.providers.adapters.linear.search import issue_problem
from apps.providers.adapters.linear.webhooks import LinearHook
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
    Proof,
    Provider,
    Seen,
    Sending,
    Verification,
)
from rollback_portal.sdk.outcomes import ends_in_an_observation, ends_in_an_outcome
from rollback_portal.sdk.shared import trackers
from rollback_portal.sdk.shared.trackers import TRACKER, Standing
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET

WORDS = trackers.Words(
    name="Linear",
    issue="Its identifier, such as PP-12.",
    assignee="The person's e-mail address in Linear.",
    status="As the issue's team calls it, such as In Progress.",
    first_status="The team's first one when empty.",
    labels="Names of labels that there are.",
)


class Linear(Provider):
    """One team of a Linear workspace."""

    slug = "linear"
    name = "Linear"
    default_base_url = API.default_base_url
    settings = (
        Field("team", "Team", help="Its key, as it stands before the number of an issue, or its id.", placeholder="PP"),
        Field(
            "sign_in",
            "Sign in with",
            required=False,
            help="When empty, a token that begins with lin_oauth_ is an OAuth token, any other a personal key.",
            kind="choice",
            choices=("personal API key", "OAuth token"),
        ),
    )
    credentials = (
        Field("token", "API key or token", help="Needs the rights to read and to write.", placeholder="lin_api_…"),
        WEBHOOK_SECRET,
    )
    # Linear-Delivery is not signed and webhookId names the webhook: a delivery is known by its bytes.
    hook = LinearHook("Linear-Signature", "sha256", (), ("type",))
    actions = trackers.actions(WORDS, IdempotencyClass.KEYED)
    checks = (trackers.issue_status(WORDS),)
    roles = (TRACKER,)
    support = "https://linear.app/contact"

    def problems(self, call: Call) -> Sequence[str]:
        """Refuse what can be no issue, besides what every provider checks."""
        found = list(super().problems(call))
        if not found and "issue" in call.parameters and (text := issue_problem(call.parameters["issue"])):
            found.append(text)
        if not found and call.action == "link" and not trackers.is_web_address(call.parameters["url"]):
            found.append("“url” must be a web address.")
        return found

    def check_problems(self, call: Call) -> Sequence[str]:
        """Refuse what can be no issue, besides what every provider checks."""
        found = list(super().check_problems(call))
        if not found and (text := issue_problem(call.parameters["issue"])):
            found.append(text)
        return found

    def check(self, access: Access) -> list[Finding]:
        """Sign in and look for the team, its statuses, the plan and the budgets; change nothing."""
        return preflight.findings(access)

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Say how that stands which the action is about."""
        return issues.observe(access, call, sending)

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Read what is needed, then send the one mutation."""
        return issues.apply(access, call, sending)

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Say whether the effect is seen."""
        seen = self.observe(access, call, sending)
        done = seen.seen is Seen.DESIRED
        lines = (("done" if done else "running", seen.summary),)
        return Verification(Proof.SATISFIED if done else Proof.NOT_YET, seen.summary, lines)

    @ends_in_a_check_result
    def examine(self, access: Access, call: Call) -> CheckResult:
        """Ask whether an issue has a status: the proof that work which has to come first is done."""
        seen = issues.observe(access, Call("set_status", call.parameters), None)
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
        if access.base_url not in ("", self.default_base_url) or "issue" not in call.parameters:
            return ""
        return f"https://linear.app/issue/{call.parameters['issue']}"

    def issue_at(self, access: Access, page: str) -> str:
        """Return the identifier of the issue whose page this is."""
        return issue_status.issue_at(page)

    def standing(self, access: Access, name: str) -> Standing:
        """Return how an issue stands now."""
        return issue_status.standing(access, name)

    def standings_told(self, access: Access, told: Mapping[str, Any]) -> Sequence[Standing]:
        """Return how the issue stands that a delivery is about."""
        return issue_status.told(told)
