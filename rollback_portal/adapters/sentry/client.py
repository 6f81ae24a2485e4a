"""Client for Sentry's API: one organisation, an internal integration token and cursor pagination.

Sources: getsentry/sentry-api-schema (OpenAPI), docs.sentry.io/api (auth, rate limits, pagination).
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from urllib.parse import quote

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, Query, quote_path_segment, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.pagination import Page, iter_items

MAX_PAGES = 20
PROJECT_ID_SETTING = "project_number"  # added to the settings for metric queries
MAX_VERSION_LENGTH = 200
NEXT_CURSOR_RE = re.compile(r'rel="next"[^,]*results="true"[^,]*cursor="([^"]+)"')

API = ApiClient(
    "Sentry",
    "https://sentry.io",  # or us.sentry.io, de.sentry.io, or a self-hosted URL
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'token', 'Sentry')}"},
)


def organisation_path(access: ConnectionConfig) -> str:
    """Return the path of the connection's organisation. Raises ProviderError."""
    return f"/api/0/organizations/{quote_path_segment(access.settings.get('organization'), 'an organisation slug')}"


def get_project_slug(access: ConnectionConfig) -> str:
    """Return the slug of the connection's project. Raises ProviderError."""
    return quote_path_segment(access.settings.get("project"), "a project slug")


def with_project_id(access: ConnectionConfig) -> ConnectionConfig:
    """Return a copy of the config with the project's numeric id added to its settings.

    Servers older than summer 2026 only accept numeric ids: “Invalid project parameter. Values must be numbers.” Raises
    ProviderError, or AccessDeniedError if the project does not exist.
    """
    slug = get_project_slug(access)
    projects = paginate(access, f"{organisation_path(access)}/projects/", "The project list")
    project = next((candidate for candidate in projects if dig(candidate, "slug") == slug), None)
    project_id = str(dig(project, "id") or "")
    if not project_id.isdecimal():
        raise AccessDeniedError(
            f"Project {sanitise_text(slug)} not found in the organisation, or the token does not have access to it."
        )
    return replace(access, settings={**access.settings, PROJECT_ID_SETTING: project_id})


def get_project_id(access: ConnectionConfig) -> str:
    """Return the project's numeric id. `access` must come from `with_project_id`."""
    return access.settings[PROJECT_ID_SETTING]


def release_path(access: ConnectionConfig, version: str) -> str:
    """Return a release's path, percent-encoding characters such as “@” and “/”. Raises ProviderError."""
    if error_text := get_version_error(version):
        raise ProviderError(error_text)
    return f"{organisation_path(access)}/releases/{quote(version, safe='')}/"


def get_version_error(version: str) -> str:
    """Return an error message if Sentry would reject this version, otherwise ""."""
    has_invalid_characters = version != version.strip() or not version.isprintable()
    if has_invalid_characters or version in ("", ".", ".."):
        return f"Invalid release version “{sanitise_text(version)}”."
    if len(version) > MAX_VERSION_LENGTH:
        return f"The version must be at most {MAX_VERSION_LENGTH} characters."
    return ""


def get_json(access: ConnectionConfig, path: str, query: Query | None = None, subject: str = "") -> object:
    """GET a path and return the parsed body. Raises ProviderError (AccessDeniedError if denied)."""
    return _require_success(access, API.read(access, path, query), subject or path).json()


def paginate(access: ConnectionConfig, path: str, subject: str) -> Iterator[object]:
    """Yield every item of a paginated list. Raises ProviderError, including when MAX_PAGES is exceeded."""

    def fetch_page(cursor: str | None) -> Page[object, str | None]:
        response = _require_success(access, API.read(access, path, {"cursor": cursor}), subject)
        items = response.json()
        if not isinstance(items, list):
            raise ProviderError(f"{subject} could not be read: expected a list in Sentry's response.")
        next_match = NEXT_CURSOR_RE.search(response.headers.get("link", ""))
        return Page(items, next_match[1] if next_match else None)

    limit_error = f"{subject} could not be read in full: the limit is {MAX_PAGES} pages."
    return iter_items(fetch_page, start=None, max_pages=MAX_PAGES, limit_error=limit_error)


def _require_success(access: ConnectionConfig, response: Response, subject: str) -> Response:
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    return response
