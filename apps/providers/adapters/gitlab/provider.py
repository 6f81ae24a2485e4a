"""GitLab: branches, reverts, pipelines, deployments, rollbacks of environments and freezes of one project."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TypeVar

from apps.providers.adapters.gitlab import actions as known_actions
from apps.providers.adapters.gitlab import (
    branch_reset,
    branches,
    deploy_freeze,
    deployments,
    merge_requests,
    merging,
    pipelines,
    preflight,
    verification,
)
from apps.providers.adapters.gitlab.client import API, Moved, name_problem, plain, project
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
    Settled,
    Verification,
)
from rollback_portal.sdk.outcomes import ends_in_an_observation, ends_in_an_outcome
from rollback_portal.sdk.shared.action_handler import Unready
from rollback_portal.sdk.shared.code_hosts import CODE
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, SharedSecretHook

DEEDS = {
    "create_branch": branches.FROM,
    "revert_pull_request": merge_requests.REVERTED,
    "restore_branch": branches.RESTORED,
    "open_pull_request": merge_requests.OPENED,
    "merge_pull_request": merging.MERGED,
    "keep_branch": branches.KEEP,
    "reset_branch": branch_reset.RESET,
    "dispatch_workflow": pipelines.DISPATCHED,
    "dispatch_unmarked": pipelines.DISPATCHED,  # a variable that a pipeline does not know disturbs it in nothing
    "deployment_status": deployments.STATUS,
    "roll_back_environment": deployments.BACK,
    "freeze": deploy_freeze.FROZEN,
    "lift_freeze": deploy_freeze.LIFTED,
}
NAMES = ("branch", "source", "ref", "commit")
T = TypeVar("T")


class GitLab(Provider):
    """One project at gitlab.com, or at a GitLab of one's own."""

    slug = "gitlab"
    name = "GitLab"
    default_base_url = API.default_base_url
    settings = (
        Field("project", "Project", help="Its path with all groups, or its number.", placeholder="acme/web/portal"),
        Field("branch", "Branch", required=False, help="That production is built from; the default one when empty."),
    )
    credentials = (
        Field("token", "Token", help="Of the project, its group or a person: scope “api”, role Maintainer."),
        WEBHOOK_SECRET,
    )
    # The secret comes in a header, and no id is in the body: a delivery is known by its bytes.
    hook = SharedSecretHook("X-Gitlab-Token", event=("object_kind",), prefix="")
    actions = known_actions.ACTIONS
    checks = known_actions.CHECKS
    roles = (CODE,)
    support = "https://about.gitlab.com/support/"

    def accounts(self, access: Access) -> tuple[Account, ...]:
        """Return the project of its server, by path or by number; a check tells the other one."""
        here = plain(access)
        address, name = plain_address(here.base_url or self.default_base_url), here.settings["project"]
        return (Account.of(f"{self.slug} {address}", address, **{"id" if name.isdigit() else "project": name}),)

    def problems(self, call: Call) -> Sequence[str]:
        """Refuse names and numbers that GitLab cannot have, besides what every provider checks."""
        if found := list(super().problems(call)):
            return found
        given = {name: value for name, value in call.parameters.items() if value not in (None, "")}
        found = [text for name in NAMES if name in given and (text := name_problem(given[name]))]
        for name in ("pull_request", "reverts"):
            if name in given and (given[name] != int(given[name]) or given[name] < 1):
                found.append(f"“{name}” must be the number of a merge request.")
        if call.action == "merge_pull_request" and len({"pull_request", "branch", "reverts"} & set(given)) != 1:
            found.append("Name the merge request in exactly one way: “pull_request”, “branch” or “reverts”.")
        if not isinstance(given.get("inputs", {}), dict):
            found.append("“inputs” must be an object.")
        return found

    def check(self, access: Access) -> list[Finding]:
        """Sign in and look for every right, rule and limit; change nothing."""
        try:
            return _followed(access, preflight.findings)
        except ProviderError as error:
            return [Finding("error", str(error), "sign-in")]

    def settle(self, access: Access, call: Call) -> Settled:
        """Say which release an environment gets back where none is named."""
        if call.action != known_actions.ROLL_BACK.name:
            return Settled()
        return _followed(access, lambda there: deployments.settle(there, call))

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Say how that stands which the action is about."""
        return _followed(access, lambda there: DEEDS[call.action].observe(there, call, sending))

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Read what is needed, then send the one request (three for a revert)."""
        try:
            return _followed(access, lambda there: DEEDS[call.action].apply(there, call, sending))
        except Unready as error:
            return Outcome(OutcomeKind.RETRY_LATER, str(error), retryable=True)

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Say whether the effect is seen; a pipeline that failed has failed for good."""
        seen, deed = self.observe(access, call, sending), DEEDS.get(call.action)
        if deed and deed.verify:
            return deed.verify(access, call, sending, seen)
        return super().verify(access, call, sending)

    @ends_in_a_check_result
    def examine(self, access: Access, call: Call) -> CheckResult:
        """Ask one of the checks."""
        return _followed(access, lambda there: verification.examine(there, call.action, call.parameters))

    def airlock(self, access: Access, call: Call) -> Airlock | None:
        """Say which commits a forced reset loses and what forbids it."""
        if call.action != "reset_branch":
            return None
        return _followed(access, lambda there: branch_reset.airlock(there, call))

    def inverse_of(self, call: Call, baseline: Observation) -> Call | None:
        """Return the call that lifts a freeze, or freezes again what was frozen."""
        inverse = self.action(call.action).inverse
        before = {"freeze": "free", "lift_freeze": "frozen"}.get(call.action, "")
        if not inverse or baseline.seen is not Seen.OTHER or baseline.identity.get("freeze") != before:
            return None
        return Call(inverse, dict(call.parameters))

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what an action at GitLab does not take back."""
        if call.action in ("reset_branch", "merge_pull_request", "roll_back_environment"):
            return ("Databases: code that goes back does not take its migrations back.",)
        if call.action in ("dispatch_workflow", "dispatch_unmarked"):
            return ("What the pipeline did stays when the rollback is undone.",)
        return ()

    def link(self, access: Access, call: Call) -> str:
        """Return the page of the project that shows the change."""
        here = plain(access)
        if here.settings["project"].isdigit():
            return ""  # pages are under the path
        pages = {"dispatch": "/-/pipelines", "environment": "/-/environments", "deployment": "/-/environments"}
        tail = next((page for word, page in pages.items() if word in call.action), "/-/branches")
        tail = "/-/settings/ci_cd" if "freeze" in call.action else tail
        number = call.parameters.get("pull_request") or call.parameters.get("reverts")
        page = merge_requests.page_of(number) if number or "pull_request" in call.action else tail
        return f"{here.base_url or self.default_base_url}/{here.settings['project']}{page}"


def _followed(access: Access, act: Callable[[Access], T]) -> T:
    """Act on the project, under its number where it has another path by now. Raises ProviderError."""
    there = plain(access)
    project(there)
    try:
        return act(there)
    except Moved as moved:
        return act(replace(there, settings={**there.settings, "project": moved.number}))
