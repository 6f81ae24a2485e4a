"""GitLab: branches, reverts, pipelines, deployments, rollbacks of environments and freezes of one project."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TypeVar

from rollback_portal.adapters.gitlab import (
    branch_reset,
    branches,
    choices,
    comparison,
    deploy_freeze,
    deployments,
    environment_rollback,
    merge_requests,
    merging,
    pipelines,
    preflight,
    procedures,
    refs,
    verification,
)
from rollback_portal.adapters.gitlab.actions import ACTIONS, CHECKS
from rollback_portal.adapters.gitlab.client import (
    API,
    ProjectMovedError,
    get_project_path,
    normalise_config,
)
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
from rollback_portal.sdk.shared.action_handler import PrerequisiteReadError
from rollback_portal.sdk.shared.code_hosts import (
    CODE_ROLE,
    COMMIT_REF_MESSAGE,
    FULL_SHA_RE,
    SHORT_SHA_RE,
    build_freeze_inverse,
    get_ref_name_error,
    validate_pull_request_numbers,
)
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, SharedSecretScheme

ACTION_HANDLERS = {
    **branches.HANDLERS,
    "revert_pull_request": merge_requests.REVERT_HANDLER,
    "open_pull_request": merge_requests.OPEN_HANDLER,
    "merge_pull_request": merging.MERGE_HANDLER,
    "reset_branch": branch_reset.RESET_HANDLER,
    "dispatch_workflow": pipelines.DISPATCH_HANDLER,
    "dispatch_unmarked": pipelines.DISPATCH_HANDLER,  # a pipeline ignores unknown variables
    "deployment_status": deployments.STATUS_HANDLER,
    "roll_back_environment": environment_rollback.ROLLBACK_HANDLER,
    "freeze": deploy_freeze.FREEZE_HANDLER,
    "lift_freeze": deploy_freeze.UNFREEZE_HANDLER,
}
RESOLVERS = {
    "dispatch_workflow": pipelines.check_variables_allowed,
    "dispatch_unmarked": pipelines.check_variables_allowed,
    "merge_pull_request": merging.check_method,
    "roll_back_environment": environment_rollback.resolve_rollback_target,
}
REF_PARAMETERS = ("branch", "source", "ref", "commit")
PAGE_BY_ACTION_KEYWORD = {
    "freeze": "/-/settings/ci_cd",
    "dispatch": "/-/pipelines",
    "environment": "/-/environments",
    "deployment": "/-/environments",
}
T = TypeVar("T")


class GitLab(Provider):
    """One project on gitlab.com or on a self-managed GitLab instance."""

    slug = "gitlab"
    name = "GitLab"
    default_base_url = API.default_base_url
    settings = (
        Field("project", "Project", help="The full project path or the project ID.", placeholder="acme/web/portal"),
        Field(
            "branch", "Branch", required=False, help="The production branch. Defaults to the project's default branch."
        ),
    )
    credentials = (
        Field(
            "token",
            "Token",
            help="A personal access token. On GitLab.com, project and group tokens need Premium.",
            source="GitLab → Edit profile → Access tokens.",
            scope="api, with the Maintainer role.",
        ),
        WEBHOOK_SECRET,
    )
    # The secret is sent in a header and the body has no ID, so deliveries are deduplicated by their content.
    hook = SharedSecretScheme("X-Gitlab-Token", event=("object_kind",), prefix="")
    actions = ACTIONS
    checks = CHECKS
    roles = (CODE_ROLE,)
    support = "https://about.gitlab.com/support/"

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the identity used to detect that two connections refer to the same GitLab project.

        The setting holds either its path or its numeric ID. The connection check looks up the other one.
        """
        config = normalise_config(access)
        url = normalise_url(config.base_url or self.default_base_url)
        project_name = config.settings["project"]
        identifiers = {"id": project_name} if project_name.isdigit() else {"project": project_name}
        return (Account.from_names(kind=f"{self.slug} {url}", address=url, **identifiers),)

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Add validation of ref names, merge request numbers and pipeline inputs."""
        if errors := list(super().validate_action(call)):
            return errors
        params = {name: value for name, value in call.parameters.items() if value not in (None, "")}
        ref_names = [params[name] for name in REF_PARAMETERS if name in params]
        for ref_name in ref_names:
            if ref_error := get_ref_name_error(ref_name, allow_hash=True):
                errors.append(ref_error)
        if FULL_SHA_RE.fullmatch(params.get("ref", "")):
            errors.append(COMMIT_REF_MESSAGE)
        errors += validate_pull_request_numbers(call.action, params, "merge request")
        if not isinstance(params.get("inputs", {}), dict):
            errors.append("“inputs” must be an object.")
        return errors

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check authentication, permissions, rules and limits. Read-only."""
        try:
            return _call_following_redirect(access, preflight.run_checks)
        except ProviderError as error:
            return [Finding.from_error(error, "sign-in")]

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Resolve the target of an environment rollback, and warn about project settings that block the call."""
        ref = call.parameters.get("ref") or ""
        if SHORT_SHA_RE.fullmatch(ref) and _call_following_redirect(
            access, lambda config: refs.names_only_commit(config, ref)
        ):
            return ResolvedParameters(refusals=(COMMIT_REF_MESSAGE,))
        if call.action not in RESOLVERS:
            return ResolvedParameters()
        return _call_following_redirect(access, lambda config: RESOLVERS[call.action](config, call))

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        instructions = procedures.list_instructions(access, call)
        return ManualProcedure(instructions, self.link(access, call)) if instructions else None

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Read the current state of the action's target."""
        return _call_following_redirect(
            access, lambda config: ACTION_HANDLERS[call.action].observe(config, call, attempt)
        )

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Read the prerequisites, then send one write request (three for a revert)."""
        try:
            return _call_following_redirect(
                access, lambda config: ACTION_HANDLERS[call.action].apply(config, call, attempt)
            )
        except PrerequisiteReadError as error:
            return Outcome(OutcomeKind.RETRY_LATER, str(error), retryable=True)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Check that an action took effect, with the action's own verifier if it has one, or else the default."""
        observation = self.observe(access, call, attempt)
        handler = ACTION_HANDLERS.get(call.action)
        if observation.cause:  # a provider error prevented reading the state
            return Verification(VerificationStatus.NOT_YET, observation.summary, cause=observation.cause)
        if handler and handler.verify:
            return handler.verify(access, call, attempt, observation)
        return super().verify(access, call, attempt)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        return _call_following_redirect(
            access, lambda config: verification.run_check(config, call.action, call.parameters)
        )

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Preview a forced branch reset: the commits it discards and the rules that block it."""
        if call.action != "reset_branch":
            return None
        return _call_following_redirect(access, lambda config: branch_reset.preview_reset(config, call))

    def list_choices(self, access: ConnectionConfig, kind: ResourceKind) -> Sequence[Choice]:
        """List branches, or merge requests into the production branch. Raises ProviderError."""
        return _call_following_redirect(access, lambda config: choices.list_choices(config, kind))

    def compare_commits(self, access: ConnectionConfig, live: str, target: str) -> CommitComparison:
        """List the commits and merge requests between two commits. Raises ProviderError."""
        return _call_following_redirect(access, lambda config: comparison.compare_commits(config, live, target))

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that undoes a freeze or the lifting of a freeze, or None."""
        return build_freeze_inverse(call, baseline)

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        if call.action in ("reset_branch", "merge_pull_request", "roll_back_environment"):
            return ("Database migrations are not reverted when the code is rolled back.",)
        if call.action in ("dispatch_workflow", "dispatch_unmarked"):
            return ("Undoing the rollback does not revert changes made by the pipeline.",)
        return ()

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the URL of the project page that shows the change."""
        config = normalise_config(access)
        if config.settings["project"].isdigit():
            return ""  # web URLs need the project path
        base_url = config.base_url or self.default_base_url
        project_url = f"{base_url}/{config.settings['project']}"
        merge_request_number = call.parameters.get("pull_request") or call.parameters.get("reverts")
        if merge_request_number or "pull_request" in call.action:
            return project_url + merge_requests.get_page_path(merge_request_number)
        for keyword, page in PAGE_BY_ACTION_KEYWORD.items():  # related actions share a page: "freeze" and "lift_freeze"
            if keyword in call.action:
                return project_url + page
        return f"{project_url}/-/branches"


def _call_following_redirect(access: ConnectionConfig, operation: Callable[[ConnectionConfig], T]) -> T:
    """Run `operation`, and retry once with the numeric ID if the project has moved. Raises ProviderError."""
    config = normalise_config(access)
    get_project_path(config)  # raises if the project setting is invalid
    try:
        return operation(config)
    except ProjectMovedError as error:
        return operation(replace(config, settings={**config.settings, "project": error.project_id}))
