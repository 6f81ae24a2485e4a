"""Token requests for SMTP authentication with OAuth 2.0 at Microsoft 365 and Google.

Sources: Microsoft's “Authenticate an IMAP, POP or SMTP connection using OAuth” and Google's “OAuth 2.0 mechanism”.
"""

from __future__ import annotations

from collections.abc import Mapping
from urllib.parse import quote

from rollback_portal.sdk.contract import ErrorCategory, ErrorCause
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.shared.oauth_tokens import TokenRequest

PASSWORD, MICROSOFT, GOOGLE = AUTHENTICATION_METHODS = ("password", "microsoft", "google")
REQUIRED_OPTIONS = {
    MICROSOFT: ("user", "tenant", "client_id", "client_secret"),
    GOOGLE: ("user", "client_id", "client_secret", "refresh_token"),
}


def build_token_request(smtp_host: str, options: Mapping[str, str]) -> TokenRequest | None:
    """Return the token request for `options["authentication"]`, or None for password authentication.

    Raises NotSentError if a required option is missing.
    """
    method = options.get("authentication") or PASSWORD
    if method == PASSWORD:
        return None
    missing_names = [f"“{name}”" for name in REQUIRED_OPTIONS[method] if not options.get(name)]
    if missing_names:
        raise NotSentError(
            f"{method.title()} authentication requires {', '.join(missing_names)}. Nothing was sent.",
            cause=ErrorCause(ErrorCategory.CREDENTIALS),
        )
    client = {"client_id": options["client_id"], "client_secret": options["client_secret"]}
    if method == GOOGLE:
        return TokenRequest(
            server_name="Google",
            url=options.get("token_url") or "https://oauth2.googleapis.com/token",
            form={**client, "grant_type": "refresh_token", "refresh_token": options["refresh_token"]},
            advice=(
                "Check the client ID and client secret. If the refresh token has expired or was revoked, create a new "
                "one."
            ),
        )

    # The only other method is Microsoft 365.
    tld = "us" if smtp_host.lower().endswith(".office365.us") else "com"  # the US government cloud (GCC High)
    tenant = quote(options["tenant"], safe="")
    return TokenRequest(
        server_name="Microsoft Entra ID",
        url=options.get("token_url") or f"https://login.microsoftonline.{tld}/{tenant}/oauth2/v2.0/token",
        form={**client, "grant_type": "client_credentials", "scope": f"https://outlook.office365.{tld}/.default"},
        advice="Check the tenant, client ID and client secret. Client secrets expire.",
    )
