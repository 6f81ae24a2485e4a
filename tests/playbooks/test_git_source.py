"""The source link on pages and in the API, unlinking, and pushes that race."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection

from apps.playbooks import lifecycle
from apps.playbooks.git import push
from apps.playbooks.models import GitSource, Revision
from apps.timeline.models import Event
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.support.clients import make_api_client, sign_in

CONTENT = MINIMAL_PLAYBOOK.replace("all_of: [founder, client-success-lead]", "any_of: [incident-commander]")
COMMIT = "a" * 40
PAGE_URL, API_URL = "/playbooks/portal-release-rollback/", "/api/v1/playbooks/portal-release-rollback"
FILE_URL = f"https://github.com/acme/ops/blob/{COMMIT}/playbooks/%3Cweb%3E%20%231.yaml"


def post_push(client, file=None, **fields):
    file = {"path": "playbooks/<web> #1.yaml", "content": CONTENT, **(file or {})}
    body = {"files": [file], "repository": "https://ci:s3cret@github.com/acme/ops.git?token=s3cret", "commit": COMMIT}
    return client.post("/api/v1/playbook-files/pushes", body | fields, content_type="application/json")


def test_source_is_linked_on_the_page_in_the_editor_and_in_the_api(rae, ivo):
    client = make_api_client(rae)
    assert post_push(client).status_code == 200
    source = client.get(API_URL).json()["source"]
    assert (source["url"], source["pushed_by"], source["edited_in_portal"]) == (FILE_URL, "Rae", False)
    for url in (PAGE_URL, f"{PAGE_URL}draft/", f"{PAGE_URL}draft/steps/1/"):
        html = sign_in(rae, force=True).get(url).content.decode()
        assert (f'href="{FILE_URL}"' in html, "<web>" in html) == (True, False)
    assert "s3cret" not in str(list(Event.objects.values_list("text", "details")))
    lifecycle.revise(Revision.objects.get(), by=rae, content=CONTENT + "# Edited\n", edits=0)
    assert client.get("/api/v1/playbooks").json()["items"][0]["source"]["edited_in_portal"]
    assert sign_in(ivo, force=True).get(PAGE_URL).context["is_ahead_of_source"]


@pytest.mark.parametrize(
    "fields",
    [
        {"repository": "javascript:alert(1)"},
        {"repository": "https://user:s3cret/x@github.com/acme/ops"},
        {"repository": "https://[broken/ops"},
        {"commit": "main"},
        {"file": {"path": "../web.yaml"}},
        {"file": {"path": "web\n.yaml"}},
        {"file": {"content": CONTENT.replace("portal-release-rollback", "new")}},
        {"files": []},
    ],
)
def test_invalid_push_is_rejected(rae, ivo, fields):
    response = post_push(make_api_client(rae), **fields)
    assert (response.status_code, b"s3cret" in response.content, Revision.objects.count()) == (422, False, 0)


def test_unlinking_keeps_revisions_and_protects_them(rae, ivo):
    client = make_api_client(rae)
    post_push(client)
    assert sign_in(ivo, force=True).post(f"{PAGE_URL}source/removal/").status_code == 403
    assert sign_in(rae, force=True).post(f"{PAGE_URL}source/removal/").status_code == 302
    assert client.delete(f"{API_URL}/source").json()["code"] == "not_linked"
    assert (
        post_push(client, {"content": CONTENT + "# Changed\n"}).json()["files"][0]["conflict"]["code"] == "not_linked"
    )
    assert post_push(client).json()["files"][0]["status"] == "linked"
    assert client.delete(f"{API_URL}/source").json()["source"] is None
    assert (Revision.objects.count(), Event.objects.filter(kind="playbook.unlinked").count()) == (1, 2)


def test_other_organisation_has_its_own_files(rae, ivo, mallory):
    post_push(make_api_client(rae))
    assert make_api_client(mallory).get("/api/v1/playbook-files").json()["items"] == []


def test_edit_made_after_validation_is_detected_under_the_lock(rae, ivo, monkeypatch):
    client = make_api_client(rae)
    post_push(client)
    lock_playbooks = push._lock_playbooks

    def edit_then_lock(*args):
        lifecycle.revise(Revision.objects.get(), by=rae, content=CONTENT + "# Browser\n", edits=0)
        lock_playbooks(*args)

    monkeypatch.setattr(push, "_lock_playbooks", edit_then_lock)
    assert post_push(client, {"content": CONTENT + "# Git\n"}).json()["code"] == "push_conflict"


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize(("second_text", "statuses"), [("", [200, 200]), ("# Other\n", [200, 409])])
def test_concurrent_first_pushes_create_one_revision(rae, ivo, monkeypatch, second_text, statuses):
    barrier, lock_playbooks = threading.Barrier(2, timeout=30), push._lock_playbooks

    def lock_together(*args):
        barrier.wait()
        lock_playbooks(*args)

    def run(client, text):
        try:
            return post_push(client, {"content": CONTENT + text, "last_push_hash": ""}).status_code
        finally:
            connection.close()

    monkeypatch.setattr(push, "_lock_playbooks", lock_together)
    with ThreadPoolExecutor(2) as executor:
        assert sorted(executor.map(run, [make_api_client(rae), make_api_client(rae)], ["", second_text])) == statuses
    assert Revision.objects.get().content == GitSource.objects.get().content
