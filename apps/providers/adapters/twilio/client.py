"""How Twilio is spoken: forms to the account's own addresses, answers and errors as JSON with a number.

Sources: twilio/twilio-oai (api_v2010) and the pages of Twilio's error codes.
"""

from __future__ import annotations

import base64
import re
from typing import Any

from rollback_portal.sdk.api_client import Api, Denied, Query, credential
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import dig

NAME = "Twilio"
SID = re.compile(r"AC[0-9a-fA-F]{32}")
UPGRADE = "A trial account reaches only numbers that are verified at Twilio. Verify it there, or upgrade the account."
REGION = "Switch its country on at Twilio, under geographic permissions."
SENDER = "Choose a number of this account that can do this, in the connection."
ADVICE = {
    20003: "Check the account's SID and its auth token.",
    13227: REGION,
    21210: SENDER,
    21211: "It is no valid number. Correct it.",
    21212: SENDER,
    21214: "It cannot be reached. Correct it.",
    21215: REGION,
    21217: "It is no valid number. Correct it.",
    21219: UPGRADE,
    21408: REGION,
    21606: SENDER,
    21608: UPGRADE,
    21610: "Its owner has answered STOP. They get texts again when they text START to the sender.",
    21612: "Twilio cannot reach it from the connection's number.",
    21614: "It takes no texts: it is no mobile number.",
}


def _sign_in(access: Access) -> dict[str, str]:
    pair = f"{access.settings.get('account_sid', '').strip()}:{credential(access, 'auth_token', NAME)}"
    return {"Authorization": f"Basic {base64.b64encode(pair.encode()).decode()}"}


API = Api(NAME, "https://api.twilio.com", _sign_in)


def account(access: Access) -> str:
    """Return the path of the account. Raises Denied for a text that is no SID."""
    sid = access.settings.get("account_sid", "").strip()
    if not SID.fullmatch(sid):
        raise Denied("The account's SID must be AC and 32 letters and digits. It stands on the first page at Twilio.")
    return f"/2010-04-01/Accounts/{sid}"


def ask(access: Access, path: str, what: str, query: Query | None = None) -> Any:
    """Return the body of a page. Raises ProviderError."""
    answer = API.read(access, path, query)
    if not answer.ok:
        advice = ADVICE.get(code_of(answer) or 0, "")
        error = API.unreadable(access, answer, what)
        raise type(error)(f"{error} {advice}".strip())
    return answer.json()


def code_of(answer: Answer) -> int | None:
    """Return the number of Twilio's error."""
    try:
        code = dig(answer.json(), "code")
    except ProviderError:
        return None
    return code if isinstance(code, int) else None
