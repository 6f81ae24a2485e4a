"""Twilio client: form-encoded requests to account URLs, and JSON responses with numeric error codes.

Sources: twilio/twilio-oai (api_v2010) and Twilio's error code reference.
"""

from __future__ import annotations

import base64
import re

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, Query, require_credential
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig

DISPLAY_NAME = "Twilio"
ACCOUNT_SID_RE = re.compile(r"AC[0-9a-fA-F]{32}")
TRIAL_ACCOUNT_MESSAGE = (
    "Twilio trial accounts can only send Twilio's own SMS templates and only contact verified numbers. "
    "Upgrade the account."
)
GEO_PERMISSIONS_MESSAGE = "Enable the recipient's country in Twilio's geographic permissions."
INVALID_SENDER_MESSAGE = "Set the connection's sender to a number on this account that supports this action."
ADVICE_BY_ERROR_CODE = {
    20003: "Check the account SID and auth token.",
    10002: TRIAL_ACCOUNT_MESSAGE,
    13227: GEO_PERMISSIONS_MESSAGE,
    21210: INVALID_SENDER_MESSAGE,
    21211: "The phone number is invalid.",
    21212: INVALID_SENDER_MESSAGE,
    21214: "The phone number is unreachable. Check the number.",
    21215: GEO_PERMISSIONS_MESSAGE,
    21217: "The phone number is invalid.",
    21219: TRIAL_ACCOUNT_MESSAGE,
    21408: GEO_PERMISSIONS_MESSAGE,
    21606: INVALID_SENDER_MESSAGE,
    21608: TRIAL_ACCOUNT_MESSAGE,
    21610: "The recipient replied STOP. They must text START to the sender to receive messages again.",
    21612: "Twilio cannot reach this number from the connection's sender.",
    21614: "This is not a mobile number and cannot receive SMS.",
    30032: "Complete toll-free verification for the sender in the Twilio Console.",
    30034: "Register the sender with an A2P 10DLC campaign in the Twilio Console.",
    572006: TRIAL_ACCOUNT_MESSAGE,
}


def _build_auth_headers(access: ConnectionConfig) -> dict[str, str]:
    account_sid = access.settings.get("account_sid", "").strip()
    auth_token = require_credential(access, "auth_token", DISPLAY_NAME)
    encoded_credentials = base64.b64encode(f"{account_sid}:{auth_token}".encode()).decode()
    return {"Authorization": f"Basic {encoded_credentials}"}


API = ApiClient(DISPLAY_NAME, "https://api.twilio.com", _build_auth_headers)


def get_account_path(access: ConnectionConfig) -> str:
    """Return the API path of the account. Raises AccessDeniedError if the SID is malformed."""
    sid = access.settings.get("account_sid", "").strip()
    if not ACCOUNT_SID_RE.fullmatch(sid):
        raise AccessDeniedError(
            "Invalid account SID: expected “AC” followed by 32 hexadecimal characters. Copy it from the Twilio Console."
        )
    return f"/2010-04-01/Accounts/{sid}"


def get_json(access: ConnectionConfig, path: str, subject: str, query: Query | None = None) -> object:
    """Return the JSON body of a GET. Raises ProviderError."""
    response = API.read(access, path, query)
    if not response.ok:
        error = API.build_read_error(access, response, subject)
        error_class = type(error)
        raise error_class(append_advice(str(error), response), cause=error.cause)
    return response.json()


def append_advice(message: str, response: Response) -> str:
    """Return the message followed by any advice for the response's Twilio error code."""
    code = get_error_code(response)
    advice = ADVICE_BY_ERROR_CODE.get(code, "") if code else ""
    return f"{message} {advice}".strip()


def get_error_code(response: Response) -> int | None:
    """Return Twilio's numeric error code, or None."""
    code = dig(response.json_or_none(), "code")
    return code if isinstance(code, int) else None
