"""Shared status links: audience filtering, expiry and revocation."""

from __future__ import annotations

import json
from datetime import timedelta
from http.client import HTTPConnection

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.incidents.timeline import notes
from apps.status_pages.models import Link
from apps.status_pages.status_page import shared_links
from apps.status_pages.updates.lifecycle import post_update
from tests.accounts.live_server import StreamListener, run_server

pytestmark = pytest.mark.django_db


def get_link_path(link):
    return reverse("status_pages:link", args=[shared_links.get_token(link)])


def test_link_shows_only_updates_for_its_audience(client, incident, ian):
    notes.add_note(incident, by=ian, text="canary-note")
    post_update(incident, by=ian, audience="internal", text="canary-internal")
    post_update(incident, by=ian, audience="stakeholder", text="For partners")
    post_update(incident, by=ian, audience="public", text="For the public")
    pages = {
        audience: client.get(get_link_path(shared_links.create_link(incident, by=ian, audience=audience)))
        for audience in ("stakeholder", "public")
    }
    for page in pages.values():
        assert page.status_code == 200
        assert page["Referrer-Policy"] == "no-referrer"
        assert b'content="same-origin"' not in page.content  # a meta element would override the header
        assert "For the public" in page.content.decode()
        assert "canary" not in page.content.decode()
        assert ian.name not in page.content.decode()
    assert "For partners" in pages["stakeholder"].content.decode()
    assert "For partners" not in pages["public"].content.decode()


@pytest.mark.parametrize(
    "change",
    [
        lambda token: token[:-1] + ("A" if token[-1] != "A" else "B"),
        lambda token: token[1:],
        lambda token: token.partition(".")[0],
        lambda token: "x" * 500,
    ],
)
def test_tampered_link_returns_404(client, incident, ian, change):
    token = shared_links.get_token(shared_links.create_link(incident, by=ian, audience="public"))
    for name in ("link", "link_stream", "link_poll"):
        response = client.get(reverse(f"status_pages:{name}", args=[change(token)]))
        assert response.status_code == 404
    assert "Copy the full link" in response.content.decode()


def test_link_stops_working_when_expired_or_revoked(client, incident, ian, stella):
    permanent_link = shared_links.create_link(incident, by=ian, audience="public")
    expiring_link = shared_links.create_link(
        incident, by=ian, audience="public", expires_at=timezone.now() + timedelta(hours=1)
    )
    Link.objects.filter(pk=expiring_link.pk).update(expires_at=timezone.now() - timedelta(seconds=1))
    assert "expired" in client.get(get_link_path(expiring_link)).content.decode()
    with pytest.raises(ForbiddenError):
        shared_links.revoke(permanent_link, by=stella)
    # Revoking twice logs one event.
    shared_links.revoke(shared_links.revoke(permanent_link, by=ian), by=ian)
    response = client.get(get_link_path(permanent_link))
    assert (response.status_code, "has been revoked" in response.content.decode()) == (404, True)
    assert shared_links.filter_active_ids({str(permanent_link.pk), str(expiring_link.pk)}) == set()
    assert incident.events.filter(kind="link.revoked").count() == 1


def test_sharing_validates_permission_audience_expiry_and_limit(incident, ian, stella, monkeypatch):
    with pytest.raises(ForbiddenError):
        shared_links.create_link(incident, by=stella, audience="public")
    with pytest.raises(InvalidInputError, match="require an account"):
        shared_links.create_link(incident, by=ian, audience="internal")
    with pytest.raises(InvalidInputError, match="must be in the future"):
        shared_links.create_link(incident, by=ian, audience="public", expires_at=timezone.now())
    monkeypatch.setattr(shared_links, "MAX_ACTIVE_LINKS", 1)
    shared_links.create_link(incident, by=ian, audience="public")
    with pytest.raises(ApplicationError, match="reached the limit"):
        shared_links.create_link(incident, by=ian, audience="public")


def test_api_shares_and_revokes_link(api_client_for, client, ian, incident):
    api_client = api_client_for(ian)
    path = f"/incidents/{incident.pk}/links"
    response = api_client.post(path, {"audience": "stakeholder"})
    assert response.status_code == 201, response.content
    link = response.json()
    link_path = link["url"].partition("/s/")[2]
    assert client.get(f"/s/{link_path}").status_code == 200
    assert api_client.get(path).json()["items"][0]["id"] == link["id"]
    assert client.delete(f"/api/v1/links/{link['id']}", headers=api_client.headers).status_code == 204
    assert client.get(f"/s/{link_path}").status_code == 404
    assert api_client.get(path).json()["items"][0]["url"] is None


def test_user_creates_and_revokes_link_in_ui(browser_for, ian, stella, incident):
    path = reverse("status_pages:links", args=[incident.pk])
    assert browser_for(stella).get(path).status_code == 403
    browser = browser_for(ian)
    assert browser.post(path, {"audience": "public", "hours": "24"}).status_code == 302
    link = incident.links.get()
    assert shared_links.get_url(link) in browser.get(path).content.decode()
    assert browser.post(reverse("status_pages:revoke_link", args=[incident.pk, link.pk])).status_code == 302
    assert shared_links.get_url(link) not in browser.get(path).content.decode()


def read_stream_items(port, path, count):
    """Read the first `count` events of a stream, then disconnect."""
    http_connection = HTTPConnection("127.0.0.1", port, timeout=10)
    http_connection.request("GET", path, headers={"Host": "testserver"})
    response, items = http_connection.getresponse(), []
    while len(items) < count:
        text = response.readline().decode()
        assert text, "the stream ended"
        if text.startswith("data: {") and text != "data: {}\n":
            items.append(json.loads(text.removeprefix("data: ")))
    http_connection.close()
    return items


@pytest.mark.django_db(transaction=True)
def test_stream_filters_by_audience_and_omits_names(incident, ian):
    post_update(incident, by=ian, audience="internal", text="canary-internal")
    post_update(incident, by=ian, audience="stakeholder", text="For partners")
    post_update(incident, by=ian, audience="public", text="For the public")
    links = {
        audience: shared_links.create_link(incident, by=ian, audience=audience)
        for audience in ("public", "stakeholder")
    }
    expected_texts = [
        "We declared P1: Share links fail for agencies",
        "We posted an update for stakeholders: For partners",
    ]
    with run_server() as port:
        streams = {audience: f"/s/{shared_links.get_token(link)}/stream" for audience, link in links.items()}
        items = {
            "public": read_stream_items(port, streams["public"], 1),
            "stakeholder": read_stream_items(port, streams["stakeholder"], 2),
        }
        # Revoking a link closes its open streams.
        listener = StreamListener(port, f"{streams['public']}?as=page", {})
        shared_links.revoke(links["public"], by=ian)
        assert listener.wait_until_closed() < 5
    assert [item["text"] for item in items["public"]] == ["We posted an update for the public: For the public"]
    assert [item["text"] for item in items["stakeholder"]] == expected_texts
    assert ian.name not in json.dumps(items)
