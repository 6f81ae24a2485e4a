"""Checks the API token: its owner, its expiry and what is left of its rate limit."""

from __future__ import annotations

import re

from rollback_portal.adapters.cloudflare.client import API, API_ROOT, get_account_path, parse_result
from rollback_portal.sdk.check_support import build_expiry_finding
from rollback_portal.sdk.contract import ConnectionConfig, Finding
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp

MIN_REMAINING_REQUESTS = 120  # a tenth of the limit
REMAINING_REQUESTS_RE = re.compile(r";\s?r=(\d{1,9})")  # as in `Ratelimit: "default";r=50;t=30`


def check_token(access: ConnectionConfig) -> list[Finding]:
    """Return findings about the token. Account and user tokens have separate endpoints. Raises ProviderError."""
    findings = []
    response = API.read(access, f"{get_account_path(access)}/tokens/verify")
    if response.status in (400, 401, 403):  # not an account token, so try it as a user token
        response = API.read(access, f"{API_ROOT}/user/tokens/verify")
        message = (
            "This token belongs to a user and shares their rate limit, including their use of the dashboard. "
            "Use an account token for the portal alone."
        )
        findings.append(Finding("warning", message, "token_owner"))

    token = parse_result(access, response, "The token")
    expires_at = parse_timestamp(str(dig(token, "expires_on")))
    if expires_at:
        findings.append(build_expiry_finding("token", expires_at))

    remaining = REMAINING_REQUESTS_RE.search(response.headers.get("ratelimit", ""))
    if remaining and int(remaining[1]) < MIN_REMAINING_REQUESTS:
        message = (
            f"Requests left under Cloudflare's rate limit: {remaining[1]}. Above the limit, Cloudflare blocks every "
            "request for 5 minutes, including a rollback."
        )
        findings.append(Finding("warning", message, "rate_limit"))
    return findings
