"""Finds the merge methods that a repository's settings, rulesets and branch protection allow."""

from __future__ import annotations

from collections.abc import Sequence
from urllib.parse import quote

from rollback_portal.adapters.github import merge_queue, refs
from rollback_portal.adapters.github.client import get_json, get_json_or_none, is_forbidden
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig

# In order of preference.
SETTING_BY_METHOD = {"merge": "allow_merge_commit", "squash": "allow_squash_merge", "rebase": "allow_rebase_merge"}


def choose_method(access: ConnectionConfig, branch: str, rules: Sequence[object]) -> str:
    """Return the preferred method for a merge into the branch. Raises ProviderError."""
    enabled = _fetch_enabled_methods(access)
    # If the branch's rules allow none of these, the token may still be able to bypass them.
    return (_filter_for_branch(access, branch, rules, enabled) or enabled or list(SETTING_BY_METHOD))[0]


def list_plan_warnings(access: ConnectionConfig, call: ActionCall) -> list[str]:
    """Warn if the production branch does not allow the step's method, or any method. Raises ProviderError."""
    if call.action != "merge_pull_request":
        return []
    branch = refs.get_production_branch(access)
    rules = merge_queue.list_branch_rules(access, branch)
    if merge_queue.is_required(rules):  # the queue has its own method
        return []
    allowed = _filter_for_branch(access, branch, rules, _fetch_enabled_methods(access))
    if not allowed:
        return [
            f"The rules for {branch} allow none of the repository's merge methods, so GitHub may reject the merge. "
            "Enable one that they allow in the repository's settings."
        ]
    if (method := call.parameters.get("method")) and method not in allowed:
        return [
            f"The merge method “{method}” is not allowed for {branch}, so GitHub may reject the merge. "
            f"Remove “method” from the step to use “{allowed[0]}”."
        ]
    return []


def filter_by_rules(methods: Sequence[str], rules: Sequence[object]) -> list[str]:
    allowed = list(methods)
    for rule in rules:
        rule_methods = dig(rule, "parameters", "allowed_merge_methods")
        if dig(rule, "type") == "pull_request" and isinstance(rule_methods, list) and rule_methods:
            allowed = [method for method in allowed if method in rule_methods]
        if dig(rule, "type") == "required_linear_history":
            allowed = [method for method in allowed if method != "merge"]
    return allowed


def _fetch_enabled_methods(access: ConnectionConfig) -> list[str]:
    repository = get_json(access, "", subject="The repository")
    # GitHub omits these settings for a token that may not see them.
    return [method for method, setting in SETTING_BY_METHOD.items() if dig(repository, setting) is not False]


def _filter_for_branch(
    access: ConnectionConfig, branch: str, rules: Sequence[object], methods: Sequence[str]
) -> list[str]:
    allowed = filter_by_rules(methods, rules)
    if "merge" in allowed and _is_linear_history_protected(access, branch):
        allowed.remove("merge")
    return allowed


def _is_linear_history_protected(access: ConnectionConfig, branch: str) -> bool:
    """Read classic branch protection, which the branch's rules do not include."""
    try:
        protection = get_json_or_none(access, f"/branches/{quote(branch)}/protection", subject="The branch protection")
    except ProviderError as error:
        if is_forbidden(error):  # it needs the optional Administration permission, and a plan that has protection
            return False
        raise
    return dig(protection, "required_linear_history", "enabled") is True
