"""A request that fails because of a proxy or URL setting names the header or setting."""

import pytest
from django.test import Client

pytestmark = [pytest.mark.core, pytest.mark.django_db]

LOGIN = "/accounts/login/"
BASE_URL = "https://portal.example"
CAUSES = ("ALLOWED_HOSTS", "BASE_URL", "BEHIND_PROXY", "Referer", "Referrer-Policy", "Set-Cookie", "X-Forwarded-For")
NAVIGATION = {"Sec-Fetch-Mode": "navigate"}


@pytest.fixture
def browser(settings):
    settings.BASE_URL, settings.CSRF_TRUSTED_ORIGINS, settings.CSRF_COOKIE_SECURE = BASE_URL, [BASE_URL], True
    settings.ALLOWED_HOSTS = ["portal.example", "localhost"]
    return Client(enforce_csrf_checks=True, headers={"Host": "portal.example"})


def find_causes(response):
    return {cause for cause in CAUSES if cause in response.content.decode()}


@pytest.mark.parametrize(
    ("headers", "has_cookie", "is_secure", "causes"),
    [
        ({"Origin": "null"}, True, True, {"Referrer-Policy"}),
        ({"Origin": f"{BASE_URL}:8443"}, True, True, {"BASE_URL"}),
        ({"Origin": "http://portal.example"}, False, False, {"BASE_URL"}),
        ({}, True, True, {"Referer"}),
        ({"Origin": BASE_URL}, False, True, {"Set-Cookie"}),
        ({"Origin": BASE_URL}, True, True, set()),
        ({"Origin": "https://other.example", "Sec-Fetch-Site": "cross-site"}, False, True, set()),
    ],
)
def test_rejected_form_names_only_its_cause(browser, settings, headers, has_cookie, is_secure, causes):
    if has_cookie:
        browser.cookies[settings.CSRF_COOKIE_NAME] = "a" * 32
    response = browser.post(LOGIN, headers=headers, secure=is_secure)
    assert (response.status_code, find_causes(response)) == (403, causes)


@pytest.mark.parametrize("path", [LOGIN, "/api/v1/incidents"])
@pytest.mark.parametrize(
    ("headers", "status", "causes"),
    [
        ({}, 301, set()),
        ({"X-Forwarded-Proto": "http"}, 301, set()),
        ({"X-Forwarded-Proto": "http", "Host": "localhost", **NAVIGATION}, 301, set()),
        ({"X-Forwarded-Proto": "https"}, 400, {"BEHIND_PROXY"}),
        ({"X-Forwarded-Proto": "http", **NAVIGATION}, 400, {"BASE_URL", "BEHIND_PROXY"}),
        (NAVIGATION, 400, {"BASE_URL", "BEHIND_PROXY"}),
        ({"Host": "web:8000"}, 400, {"ALLOWED_HOSTS"}),
    ],
)
def test_request_is_redirected_to_https_only_if_that_can_work(browser, settings, path, headers, status, causes):
    settings.SECURE_SSL_REDIRECT = True
    response = browser.get(path, headers=headers)
    assert (response.status_code, find_causes(response)) == (status, causes)


def test_unusable_client_address_is_named(client, settings):
    settings.ALLAUTH_TRUSTED_PROXY_COUNT = 1
    response = client.post(LOGIN, {"login": "ada@shop.example", "password": "x"}, headers={"X-Forwarded-For": "unix:"})
    assert (response.status_code, find_causes(response)) == (403, {"X-Forwarded-For"})
