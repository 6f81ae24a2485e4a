"""Client for PostHog's private API: personal API key, uncached HogQL queries and paginated lists.

Sources: posthog.com/docs/api (queries, annotations), PostHog/posthog.com contents/docs/api/queries.mdx.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping

from rollback_portal.sdk.api_client import ApiClient, quote_path_segment, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.pagination import Page, iter_items
from rollback_portal.sdk.redaction import extract_secrets, redact

POLL_SECONDS = 0.5
MAX_POLLS = 20  # PostHog's query limit is 10 s
PAGE_SIZE, MAX_PAGES = 100, 20

API = ApiClient(
    "PostHog",
    "https://us.posthog.com",  # or eu.posthog.com or self-hosted; never the ingestion host
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'api_key', 'PostHog')}"},
)


def project_path(access: ConnectionConfig) -> str:
    """Return the path of the connection's project. Raises ProviderError."""
    return f"/api/projects/{quote_path_segment(access.settings.get('project_id'), 'a project ID')}"


def query_row(access: ConnectionConfig, hogql: str, values: Mapping[str, object]) -> list[object]:
    """Run a HogQL query, bypassing the cache, and return its single row. Raises ProviderError."""
    body = {
        "query": {"kind": "HogQLQuery", "query": hogql, "values": dict(values)},
        "name": "rollback-portal",
        "refresh": "force_blocking",
    }
    path = f"{project_path(access)}/query/"
    response = API.read(access, path, method="POST", body=body)
    if not response.ok:
        raise API.build_read_error(access, response, "The query")

    payload = response.json()
    is_async = dig(payload, "query_status") and not isinstance(dig(payload, "results"), list)
    if is_async:
        payload = _poll_async_query(access, path, payload["query_status"])
    if dig(payload, "is_cached"):
        cached_at = sanitise_text(dig(payload, "last_refresh"))
        raise ProviderError(
            f"PostHog returned a cached result from {cached_at} instead of running the query. Try again."
        )
    first_row = dig(payload, "results", 0)
    if not isinstance(first_row, list):
        raise ProviderError("PostHog returned an invalid query result.")
    return first_row


def paginate(access: ConnectionConfig, path: str, query: Mapping[str, str], subject: str) -> Iterator[object]:
    """Yield every item of a paginated list. Raises ProviderError, including when MAX_PAGES is exceeded.

    The server may return fewer items than requested, so the offset advances by the number received.
    """

    def fetch_page(offset: int) -> Page[object, int]:
        body = API.read_json(access, path, subject, {**query, "limit": PAGE_SIZE, "offset": offset or None})
        items = dig(body, "results")
        if not isinstance(items, list):
            raise ProviderError(f"{subject} could not be read: expected a list in PostHog's response.")
        has_next_page = bool(items) and dig(body, "next")
        next_offset = offset + len(items) if has_next_page else None
        return Page(items, next_offset)

    limit_error = f"{subject} could not be read in full: the limit is {MAX_PAGES} pages."
    return iter_items(fetch_page, start=0, max_pages=MAX_PAGES, limit_error=limit_error)


def _poll_async_query(access: ConnectionConfig, path: str, status: object) -> object:
    """Poll an asynchronous query until it completes, and return its results."""
    query_id = quote_path_segment(dig(status, "id"), "a query ID", 100)
    for _ in range(MAX_POLLS):
        if dig(status, "error"):
            reason = str(dig(status, "error_message") or "no reason given")
            error_text = sanitise_text(redact(reason, extract_secrets(access.credentials)))
            raise ProviderError(f"The PostHog query failed: “{error_text}”.")
        if dig(status, "complete"):
            return dig(status, "results")
        time.sleep(POLL_SECONDS)
        status = dig(API.read_json(access, f"{path}{query_id}/", "The query result"), "query_status")
    raise ProviderError(f"The PostHog query timed out after {MAX_POLLS * POLL_SECONDS:g}s.")
