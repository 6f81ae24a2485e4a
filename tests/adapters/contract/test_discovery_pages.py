"""Discovery follows the provider's cursor, even after a short or empty page."""

import json
from dataclasses import replace
from urllib.parse import urlsplit

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk import http_client


@pytest.mark.parametrize(
    ("slug", "path", "first_page", "cursor"),
    [
        (
            "slack",
            "/conversations.list",
            {"ok": True, "channels": [], "response_metadata": {"next_cursor": "7"}},
            "cursor=7",
        ),
        ("cloud_run", "/services", {"nextPageToken": "7"}, "pageToken=7"),
        ("launchdarkly", "/environments", {"items": [{}], "_links": {"next": {"href": "/next"}}}, "offset=1"),
        ("vercel", "/projects", {"projects": [], "pagination": {"next": 7}}, "from=7"),
    ],
)
def test_resources_on_a_later_page_are_listed(connect, monkeypatch, slug, path, first_page, cursor):
    provider, access = get_provider(slug), connect(slug)
    expected = provider.discover_resources(access)
    send = http_client.send

    def insert_first_page(request, *args, **kwargs):
        response = send(replace(request, url=request.url.replace(f"&{cursor}", "")), *args, **kwargs)
        if response.ok and urlsplit(request.url).path.endswith(path) and cursor not in request.url:
            return replace(response, body=json.dumps(first_page).encode())
        return response

    monkeypatch.setattr(http_client, "send", insert_first_page)
    assert expected
    assert provider.discover_resources(access) == expected
