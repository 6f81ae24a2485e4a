"""Ask GitHub, before anybody depends on it, for every right, limit and rule that could stop a step. Reads only."""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

from apps.providers.adapters.github import app_sign_in, merge_queue, refs
from apps.providers.adapters.github.branch_freeze import ruleset_name
from apps.providers.adapters.github.branch_reset import refusals
from apps.providers.adapters.github.client import API, Moved, ask, listed, repository, unreadable
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Access, Finding, ProviderError
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import dig, quoted

EXPIRES_SOON = timedelta(days=14)
FEW_REQUESTS = 200
KINDS = (
    ("ghp_", "a classic personal access token"),
    ("github_pat_", "a fine-grained personal access token"),
    ("ghs_", "an installation token of a GitHub App; it ends after one hour"),
    ("gho_", "a token of an OAuth app"),
    ("ghu_", "a user's token of a GitHub App"),
)
APP_RIGHTS = {
    "contents": "contents (branches, merges)",
    "pull_requests": "pull requests",
    "actions": "actions (workflows)",
    "deployments": "deployments",
    "administration": "administration (freezes)",
}
# Reads that stand for the rights which the actions need; GitHub tells rights to write only when they are used.
PROBES = (
    ("/actions/workflows", "Actions: read and write", "workflows"),
    ("/pulls", "Pull requests: read and write", "pull requests"),
    ("/deployments", "Deployments: read and write", "deployments"),
)


def findings(access: Access, given: str) -> list[Finding]:
    """Return one sentence for each thing that was looked at. Raises nothing but Moved."""
    try:
        answer = API.read(access, repository(access))
        if not answer.ok:
            raise unreadable(access, answer, f"The repository {quoted(access.settings.get('repository'))}")
        body = answer.json()
        name = refs.text_of(body, "full_name", what="a repository")
    except Moved:
        raise
    except ProviderError as error:
        return [Finding("error", f"{error} Look at the repository's name and the token.", "repository")]
    text = f"Signed in with {_kind(access)}; the repository {name} is there."
    found = [Finding("ok", text, "repository", {"repository": name})]  # it may have been renamed
    if quoted(name).lower() != given.strip().lower():
        text = f"GitHub calls the repository {quoted(name)} now. Steps work all the same; correct it in the connection."
        found.append(Finding("warning", text, "repository"))
    rights = _app_rights(access, body) if _is_app(access) else _rights(body)
    found += [*_expiry(answer), *_rate(answer), *_scopes(answer, body), *rights, *_probes(access), *_issues(access)]
    return [*found, *_branch(access), *_plan(access), *_approvals(access)]


def _kind(access: Access) -> str:
    if access.credentials.get("private_key"):
        return "the key of a GitHub App, whose token the portal renews"
    token = str(access.credentials.get("token") or "")
    return next((words for start, words in KINDS if token.startswith(start)), "a token of a kind that GitHub may add")


def _expiry(answer: Answer) -> list[Finding]:
    """Read when the token ends: `2026-12-31 23:59:59 UTC`, or with an offset such as +0000; absent for no end."""
    text = answer.headers.get("github-authentication-token-expiration", "")
    found = re.match(r"(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) ?(UTC|[+-]\d{4})?", text)
    if not found:
        return []
    zone = "+0000" if found[3] in (None, "UTC") else found[3]
    ends = datetime.strptime(f"{found[1]} {found[2]} {zone}", "%Y-%m-%d %H:%M:%S %z")
    left = ends - datetime.now(UTC)
    day = f"{ends.astimezone(UTC):%Y-%m-%d %H:%M} UTC"
    if left > EXPIRES_SOON:
        return [Finding("ok", f"The token is valid until {day}.", "expiry")]
    return [Finding("warning", f"The token ends on {day}, in {max(left.days, 0)} days. Renew it.", "expiry")]


def _rate(answer: Answer) -> list[Finding]:
    left, limit = (answer.headers.get(f"x-ratelimit-{name}", "") for name in ("remaining", "limit"))
    if not left.isdigit() or int(left) >= FEW_REQUESTS:
        return []
    reset = answer.headers.get("x-ratelimit-reset", "")
    minutes = f" It is filled up in {max(float(reset) - time.time(), 0) / 60:.0f} minutes." if reset.isdigit() else ""
    return [Finding("warning", f"Only {left} of {limit} requests are left in this hour.{minutes}", "rate-limit")]


def _scopes(answer: Answer, body: Any) -> list[Finding]:
    """Judge the scopes, which only classic and OAuth tokens have."""
    if "x-oauth-scopes" not in answer.headers:
        text = "GitHub tells this kind of token's rights to write only when they are used."
        return [Finding("ok", f"{text} See the list in the README of this provider.", "scopes")]
    scopes = {one.strip() for one in answer.headers["x-oauth-scopes"].split(",")}
    if "repo" in scopes or ("public_repo" in scopes and not dig(body, "private")):
        return [Finding("ok", "The token has the scope that it needs.", "scopes")]
    return [Finding("error", "The token lacks the scope “repo”. Make a new one.", "scopes")]


def _rights(body: Any) -> list[Finding]:
    if dig(body, "archived"):
        return [Finding("error", "The repository is archived: nothing in it can be changed.", "rights")]
    rights = dig(body, "permissions") or {}
    if dig(rights, "push") is False:
        return [
            Finding("error", "The token may only read this repository. Give its account the right to write.", "rights")
        ]
    if dig(rights, "admin") is False:
        text = "The token's account is no administrator here: it can neither freeze a branch nor lift a freeze."
        return [Finding("warning", text, "rights")]
    return [Finding("ok", "The token's account may write, and administer the repository.", "rights")] if rights else []


def _is_app(access: Access) -> bool:
    """Say whether an app signs in, for which GitHub says of every repository that it may not push."""
    return bool(access.credentials.get("private_key")) or str(access.credentials.get("token")).startswith("ghs_")


def _app_rights(access: Access, body: Any) -> list[Finding]:
    """Judge the rights that came with the app's token; a token that was made elsewhere came without."""
    if dig(body, "archived"):
        return _rights(body)
    may = app_sign_in.rights(access)
    if not may:
        return []
    lacking = [words for name, words in APP_RIGHTS.items() if may.get(name) != "write"]
    if not lacking:
        return [Finding("ok", "The app has every right that the steps need.", "rights")]
    text = f"The app lacks the right to write: {', '.join(lacking)}. Give it that in its settings, and accept it where "
    level = "error" if may.get("contents") != "write" else "warning"
    return [Finding(level, f"{text}it is installed.", "rights")]


def _probes(access: Access) -> list[Finding]:
    found = []
    for path, right, words in PROBES:
        try:
            ask(access, path, {"per_page": 1}, f"The list of {words}")
        except Denied as error:
            found.append(Finding("warning", f"{error} Steps about {words} need “{right}”.", "rights"))
        except ProviderError as error:
            found.append(Finding("warning", str(error), "rights"))
    return found


def _issues(access: Access) -> list[Finding]:
    """Say whether the connection can be the tracker as well. Nothing is wrong where it cannot: few want it to be."""
    try:
        ask(access, "/issues", {"per_page": 1}, "The list of issues")
    except ProviderError:
        text = "Its issues cannot be read. To be the tracker as well, the token needs “Issues: read and write”."
        return [Finding("ok", text, "tracker")]
    return [Finding("ok", "Its issues can be read, so this connection can be the tracker as well.", "tracker")]


def _branch(access: Access) -> list[Finding]:
    try:
        branch = refs.production_branch(access)
        if not refs.head(access, branch):
            return [Finding("error", f"There is no branch {branch} in the repository.", "branch")]
        found = [Finding("ok", f"The branch {branch} is there.", "branch")]
        found += [
            Finding("warning", f"{text} “reset_branch” will not work.", "branch") for text in refusals(access, branch)
        ]
        return [*found, *_merging(merge_queue.rules_of(access, branch), branch)]
    except ProviderError as error:
        return [Finding("warning", str(error), "branch")]


def _merging(rules: Sequence[Any], branch: str) -> list[Finding]:
    """Return what a pull request to the branch waits for before “merge_pull_request” works."""
    found = []
    for rule in rules:
        kind, more = dig(rule, "type"), dig(rule, "parameters")
        count = dig(more, "required_approving_review_count")
        if kind == "pull_request" and isinstance(count, int) and count:
            text = f"A pull request to {branch} needs {count} approvals in GitHub before “merge_pull_request” works."
            found.append(Finding("warning", text, "approvals"))
        if kind == "merge_queue":
            text = f"{branch} has a merge queue: “merge_pull_request” waits until its checks have passed."
            found.append(Finding("warning", text, "merging"))
        if kind == "required_status_checks":
            names = [quoted(dig(one, "context")) for one in dig(more, "required_status_checks") or []]
            text = f"{branch} takes a pull request only after these checks: {', '.join(names)}."
            found.append(Finding("warning", text, "merging"))
        if kind == "required_signatures":
            text = f"{branch} takes signed commits only, and those of “restore_branch” are not signed: use a revert."
            found.append(Finding("warning", text, "merging"))
    return found


def _plan(access: Access) -> list[Finding]:
    """Look whether the plan has rulesets, and whether a freeze would shut the portal out as well."""
    try:
        rulesets = list(listed(access, "/rulesets", {"includes_parents": "false"}, what="The rulesets"))
    except Denied as error:
        upgrade = "upgrade" in str(error).lower()
        text = (
            "GitHub's plan has no rulesets for this private repository: “freeze” will not work."
            if upgrade
            else str(error)
        )
        return [Finding("warning", text, "plan")]
    except ProviderError as error:
        return [Finding("warning", str(error), "plan")]
    found = [Finding("ok", "The plan has rulesets, so a branch can be frozen.", "plan")]
    if any(str(dig(one, "name")).startswith(ruleset_name("\0").split("\0")[0]) for one in rulesets):
        found.append(Finding("warning", "A branch is frozen by a ruleset of this portal just now.", "freeze"))
    if not access.settings.get("app_id", "").strip():
        text = "No app id is given, so a freeze stops the portal's own pushes and merges to that branch too."
        found.append(Finding("warning", text, "freeze"))
    return found


def _approvals(access: Access) -> list[Finding]:
    """Look for environments whose runs wait until somebody approves them in GitHub."""
    try:
        listed_ = listed(access, "/environments", {}, "environments", "The list of environments")
        waiting = [
            quoted(dig(one, "name"))
            for one in listed_
            if any(dig(rule, "type") == "required_reviewers" for rule in dig(one, "protection_rules") or [])
        ]
    except ProviderError:
        return []  # only advice
    if not waiting:
        return []
    text = f"Runs that deploy to {', '.join(waiting)} wait until a reviewer approves them in GitHub."
    return [Finding("warning", text, "approvals")]
