"""GitHub: branches, reverts, workflow runs, deployment statuses and freezes of one repository."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeVar

from apps.providers.adapters.github import actions as known_actions
from apps.providers.adapters.github import (
    app_sign_in,
    branch_freeze,
    branch_reset,
    branches,
    deployment_status,
    issue_states,
    issues,
    moved_repository,
    preflight,
    pull_requests,
    unmarked_workflow,
    verification,
    workflow_run,
)
from apps.providers.adapters.github.client import API, name_problem, repository, sha_problem
from rollback_portal.sdk.account_identity.account import Account, plain_address
from rollback_portal.sdk.check_support import ends_in_a_check_result
from rollback_portal.sdk.contract import (
    Access,
    Airlock,
    Call,
    CheckResult,
    Field,
    Finding,
    Observation,
    Outcome,
    OutcomeKind,
    Provider,
    ProviderError,
    Seen,
    Sending,
    Verification,
)
from rollback_portal.sdk.outcomes import ends_in_an_observation, ends_in_an_outcome
from rollback_portal.sdk.shared import trackers
from rollback_portal.sdk.shared.action_handler import Unready, prepared
from rollback_portal.sdk.shared.code_hosts import CODE
from rollback_portal.sdk.shared.trackers import TRACKER, Standing
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, Hook

DEEDS = {
    "create_branch": branches.FROM,
    "revert_pull_request": pull_requests.REVERTED,
    "restore_branch": branches.RESTORED,
    "open_pull_request": pull_requests.OPENED,
    "merge_pull_request": pull_requests.MERGED,
    "keep_branch": branches.KEEP,
    "reset_branch": branch_reset.RESET,
    "dispatch_workflow": workflow_run.DISPATCHED,
    "dispatch_unmarked": unmarked_workflow.UNMARKED,
    "deployment_status": deployment_status.STATUS,
    "freeze": branch_freeze.FROZEN,
    "lift_freeze": branch_freeze.LIFTED,
    **issues.DEEDS,
}
NAMES = ("branch", "source", "ref")
MOST_INPUTS = 25
T = TypeVar("T")


class GitHub(Provider):
    """One repository at GitHub, or at a GitHub Enterprise Server."""

    slug = "github"
    name = "GitHub"
    default_base_url = API.default_base_url
    settings = (
        Field("repository", "Repository", help="Owner and name.", placeholder="acme/portal"),
        Field("branch", "Branch", required=False, help="That production is built from; the default one when empty."),
        Field(
            "app_id",
            "App id",
            required=False,
            help="Of the GitHub App that signs in: it may still push while a branch is frozen.",
            kind="number",
        ),
    )
    credentials = (
        Field(
            "token",
            "Token",
            required=False,
            help="Contents, pull requests, actions, deployments, administration: read and write.",
        ),
        Field(
            "private_key",
            "Private key of a GitHub App",
            required=False,
            help="Instead of a token: the .pem file. Give the app id too.",
            placeholder="-----BEGIN RSA PRIVATE KEY-----",
            kind="lines",
        ),
        WEBHOOK_SECRET,
    )
    # X-GitHub-Delivery is not signed and the body has no id: a delivery is known by its bytes.
    hook = Hook("X-Hub-Signature-256", "sha256", (), (), prefix="sha256=", event_header="X-GitHub-Event")
    actions = (*known_actions.ACTIONS, *issues.ACTIONS)
    checks = (*known_actions.CHECKS, issues.ISSUE_STATUS)
    roles = (CODE, TRACKER)
    support = "https://support.github.com"

    def accounts(self, access: Access) -> tuple[Account, ...]:
        """Return the repository of its server; GitHub finds it in any case, and with “.git” at its end."""
        address = plain_address(self.address_of(access))
        name = access.settings.get("repository", "").strip().strip("/").lower().removesuffix(".git")
        return (Account.of(f"{self.slug} {address}", address, repository=name),)

    def problems(self, call: Call) -> Sequence[str]:
        """Refuse names and numbers that GitHub cannot have, besides what every provider checks."""
        found = list(super().problems(call))
        if found:
            return found
        if call.action in issues.DEEDS:
            return issues.problems(call.parameters)
        given = {name: value for name, value in call.parameters.items() if value not in (None, "")}
        found += [text for name in NAMES if name in given and (text := name_problem(given[name]))]
        if "commit" in given:
            wrong = sha_problem(given["commit"])
            found += [wrong] if wrong and (call.action == "deployment_status" or name_problem(given["commit"])) else []
        for name in ("pull_request", "reverts"):
            if name in given and (given[name] != int(given[name]) or given[name] < 1):
                found.append(f"“{name}” must be the number of a pull request.")
        if call.action == "merge_pull_request" and len({"pull_request", "branch", "reverts"} & set(given)) != 1:
            found.append("Name the pull request in exactly one way: “pull_request”, “branch” or “reverts”.")
        inputs = given.get("inputs", {})
        if not isinstance(inputs, dict) or len(inputs) >= MOST_INPUTS:
            found.append("“inputs” must be an object with at most 24 names.")
        return found

    def check(self, access: Access) -> list[Finding]:
        """Sign in and look for every right, rule and limit; change nothing."""
        try:
            given = access.settings.get("repository", "")
            return self._there(access, lambda there: preflight.findings(app_sign_in.signed_in(there, anew=True), given))
        except ProviderError as error:
            return [Finding("error", str(error), "sign-in")]

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Say how that stands which the action is about."""
        return self._there(access, lambda there: _signed(there, DEEDS[call.action].observe, call, sending))

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Read what is needed, then send the one request (two for “restore_branch”)."""
        return self._there(access, lambda there: _applied(there, call, sending))

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Say whether the effect is seen; a run that failed has failed for good."""
        seen = self.observe(access, call, sending)
        deed = DEEDS.get(call.action)
        if deed and deed.verify:
            return deed.verify(access, call, sending, seen)
        return super().verify(access, call, sending)

    @ends_in_a_check_result
    def examine(self, access: Access, call: Call) -> CheckResult:
        """Ask one of the checks."""
        if call.action == issues.ISSUE_STATUS.name:
            return self._there(access, lambda there: _signed(there, issues.examine, call))
        return self._there(access, lambda there: _signed(there, verification.examine, call.action, call.parameters))

    def airlock(self, access: Access, call: Call) -> Airlock | None:
        """Say which commits a forced reset loses and what forbids it."""
        if call.action != "reset_branch":
            return None
        return self._there(access, lambda there: _signed(there, branch_reset.airlock, call))

    def _there(self, access: Access, act: Callable[[Access], T]) -> T:
        """Act on the repository, whatever it is called now. Raises ProviderError."""
        return moved_repository.followed(access, act, app_sign_in.signed_in)

    def inverse_of(self, call: Call, baseline: Observation) -> Call | None:
        """Return the call that lifts a freeze, freezes again what was frozen, or gives an issue its former status."""
        if call.action in issues.DEEDS:
            return trackers.former_status(call, baseline)
        inverse = self.action(call.action).inverse
        before = {"freeze": "free", "lift_freeze": "frozen"}.get(call.action, "")
        if not inverse or baseline.seen is not Seen.OTHER or baseline.identity.get("freeze") != before:
            return None
        return Call(inverse, dict(call.parameters))

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what an action at GitHub does not take back."""
        if call.action in ("reset_branch", "merge_pull_request"):
            return (
                "Databases: code that goes back does not take its migrations back.",
                "Copies of the repository: who has fetched the commits still has them.",
            )
        if call.action in ("dispatch_workflow", "dispatch_unmarked"):
            return ("What the workflow did stays when the rollback is undone.",)
        return trackers.what_stays(call, self.name) if call.action in issues.DEEDS else ()

    def link(self, access: Access, call: Call) -> str:
        """Return the page of the repository that shows the change."""
        if access.base_url not in ("", self.default_base_url):
            return ""
        if call.action in issues.DEEDS:
            return f"https://github.com{repository(access).removeprefix('/repos')}{issues.page_of(call)}"
        pages = {"dispatch": "/actions", "deployment": "/deployments", "freeze": "/settings/rules"}
        tail = next((page for word, page in pages.items() if word in call.action), "/branches")
        number = call.parameters.get("pull_request") or call.parameters.get("reverts")
        page = f"/pull/{number}" if number else "/pulls" if "pull_request" in call.action else tail
        return f"https://github.com{repository(access).removeprefix('/repos')}{page}"

    def check_problems(self, call: Call) -> Sequence[str]:
        """Refuse what can be no issue or status, besides what every provider checks."""
        return super().check_problems(call) or issues.problems(call.parameters)

    def issue_at(self, access: Access, page: str) -> str:
        """Return the name of the issue whose page this is."""
        return issue_states.name_at(access, page)

    def standing(self, access: Access, name: str) -> Standing:
        """Return how an issue stands now."""
        return self._there(access, lambda there: _signed(there, issues.standing, name))

    def standings_told(self, access: Access, told: Mapping[str, Any]) -> Sequence[Standing]:
        """Return how the issue stands that a delivery is about."""
        return issue_states.told(told)


def _signed(access: Access, read: Callable[..., T], *given: Any) -> T:
    """Read with the token of now, and give up an app's token that GitHub refuses. Raises ProviderError."""
    with app_sign_in.forgotten_when_refused(access):
        return read(app_sign_in.signed_in(access), *given)


def _applied(access: Access, call: Call, sending: Sending) -> Outcome:
    try:
        with app_sign_in.forgotten_when_refused(access):
            signed_in = prepared(lambda: app_sign_in.signed_in(access))
            outcome = DEEDS[call.action].apply(signed_in, call, sending)
    except Unready as error:
        return Outcome(OutcomeKind.RETRY_LATER, str(error), retryable=True)
    if outcome.status in (401, 403):
        app_sign_in.forget(access)
    return outcome
