"""Twilio client: form-encoded requests to account URLs, and JSON responses with numeric error codes.

Sources: twilio/twilio-oai (api_v2010) and Twilio's error code reference.
"""

from __future__ import annotations

import base64
import re
from typing import Any

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, Query, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig

DISPLAY_NAME = "Twilio"
ACCOUNT_SID_RE = re.compile(r"AC[0-9a-fA-F]{32}")
TRIAL_ACCOUNT_MESSAGE = (
    "A trial account reaches only numbers that are verified at Twilio. Verify it there, or upgrade the account."
)
GEO_PERMISSIONS_MESSAGE = "Switch its country on at Twilio, under geographic permissions."
INVALID_SENDER_MESSAGE = "Choose a number of this account that can do this, in the connection."
ADVICE_BY_ERROR_CODE = {
    20003: "Check the account's SID and its auth token.",
    13227: GEO_PERMISSIONS_MESSAGE,
    21210: INVALID_SENDER_MESSAGE,
    21211: "It is no valid number. Correct it.",
    21212: INVALID_SENDER_MESSAGE,
    21214: "It cannot be reached. Correct it.",
    21215: GEO_PERMISSIONS_MESSAGE,
    21217: "It is no valid number. Correct it.",
    21219: TRIAL_ACCOUNT_MESSAGE,
    21408: GEO_PERMISSIONS_MESSAGE,
    21606: INVALID_SENDER_MESSAGE,
    21608: TRIAL_ACCOUNT_MESSAGE,
    21610: "Its owner has answered STOP. They get texts again when they text START to the sender.",
    21612: "Twilio cannot reach it from the connection's number.",
    21614: "It takes no texts: it is no mobile number.",
}


def _build_auth_headers(access: ConnectionConfig) -> dict[str, str]:
    basic_credentials = (
        f"{access.settings.get('account_sid', '').strip()}:{require_credential(access, 'auth_token', DISPLAY_NAME)}"
    )
    return {"Authorization": f"Basic {base64.b64encode(basic_credentials.encode()).decode()}"}


API = ApiClient(DISPLAY_NAME, "https://api.twilio.com", _build_auth_headers)


def get_account_path(access: ConnectionConfig) -> str:
    """Return the API path of the account. Raises AccessDeniedError if the SID is malformed."""
    sid = access.settings.get("account_sid", "").strip()
    if not ACCOUNT_SID_RE.fullmatch(sid):
        raise AccessDeniedError(
            "The account's SID must be AC and 32 letters and digits. It stands on the first page at Twilio."
        )
    return f"/2010-04-01/Accounts/{sid}"


def get_json(access: ConnectionConfig, path: str, subject: str, query: Query | None = None) -> Any:
    """Return the JSON body of a GET. Raises ProviderError."""
    response = API.read(access, path, query)
    if not response.ok:
        advice = ADVICE_BY_ERROR_CODE.get(get_error_code(response) or 0, "")
        error = API.build_read_error(access, response, subject)
        raise type(error)(f"{error} {advice}".strip())
    return response.json()


def get_error_code(response: Response) -> int | None:
    """Return Twilio's numeric error code, or None."""
    try:
        code = dig(response.json(), "code")
    except ProviderError:
        return None
    return code if isinstance(code, int) else None
