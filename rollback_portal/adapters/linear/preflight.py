"""Read-only connection check for anything in Linear that could block a step."""

from __future__ import annotations

from typing import Any

from rollback_portal.adapters.linear import search
from rollback_portal.adapters.linear.client import API, RATE_LIMIT_BUDGETS, run_query, uses_oauth
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

VIEWER_QUERY = "query { viewer { id name admin active } organization { id name urlKey } }"
PLAN_QUERY = "query { organization { id createdIssueCount subscription { type seats } } }"
FREE_PLAN_ISSUE_LIMIT = 250
LOW_RATE_LIMIT_FRACTION = 0.05


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Errors are returned as findings, not raised."""
    try:
        body = run_query(access, VIEWER_QUERY, subject="The token's user")
        name = dig(body, "viewer", "name")
        if not isinstance(name, str):
            raise ProviderError("Linear did not return the token's user.")
    except ProviderError as error:
        message = (
            f"{error} Check that the authentication method matches the credential: personal API key or OAuth token."
        )
        return [Finding("error", message, "sign-in", category=error.category)]
    token_type = "an OAuth token" if uses_oauth(access) else "a personal API key"
    message = (
        f"Authenticated with {sanitise_text(dig(body, 'organization', 'name'))} as {sanitise_text(name)} "
        f"using {token_type}."
    )
    findings = [Finding("ok", message, "sign-in"), _describe_permissions(access)]
    return [*findings, *_check_team(access), *_check_plan(access), *_check_rate_limits(access)]


def _describe_permissions(access: ConnectionConfig) -> Finding:
    """Report that write permissions and, for OAuth, the token's expiry cannot be queried."""
    expiry_note = " OAuth tokens expire, and Linear does not report the expiry date." if uses_oauth(access) else ""
    return Finding("ok", f"Write and comment permissions cannot be verified until first use.{expiry_note}", "rights")


def _check_team(access: ConnectionConfig) -> list[Finding]:
    try:
        team = search.get_team(access)
        states = run_query(access, search.STATES_QUERY, {"id": team["id"], "after": None}, "The team's statuses")
    except ProviderError as error:
        return [Finding.from_error(error, "team")]
    nodes = dig(states, "team", "states", "nodes") or []
    names = ", ".join(sanitise_text(dig(state, "name")) for state in nodes)
    return [Finding("ok", f"Found team {sanitise_text(dig(team, 'name'))}. Statuses: {names}.", "team")]


def _check_plan(access: ConnectionConfig) -> list[Finding]:
    """Warn about the issue limit of a free workspace. Skipped if the token cannot read the plan."""
    try:
        workspace: Any = dig(run_query(access, PLAN_QUERY, subject="The plan"), "organization")
    except ProviderError:
        return []  # advisory
    issue_count = dig(workspace, "createdIssueCount")
    is_paid_plan = dig(workspace, "subscription") is not None
    if is_paid_plan or not isinstance(issue_count, int):
        return []
    message = (
        f"The workspace is on the free plan, which allows about {FREE_PLAN_ISSUE_LIMIT} issues ({issue_count} "
        "created so far)."
    )
    return [Finding("warning", f"{message} Linear rejects new issues above that limit.", "plan")]


def _check_rate_limits(access: ConnectionConfig) -> list[Finding]:
    try:
        response = API.read(access, "/graphql", method="POST", body={"query": "query { viewer { id } }"})
    except ProviderError as error:
        return [Finding("warning", str(error), "rate-limit")]
    findings = []
    for budget in RATE_LIMIT_BUDGETS:
        remaining = response.headers.get(f"x-ratelimit-{budget}-remaining", "")
        limit = response.headers.get(f"x-ratelimit-{budget}-limit", "")
        is_reported = remaining.isdigit() and limit.isdigit()
        if is_reported and int(remaining) < int(limit) * LOW_RATE_LIMIT_FRACTION:
            message = f"Rate limit nearly reached for {budget}: {remaining} of {limit} remaining this hour."
            findings.append(Finding("warning", message, "rate-limit"))
    return findings
