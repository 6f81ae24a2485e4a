"""Conventions that every page must follow, driven by the URLconf."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from django.http import HttpResponseBase
from django.test import Client
from django.urls import URLPattern, URLResolver, get_resolver

from apps.accounts.models import Person
from tests.support.clients import sign_in

# Authenticated by a runner's token, never by a session.
RUNNER_VIEWS = {f"providers:runner_{name}" for name in ("enrol", "poll", "job_start", "job_output", "job_result")}
RUNNER_VIEWS.add("runner_local_rollback")
# Views that need no login. Every other view must require authentication.
PUBLIC_VIEWS = {
    "status_pages:link",  # secret link
    "status_pages:link_stream",
    "status_pages:link_poll",
    "status_pages:public",
    "status_pages:feed",
    "status_pages:rss",
    "status_pages:calendar",
    "status_pages:logo",
    "status_pages:banner",
    "status_pages:subscribe",
    "status_pages:subscribe_by_link",  # secret link
    "status_pages:subscription",  # emailed token
    "status_pages:confirm_subscription",
    "notifications:create_receipt",  # token in the push notification
    "paging:page_link",  # token in the page
    "paging:page_keypress",
    "paging:page_callback",
    "assistants:mcp",  # needs a personal token
    "drills:feed",  # secret URL
    "readyz",
    "metrics",  # needs the operator's token; 404 without it
    "client_file",  # our own source code
    "runner_zipapp",  # our own source code
    "account_login",
    "account_logout",
    "account_inactive",
    "account_reset_password",
    "account_reset_password_done",
    "account_reset_password_from_key",
    "account_reset_password_from_key_done",
    "people:setup",
    "people:scim",  # needs the SCIM token
    "people:scim_root",
    "people:welcome",  # signed invite link
    "mfa_authenticate",  # after a valid password; otherwise redirects to login
    "passkey_options",
    "passkey_sign_in",
    "single_sign_on",
    "single_sign_on_return",
    "single_sign_on_logout",  # called by the SSO provider
    "playbooks:schema",  # the public playbook schema
    "webhook",  # verifies the provider's signature
    "pagerduty_enqueue",  # verifies the routing key
    *RUNNER_VIEWS,
    "gallery",
    "gallery_page",
}
SAMPLE_PATH_VALUES = {
    "uuid": "0195f0a0-0000-7000-8000-000000000000",
    "slug": "x",
    "str": "x",
    "int": "1",
    "path": "x",
}


def iter_routes(resolver: Any = None, prefix: str = "/", namespace_prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yield (name, example path) for every route outside the API."""
    for entry in (resolver or get_resolver()).url_patterns:
        if isinstance(entry, URLResolver):
            if entry.namespace != "api":
                child_namespace = f"{namespace_prefix}{entry.namespace}:" if entry.namespace else namespace_prefix
                yield from iter_routes(entry, prefix + str(entry.pattern), child_namespace)
        elif isinstance(entry, URLPattern):
            yield f"{namespace_prefix}{entry.name}", _build_example_path(prefix, entry)


def _build_example_path(prefix: str, entry: URLPattern) -> str:
    """Return the route's path with a sample value for each parameter, chosen by its converter type."""
    if entry.name == "account_reset_password_from_key":
        return "/accounts/password/reset/key/1-x/"
    path = prefix + str(entry.pattern)
    for name, converter in entry.pattern.converters.items():
        kind = type(converter).__name__.removesuffix("Converter").lower()
        kind = {"string": "str"}.get(kind, kind)
        path = path.replace(f"<{kind}:{name}>", SAMPLE_PATH_VALUES[kind]).replace(
            f"<{name}>", SAMPLE_PATH_VALUES["str"]
        )
    return path


ROUTES = sorted(set(iter_routes()))
UNKNOWN_ID_ROUTES = [
    (name, path)
    for name, path in ROUTES
    if SAMPLE_PATH_VALUES["uuid"] in path and name not in PUBLIC_VIEWS and "stream" not in name
]
LOGIN_REDIRECT_PREFIX = "/accounts/login/?next="
HTMX_HEADERS = {"HX-Request": "true"}  # skips rendering the full error page


def test_non_public_routes_require_login(db: None) -> None:
    anonymous_client = Client()
    unprotected = [
        (name, response.status_code)
        for name, path in ROUTES
        for send in (anonymous_client.get, anonymous_client.post)
        if name not in PUBLIC_VIEWS
        and not (response := send(path)).headers.get("Location", "").startswith(LOGIN_REDIRECT_PREFIX)
    ]
    assert unprotected == []


def iter_header_violations(name: str, response: HttpResponseBase) -> Iterator[tuple[str, str]]:
    policy = response.headers.get("Content-Security-Policy", "")
    if "frame-ancestors 'none'" not in policy or "script-src 'self'" not in policy:
        yield name, f"policy {policy}"
    if response.headers.get("X-Frame-Options") != "DENY":
        yield name, "frames"
    if name not in PUBLIC_VIEWS and "no-store" not in response.headers.get("Cache-Control", ""):
        yield name, "cache"


def test_get_never_fails_and_sets_security_headers(ada: Person) -> None:
    # The 404 page is slow to render, so request it once for each section. The test of unknown IDs checks the rest.
    browser, violations, sections_with_404 = sign_in(ada), [], set()
    for name, path in ROUTES:
        section = path.split("/")[1]
        repeats_404 = section in sections_with_404 and (name, path) in UNKNOWN_ID_ROUTES
        if name == "account_logout" or "stream" in name or repeats_404:
            continue
        response = browser.get(path)
        if response.status_code == 404:
            sections_with_404.add(section)
        if response.status_code >= 500 and name != "readyz":
            violations.append((name, response.status_code))
        violations += iter_header_violations(name, response)
    assert violations == []


def test_post_without_csrf_token_is_rejected(ada: Person) -> None:
    browser = sign_in(ada)
    csrf_client = Client(enforce_csrf_checks=True)
    csrf_client.cookies = browser.cookies
    responses = ((name, csrf_client.post(path, headers=HTMX_HEADERS)) for name, path in ROUTES)
    not_forbidden = [(name, response.status_code) for name, response in responses if response.status_code != 403]
    token_authenticated = {"status_pages:subscription", "notifications:create_receipt"}  # authenticated by a token
    token_authenticated |= {"people:scim", "people:scim_root"}
    token_authenticated |= {"paging:page_link", "paging:page_keypress", "paging:page_callback"}
    token_authenticated.add("assistants:mcp")
    csrf_exempt = {"readyz", "webhook", "pagerduty_enqueue", *token_authenticated, *RUNNER_VIEWS}
    csrf_exempt.add("single_sign_on_logout")  # signed by the SSO provider
    assert [entry for entry in not_forbidden if entry[0] not in csrf_exempt] == []
    assert ("webhook", 401) in not_forbidden  # needs a signature, even with a session


def test_unknown_id_returns_404_with_security_headers(ada: Person) -> None:
    """Cross-tenant access is covered for every route in tests/security/test_matrix.py."""
    browser, violations = sign_in(ada), []
    assert UNKNOWN_ID_ROUTES
    for name, path in UNKNOWN_ID_ROUTES:
        response = browser.get(path, headers=HTMX_HEADERS)
        if response.status_code not in {404, 405}:
            violations.append((name, response.status_code))
        violations += iter_header_violations(name, response)
    assert violations == []
