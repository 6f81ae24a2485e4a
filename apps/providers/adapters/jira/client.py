"""How Jira is spoken, in the cloud and in a data center of one's own: two versions of one API, two ways to sign in.

Sources: “The Jira Cloud platform REST API” (OpenAPI), developer.atlassian.com “Basic auth for REST APIs”, “Removal of
/rest/api/3/search”, confluence.atlassian.com “Using personal access tokens”.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any
from urllib.parse import urlsplit

from rollback_portal.sdk.api_client import Api, Denied, Query, credential
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.http_client import Answer, NotSent
from rollback_portal.sdk.outcomes import LOOK, NOT_DEFINITIVE, dig, outcome_of, quoted, refused, unknown
from rollback_portal.sdk.redaction import redact, secrets_in

CLOUD = re.compile(r"(\.atlassian\.net|\.atlassian\.com|\.atlassian-us-gov-mod\.net)\Z")
GATEWAY = "api.atlassian.com"  # where tokens with scopes are taken; pages are elsewhere
PAGES = "browse|projects|secure|issues|rest|jira/(?:software|core|servicedesk|for-you|your-work)"
PAGE = re.compile(rf"/(?:{PAGES})(?:/|\Z).*")
KEY = r"[A-Za-z][A-Za-z0-9_]{0,254}"
ISSUE = re.compile(rf"(?:.*[/=])?({KEY}-[1-9][0-9]{{0,9}})(?:[?#&].*)?\Z")
BASIC = "signs_in_with"  # what the e-mail address and the token make together, kept beside them so that it is masked


def _signed(access: Access) -> dict[str, str]:
    token = credential(access, "token", "Jira")
    return {"Authorization": f"Basic {access.credentials[BASIC]}" if is_cloud(access) else f"Bearer {token}"}


API = Api("Jira", "", _signed)


def is_cloud(access: Access) -> bool:
    """Say whether it is Jira Cloud: by its address, or because an e-mail address signs in."""
    return bool(access.settings.get("email", "").strip() or CLOUD.search(urlsplit(access.base_url).hostname or ""))


def plain(access: Access) -> Access:
    """Return the access whose address has /rest under it, ready to sign in. Asks nobody.

    People bring the address of a board or an issue, and name a project by it. Raises NotSent.
    """
    told = access.settings.get("project", "").strip()
    found = re.search(rf"/(?:projects|browse)/({KEY})(?=[-/?#]|\Z)", told)
    settings = {**access.settings, "project": (found[1] if found else told).upper()}
    there = replace(access, base_url=site(access), settings=settings)
    if not is_cloud(there):
        return there
    email, token = settings.get("email", "").strip(), credential(there, "token", "Jira")
    if not email:
        raise NotSent(
            "Jira Cloud signs in by an e-mail address and its API token. Nothing was sent; enter the address."
        )
    basic = base64.b64encode(f"{email}:{token}".encode()).decode()
    return replace(there, credentials={**there.credentials, BASIC: basic})


def site(access: Access) -> str:
    """Return the address under which all of this Jira is, out of the address of any of its pages."""
    return PAGE.sub("", access.base_url.strip()).rstrip("/")


def path(access: Access, rest: str) -> str:
    """Return the path of something in the version of the API that this Jira has."""
    return f"/rest/api/{3 if is_cloud(access) else 2}{rest}"


def issue_key(name: Any) -> str:
    """Return the key of an issue out of what people write: PP-12, or the address of its page. Empty for other texts."""
    found = ISSUE.match(str(name).strip())
    return found[1].upper() if found else ""


def issue_problem(name: Any) -> str:
    """Return why a text cannot name an issue, or an empty text."""
    return "" if issue_key(name) else f"“{quoted(name)}” cannot be a Jira issue: write its key, such as PP-12."


def said(access: Access, answer: Answer) -> str:
    """Return Jira's own words from an answer, with the fields that they are about, redacted and short."""
    try:
        body = answer.json()
    except ProviderError:
        return ""
    parts = [one for one in dig(body, "errorMessages") or [] if isinstance(one, str)]
    fields = dig(body, "errors")
    parts += [f"{name}: {text}" for name, text in fields.items()] if isinstance(fields, dict) else []
    parts += [one for one in (dig(body, "message"), dig(body, "error")) if isinstance(one, str)]
    return quoted(redact("; ".join(dict.fromkeys(parts)), secrets_in(access.credentials)))


def _advice(answer: Answer) -> str:
    if "captcha" in answer.headers.get("x-authentication-denied-reason", "").lower():
        return " Sign in to Jira in a browser once: it wants a captcha after wrong passwords."
    if answer.status in (401, 403):
        return " Check the token, the e-mail address it belongs to, and its rights in the project."
    return " Jira also answers 404 for what the token may not see." if answer.status == 404 else ""


def unreadable(access: Access, answer: Answer, what: str) -> ProviderError:
    """Return the error that says that `what` could not be read, and why."""
    words = said(access, answer)
    quote = f" It says: “{words}”." if words else ""
    for_good = 300 <= answer.status < 500 and answer.status not in NOT_DEFINITIVE
    text = f"{what} could not be read: Jira answered {answer.status}.{quote}{_advice(answer)}"
    return (Denied if for_good else ProviderError)(text)


def ask(access: Access, rest: str, query: Query | None = None, what: str = "") -> Any:
    """Return the body of a page of the API. Raises ProviderError (Denied for a definitive no)."""
    answer = API.read(access, path(access, rest), query)
    if not answer.ok:
        raise unreadable(access, answer, what or rest)
    return answer.json()


def listed(access: Access, rest: str, *names: str, what: str) -> Iterator[Any]:
    """Yield the items of a list that is numbered by `startAt`; it lies under one of `names`. Raises ProviderError."""
    begin = 0
    while True:
        body = ask(access, rest, {"startAt": begin, "maxResults": 100}, what)
        items = next((dig(body, name) for name in names if isinstance(dig(body, name), list)), None)
        if items is None:
            raise ProviderError(f"Jira answered with something that is not a list when asked for {what}.")
        yield from items
        begin += len(items)
        total = dig(body, "total")
        if not items or not isinstance(total, int) or begin >= min(total, 1000):
            return


def failed(access: Access, answer: Answer, doing: str) -> Outcome:
    """Return how a change ended that Jira did not confirm. `doing` completes “asked to …”."""
    words = said(access, answer)
    if answer.status in (401, 403, 404):
        quote = f" It says: “{words}”." if words else ""
        text = f"Jira answered {answer.status} when asked to {doing}.{quote} Nothing was changed.{_advice(answer)}"
        return refused(text, answer=answer)
    return outcome_of(answer, doing, words)


def confirmed(access: Access, answer: Answer, text: str, key: str, **evidence: Any) -> Outcome:
    """Return the outcome of a change to an issue that Jira confirmed, with the issue's page."""
    told = {"issue": key, **evidence}
    return Outcome(OutcomeKind.SUCCEEDED, text, answer.status, evidence=told, external_url=page_of(access, key))


def unconfirmed(answer: Answer, what: str) -> Outcome:
    """Return the outcome of a 2xx that is not about what we asked for."""
    return unknown(f"Jira answered {answer.status}, but not with {what}. {LOOK}", answer)


def page_of(access: Access, key: str) -> str:
    """Return the page of an issue, or an empty text where only the gateway for programs is known."""
    return "" if urlsplit(access.base_url).hostname == GATEWAY else f"{access.base_url}/browse/{key}"
