"""How GitLab's REST API is spoken: where it is, how a project is named in it, and what its refusals mean.

Sources: GitLab's OpenAPI document (API v4), gitlabhq/gitlabhq lib/api (helpers.rb, commits.rb, merge_requests.rb) and
doc/api/rest. A relative address of a server of one's own, such as https://example.com/gitlab, works as any other.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any
from urllib.parse import quote, unquote, urlsplit

from rollback_portal.sdk.api_client import Api, Denied, Query, credential
from rollback_portal.sdk.contract import Access, ProviderError, Sending
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import NOT_DEFINITIVE, dig, quoted
from rollback_portal.sdk.redaction import redact, secrets_in

PER_PAGE, PAGES = 100, 3
# A personal, project or group token is taken after “Bearer” too, so that this one way serves OAuth tokens as well.
API = Api(
    "GitLab",
    "https://gitlab.com",
    lambda access: {"Authorization": f"Bearer {credential(access, 'token', 'GitLab').removeprefix('Bearer ')}"},
)
_PATH = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]*(?:/[A-Za-z0-9_][A-Za-z0-9_.-]*){1,20}\Z")
_BAD_IN_BRANCH = re.compile(r"\.\.|//|@\{|/\.|\.lock(/|\Z)|[/.]\Z")


def plain(access: Access) -> Access:
    """Return the access whose address has /api/v4 under it, and whose project is a path or a number. Asks nobody.

    People bring the address of the API, and a project as the address of its page or of its clone.
    """
    base = re.sub(r"/api(/v4)?/?\Z", "", access.base_url.strip().rstrip("/"))
    return replace(access, base_url=base, settings={**access.settings, "project": project_of(access, base)})


def project_of(access: Access, base: str = "") -> str:
    """Return the project as its path, such as group/sub/portal, or as its number."""
    text = access.settings.get("project", "").strip()
    if re.match(r"https?://", text):
        root = urlsplit(base or API.default_base_url).path.strip("/")
        text = unquote(urlsplit(text).path).strip("/").removeprefix(f"{root}/" if root else "")
    elif found := re.match(r"git@[^:/]+:(.+)", text):
        text = found[1]
    return unquote(text).partition("/-/")[0].removesuffix("/-").strip("/").removesuffix(".git")


def project(access: Access) -> str:
    """Return the path of the connection's project in the API. Raises Denied for a text that can be none."""
    text = access.settings.get("project", "")
    if not (re.fullmatch(r"[1-9][0-9]{0,11}", text) or _PATH.match(text)):
        raise Denied(
            f"“{quoted(text)}” cannot be a GitLab project: write its path, such as group/portal, or its number."
        )
    return f"/api/v4/projects/{quote(text, safe='')}"


def name_problem(name: Any) -> str:
    """Return why a text cannot be the name of a branch or tag, or an empty text (git check-ref-format)."""
    text = str(name)
    if re.fullmatch(r"[A-Za-z0-9_][A-Za-z0-9._/+=@#-]{0,199}", text) and not _BAD_IN_BRANCH.search(text):
        return ""
    return f"“{quoted(text)}” cannot be the name of a branch or tag: use letters, digits, “/”, “.”, “_” and “-”."


def said(access: Access, answer: Answer) -> str:
    """Return GitLab's own words from an answer, redacted and short: a text, a list, or lists by field."""
    try:
        body = answer.json()
    except ProviderError:
        return ""
    parts = [dig(body, "message"), dig(body, "error_description") or dig(body, "error")]
    text = "; ".join(dict.fromkeys(one for part in parts for one in _words(part)))
    return quoted(redact(text, secrets_in(access.credentials)))


def _words(value: Any) -> Iterator[str]:
    if isinstance(value, str) and value:
        yield value
    elif isinstance(value, list):
        for one in value:
            yield from _words(one)
    elif isinstance(value, dict):
        for name, one in value.items():
            yield from ((text if name == "base" else f"{name} {text}") for text in _words(one))


class Moved(Denied):
    """The project has another path now; GitLab answers with its number."""

    def __init__(self, number: str) -> None:
        super().__init__("The project was renamed or transferred, and GitLab does not tell its new path.")
        self.number = number


def unreadable(access: Access, answer: Answer, what: str) -> ProviderError:
    """Return the error that says that `what` could not be read, and why."""
    found = re.search(r"/projects/(\d+)(?=[/?]|\Z)", answer.headers.get("location", ""))
    if found and answer.status in (301, 302, 307, 308) and found[1] != access.settings.get("project"):
        return Moved(found[1])
    words = said(access, answer)
    quote_ = f" It says: “{words}”." if words else ""
    for_good = 400 <= answer.status < 500 and answer.status not in NOT_DEFINITIVE
    text = f"{what} could not be read: GitLab answered {answer.status}.{quote_}{advice(answer, words)}"
    return (Denied if for_good else ProviderError)(text)


def advice(answer: Answer, words: str) -> str:
    """Return what to do about a refusal that has to do with the token, or an empty text."""
    if "insufficient_scope" in answer.body[:2000].decode("utf-8", "replace"):
        return " The token needs the scope “api”."
    if answer.status in (401, 403):
        return " Check the token, its scope and the role of its user in the project."
    hidden = answer.status == 404 and "project" in words.lower()
    return " GitLab also answers 404 for what the token may not see." if hidden else ""


def ask(access: Access, path: str, query: Query | None = None, what: str = "") -> Any:
    """Return the body of a page under the project. Raises ProviderError (Denied for a definitive no)."""
    answer = API.read(access, project(access) + path, query)
    if not answer.ok:
        raise unreadable(access, answer, what or path)
    return answer.json()


def ask_if_there(access: Access, path: str, query: Query | None = None, what: str = "") -> Any:
    """Return the body of a page, or None where GitLab answers 404 about it. Raises ProviderError.

    A 404 about the project itself is no answer to the question.
    """
    answer = API.read(access, project(access) + path, query)
    if answer.status == 404 and "project" not in said(access, answer).lower():
        return None
    if not answer.ok:
        raise unreadable(access, answer, what or path)
    return answer.json()


def listed(access: Access, path: str, query: Query, what: str) -> Iterator[Any]:
    """Yield the items of a list as GitLab orders them, at most three pages. Raises ProviderError."""
    page = "1"
    for _ in range(PAGES):
        answer = API.read(access, project(access) + path, {**query, "per_page": PER_PAGE, "page": page})
        if not answer.ok:
            raise unreadable(access, answer, what)
        items = answer.json()
        if not isinstance(items, list):
            raise ProviderError(f"GitLab answered with something that is not a list when asked for {what}.")
        yield from items
        page = answer.headers.get("x-next-page", "").strip()
        if not page.isdigit():
            return


def change(access: Access, sending: Sending, method: str, path: str, body: Any = None) -> Answer:
    """Send one changing request about the project and return its answer. Raises NotSent or Lost."""
    return API.change(access, sending, method, project(access) + path, body=body)


def text_of(body: Any, *path: str | int, what: str = "an answer") -> str:
    """Return a text that has to be at `path`. Raises ProviderError when it is not: absence must not pass for truth."""
    found = dig(body, *path)
    if not isinstance(found, str) or not found:
        raise ProviderError(f"GitLab answered with something that is not {what}.")
    return found
