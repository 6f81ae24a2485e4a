"""Jira REST client for Cloud (API v3, basic authentication) and Data Center (API v2, bearer token).

Sources: “The Jira Cloud platform REST API” (OpenAPI), developer.atlassian.com “Basic auth for REST APIs”, “Removal of
/rest/api/3/search”, confluence.atlassian.com “Using personal access tokens”.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from dataclasses import replace
from urllib.parse import urlsplit

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, Query, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCause, Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.http_client import MisconfiguredError, Response
from rollback_portal.sdk.outcomes import (
    NON_DEFINITIVE_STATUSES,
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    sanitise_text,
)
from rollback_portal.sdk.redaction import extract_secrets, redact

CLOUD_HOST_RE = re.compile(r"(\.atlassian\.net|\.atlassian\.com|\.atlassian-us-gov-mod\.net)\Z")
GATEWAY_HOST = "api.atlassian.com"  # for scoped tokens; serves no web pages
PAGE_PREFIX_PATTERN = "browse|projects|secure|issues|rest|jira/(?:software|core|servicedesk|for-you|your-work)"
PAGE_PATH_RE = re.compile(rf"/(?:{PAGE_PREFIX_PATTERN})(?:/|\Z).*")
PROJECT_KEY_PATTERN = r"[A-Za-z][A-Za-z0-9_]{0,254}"
ISSUE_KEY_RE = re.compile(rf"(?:.*[/=])?({PROJECT_KEY_PATTERN}-[1-9][0-9]{{0,9}})(?:[?#&].*)?\Z")
BASIC_AUTH_KEY = "signs_in_with"  # encoded email:token, added to the credentials so that it is redacted
MAX_LIST_ITEMS = 1000


def _build_auth_headers(access: ConnectionConfig) -> dict[str, str]:
    token = require_credential(access, "token", "Jira")
    return {"Authorization": f"Basic {access.credentials[BASIC_AUTH_KEY]}" if is_cloud(access) else f"Bearer {token}"}


API = ApiClient("Jira", "", _build_auth_headers)


def is_cloud(access: ConnectionConfig) -> bool:
    """Return True for Jira Cloud, detected by the host name or by a configured email."""
    if access.settings.get("email", "").strip():
        return True
    hostname = urlsplit(access.base_url).hostname or ""
    return bool(CLOUD_HOST_RE.search(hostname))


def normalise_config(access: ConnectionConfig) -> ConnectionConfig:
    """Return the config with the site URL, project key and credentials normalised. Sends no request.

    Users often paste the URL of a board or an issue as the site or project. Raises NotSentError if a credential is
    missing.
    """
    project = access.settings.get("project", "").strip()
    url_match = re.search(rf"/(?:projects|browse)/(?P<key>{PROJECT_KEY_PATTERN})(?=[-/?#]|\Z)", project)
    project_key = url_match["key"] if url_match else project
    settings = {**access.settings, "project": project_key.upper()}
    config = replace(access, base_url=get_site_url(access), settings=settings)
    if not is_cloud(config):
        return config

    email = settings.get("email", "").strip()
    token = require_credential(config, "token", "Jira")
    if not email:
        raise MisconfiguredError(
            "Jira Cloud requires the email address of the API token's owner. Nothing was sent. Add it to the "
            "connection."
        )
    basic_auth = base64.b64encode(f"{email}:{token}".encode()).decode()
    return replace(config, credentials={**config.credentials, BASIC_AUTH_KEY: basic_auth})


def get_site_url(access: ConnectionConfig) -> str:
    """Return the root URL of the Jira site, given the URL of any of its pages."""
    return PAGE_PATH_RE.sub("", access.base_url.strip()).rstrip("/")


def build_api_path(access: ConnectionConfig, endpoint: str) -> str:
    """Return the path of `endpoint` in the API version of this Jira edition."""
    return f"/rest/api/{3 if is_cloud(access) else 2}{endpoint}"


def parse_issue_key(reference: object) -> str:
    """Extract the issue key from a key such as PP-12 or from an issue URL. Return "" for anything else."""
    match = ISSUE_KEY_RE.match(str(reference).strip())
    return match[1].upper() if match else ""


def validate_issue_key(reference: object) -> str:
    """Return an error message if `reference` does not identify an issue, or ""."""
    if parse_issue_key(reference):
        return ""
    return f"Invalid Jira issue “{sanitise_text(reference)}”: expected an issue key such as PP-12."


def extract_error_text(access: ConnectionConfig, response: Response) -> str:
    """Return Jira's error messages, including field errors, redacted and truncated."""
    body = response.json_or_none()
    messages = list(dig(body, "errorMessages") or [])
    field_errors = dig(body, "errors")
    if isinstance(field_errors, dict):
        messages += [f"{name}: {text}" for name, text in field_errors.items()]
    messages += [dig(body, "message"), dig(body, "error")]

    unique_messages = dict.fromkeys(message for message in messages if isinstance(message, str))
    secrets = extract_secrets(access.credentials)
    return sanitise_text(redact("; ".join(unique_messages), secrets))


def _get_error_hint(response: Response) -> str:
    if "captcha" in response.headers.get("x-authentication-denied-reason", "").lower():
        return " Jira requires a CAPTCHA after failed sign-in attempts. Sign in to Jira in a browser to clear it."
    if response.status in (401, 403):
        return " Check the token, its owner's email address and their project permissions."
    return " Jira also returns 404 if the token does not have access." if response.status == 404 else ""


def build_read_error(access: ConnectionConfig, response: Response, subject: str) -> ProviderError:
    """Return the exception for a failed read of `subject`."""
    error_text = extract_error_text(access, response)
    detail = f" Error: “{error_text}”." if error_text else ""
    is_permanent = 300 <= response.status < 500 and response.status not in NON_DEFINITIVE_STATUSES
    message = f"{subject} could not be read: Jira returned {response.status}.{detail}{_get_error_hint(response)}"
    cause = ErrorCause.from_status(response.status, error_text)
    error_class = AccessDeniedError if is_permanent else ProviderError
    return error_class(message, cause=cause)


def get_json(access: ConnectionConfig, endpoint: str, query: Query | None = None, subject: str = "") -> object:
    """GET an endpoint. Raises ProviderError (AccessDeniedError for a permanent rejection)."""
    response = API.read(access, build_api_path(access, endpoint), query)
    if not response.ok:
        raise build_read_error(access, response, subject or endpoint)
    return response.json()


def paginate(access: ConnectionConfig, endpoint: str, *list_keys: str, subject: str) -> Iterator[object]:
    """Yield the items of a `startAt`-paginated list, read from one of `list_keys`. Raises ProviderError."""
    offset = 0
    while True:
        body = get_json(access, endpoint, {"startAt": offset, "maxResults": 100}, subject)
        candidates = [dig(body, key) for key in list_keys]
        items = next((candidate for candidate in candidates if isinstance(candidate, list)), None)
        if items is None:
            raise ProviderError(f"{subject} could not be read: expected a list in Jira's response.")
        yield from items

        offset += len(items)
        total = dig(body, "total")
        has_more = isinstance(total, int) and offset < total
        if not items or not has_more:
            return
        if offset >= MAX_LIST_ITEMS:
            raise ProviderError(f"{subject} could not be read in full: the limit is {MAX_LIST_ITEMS} items.")


def build_failure(access: ConnectionConfig, response: Response, operation: str) -> Outcome:
    """Return the outcome of a write that Jira did not confirm. `operation` is a verb phrase: "comment on PP-12"."""
    error_text = extract_error_text(access, response)
    if response.status in (401, 403, 404):
        detail = f" Error: “{error_text}”." if error_text else ""
        message = (
            f"Could not {operation}: Jira returned {response.status}.{detail} Nothing was "
            f"changed.{_get_error_hint(response)}"
        )
        return rejected_outcome(message, response=response)
    return classify_error_response(response, operation, error_text)


def build_success(access: ConnectionConfig, response: Response, message: str, key: str, **evidence: object) -> Outcome:
    """Return the outcome of a confirmed change to an issue, with the issue's URL."""
    full_evidence = {"issue": key, **evidence}
    return Outcome(
        OutcomeKind.SUCCEEDED, message, response.status, evidence=full_evidence, external_url=get_issue_url(access, key)
    )


def build_unconfirmed(response: Response, expected: str) -> Outcome:
    """Return an unknown outcome for a 2xx response that lacks the expected resource."""
    return ambiguous_outcome(
        f"Jira returned {response.status}, but the response does not include {expected}. {UNKNOWN_EFFECT_MESSAGE}",
        response,
    )


def get_issue_url(access: ConnectionConfig, key: str) -> str:
    """Return the issue's web URL, or "" if the connection uses the API gateway."""
    return "" if urlsplit(access.base_url).hostname == GATEWAY_HOST else f"{access.base_url}/browse/{key}"
