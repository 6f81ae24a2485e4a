"""GitHub adapter: branches, reverts, workflow runs, deployment statuses and freezes in one repository."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TypeVar

from rollback_portal.adapters.github import actions as code_host_actions
from rollback_portal.adapters.github import (
    app_auth,
    branch_freeze,
    branch_reset,
    branches,
    choices,
    comparison,
    deployment_status,
    issue_states,
    issues,
    merge_methods,
    moved_repository,
    preflight,
    procedures,
    pull_requests,
    refs,
    unmarked_workflow,
    verification,
    workflow_files,
    workflow_run,
)
from rollback_portal.adapters.github.client import API, get_repository_path, get_sha_error
from rollback_portal.sdk.account_identity.account import Account, normalise_url
from rollback_portal.sdk.capabilities.choices import Choice
from rollback_portal.sdk.capabilities.commits import CommitComparison
from rollback_portal.sdk.check_support import always_returns_check_result
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CheckResult,
    ConnectionConfig,
    DestructivePreview,
    Field,
    Finding,
    ManualProcedure,
    Observation,
    Outcome,
    OutcomeKind,
    Provider,
    ProviderError,
    ResolvedParameters,
    ResourceKind,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome
from rollback_portal.sdk.shared import trackers
from rollback_portal.sdk.shared.action_handler import PrerequisiteReadError, read_prerequisite
from rollback_portal.sdk.shared.code_hosts import (
    CODE_ROLE,
    COMMIT_REF_MESSAGE,
    FULL_SHA_RE,
    SHORT_SHA_RE,
    build_freeze_inverse,
    get_ref_name_error,
    validate_pull_request_numbers,
)
from rollback_portal.sdk.shared.trackers import TRACKER_ROLE, IssueStatus
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, WebhookScheme

HANDLERS = {
    **branches.HANDLERS,
    "revert_pull_request": pull_requests.REVERT_HANDLER,
    "open_pull_request": pull_requests.OPEN_HANDLER,
    "merge_pull_request": pull_requests.MERGE_HANDLER,
    "reset_branch": branch_reset.RESET_HANDLER,
    "dispatch_workflow": workflow_run.DISPATCH_HANDLER,
    "dispatch_unmarked": unmarked_workflow.UNMARKED_DISPATCH_HANDLER,
    "deployment_status": deployment_status.STATUS_HANDLER,
    "freeze": branch_freeze.FREEZE_HANDLER,
    "lift_freeze": branch_freeze.UNFREEZE_HANDLER,
    **issues.HANDLERS,
}
PAGE_BY_ACTION_KEYWORD = {
    "pull_request": "/pulls",
    "dispatch": "/actions",
    "deployment": "/deployments",
    "freeze": "/settings/rules",
}
CODE_CHANGING_ACTIONS = ("revert_pull_request", "merge_pull_request", "restore_branch", "reset_branch")
REF_PARAMETERS = ("branch", "source", "ref")
MAX_WORKFLOW_INPUTS = 25
T = TypeVar("T")


class GitHub(Provider):
    """A repository on GitHub or GitHub Enterprise Server."""

    slug = "github"
    name = "GitHub"
    default_base_url = API.default_base_url
    settings = (
        Field("repository", "Repository", help="In owner/name format.", placeholder="acme/portal"),
        Field(
            "branch",
            "Branch",
            required=False,
            help="The production branch. Defaults to the repository's default branch.",
        ),
        Field(
            "app_id",
            "App ID",
            required=False,
            help="The ID of your GitHub App. The app can still push to a frozen branch.",
            kind="number",
        ),
        verification.CHECK_SOURCES,
    )
    credentials = (
        Field(
            "token",
            "Token",
            required=False,
            source="GitHub → Settings → Developer settings → Fine-grained tokens.",
            scope="For this repository: read and write for Contents, Pull requests, Actions, Workflows, Deployments "
            "and Administration; read for Metadata and Commit statuses. To track issues, also read and "
            "write for Issues.",
        ),
        Field(
            "private_key",
            "GitHub App private key",
            required=False,
            help="Paste the .pem file to use instead of a token. Requires the app ID.",
            placeholder="-----BEGIN RSA PRIVATE KEY-----",
            kind="lines",
            source="GitHub → Settings → Developer settings → GitHub Apps → your app → Private keys.",
            scope="The same repository permissions as a token, and read for Checks.",
        ),
        WEBHOOK_SECRET,
    )
    # X-GitHub-Delivery is unsigned and the body has no ID, so a delivery is identified by its bytes.
    hook = WebhookScheme("X-Hub-Signature-256", "sha256", (), (), prefix="sha256=", event_header="X-GitHub-Event")
    actions = (*code_host_actions.ACTIONS, *issues.ACTIONS)
    checks = (*code_host_actions.CHECKS, issues.ISSUE_STATUS)
    roles = (CODE_ROLE, TRACKER_ROLE)
    support = "https://support.github.com"

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Identify the repository by server and name. GitHub ignores case and a trailing “.git”."""
        server = normalise_url(self.address_of(access))
        repository_name = access.settings.get("repository", "").strip().strip("/").lower().removesuffix(".git")
        return (Account.from_names(f"{self.slug} {server}", server, repository=repository_name),)

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Add validation of ref names, SHAs, pull request numbers and workflow inputs."""
        errors = list(super().validate_action(call))
        if errors:
            return errors
        if call.action in issues.HANDLERS:
            return issues.validate_parameters(call.parameters)

        parameters = {name: value for name, value in call.parameters.items() if value not in (None, "")}
        ref_names = [parameters[name] for name in REF_PARAMETERS if name in parameters]
        for ref_name in ref_names:
            if ref_error := get_ref_name_error(ref_name):
                errors.append(ref_error)
        if FULL_SHA_RE.fullmatch(parameters.get("ref", "")):
            errors.append(COMMIT_REF_MESSAGE)
        if "commit" in parameters:
            sha_error = get_sha_error(parameters["commit"])
            # Every action except deployment_status also accepts a tag name as its commit.
            may_be_tag = call.action != "deployment_status" and not get_ref_name_error(parameters["commit"])
            if sha_error and not may_be_tag:
                errors.append(sha_error)
        errors += validate_pull_request_numbers(call.action, parameters, "pull request")
        inputs = parameters.get("inputs", {})
        # One of GitHub's 25 inputs is reserved for the marker that identifies the step's run.
        if not isinstance(inputs, dict) or len(inputs) >= MAX_WORKFLOW_INPUTS:
            errors.append("“inputs” must be an object with at most 24 keys.")
        return errors

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Authenticate and check every permission, rule and limit. Read-only."""
        configured_name = access.settings.get("repository", "")

        def check(current_access: ConnectionConfig) -> list[Finding]:
            authenticated = app_auth.authenticate(current_access, force_refresh=True)
            return preflight.check_connection(authenticated, configured_name)

        try:
            return self._with_current_name(access, check)  # follows a repository rename
        except ProviderError as error:
            return [Finding.from_error(error, "sign-in")]

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Refuse an abbreviated commit as a workflow's ref, and warn of likely rejections. Raises ProviderError."""
        ref = call.parameters.get("ref") or ""
        if SHORT_SHA_RE.fullmatch(ref) and self._read(access, refs.names_only_commit, ref):
            return ResolvedParameters(refusals=(COMMIT_REF_MESSAGE,))
        if call.action not in CODE_CHANGING_ACTIONS:
            return ResolvedParameters()
        warnings: list[str] = []
        for list_warnings in (merge_methods.list_plan_warnings, workflow_files.list_plan_warnings):
            try:
                warnings += self._read(access, list_warnings, call)
            except ProviderError as error:  # these reads only advise, so their failure must not block a rollback
                warnings.append(f"Could not check whether GitHub allows this step. {error}")
        return ResolvedParameters(notes=tuple(("warning", warning) for warning in dict.fromkeys(warnings)))

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        instructions = procedures.list_instructions(access, call)
        return ManualProcedure(instructions, self.link(access, call)) if instructions else None

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Read the current state of the action's target."""
        return self._read(access, HANDLERS[call.action].observe, call, attempt)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Look up the target, then send one write request (two for “restore_branch”)."""
        return self._with_current_name(
            access, lambda current_access: _apply_authenticated(current_access, call, attempt)
        )

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify that the effect is visible. A failed workflow run is a permanent failure."""
        observation = self.observe(access, call, attempt)
        handler = HANDLERS.get(call.action)
        if observation.cause:  # the read failed, so try again later
            return Verification(VerificationStatus.NOT_YET, observation.summary, cause=observation.cause)
        if handler and handler.verify:
            return handler.verify(access, call, attempt, observation)
        return super().verify(access, call, attempt)  # observes again, and checks for the desired state

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        if call.action == issues.ISSUE_STATUS.name:
            return self._read(access, issues.check_status, call)
        return self._read(access, verification.run_check, call.action, call.parameters)

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Preview the commits that a forced reset loses and the rules that block it."""
        if call.action != "reset_branch":
            return None
        return self._read(access, branch_reset.preview_reset, call)

    def list_choices(self, access: ConnectionConfig, kind: ResourceKind) -> Sequence[Choice]:
        """List branches, or pull requests into the production branch. Raises ProviderError."""
        return self._read(access, choices.list_choices, kind)

    def compare_commits(self, access: ConnectionConfig, live: str, target: str) -> CommitComparison:
        """List the commits and pull requests between two commits. Raises ProviderError."""
        return self._read(access, comparison.compare_commits, live, target)

    def _read(self, access: ConnectionConfig, reader: Callable[..., T], *args: object) -> T:
        """Call `reader` with a current token and repository name. Raises ProviderError."""
        return self._with_current_name(access, lambda config: _read_authenticated(config, reader, *args))

    def _with_current_name(self, access: ConnectionConfig, operation: Callable[[ConnectionConfig], T]) -> T:
        """Run the operation on the repository, following a rename. Raises ProviderError."""
        return moved_repository.call_following_rename(access, operation, app_auth.authenticate)

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that restores the previous freeze state or issue status."""
        if call.action in issues.HANDLERS:
            return trackers.build_issue_status_inverse(call, baseline)
        return build_freeze_inverse(call, baseline)

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        if call.action in ("reset_branch", "merge_pull_request"):
            return (
                "Database migrations are not reverted when the code is rolled back.",
                "Existing clones keep any commits that were already fetched.",
            )
        if call.action in ("dispatch_workflow", "dispatch_unmarked"):
            return ("Undoing the rollback does not revert changes made by the workflow.",)
        return trackers.describe_lasting_tracker_effects(call, self.name) if call.action in issues.HANDLERS else ()

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the URL of the repository page that shows the change."""
        if access.base_url not in ("", self.default_base_url):  # the web URL is known only for github.com
            return ""
        repository_url = f"https://github.com{get_repository_path(access).removeprefix('/repos')}"
        if call.action in issues.HANDLERS:
            return repository_url + issues.get_page_path(call)
        if pull_number := call.parameters.get("pull_request") or call.parameters.get("reverts"):
            return f"{repository_url}/pull/{pull_number}"
        for keyword, path in PAGE_BY_ACTION_KEYWORD.items():  # for example, "dispatch_workflow" links to /actions
            if keyword in call.action:
                return repository_url + path
        return f"{repository_url}/branches"

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Add validation of the issue reference and status."""
        return super().validate_check(call) or issues.validate_parameters(call.parameters)

    def issue_at(self, access: ConnectionConfig, url: str) -> str:
        return issue_states.parse_issue_url(access, url)

    def fetch_issue_status(self, access: ConnectionConfig, name: str) -> IssueStatus:
        return self._read(access, issues.get_issue_status, name)

    def parse_issue_statuses(self, access: ConnectionConfig, payload: Mapping[str, object]) -> Sequence[IssueStatus]:
        """Return the status of the issue in a webhook payload."""
        return issue_states.parse_webhook(payload)


def _read_authenticated(access: ConnectionConfig, reader: Callable[..., T], *args: object) -> T:
    """Call `reader` with a current token, evicting an app token that GitHub rejects. Raises ProviderError."""
    with app_auth.evict_token_on_denial(access):
        return reader(app_auth.authenticate(access), *args)


def _apply_authenticated(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Authenticate and run the action. If GitHub denies access, drop the cached app token so that a retry renews it."""
    try:
        with app_auth.evict_token_on_denial(access):
            authenticated = read_prerequisite(lambda: app_auth.authenticate(access))
            outcome = HANDLERS[call.action].apply(authenticated, call, attempt)
    except PrerequisiteReadError as error:  # a transient failure before anything was written
        return Outcome(OutcomeKind.RETRY_LATER, str(error), retryable=True)
    if outcome.status in (401, 403):
        app_auth.evict_token(access)
    return outcome
