"""Read-only connection check for every GitHub permission, limit and rule that could block a step."""

from __future__ import annotations

import time
from collections.abc import Sequence
from datetime import UTC

from rollback_portal.adapters.github import app_auth, issues, merge_queue, refs, verification, workflow_files
from rollback_portal.adapters.github.branch_freeze import PLAN_MESSAGE, get_ruleset_name
from rollback_portal.adapters.github.branch_reset import list_blockers
from rollback_portal.adapters.github.client import (
    API,
    RepositoryMovedError,
    build_read_error,
    get_json,
    get_repository_path,
    is_forbidden,
    paginate,
)
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.check_support import build_expiry_finding
from rollback_portal.sdk.contract import Availability, ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.code_host_procedures import (
    BRANCH_ACTIONS,
    FREEZE_ACTIONS,
    PULL_REQUEST_ACTIONS,
    WORKFLOW_ACTIONS,
    WRITE_ACTIONS,
)
from rollback_portal.sdk.timestamps import parse_timestamp

MIN_REMAINING_REQUESTS = 200
TOKEN_TYPES = (
    ("ghp_", "a classic personal access token"),
    ("github_pat_", "a fine-grained personal access token"),
    ("ghs_", "a GitHub App installation token (expires after one hour)"),
    ("gho_", "an OAuth app token"),
    ("ghu_", "a GitHub App user token"),
)
REQUIRED_APP_PERMISSIONS = {
    "contents": "contents (branches, merges)",
    "pull_requests": "pull requests",
    "actions": "actions (workflows)",
    "deployments": "deployments",
    "administration": "administration (freezes)",
}
ACTIONS_BY_APP_PERMISSION = {
    "contents": (*BRANCH_ACTIONS, "revert_pull_request", "merge_pull_request"),
    "pull_requests": ("revert_pull_request", "open_pull_request"),
    "actions": WORKFLOW_ACTIONS,
    "deployments": ("deployment_status",),
    "administration": FREEZE_ACTIONS,
}
NO_WRITES = dict.fromkeys(WRITE_ACTIONS, Availability.UNAVAILABLE)
NO_FREEZES = dict.fromkeys(FREEZE_ACTIONS, Availability.UNAVAILABLE)
# Reads that approximate the required permissions; GitHub reveals write permissions only when they are used.
PERMISSION_PROBES = (
    ("/actions/workflows", "Actions: read and write", "workflows", (*WORKFLOW_ACTIONS, "workflow_run")),
    ("/pulls", "Pull requests: read and write", "pull requests", PULL_REQUEST_ACTIONS),
    ("/deployments", "Deployments: read and write", "deployments", ("deployment_status", "deployment")),
)


def check_connection(access: ConnectionConfig, configured_name: str) -> list[Finding]:
    """Test the connection's token, permissions and branch rules. Raises only RepositoryMovedError.

    `configured_name` is the repository name that the user entered, which is outdated if the repository was renamed.
    """
    try:
        response = API.read(access, get_repository_path(access))
        if not response.ok:
            raise build_read_error(access, response, f"Repository {sanitise_text(access.settings.get('repository'))}")
        body = response.json()
        full_name = refs.require_text(body, "full_name", expected="a repository")
    except RepositoryMovedError:
        raise
    except ProviderError as error:
        return [Finding.from_error(error, "repository", "Check the repository name and the token.")]

    message = f"Authenticated with {_describe_token_type(access)}. Found repository {full_name}."
    findings = [Finding("ok", message, code="repository", names={"repository": full_name})]
    if sanitise_text(full_name).lower() != configured_name.strip().lower():
        message = (
            f"The repository is now named {sanitise_text(full_name)}. Steps still work, but update the name "
            "in the connection."
        )
        findings.append(Finding("warning", message, "repository"))
    permission_findings = _check_app_permissions(access, body) if _is_app(access) else _check_user_permissions(body)
    return [
        *findings,
        *_check_token_expiry(response),
        *_check_rate_limit(response),
        *_check_scopes(response, body),
        *permission_findings,
        *workflow_files.check_permission(access, response),
        *_probe_permissions(access),
        *_check_issues(access),
        *_check_production_branch(access),
        *_check_rulesets(access),
        *_check_environment_reviewers(access),
    ]


def _describe_token_type(access: ConnectionConfig) -> str:
    if access.credentials.get("private_key"):
        return "a GitHub App private key (tokens are renewed automatically)"
    token = str(access.credentials.get("token") or "")
    return next((label for prefix, label in TOKEN_TYPES if token.startswith(prefix)), "a token of an unrecognised type")


def _check_token_expiry(response: Response) -> list[Finding]:
    """Parse the expiry header: `2026-12-31 23:59:59 UTC`, or with an offset. Absent if there is no expiry."""
    header = response.headers.get("github-authentication-token-expiration", "")
    expires_at = parse_timestamp(header.strip().removesuffix("UTC"), default_zone=UTC)
    return [build_expiry_finding("token", expires_at)] if expires_at else []


def _check_rate_limit(response: Response) -> list[Finding]:
    remaining = response.headers.get("x-ratelimit-remaining", "")
    limit = response.headers.get("x-ratelimit-limit", "")
    if not remaining.isdigit() or int(remaining) >= MIN_REMAINING_REQUESTS:
        return []
    message = f"Only {remaining} of {limit} API requests remain this hour."
    reset_epoch = response.headers.get("x-ratelimit-reset", "")
    if reset_epoch.isdigit():
        minutes_to_reset = max(float(reset_epoch) - time.time(), 0) / 60
        message += f" The limit resets in {minutes_to_reset:.0f} minutes."
    return [Finding("warning", message, "rate-limit")]


def _check_scopes(response: Response, body: object) -> list[Finding]:
    """Check the scopes, which only classic and OAuth tokens have."""
    if "x-oauth-scopes" not in response.headers:
        message = "Write permissions cannot be checked in advance for this token type."
        return [Finding("ok", f"{message} See the provider's README for the required permissions.", "scopes")]
    scopes = {scope.strip() for scope in response.headers["x-oauth-scopes"].split(",")}
    if "repo" in scopes or ("public_repo" in scopes and not dig(body, "private")):
        return [Finding("ok", "The token has the required scope.", "scopes", may_write=True)]
    message = "The token is missing the “repo” scope. Create a new token with that scope."
    return [Finding("error", message, "scopes", may_write=False, availability=NO_WRITES)]


def _check_user_permissions(body: object) -> list[Finding]:
    if dig(body, "archived"):
        return [Finding("error", "The repository is archived and read-only.", "rights", may_write=False)]
    permissions = dig(body, "permissions")
    if not permissions:
        return []
    if dig(permissions, "push") is False:
        message = "The token has read-only access to this repository. Grant its account write access."
        return [Finding("error", message, "rights", may_write=False, availability=NO_WRITES)]
    if dig(permissions, "admin") is False:
        message = "The token's account is not a repository administrator, so it cannot freeze branches or lift freezes."
        return [Finding("warning", message, "rights", availability=NO_FREEZES)]
    return [Finding("ok", "The token's account has write and admin access to the repository.", "rights")]


def _is_app(access: ConnectionConfig) -> bool:
    """Return True for GitHub App authentication, for which GitHub always reports `push: false`."""
    return bool(access.credentials.get("private_key")) or str(access.credentials.get("token")).startswith("ghs_")


def _check_app_permissions(access: ConnectionConfig, body: object) -> list[Finding]:
    """Check the GitHub App's write permissions. `body` is the repository's API payload."""
    if dig(body, "archived"):
        return _check_user_permissions(body)  # reports that the repository is archived
    granted = app_auth.get_token_permissions(access)
    if not granted:  # permissions are known only for a token that the portal requested itself
        return []
    missing = [label for name, label in REQUIRED_APP_PERMISSIONS.items() if granted.get(name) != "write"]
    # The plan decides whether freezes work.
    availability = {name: Availability.AVAILABLE for name in WRITE_ACTIONS if name not in FREEZE_ACTIONS}
    for permission, names in ACTIONS_BY_APP_PERMISSION.items():
        if granted.get(permission) != "write":
            availability.update(dict.fromkeys(names, Availability.UNAVAILABLE))
    if not missing:
        return [
            Finding("ok", "The app has all required permissions.", "rights", may_write=True, availability=availability)
        ]
    message = f"The app is missing write permission for: {', '.join(missing)}. "
    level = "error" if granted.get("contents") != "write" else "warning"  # without "contents", no code can be changed
    return [
        Finding(
            level,
            f"{message} Add the permissions in the app settings, then approve them for the installation.",
            "rights",
            may_write=False,
            availability=availability,
        )
    ]


def _probe_permissions(access: ConnectionConfig) -> list[Finding]:
    """Try to list each kind of resource that steps use, and return a warning for each that the token cannot read."""
    findings = []
    for path, permission, label, names in PERMISSION_PROBES:
        try:
            get_json(access, path, {"per_page": 1}, f"The list of {label}")
        except AccessDeniedError as error:
            message = f"{error} Steps that use {label} require “{permission}”."
            availability = dict.fromkeys(names, Availability.UNAVAILABLE) if is_forbidden(error) else {}
            findings.append(Finding("warning", message, "rights", availability=availability))
        except ProviderError as error:
            findings.append(Finding("warning", str(error), "rights"))
    return findings


def _check_issues(access: ConnectionConfig) -> list[Finding]:
    """Report whether the connection can also be the tracker. This is optional, so it is never a warning."""
    try:
        get_json(access, "/issues", {"per_page": 1}, "The issue list")
    except ProviderError as error:
        names = (*issues.HANDLERS, issues.ISSUE_STATUS.name) if is_forbidden(error) else ()
        message = "Issues are not readable. To use this connection as an issue tracker, grant “Issues: read and write”."
        return [Finding("ok", message, "tracker", availability=dict.fromkeys(names, Availability.UNAVAILABLE))]
    return [Finding("ok", "Issues are readable. This connection can also be used as an issue tracker.", "tracker")]


def _check_production_branch(access: ConnectionConfig) -> list[Finding]:
    try:
        branch = refs.get_production_branch(access)
        sha = refs.get_head_sha(access, branch)
        if not sha:
            return [Finding("error", f"Branch {branch} not found in the repository.", "branch")]
        findings = [Finding("ok", f"Found branch {branch}.", "branch"), _check_commit_checks(access, sha)]
        findings += [
            Finding("warning", f"{blocker} “reset_branch” will not work.", "branch")
            for blocker in list_blockers(access, branch)
        ]
        return [*findings, *_check_merge_rules(merge_queue.list_branch_rules(access, branch), branch)]
    except ProviderError as error:
        return [Finding("warning", str(error), "branch")]


def _check_commit_checks(access: ConnectionConfig, sha: str) -> Finding:
    """Report whether “commit_status” can read every check. The permissions for it are optional."""
    status, message = Availability.AVAILABLE, "The token can read commit statuses and check runs."
    try:
        get_json(access, f"/commits/{sha}/status", {"per_page": 1}, "The combined status")
        if verification.fetch_check_runs(access, sha) is None:
            if verification.uses_only_actions(access):
                get_json(access, "/actions/runs", {"per_page": 1}, "The workflow run list")
                message = "“commit_status” reads commit statuses and workflow runs, but no check runs of other apps."
            else:
                status, message = Availability.UNAVAILABLE, verification.NO_CHECK_RUNS_MESSAGE
    except ProviderError as error:
        if not is_forbidden(error):
            return Finding("warning", str(error), "checks")
        status = Availability.UNAVAILABLE
        message = f"{error} For “commit_status”, grant read access to Commit statuses and Actions."
    return Finding("ok", message, "checks", availability={"commit_status": status})


def _check_merge_rules(rules: Sequence[object], branch: str) -> list[Finding]:
    """Return warnings about rules that a pull request must satisfy before “merge_pull_request” works."""
    findings = []
    for rule in rules:
        rule_type = dig(rule, "type")
        parameters = dig(rule, "parameters")
        approval_count = dig(parameters, "required_approving_review_count")
        requires_approvals = isinstance(approval_count, int) and approval_count != 0
        if rule_type == "pull_request" and requires_approvals:
            message = (
                f"Pull requests to {branch} require {approval_count} approvals on GitHub before "
                "“merge_pull_request” can merge them."
            )
            findings.append(Finding("warning", message, "approvals"))
        if rule_type == "merge_queue":
            message = f"{branch} uses a merge queue. “merge_pull_request” waits for the queue's checks to pass."
            findings.append(Finding("warning", message, "merging"))
        if rule_type == "required_status_checks":
            names = [
                sanitise_text(dig(status_check, "context"))
                for status_check in dig(parameters, "required_status_checks") or []
            ]
            message = f"Pull requests to {branch} must pass these checks: {', '.join(names)}."
            findings.append(Finding("warning", message, "merging"))
        if rule_type == "required_signatures":
            message = (
                f"{branch} requires signed commits, but “restore_branch” creates unsigned commits. Use a revert "
                "instead."
            )
            findings.append(Finding("warning", message, "merging"))
    return findings


def _check_rulesets(access: ConnectionConfig) -> list[Finding]:
    """Check that the GitHub plan includes rulesets and that a freeze would not lock the portal out."""
    try:
        rulesets = list(paginate(access, "/rulesets", {"includes_parents": "false"}, subject="The rulesets"))
    except ProviderError as error:
        if not is_forbidden(error):
            return [Finding("warning", str(error), "plan")]
        # Any token that can see the repository may list its rulesets, so the plan is the cause.
        return [Finding("ok", PLAN_MESSAGE, "plan", availability=NO_FREEZES)]
    findings = [Finding("ok", "Rulesets are available, so branches can be frozen.", "plan")]
    # The portal freezes a branch by creating a ruleset, whose name is a fixed prefix followed by the branch.
    freeze_name_prefix, _, _ = get_ruleset_name("<branch>").partition("<branch>")
    if any(str(dig(ruleset, "name")).startswith(freeze_name_prefix) for ruleset in rulesets):
        findings.append(Finding("warning", "A branch is currently frozen by a portal ruleset.", "freeze"))
    if not access.settings.get("app_id", "").strip():
        message = "No app ID is set, so freezing a branch also blocks the portal's own pushes and merges."
        findings.append(Finding("warning", message, "freeze"))
    return findings


def _check_environment_reviewers(access: ConnectionConfig) -> list[Finding]:
    """Warn about environments whose runs wait for a reviewer's approval in GitHub."""
    gated_names = []
    try:
        for environment in paginate(
            access, "/environments", query={}, key="environments", subject="The environment list"
        ):
            rules = dig(environment, "protection_rules") or []
            if any(dig(rule, "type") == "required_reviewers" for rule in rules):
                gated_names.append(sanitise_text(dig(environment, "name")))
    except ProviderError:
        return []  # advisory only
    if not gated_names:
        return []
    message = f"Workflow runs that deploy to {', '.join(gated_names)} require reviewer approval on GitHub."
    return [Finding("warning", message, "approvals")]
