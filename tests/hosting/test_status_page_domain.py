"""The public status page on its own domain, behind real proxies with the guide's configuration."""

import re
import ssl
from contextlib import closing
from http.client import HTTPSConnection
from urllib.parse import urlsplit

import pytest
from django.core.signals import request_started
from playwright.sync_api import expect

from apps.status_pages.models import Subscription
from apps.status_pages.updates.lifecycle import post_update
from tests.chromium import hide_event_loop
from tests.communications.fixtures import environment, incident
from tests.communications.support.subscribing import (
    ADA,
    amy,
    api_environment,
    deliver,
    list_emails,
    mail,
    organisation,
)
from tests.hosting.servers import configure_caddy, configure_nginx, open_proxied_page, read_documented_config

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]

__all__ = ["amy", "api_environment", "environment", "incident", "mail", "organisation"]

PORTAL_URL = "https://portal.invalid"
PAGE = "/status/motion/"
PRIVATE_PATHS = ("/accounts/login/", "/api/v1/incidents", "/readyz", "/metrics", "/status-page/", "/status/other/")


@pytest.fixture(params=[(configure_nginx, "nginx"), (configure_caddy, "caddyfile")], ids=["nginx", "caddy"])
def page(request, settings, tmp_path, organisation, incident):
    """A browser page on the status domain. The portal's own host is unreachable."""
    configure_proxy, language = request.param
    site = read_documented_config(language, "configure/status-page.md")
    site = site.replace("status.example.com", "portal.example.com").replace("/status/acme/", PAGE)
    site = site.replace("$host;", "$host:$server_port;")  # the CSRF check needs the port, which is not 443 here
    with open_proxied_page(settings, tmp_path, configure_proxy, site=site) as page:
        settings.STATUS_PAGE_URL = settings.BASE_URL
        settings.BASE_URL, settings.CSRF_TRUSTED_ORIGINS = PORTAL_URL, [PORTAL_URL]
        yield page


@pytest.fixture
def forwarded_paths():
    """The paths of the requests that have reached the portal."""
    paths = []

    def record(scope, **kwargs):
        paths.append(scope["path"])

    request_started.connect(record)
    yield paths
    request_started.disconnect(record)


def get_status(origin, path, certificate):
    """Request a path as it is written. A browser would normalise it first."""
    context = ssl.create_default_context(cafile=certificate)
    with closing(HTTPSConnection(urlsplit(origin).netloc, context=context, timeout=10)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


def test_domain_serves_only_the_public_page(
    page, settings, tmp_path, incident, amy, provider_simulators, forwarded_paths
):
    origin = settings.STATUS_PAGE_URL
    responses = []
    page.on("response", lambda response: responses.append(response))
    page.goto("/")
    expect(page).to_have_url(origin + PAGE)
    page.locator(f'a[href="{PAGE}subscribe/"]').click()
    page.locator("[name=address]").fill(ADA)
    page.get_by_role("button", name="Subscribe").click()
    expect(page.get_by_role("heading", name="Check your email")).to_be_visible()

    with hide_event_loop():
        deliver()
    (confirmation,) = list_emails(provider_simulators)
    subscription_url = re.search(rf"{origin}/subscriptions/\S+", confirmation["text"])[0]
    page.goto(subscription_url)
    page.get_by_role("button", name="Confirm subscription").click()
    expect(page.get_by_text("Subscription saved.")).to_be_visible()
    assert [response.url for response in responses if response.status >= 400] == []

    with hide_event_loop():
        post_update(incident, by=amy, audience="public", text="Some links fail.")
        deliver()
    update = list_emails(provider_simulators)[-1]
    subscription_url = re.search(rf"{origin}/subscriptions/\S+", update["text"])[0]  # also names the incident
    assert update["headers"]["List-Unsubscribe"] == f"<{subscription_url}>"
    feeds = [page.request.get(PAGE + name).text() for name in ("feed.atom", "feed.rss", "banner.json")]
    for text in (str(update), *feeds):
        assert f"{origin}{PAGE}#" in text
        assert PORTAL_URL not in text
    for path in (f"{PAGE}maintenance.ics", "/static/embed/status-notice.js"):
        assert page.request.get(path).ok
    assert page.request.post(subscription_url, form={"List-Unsubscribe": "One-Click"}).ok
    with hide_event_loop():
        assert not Subscription.objects.exists()

    certificate = tmp_path / "fullchain.pem"
    for path in (*PRIVATE_PATHS, incident.status_url, "/static/../accounts/login/"):
        assert get_status(origin, path, certificate) == 404, path
    for dots in ("..", "%2e%2e"):
        get_status(origin, f"/api/{dots}{PAGE}", certificate)  # nginx normalises it, and Caddy refuses it
    assert PAGE in forwarded_paths
    assert [path for path in forwarded_paths if not path.startswith((PAGE, "/subscriptions/", "/static/"))] == []
