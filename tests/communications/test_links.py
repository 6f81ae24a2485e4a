"""A link shows the status timeline to whoever holds it: as much as its audience may read, as long as it lasts."""

from __future__ import annotations

import json
from datetime import timedelta
from http.client import HTTPConnection

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.communications.models import Link
from apps.communications.status_page import shared_links
from apps.communications.updates.lifecycle import post_update
from apps.incidents import notes
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable
from tests.accounts.serving import Listener, serving

pytestmark = pytest.mark.django_db


def path_of(link):
    return reverse("communications:link", args=[shared_links.word_of(link)])


def test_whoever_has_a_link_reads_what_its_audience_is_told(client, incident, ian):
    notes.note(incident, by=ian, text="canary-note")
    post_update(incident, by=ian, audience="internal", text="canary-internal")
    post_update(incident, by=ian, audience="stakeholder", text="For partners")
    post_update(incident, by=ian, audience="public", text="For everybody")
    pages = {
        audience: client.get(path_of(shared_links.share(incident, by=ian, audience=audience)))
        for audience in ("stakeholder", "public")
    }
    for page in pages.values():
        assert page.status_code == 200
        assert page["Referrer-Policy"] == "no-referrer"
        assert "For everybody" in page.content.decode()
        assert "canary" not in page.content.decode()
        assert ian.name not in page.content.decode()
    assert "For partners" in pages["stakeholder"].content.decode()
    assert "For partners" not in pages["public"].content.decode()


@pytest.mark.parametrize("change", [lambda word: word[:-1] + ("A" if word[-1] != "A" else "B"), lambda word: word[1:],
                                    lambda word: word.partition(".")[0], lambda word: "x" * 500])  # fmt: skip
def test_a_changed_link_leads_nowhere_and_says_so(client, incident, ian, change):
    word = shared_links.word_of(shared_links.share(incident, by=ian, audience="public"))
    for name in ("link", "link_stream", "link_now"):
        answer = client.get(reverse(f"communications:{name}", args=[change(word)]))
        assert answer.status_code == 404
    assert "Copy it again" in answer.content.decode()


def test_a_link_ends_by_time_or_by_hand(client, incident, ian, stella):
    lasting = shared_links.share(incident, by=ian, audience="public")
    short = shared_links.share(incident, by=ian, audience="public", expires_at=timezone.now() + timedelta(hours=1))
    Link.objects.filter(pk=short.pk).update(expires_at=timezone.now() - timedelta(seconds=1))
    assert "expired" in client.get(path_of(short)).content.decode()
    with pytest.raises(Forbidden):
        shared_links.revoke(lasting, by=stella)
    shared_links.revoke(shared_links.revoke(lasting, by=ian), by=ian)
    answer = client.get(path_of(lasting))
    assert (answer.status_code, "was withdrawn" in answer.content.decode()) == (404, True)
    assert shared_links.living_keys({str(lasting.pk), str(short.pk)}) == set()
    assert incident.events.filter(kind="link.revoked").count() == 1


def test_only_what_makes_sense_becomes_a_link(incident, ian, stella, monkeypatch):
    with pytest.raises(Forbidden):
        shared_links.share(incident, by=stella, audience="public")
    with pytest.raises(Unacceptable, match="needs an account"):
        shared_links.share(incident, by=ian, audience="internal")
    with pytest.raises(Unacceptable, match="over already"):
        shared_links.share(incident, by=ian, audience="public", expires_at=timezone.now())
    monkeypatch.setattr(shared_links, "MOST_OPEN", 1)
    shared_links.share(incident, by=ian, audience="public")
    with pytest.raises(Refused, match="revoke one"):
        shared_links.share(incident, by=ian, audience="public")


def test_programs_share_and_revoke(program, client, ian, incident):
    asked = program(ian)
    path = f"/incidents/{incident.pk}/links"
    made = asked.post(path, {"audience": "stakeholder"})
    assert made.status_code == 201, made.content
    link = made.json()
    local = link["url"].partition("/s/")[2]
    assert client.get(f"/s/{local}").status_code == 200
    assert asked.get(path).json()["items"][0]["id"] == link["id"]
    assert client.delete(f"/api/v1/links/{link['id']}", headers=asked.headers).status_code == 204
    assert client.get(f"/s/{local}").status_code == 404
    assert asked.get(path).json()["items"][0]["url"] is None


def test_people_share_and_revoke_on_a_page(page, ian, stella, incident):
    path = reverse("communications:links", args=[incident.pk])
    assert page(stella).get(path).status_code == 403
    browser = page(ian)
    assert browser.post(path, {"audience": "public", "hours": "24"}).status_code == 302
    link = incident.links.get()
    assert shared_links.address_of(link) in browser.get(path).content.decode()
    assert browser.post(reverse("communications:revocation", args=[incident.pk, link.pk])).status_code == 302
    assert shared_links.address_of(link) not in browser.get(path).content.decode()


def items_of(port, path, count):
    """Return the first items of a stream, and leave."""
    line = HTTPConnection("127.0.0.1", port, timeout=10)
    line.request("GET", path, headers={"Host": "testserver"})
    answer, found = line.getresponse(), []
    while len(found) < count:
        text = answer.readline().decode()
        assert text, "the stream ended"
        if text.startswith("data: {") and text != "data: {}\n":
            found.append(json.loads(text.removeprefix("data: ")))
    line.close()
    return found


@pytest.mark.django_db(transaction=True)
def test_the_stream_tells_what_was_said_and_names_nobody(incident, ian):
    post_update(incident, by=ian, audience="internal", text="canary-internal")
    post_update(incident, by=ian, audience="stakeholder", text="For partners")
    post_update(incident, by=ian, audience="public", text="For everybody")
    links = {who: shared_links.share(incident, by=ian, audience=who) for who in ("public", "stakeholder")}
    said = ["We declared P1: Share links fail for agencies", "We told stakeholders: For partners"]
    with serving() as port:
        streams = {who: f"/s/{shared_links.word_of(link)}/stream" for who, link in links.items()}
        items = {
            "public": items_of(port, streams["public"], 1),
            "stakeholder": items_of(port, streams["stakeholder"], 2),
        }
        watching = Listener(port, f"{streams['public']}?as=page", {})
        shared_links.revoke(links["public"], by=ian)
        assert watching.seconds_until_it_ends() < 5
    assert [item["text"] for item in items["public"]] == ["We told everybody: For everybody"]
    assert [item["text"] for item in items["stakeholder"]] == said
    assert ian.name not in json.dumps(items)
