"""Read-only connection check for every GitHub permission, limit and rule that could block a step."""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

from apps.providers.adapters.github import app_auth, merge_queue, refs
from apps.providers.adapters.github.branch_freeze import get_ruleset_name
from apps.providers.adapters.github.branch_reset import list_blockers
from apps.providers.adapters.github.client import (
    API,
    RepositoryMovedError,
    build_read_error,
    get_json,
    get_repository_path,
    paginate,
)
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text

EXPIRY_WARNING_PERIOD = timedelta(days=14)
MIN_REMAINING_REQUESTS = 200
TOKEN_TYPES = (
    ("ghp_", "a classic personal access token"),
    ("github_pat_", "a fine-grained personal access token"),
    ("ghs_", "an installation token of a GitHub App; it ends after one hour"),
    ("gho_", "a token of an OAuth app"),
    ("ghu_", "a user's token of a GitHub App"),
)
REQUIRED_APP_PERMISSIONS = {
    "contents": "contents (branches, merges)",
    "pull_requests": "pull requests",
    "actions": "actions (workflows)",
    "deployments": "deployments",
    "administration": "administration (freezes)",
}
# Reads that approximate the required permissions; GitHub reveals write permissions only when they are used.
PERMISSION_PROBES = (
    ("/actions/workflows", "Actions: read and write", "workflows"),
    ("/pulls", "Pull requests: read and write", "pull requests"),
    ("/deployments", "Deployments: read and write", "deployments"),
)


def check_connection(access: ConnectionConfig, configured_name: str) -> list[Finding]:
    """Return one finding per check. Raises only RepositoryMovedError."""
    try:
        response = API.read(access, get_repository_path(access))
        if not response.ok:
            raise build_read_error(
                access, response, f"The repository {sanitise_text(access.settings.get('repository'))}"
            )
        body = response.json()
        full_name = refs.require_text(body, "full_name", expected="a repository")
    except RepositoryMovedError:
        raise
    except ProviderError as error:
        return [Finding("error", f"{error} Look at the repository's name and the token.", "repository")]
    message = f"Signed in with {_describe_token_type(access)}; the repository {full_name} is there."
    findings = [Finding("ok", message, "repository", {"repository": full_name})]  # it may have been renamed
    if sanitise_text(full_name).lower() != configured_name.strip().lower():
        message = (
            f"GitHub calls the repository {sanitise_text(full_name)} now. Steps work all the same; "
            "correct it in the connection."
        )
        findings.append(Finding("warning", message, "repository"))
    permission_findings = _check_app_permissions(access, body) if _is_app(access) else _check_user_permissions(body)
    findings += [
        *_check_token_expiry(response),
        *_check_rate_limit(response),
        *_check_scopes(response, body),
        *permission_findings,
        *_probe_permissions(access),
        *_check_issues(access),
    ]
    return [
        *findings,
        *_check_production_branch(access),
        *_check_rulesets(access),
        *_check_environment_reviewers(access),
    ]


def _describe_token_type(access: ConnectionConfig) -> str:
    if access.credentials.get("private_key"):
        return "the key of a GitHub App, whose token the portal renews"
    token = str(access.credentials.get("token") or "")
    return next(
        (label for prefix, label in TOKEN_TYPES if token.startswith(prefix)), "a token of a kind that GitHub may add"
    )


def _check_token_expiry(response: Response) -> list[Finding]:
    """Parse the expiry header: `2026-12-31 23:59:59 UTC`, or with an offset. Absent if there is no expiry."""
    header = response.headers.get("github-authentication-token-expiration", "")
    match = re.match(r"(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) ?(UTC|[+-]\d{4})?", header)
    if not match:
        return []
    zone = "+0000" if match[3] in (None, "UTC") else match[3]
    expires_at = datetime.strptime(f"{match[1]} {match[2]} {zone}", "%Y-%m-%d %H:%M:%S %z")
    remaining = expires_at - datetime.now(UTC)
    expiry_text = f"{expires_at.astimezone(UTC):%Y-%m-%d %H:%M} UTC"
    if remaining > EXPIRY_WARNING_PERIOD:
        return [Finding("ok", f"The token is valid until {expiry_text}.", "expiry")]
    return [
        Finding("warning", f"The token ends on {expiry_text}, in {max(remaining.days, 0)} days. Renew it.", "expiry")
    ]


def _check_rate_limit(response: Response) -> list[Finding]:
    remaining, limit = (response.headers.get(f"x-ratelimit-{name}", "") for name in ("remaining", "limit"))
    if not remaining.isdigit() or int(remaining) >= MIN_REMAINING_REQUESTS:
        return []
    reset = response.headers.get("x-ratelimit-reset", "")
    reset_note = (
        f" It is filled up in {max(float(reset) - time.time(), 0) / 60:.0f} minutes." if reset.isdigit() else ""
    )
    return [
        Finding("warning", f"Only {remaining} of {limit} requests are left in this hour.{reset_note}", "rate-limit")
    ]


def _check_scopes(response: Response, body: Any) -> list[Finding]:
    """Check the scopes, which only classic and OAuth tokens have."""
    if "x-oauth-scopes" not in response.headers:
        message = "GitHub tells this kind of token's rights to write only when they are used."
        return [Finding("ok", f"{message} See the list in the README of this provider.", "scopes")]
    scopes = {scope.strip() for scope in response.headers["x-oauth-scopes"].split(",")}
    if "repo" in scopes or ("public_repo" in scopes and not dig(body, "private")):
        return [Finding("ok", "The token has the scope that it needs.", "scopes")]
    return [Finding("error", "The token lacks the scope “repo”. Make a new one.", "scopes")]


def _check_user_permissions(body: Any) -> list[Finding]:
    if dig(body, "archived"):
        return [Finding("error", "The repository is archived: nothing in it can be changed.", "rights")]
    permissions = dig(body, "permissions") or {}
    if dig(permissions, "push") is False:
        return [
            Finding("error", "The token may only read this repository. Give its account the right to write.", "rights")
        ]
    if dig(permissions, "admin") is False:
        message = "The token's account is no administrator here: it can neither freeze a branch nor lift a freeze."
        return [Finding("warning", message, "rights")]
    return (
        [Finding("ok", "The token's account may write, and administer the repository.", "rights")]
        if permissions
        else []
    )


def _is_app(access: ConnectionConfig) -> bool:
    """Return True for GitHub App authentication, for which GitHub always reports `push: false`."""
    return bool(access.credentials.get("private_key")) or str(access.credentials.get("token")).startswith("ghs_")


def _check_app_permissions(access: ConnectionConfig, body: Any) -> list[Finding]:
    """Check the permissions issued with the app's token. They are unknown for a token created elsewhere."""
    if dig(body, "archived"):
        return _check_user_permissions(body)
    granted = app_auth.get_token_permissions(access)
    if not granted:
        return []
    missing = [label for name, label in REQUIRED_APP_PERMISSIONS.items() if granted.get(name) != "write"]
    if not missing:
        return [Finding("ok", "The app has every right that the steps need.", "rights")]
    message = (
        f"The app lacks the right to write: {', '.join(missing)}. Give it that in its settings, and accept it where "
    )
    level = "error" if granted.get("contents") != "write" else "warning"
    return [Finding(level, f"{message}it is installed.", "rights")]


def _probe_permissions(access: ConnectionConfig) -> list[Finding]:
    findings = []
    for path, permission, label in PERMISSION_PROBES:
        try:
            get_json(access, path, {"per_page": 1}, f"The list of {label}")
        except AccessDeniedError as error:
            findings.append(Finding("warning", f"{error} Steps about {label} need “{permission}”.", "rights"))
        except ProviderError as error:
            findings.append(Finding("warning", str(error), "rights"))
    return findings


def _check_issues(access: ConnectionConfig) -> list[Finding]:
    """Report whether the connection can also be the tracker. This is optional, so it is never a warning."""
    try:
        get_json(access, "/issues", {"per_page": 1}, "The list of issues")
    except ProviderError:
        message = "Its issues cannot be read. To be the tracker as well, the token needs “Issues: read and write”."
        return [Finding("ok", message, "tracker")]
    return [Finding("ok", "Its issues can be read, so this connection can be the tracker as well.", "tracker")]


def _check_production_branch(access: ConnectionConfig) -> list[Finding]:
    try:
        branch = refs.get_production_branch(access)
        if not refs.get_head_sha(access, branch):
            return [Finding("error", f"There is no branch {branch} in the repository.", "branch")]
        findings = [Finding("ok", f"The branch {branch} is there.", "branch")]
        findings += [
            Finding("warning", f"{blocker} “reset_branch” will not work.", "branch")
            for blocker in list_blockers(access, branch)
        ]
        return [*findings, *_check_merge_rules(merge_queue.list_branch_rules(access, branch), branch)]
    except ProviderError as error:
        return [Finding("warning", str(error), "branch")]


def _check_merge_rules(rules: Sequence[Any], branch: str) -> list[Finding]:
    """Return warnings about rules that a pull request must satisfy before “merge_pull_request” works."""
    findings = []
    for rule in rules:
        rule_type, parameters = dig(rule, "type"), dig(rule, "parameters")
        approval_count = dig(parameters, "required_approving_review_count")
        if rule_type == "pull_request" and isinstance(approval_count, int) and approval_count:
            message = (
                f"A pull request to {branch} needs {approval_count} approvals in GitHub before “merge_pull_request” "
                "works."
            )
            findings.append(Finding("warning", message, "approvals"))
        if rule_type == "merge_queue":
            message = f"{branch} has a merge queue: “merge_pull_request” waits until its checks have passed."
            findings.append(Finding("warning", message, "merging"))
        if rule_type == "required_status_checks":
            names = [
                sanitise_text(dig(status_check, "context"))
                for status_check in dig(parameters, "required_status_checks") or []
            ]
            message = f"{branch} takes a pull request only after these checks: {', '.join(names)}."
            findings.append(Finding("warning", message, "merging"))
        if rule_type == "required_signatures":
            message = f"{branch} takes signed commits only, and those of “restore_branch” are not signed: use a revert."
            findings.append(Finding("warning", message, "merging"))
    return findings


def _check_rulesets(access: ConnectionConfig) -> list[Finding]:
    """Check that the GitHub plan includes rulesets and that a freeze would not lock the portal out."""
    try:
        rulesets = list(paginate(access, "/rulesets", {"includes_parents": "false"}, subject="The rulesets"))
    except AccessDeniedError as error:
        needs_upgrade = "upgrade" in str(error).lower()
        message = (
            "GitHub's plan has no rulesets for this private repository: “freeze” will not work."
            if needs_upgrade
            else str(error)
        )
        return [Finding("warning", message, "plan")]
    except ProviderError as error:
        return [Finding("warning", str(error), "plan")]
    findings = [Finding("ok", "The plan has rulesets, so a branch can be frozen.", "plan")]
    if any(str(dig(ruleset, "name")).startswith(get_ruleset_name("\0").split("\0")[0]) for ruleset in rulesets):
        findings.append(Finding("warning", "A branch is frozen by a ruleset of this portal just now.", "freeze"))
    if not access.settings.get("app_id", "").strip():
        message = "No app id is given, so a freeze stops the portal's own pushes and merges to that branch too."
        findings.append(Finding("warning", message, "freeze"))
    return findings


def _check_environment_reviewers(access: ConnectionConfig) -> list[Finding]:
    """Warn about environments whose runs wait for a reviewer's approval in GitHub."""
    try:
        environments = paginate(access, "/environments", {}, "environments", "The list of environments")
        gated_names = [
            sanitise_text(dig(environment, "name"))
            for environment in environments
            if any(dig(rule, "type") == "required_reviewers" for rule in dig(environment, "protection_rules") or [])
        ]
    except ProviderError:
        return []  # advisory only
    if not gated_names:
        return []
    message = f"Runs that deploy to {', '.join(gated_names)} wait until a reviewer approves them in GitHub."
    return [Finding("warning", message, "approvals")]
