"""A BASE_URL with a path: every link, redirect and API path stays below it."""

import importlib
import os
import random
import re
import subprocess
import sys

import pytest
from asgiref.sync import async_to_sync
from asgiref.testing import ApplicationCommunicator
from django.core.exceptions import ImproperlyConfigured
from django.urls import clear_url_caches

from apps.portal import urls
from apps.portal.api.root import api
from apps.portal.http.request_handling import ThreadPoolHandler
from rollback_portal.environment import get_origin, split_base_url
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]
LOCAL_URL_RE = re.compile(r'(?:href|src|action|hx-\w+|data-[\w-]+)="(/[^"#]*)')
ID_RE = re.compile(r"[0-9a-f]{8}-[0-9a-f-]{27}|\?.*")
ENDLESS_RESPONSES = ("/stream",)
FETCH_STATIC_FILES = """
import django; django.setup()
from django.templatetags.static import static
from django.test import Client
for url in (*map(static, ("css/all.css", "js/all.js", "icons/sprite.svg")), "/portal/service-worker.js"):
    print(url.split("/")[1], Client(headers={"host": "localhost"}).get(url).status_code)
"""


@pytest.fixture
def under_path(settings, monkeypatch):
    """Mount the portal under /portal, as the URLconf does at startup. Static URLs are cached, so they stay."""

    def mount(base_path):
        settings.BASE_PATH = base_path
        importlib.reload(urls)
        clear_url_caches()

    monkeypatch.setattr(api, "_document", None)  # the cached OpenAPI document
    mount("/portal")
    yield
    mount("")


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("https://Portal.example/", ("https://portal.example", "")),
        ("http://[::1]:8000/tools/portal/", ("http://[::1]:8000", "/tools/portal")),
    ],
)
def test_base_url_is_split_into_origin_and_path(url, expected):
    assert split_base_url(url) == expected


@pytest.mark.parametrize(
    "url", ["portal.example", "https://a:b@portal.example", "https://portal.example/a?b", "https://portal.example/../a"]
)
def test_unusable_base_url_is_refused(url):
    with pytest.raises(ImproperlyConfigured):
        split_base_url(url)


@pytest.mark.parametrize(("url", "expected"), [("", ""), ("https://Status.example/", "https://status.example")])
def test_status_page_url_is_an_optional_origin(monkeypatch, url, expected):
    monkeypatch.setenv("STATUS_PAGE_URL", url)
    assert get_origin("STATUS_PAGE_URL") == expected


@pytest.mark.parametrize("url", ["status.example", "https://a:b@status.example", "https://status.example/acme"])
def test_unusable_status_page_url_is_refused(monkeypatch, url):
    monkeypatch.setenv("STATUS_PAGE_URL", url)
    with pytest.raises(ImproperlyConfigured, match="STATUS_PAGE_URL"):
        get_origin("STATUS_PAGE_URL")


def test_accepted_base_path_never_leaves_the_origin():
    generator = random.Random(18)
    for _ in range(2000):
        suffix = "".join(generator.choices("//..a-?#%\\< ", k=generator.randrange(8)))
        try:
            _, path = split_base_url(f"https://portal.example/{suffix}")
        except ImproperlyConfigured:
            continue
        assert re.fullmatch(r"(/[a-][a.-]*)*", path)


def test_every_linked_page_stays_under_the_path(under_path, scenario):
    scenario.propose()
    roles = ["admin", "incident-commander", "reliability-partner"]
    browser = sign_in(PersonFactory(organisation=scenario.organisation, roles=roles))
    pending, visited, escapes = ["/portal/"], set(), set()
    while pending:
        url = pending.pop()
        if (page := ID_RE.sub("", url)) in visited or any(part in url for part in ENDLESS_RESPONSES):
            continue
        visited.add(page)
        response = browser.get(url)
        is_html = response.get("Content-Type", "").startswith("text/html")
        links = LOCAL_URL_RE.findall(response.content.decode()) if is_html else []
        links += [response["Location"]] if response.has_header("Location") else []
        escapes |= {(page, link) for link in links if not link.startswith(("/portal/", "/static/"))}
        pending += [link.replace("&amp;", "&") for link in links if link.startswith("/portal/")]
    assert escapes == set()
    assert len(visited) > 60


def test_api_works_under_the_path(under_path, scenario):
    client = make_api_client(scenario.rae)
    incident = client.get(f"/portal/api/v1/incidents/{scenario.incident.pk}").json()
    assert incident["html_url"].endswith(f"/portal/incidents/{scenario.incident.pk}/")
    assert client.get("/portal/api/v1/unknown").json()["code"] == "not_found"
    assert all(path.startswith("/portal/api/v1/") for path in client.get("/portal/api/v1/openapi.json").json()["paths"])


@pytest.mark.parametrize("path", ["/portal/incidents/", "/incidents/"], ids=["kept", "stripped"])
def test_proxy_may_keep_or_strip_the_path(under_path, transactional_db, path):
    async def get_location():
        scope = {"type": "http", "method": "GET", "path": path, "headers": [(b"host", b"localhost")]}
        communicator = ApplicationCommunicator(ThreadPoolHandler(), scope)
        await communicator.send_input({"type": "http.request"})
        return dict((await communicator.receive_output(30))["headers"])[b"Location"]

    assert async_to_sync(get_location)() == b"/portal/accounts/login/?next=/portal/incidents/"


def test_static_files_are_served_under_the_path():
    environment = {
        **os.environ,
        "BASE_URL": "http://localhost/portal",
        "DJANGO_SETTINGS_MODULE": "rollback_portal.settings",
    }
    output = subprocess.check_output([sys.executable, "-c", FETCH_STATIC_FILES], env=environment, text=True)
    assert output.splitlines() == ["portal 200"] * 4
