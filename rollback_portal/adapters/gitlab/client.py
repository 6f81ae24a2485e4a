"""GitLab REST API client: base URL, project identifiers, pagination and error handling.

A self-managed instance under a relative URL, such as https://example.com/gitlab, is supported.

Sources: GitLab's OpenAPI document (API v4), gitlabhq/gitlabhq lib/api (helpers.rb, commits.rb, merge_requests.rb) and
doc/api/rest.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any
from urllib.parse import quote, unquote, urlsplit

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, Query, require_credential
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, ErrorCause, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import NON_DEFINITIVE_STATUSES, dig, sanitise_text
from rollback_portal.sdk.pagination import Page, iter_items
from rollback_portal.sdk.redaction import extract_secrets, redact

PER_PAGE, MAX_PAGES = 100, 3
# Bearer authentication accepts personal, project and group tokens as well as OAuth tokens.
API = ApiClient(
    "GitLab",
    "https://gitlab.com",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'token', 'GitLab').removeprefix('Bearer ')}"},
)
_PROJECT_PATH_RE = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]*(?:/[A-Za-z0-9_][A-Za-z0-9_.-]*){1,20}\Z")


def normalise_config(access: ConnectionConfig) -> ConnectionConfig:
    """Return the config with the instance's root URL and the project as a path or ID. Sends no request.

    Users often paste the API URL, and the project's web or clone URL.
    """
    base_url = re.sub(r"/api(/v4)?/?\Z", "", access.base_url.strip().rstrip("/"))
    return replace(access, base_url=base_url, settings={**access.settings, "project": parse_project(access, base_url)})


def parse_project(access: ConnectionConfig, base_url: str = "") -> str:
    """Return the configured project as a path, such as group/sub/portal, or as a numeric ID."""
    project = access.settings.get("project", "").strip()
    if re.match(r"https?://", project):
        root_path = urlsplit(base_url or API.default_base_url).path.strip("/")
        project = unquote(urlsplit(project).path).strip("/")
        if root_path:  # a self-managed instance under a relative URL
            project = project.removeprefix(f"{root_path}/")
    elif ssh_url := re.match(r"git@[^:/]+:(?P<path>.+)", project):
        project = ssh_url["path"]
    # In a web URL, "/-/" separates the project from one of its pages, such as /-/pipelines.
    project_path, _, _ = unquote(project).partition("/-/")
    return project_path.removesuffix("/-").strip("/").removesuffix(".git")


def get_project_path(access: ConnectionConfig) -> str:
    """Return the API path of the connection's project. Raises AccessDeniedError if the setting is invalid."""
    project = access.settings.get("project", "")
    if not (re.fullmatch(r"[1-9][0-9]{0,11}", project) or _PROJECT_PATH_RE.match(project)):
        raise AccessDeniedError(
            f"Invalid GitLab project “{sanitise_text(project)}”: expected a path, such as group/portal, or a "
            "project ID."
        )
    return f"/api/v4/projects/{quote(project, safe='')}"


def extract_error_text(access: ConnectionConfig, response: Response) -> str:
    """Return GitLab's error message, redacted and truncated. It may be a string, a list, or lists by field."""
    body = response.json_or_none()
    parts = [dig(body, "message"), dig(body, "error_description") or dig(body, "error")]
    unique_messages = dict.fromkeys(_flatten_messages(parts))
    error_text = "; ".join(unique_messages)
    return sanitise_text(redact(error_text, extract_secrets(access.credentials)))


def _flatten_messages(value: object) -> Iterator[str]:
    """Yield the messages in a nested error, prefixed with their field. The field "base" means the whole object."""
    if isinstance(value, str) and value:
        yield value
    elif isinstance(value, list):
        for element in value:
            yield from _flatten_messages(element)
    elif isinstance(value, dict):
        for field, messages in value.items():
            for message in _flatten_messages(messages):
                yield message if field == "base" else f"{field} {message}"


class ProjectMovedError(AccessDeniedError):
    """The project was renamed or transferred, and GitLab redirected to its numeric ID."""

    def __init__(self, project_id: str) -> None:
        super().__init__("The project was renamed or transferred, and GitLab did not return the new path.")
        self.project_id = project_id


def build_read_error(access: ConnectionConfig, response: Response, subject: str) -> ProviderError:
    """Return the exception for a failed read of `subject`."""
    # GitLab redirects a renamed or transferred project to its numeric ID.
    redirect = re.search(r"/projects/(\d+)(?=[/?]|\Z)", response.headers.get("location", ""))
    if redirect and response.status in (301, 302, 307, 308):
        project_id = redirect[1]
        if project_id != access.settings.get("project"):
            return ProjectMovedError(project_id)

    error_text = extract_error_text(access, response)
    detail = f" Error: “{error_text}”." if error_text else ""
    message = (
        f"{subject} could not be read: GitLab returned {response.status}.{detail}{get_token_hint(response, error_text)}"
    )
    cause = ErrorCause.from_status(response.status, error_text)
    # AccessDeniedError stands for any rejection that a retry cannot fix, not only a 401 or 403.
    is_permanent = 400 <= response.status < 500 and response.status not in NON_DEFINITIVE_STATUSES
    error_class = AccessDeniedError if is_permanent else ProviderError
    return error_class(message, cause=cause)


def get_token_hint(response: Response, error_text: str) -> str:
    """Return a troubleshooting hint for a token-related error, or ""."""
    if "insufficient_scope" in response.body[:2000].decode("utf-8", "replace"):
        return " The token requires the “api” scope."
    if response.status in (401, 403):
        return " Check the token, its scopes and its user's project role."
    may_be_hidden = response.status == 404 and "project" in error_text.lower()
    return " GitLab also returns 404 for resources that the token cannot access." if may_be_hidden else ""


def get_json(access: ConnectionConfig, path: str, query: Query | None = None, subject: str = "") -> Any:
    """GET a path under the project. Raises ProviderError (AccessDeniedError for a permanent rejection)."""
    response = API.read(access, get_project_path(access) + path, query)
    if not response.ok:
        raise build_read_error(access, response, subject or path)
    return response.json()


def get_json_or_none(access: ConnectionConfig, path: str, query: Query | None = None, subject: str = "") -> Any:
    """Like `get_json`, but return None on a 404. A 404 for the project itself still raises ProviderError."""
    response = API.read(access, get_project_path(access) + path, query)
    if response.status == 404 and "project" not in extract_error_text(access, response).lower():
        return None
    if not response.ok:
        raise build_read_error(access, response, subject or path)
    return response.json()


def get_project(access: ConnectionConfig) -> object:
    """Return the project with its settings. Raises ProviderError."""
    return get_json(access, "", subject="The project")


def paginate(
    access: ConnectionConfig, path: str, query: Query, subject: str, *, in_full: bool = False
) -> Iterator[Any]:
    """Yield up to `MAX_PAGES` pages of a list. Raises ProviderError, with `in_full` also if there are more."""

    def fetch_page(number: str) -> Page[object, str]:
        response = API.read(access, get_project_path(access) + path, {**query, "per_page": PER_PAGE, "page": number})
        if not response.ok:
            raise build_read_error(access, response, subject)
        items = response.json()
        if not isinstance(items, list):
            raise ProviderError(f"{subject} could not be read: GitLab did not return a list.")
        next_number = response.headers.get("x-next-page", "").strip()
        return Page(items, next_number if next_number.isdigit() else None)

    limit_error = f"{subject} could not be read in full: the limit is {MAX_PAGES} pages." if in_full else ""
    return iter_items(fetch_page, start="1", max_pages=MAX_PAGES, limit_error=limit_error)


def send_write(
    access: ConnectionConfig, attempt: AttemptContext, method: str, path: str, body: object = None
) -> Response:
    """Send one write request under the project. Raises NotSentError or ResponseLostError."""
    return API.mutate(access, attempt, method, get_project_path(access) + path, body=body)


def require_text(body: object, *path: str | int, expected: str = "a non-empty value") -> str:
    """Return the non-empty string at `path`. Raises ProviderError, so a missing value is never taken as valid."""
    text = dig(body, *path)
    if not isinstance(text, str) or not text:
        raise ProviderError(f"Unexpected response from GitLab: expected {expected}.")
    return text
