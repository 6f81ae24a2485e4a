"""Viewing, editing and publishing playbooks through the pages; every form works without JavaScript."""

import re

import pytest

from apps.playbooks import lifecycle
from apps.playbooks.models import Playbook, Revision
from tests.editor_pages import EditorPage
from tests.playbooks.examples import FULL_PLAYBOOK, MINIMAL_PLAYBOOK, extract_slug
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.shipped import load_shipped
from tests.support.clients import sign_in

PLAYBOOK_URL = "/playbooks/portal-release-rollback"
LONGER_TIMEOUT_PLAYBOOK = MINIMAL_PLAYBOOK.replace("within_seconds: 60", "within_seconds: 90")
DELETE_ALL_PLAYBOOK = MINIMAL_PLAYBOOK.replace('"share:"', '"*"')


def get_hidden_field(response, name):
    """Return the numeric value of a hidden form field in the response, or "" if it has none."""
    match = re.search(rf'name="{name}"(?: value="(\d+)")?', response.content.decode())
    return match[1] or ""


def open_yaml_tab(person):
    return EditorPage(sign_in(person, force=True), f"{PLAYBOOK_URL}/draft/")


def publish_draft(client, comment):
    edits = get_hidden_field(client.get(f"{PLAYBOOK_URL}/revisions/2/"), "edits")
    return client.post(f"{PLAYBOOK_URL}/revisions/2/publication/", {"edits": edits, "comment": comment})


def test_list_shows_published_revision_and_draft(mavericks, ivo):
    RevisionFactory(organisation=mavericks, published=True)
    RevisionFactory(organisation=mavericks, content=LONGER_TIMEOUT_PLAYBOOK)
    html = sign_in(ivo, force=True).get("/playbooks/").content.decode()
    assert "Portal release rollback" in html
    assert "Founder and Client Success Lead" in html
    assert f'href="{PLAYBOOK_URL}/revisions/2/"' in html
    # Ivo can only read playbooks.
    assert "You do not have permission to" in html
    assert "New playbook" not in html


def test_empty_list_shows_placeholder(rae):
    assert "No playbooks yet" in sign_in(rae, force=True).get("/playbooks/").content.decode()


@pytest.mark.parametrize(
    "content", [FULL_PLAYBOOK, MINIMAL_PLAYBOOK, *(playbook.text for playbook in load_shipped())], ids=extract_slug
)
def test_every_playbook_can_be_shown_edited_and_compared(mavericks, rae, content):
    revision = lifecycle.create_draft(mavericks, by=rae, content=content)
    client = sign_in(rae, force=True)
    playbook_url = f"/playbooks/{revision.playbook.slug}"
    for url in (f"{playbook_url}/", f"{playbook_url}/draft/", f"{playbook_url}/revisions/1/"):
        assert client.get(url).status_code == 200


def test_editing_creates_new_revision_that_can_be_published(mavericks, rae):
    first_revision = RevisionFactory(organisation=mavericks, published=True)
    page = open_yaml_tab(rae)
    assert page.fill({"content": LONGER_TIMEOUT_PLAYBOOK}).press(operation="save") == 200
    assert "Must pass within (seconds) changed" in page.text
    response = publish_draft(page.client, "The portal starts slowly.")
    assert response.headers["Location"] == f"{PLAYBOOK_URL}/"
    second_revision = Revision.objects.get(number=2)
    assert (second_revision.state, second_revision.comment) == ("published", "The portal starts slowly.")
    assert Playbook.objects.get().published == second_revision
    first_revision.refresh_from_db()
    assert first_revision.content == MINIMAL_PLAYBOOK


def test_rejected_publication_shows_error_and_keeps_the_draft(mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    page = open_yaml_tab(rae)
    page.type({"content": DELETE_ALL_PLAYBOOK})
    response = publish_draft(page.client, "Wide.")
    assert response.status_code == 422
    assert "would delete every key" in response.content.decode()
    assert Revision.objects.get(state="draft").content == DELETE_ALL_PLAYBOOK


def test_invalid_text_is_redisplayed_with_line_number(mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    page = open_yaml_tab(rae)
    invalid_text = MINIMAL_PLAYBOOK.replace("hosting.rollback", "hostings.rollback")
    assert page.fill({"content": invalid_text}).press(operation="save") == 422
    assert 'href="#line-7"' in page.response.text
    assert page["content"] == invalid_text


def test_concurrent_yaml_edits_merge_unless_they_change_the_same_field(mavericks, rae, ada):
    RevisionFactory(organisation=mavericks, published=True)
    rae_page, ada_page = open_yaml_tab(rae), open_yaml_tab(ada)
    assert rae_page.type({"content": LONGER_TIMEOUT_PLAYBOOK.replace("share:", "link:")}) == 200
    assert ada_page.fill({"content": DELETE_ALL_PLAYBOOK}).press(operation="save") == 409
    assert "link:" in Revision.objects.get(number=2).content
    assert ada_page.keep("ours") == 200
    assert Revision.objects.get(number=2).content == LONGER_TIMEOUT_PLAYBOOK.replace("share:", "*")


def test_stale_edit_does_not_revert_newly_published_revision(mavericks, rae, ada):
    RevisionFactory(organisation=mavericks, published=True)
    rae_page, ada_page = open_yaml_tab(rae), open_yaml_tab(ada)
    rae_page.type({"content": LONGER_TIMEOUT_PLAYBOOK})
    publish_draft(rae_page.client, "The portal starts slowly.")
    assert ada_page.type({"content": MINIMAL_PLAYBOOK.replace("the team", "everybody")}) == 200
    assert Revision.objects.get(number=3).content == LONGER_TIMEOUT_PLAYBOOK.replace("the team", "everybody")


def test_preview_shows_findings_and_diff_without_saving(mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    client = sign_in(rae, force=True)
    html = client.post(f"{PLAYBOOK_URL}/preview/", {"content": DELETE_ALL_PLAYBOOK}).content.decode()
    assert html.strip().startswith('<div id="preview"')
    assert "Line 8: Step 3 would delete every key." in html
    assert "Prefix changed" in html
    assert "1 error blocks publishing" in html
    assert "Line 1:" in client.post("/playbooks/preview/", {"content": "- a"}).content.decode()
    assert Revision.objects.count() == 1


def test_revision_page_publishes_restores_and_discards(mavericks, rae):
    RevisionFactory(organisation=mavericks)
    client = sign_in(rae, force=True)
    page = client.get(f"{PLAYBOOK_URL}/revisions/1/")
    form_data = {"edits": get_hidden_field(page, "edits"), "comment": "Good.", "reason": "The founder joins on Monday."}
    client.post(f"{PLAYBOOK_URL}/revisions/1/publication/", form_data)
    assert Playbook.objects.get().published.number == 1
    RevisionFactory(organisation=mavericks, content=LONGER_TIMEOUT_PLAYBOOK, published=True)
    assert "Must pass within (seconds) changed" in client.get(f"{PLAYBOOK_URL}/revisions/2/").text
    assert (
        client.post(f"{PLAYBOOK_URL}/revisions/1/restoration/").headers["Location"] == f"{PLAYBOOK_URL}/draft/steps/1/"
    )
    assert Revision.objects.get(number=3).content == MINIMAL_PLAYBOOK
    client.post(f"{PLAYBOOK_URL}/revisions/3/discard/")
    assert Revision.objects.count() == 2


def test_playbook_text_is_escaped(mavericks, rae):
    content = MINIMAL_PLAYBOOK.replace("Portal release rollback", "<script>alert(1)</script>").replace(
        "Tell the", "<b>Tell</b>"
    )
    lifecycle.create_draft(mavericks, by=rae, content=content)
    client = sign_in(rae, force=True)
    for url in (f"{PLAYBOOK_URL}/", f"{PLAYBOOK_URL}/draft/", f"{PLAYBOOK_URL}/revisions/1/", "/playbooks/"):
        html = client.get(url).content.decode()
        assert "<script>alert" not in html
        assert "<b>Tell</b>" not in html


def test_pages_enforce_permissions_and_tenant_isolation(mavericks, ivo, sam, mallory):
    """Ivo has read-only access, Sam has none, and Mallory belongs to another organisation."""
    RevisionFactory(organisation=mavericks, published=True)
    assert sign_in(ivo, force=True).get(f"{PLAYBOOK_URL}/").status_code == 200
    assert sign_in(ivo, force=True).get(f"{PLAYBOOK_URL}/draft/").status_code == 403
    assert (
        sign_in(ivo, force=True).post(f"{PLAYBOOK_URL}/draft/", {"content": LONGER_TIMEOUT_PLAYBOOK}).status_code == 403
    )
    assert sign_in(ivo, force=True).post(f"{PLAYBOOK_URL}/revisions/1/restoration/").status_code == 403
    assert sign_in(sam, force=True).get(f"{PLAYBOOK_URL}/").status_code == 403
    for path in ("/", "/draft/", "/revisions/1/"):
        assert sign_in(mallory, force=True).get(PLAYBOOK_URL + path).status_code == 404
    assert sign_in(mallory, force=True).post(f"{PLAYBOOK_URL}/revisions/1/restoration/").status_code == 404


def test_schema_is_public(client):
    assert client.get("/schema/playbook.v1.json").json()["title"] == "Playbook, version 1"
