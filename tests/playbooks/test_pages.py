"""Viewing, editing and publishing playbooks through the pages; every form works without JavaScript."""

import re

import pytest

from apps.playbooks import lifecycle
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.shipped import load_built_in
from tests.playbooks.conftest import browser_for
from tests.playbooks.examples import FULL_PLAYBOOK, MINIMAL_PLAYBOOK, extract_slug
from tests.playbooks.factories import RevisionFactory

PLAYBOOK_URL = "/playbooks/portal-release-rollback"
LONGER_TIMEOUT_PLAYBOOK = MINIMAL_PLAYBOOK.replace("within_seconds: 60", "within_seconds: 90")
DELETE_ALL_PLAYBOOK = MINIMAL_PLAYBOOK.replace('"share:"', '"*"')


def get_hidden_field(response, name):
    """Return the numeric value of a hidden form field in the response, or "" if it has none."""
    match = re.search(rf'name="{name}"(?: value="(\d+)")?', response.content.decode())
    return match[1] or ""


def save_draft(client, content, page, **fields):
    """Post the editor form with the revision number and edit count from `page`, which detect concurrent edits."""
    version_fields = {name: get_hidden_field(page, name) for name in ("number", "edits")}
    return client.post(f"{PLAYBOOK_URL}/draft/", {"content": content, "comment": "", **version_fields, **fields})


def test_list_shows_published_revision_and_draft(mavericks, ivo):
    RevisionFactory(organisation=mavericks, published=True)
    RevisionFactory(organisation=mavericks, content=LONGER_TIMEOUT_PLAYBOOK)
    html = browser_for(ivo).get("/playbooks/").content.decode()
    assert "Portal release rollback" in html
    assert "Founder and Client Success Lead" in html
    assert f'href="{PLAYBOOK_URL}/revisions/2/"' in html
    # Ivo can only read playbooks.
    assert "You do not have permission to" in html
    assert "New playbook" not in html


def test_empty_list_shows_placeholder(rae):
    assert "No playbooks yet" in browser_for(rae).get("/playbooks/").content.decode()


@pytest.mark.parametrize(
    "content", [FULL_PLAYBOOK, MINIMAL_PLAYBOOK, *(playbook.text for playbook in load_built_in())], ids=extract_slug
)
def test_every_playbook_can_be_shown_edited_and_compared(mavericks, rae, content):
    revision = lifecycle.create_draft(mavericks, by=rae, content=content)
    client = browser_for(rae)
    playbook_url = f"/playbooks/{revision.playbook.slug}"
    for url in (f"{playbook_url}/", f"{playbook_url}/draft/", f"{playbook_url}/revisions/1/"):
        assert client.get(url).status_code == 200


def test_editing_creates_new_revision_that_can_be_published(mavericks, rae):
    first_revision = RevisionFactory(organisation=mavericks, published=True)
    client = browser_for(rae)
    page = client.get(f"{PLAYBOOK_URL}/draft/")
    assert "Publish revision 2" in page.content.decode()
    assert save_draft(client, LONGER_TIMEOUT_PLAYBOOK, page).status_code == 302
    page = client.get(f"{PLAYBOOK_URL}/draft/")
    assert "Step 4 check timeout increased" in page.content.decode()
    response = save_draft(
        client, LONGER_TIMEOUT_PLAYBOOK, page, operation="publish", comment="The portal starts slowly."
    )
    assert response.headers["Location"] == f"{PLAYBOOK_URL}/"
    second_revision = Revision.objects.get(number=2)
    assert (second_revision.state, second_revision.comment) == ("published", "The portal starts slowly.")
    assert Playbook.objects.get().published == second_revision
    first_revision.refresh_from_db()
    assert first_revision.content == MINIMAL_PLAYBOOK


def test_edit_can_be_saved_and_published_in_one_request(mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    client = browser_for(rae)
    save_draft(
        client, LONGER_TIMEOUT_PLAYBOOK, client.get(f"{PLAYBOOK_URL}/draft/"), operation="publish", comment="Longer."
    )
    assert Playbook.objects.get().published.content == LONGER_TIMEOUT_PLAYBOOK


def test_rejected_publication_shows_error_and_saves_nothing(mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    client = browser_for(rae)
    page = client.get(f"{PLAYBOOK_URL}/draft/")
    response = save_draft(client, DELETE_ALL_PLAYBOOK, page, operation="publish", comment="Wide.")
    assert response.status_code == 422
    assert "would delete every key" in response.content.decode()
    assert Revision.objects.count() == 1


def test_invalid_text_is_redisplayed_with_line_number(mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    client = browser_for(rae)
    invalid_text = MINIMAL_PLAYBOOK.replace("hosting.rollback", "hostings.rollback")
    response = save_draft(client, invalid_text, client.get(f"{PLAYBOOK_URL}/draft/"))
    html = response.content.decode()
    assert response.status_code == 422
    assert "Line 7:" in html
    assert "hostings.rollback" in html


def test_concurrent_edit_returns_conflict_with_diff(mavericks, rae, ada):
    RevisionFactory(organisation=mavericks, published=True)
    rae_client, ada_client = browser_for(rae), browser_for(ada)
    pages = rae_client.get(f"{PLAYBOOK_URL}/draft/"), ada_client.get(f"{PLAYBOOK_URL}/draft/")
    assert save_draft(rae_client, LONGER_TIMEOUT_PLAYBOOK, pages[0]).status_code == 302
    conflict = save_draft(ada_client, DELETE_ALL_PLAYBOOK, pages[1])
    assert conflict.status_code == 409
    assert "Step 3 deletes more keys:" in conflict.content.decode()
    assert Revision.objects.get(number=2).content == LONGER_TIMEOUT_PLAYBOOK
    # Saving again from the conflict page overwrites the other draft.
    assert save_draft(ada_client, DELETE_ALL_PLAYBOOK, conflict).status_code == 302
    assert Revision.objects.get(number=2).content == DELETE_ALL_PLAYBOOK


def test_stale_edit_conflicts_with_newly_published_revision(mavericks, rae, ada):
    RevisionFactory(organisation=mavericks, published=True)
    rae_client, ada_client = browser_for(rae), browser_for(ada)
    pages = rae_client.get(f"{PLAYBOOK_URL}/draft/"), ada_client.get(f"{PLAYBOOK_URL}/draft/")
    # Rae publishes while Ada's editor still shows revision 1.
    save_draft(rae_client, LONGER_TIMEOUT_PLAYBOOK, pages[0], operation="publish", comment="The portal starts slowly.")
    stale_text = MINIMAL_PLAYBOOK.replace("Tell the team", "Tell everybody")
    conflict = save_draft(ada_client, stale_text, pages[1])
    assert conflict.status_code == 409
    assert "Step 4 check timeout decreased" in conflict.content.decode()
    assert Revision.objects.count() == 2
    # Saving again from the conflict page succeeds.
    assert save_draft(ada_client, stale_text, conflict).status_code == 302


def test_preview_shows_findings_and_diff_without_saving(mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    client = browser_for(rae)
    html = client.post(f"{PLAYBOOK_URL}/preview/", {"content": DELETE_ALL_PLAYBOOK}).content.decode()
    assert html.strip().startswith('<div id="preview"')
    assert "Line 8: Step 3 would delete every key." in html
    assert "Step 3 deletes more keys:" in html
    assert "1 error blocks publishing" in html
    assert "Line 1:" in client.post("/playbooks/preview/", {"content": "- a"}).content.decode()
    assert Revision.objects.count() == 1


def test_revision_page_publishes_restores_and_discards(mavericks, rae):
    RevisionFactory(organisation=mavericks)
    client = browser_for(rae)
    page = client.get(f"{PLAYBOOK_URL}/revisions/1/")
    form_data = {"edits": get_hidden_field(page, "edits"), "comment": "Good.", "reason": "The founder joins on Monday."}
    client.post(f"{PLAYBOOK_URL}/revisions/1/publication/", form_data)
    assert Playbook.objects.get().published.number == 1
    RevisionFactory(organisation=mavericks, content=LONGER_TIMEOUT_PLAYBOOK, published=True)
    assert "Must pass within (seconds) changed" in client.get(f"{PLAYBOOK_URL}/revisions/2/").content.decode()
    assert client.post(f"{PLAYBOOK_URL}/revisions/1/restoration/").headers["Location"] == f"{PLAYBOOK_URL}/draft/"
    assert Revision.objects.get(number=3).content == MINIMAL_PLAYBOOK
    client.post(f"{PLAYBOOK_URL}/revisions/3/discard/")
    assert Revision.objects.count() == 2


def test_playbook_text_is_escaped(mavericks, rae):
    content = MINIMAL_PLAYBOOK.replace("Portal release rollback", "<script>alert(1)</script>").replace(
        "Tell the", "<b>Tell</b>"
    )
    lifecycle.create_draft(mavericks, by=rae, content=content)
    client = browser_for(rae)
    for url in (f"{PLAYBOOK_URL}/", f"{PLAYBOOK_URL}/draft/", f"{PLAYBOOK_URL}/revisions/1/", "/playbooks/"):
        html = client.get(url).content.decode()
        assert "<script>alert" not in html
        assert "<b>Tell</b>" not in html


def test_pages_enforce_permissions_and_tenant_isolation(mavericks, ivo, sam, mallory):
    """Ivo has read-only access, Sam has none, and Mallory belongs to another organisation."""
    RevisionFactory(organisation=mavericks, published=True)
    assert browser_for(ivo).get(f"{PLAYBOOK_URL}/").status_code == 200
    assert browser_for(ivo).get(f"{PLAYBOOK_URL}/draft/").status_code == 403
    assert browser_for(ivo).post(f"{PLAYBOOK_URL}/draft/", {"content": LONGER_TIMEOUT_PLAYBOOK}).status_code == 403
    assert browser_for(ivo).post(f"{PLAYBOOK_URL}/revisions/1/restoration/").status_code == 403
    assert browser_for(sam).get(f"{PLAYBOOK_URL}/").status_code == 403
    for path in ("/", "/draft/", "/revisions/1/"):
        assert browser_for(mallory).get(PLAYBOOK_URL + path).status_code == 404
    assert browser_for(mallory).post(f"{PLAYBOOK_URL}/revisions/1/restoration/").status_code == 404


def test_schema_is_public(client):
    assert client.get("/schema/playbook.v1.json").json()["title"] == "Playbook, version 1"
