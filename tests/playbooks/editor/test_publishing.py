"""Publishing from the editor's tabs, and the review state."""

from __future__ import annotations

from typing import Any

import pytest
from django.urls import reverse

from apps.accounts import grants
from apps.accounts.models import Grant, Person
from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.core.exceptions import ApplicationError
from apps.playbooks import lifecycle
from apps.playbooks.defaults import label_options, load_options
from apps.playbooks.editor.sections import SECTIONS_BY_SLUG
from apps.playbooks.lifecycle import review
from apps.playbooks.models import Document, Revision
from apps.playbooks.pickers import available_playbooks
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.deployments.factories import ServiceFactory
from tests.editor_pages import EditorPage
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.support.clients import make_api_client, sign_in

URL = "/playbooks/portal-release-rollback"
REVIEWED = MINIMAL_PLAYBOOK.replace("approvals:", "reviewers: [technical-lead]\napprovals:", 1)
IMPORT_QUESTIONS = [
    {"id": "service", "answer": None, "drafts": []},
    {"id": "section-3", "answer": None, "drafts": ["portal-release-rollback"]},
    {"id": "section-5", "answer": "shared", "drafts": ["portal-release-rollback"]},
    {"id": "section-9", "answer": None, "drafts": ["another-playbook"]},
]
TAB_PATHS = [
    "draft/",
    "draft/steps/1/",
    *(f"draft/sections/{slug}/" for slug in SECTIONS_BY_SLUG),
]


@pytest.fixture
def published(rae: Person) -> Revision:
    draft = lifecycle.create_draft(rae.organisation, by=rae, content=MINIMAL_PLAYBOOK)
    return lifecycle.publish(draft, by=rae, comment="First")


def test_restoring_asks_before_it_supersedes_a_draft(published: Revision, rae: Person) -> None:
    browser, url = sign_in(rae, force=True), reverse("playbooks:restore", args=[published.playbook.slug, 1])
    assert browser.post(url).status_code == 302  # there is no draft yet

    confirmation = browser.post(url)
    assert f"draft revision 2</a>, started by {rae.name}" in " ".join(confirmation.text.split())
    newer_draft = lifecycle.restore(published, by=rae)
    assert browser.post(url, {"supersedes": confirmation.context["draft"].pk}).context["draft"] == newer_draft
    assert browser.post(url, {"supersedes": newer_draft.pk}).status_code == 302
    assert published.playbook.revisions.count() == 4


def test_playbooks_with_the_same_name_are_labelled_with_their_slugs(published: Revision, rae: Person) -> None:
    def list_labels() -> list[str]:
        labels = list(label_options(load_options(rae)).values())
        assert sorted(choice.text for choice in available_playbooks(rae, "").suggestions) == sorted(labels)
        return labels

    name = published.playbook.name
    assert list_labels() == [name]
    content = MINIMAL_PLAYBOOK.replace("slug: portal-release-rollback", "slug: second")
    lifecycle.publish(lifecycle.create_draft(rae.organisation, by=rae, content=content), by=rae, comment="First")
    assert list_labels() == [f"{name} (portal-release-rollback)", f"{name} (second)"]


@pytest.mark.parametrize("path", ["draft/", "draft/steps/1/", "draft/sections/about/", "draft/sections/checklists/"])
def test_every_tab_continues_to_publication(published: Revision, rae: Person, path: str) -> None:
    lifecycle.restore(published, by=rae)
    page = EditorPage(sign_in(rae, force=True), f"{URL}/{path}")
    assert 'value="publish"' in page.response.text
    assert page.press(operation="publish") == 200
    assert page.url == f"{URL}/revisions/2/"
    assert Revision.objects.get(number=2).state == "draft"


def test_new_playbook_is_published_without_typing(rae: Person) -> None:
    for role in ("founder", "client-success-lead"):  # an approver role without members is a warning
        PersonFactory(organisation=rae.organisation, roles=[role])
    browser = sign_in(rae, force=True)
    browser.post("/playbooks/drafts/", {"content": MINIMAL_PLAYBOOK})
    form = browser.get(f"{URL}/revisions/1/").context["form"]
    browser.post(f"{URL}/revisions/1/publication/", {name: form[name].value() for name in ("comment", "edits")})
    assert Revision.objects.get().state == "published"


@pytest.mark.parametrize("name", ["x" * 300, ""], ids=["too-long", "empty"])
def test_invalid_input_is_kept_when_publishing(published: Revision, rae: Person, name: str) -> None:
    page = EditorPage(sign_in(rae, force=True), f"{URL}/draft/sections/about/")
    assert page.fill({"name": name}).press(operation="publish") == 422
    assert (page["name"], Revision.objects.count()) == (name, 1)


def test_concurrent_edit_keeps_description_and_publishes_nothing(published: Revision, rae: Person) -> None:
    draft = lifecycle.restore(published, by=rae)
    lifecycle.revise(draft, by=rae, content=MINIMAL_PLAYBOOK.replace('"share:"', '"share:a:"'), edits=0)
    response = sign_in(rae, force=True).post(f"{URL}/revisions/2/publication/", {"comment": "Mine", "edits": 0})
    assert (response.status_code, Revision.objects.get(number=2).state) == (409, "draft")
    assert [response.context["form"][name].value() for name in ("comment", "edits")] == ["Mine", 1]


@pytest.mark.parametrize(
    ("report", "expected_texts"),
    [
        ({}, ["1 of 2 lines became", "View import report"]),
        ({"left_out": ["A section."], "questions": IMPORT_QUESTIONS}, ["1 omission", "2 open q"]),
    ],
)
def test_source_document_states_what_the_import_left_open(
    rae: Person, report: dict[str, Any], expected_texts: list[str]
) -> None:
    lines = [
        {"line": line, "became": outcome, "text": "", "draft": ""} for line, outcome in ((1, "person"), (2, "kept"))
    ]
    import_report = {"lines": lines, "left_out": [], **report}
    document = Document.objects.create(organisation=rae.organisation, name="a.md", import_report=import_report)
    lifecycle.create_draft(rae.organisation, by=rae, content=MINIMAL_PLAYBOOK, document=document)
    for path in ("draft/", "revisions/1/"):
        html = sign_in(rae, force=True).get(f"{URL}/{path}").content.decode()
        assert [text for text in expected_texts if text not in html] == []


@pytest.fixture
def tess(rae: Person) -> Person:
    return PersonFactory(organisation=rae.organisation, name="Tess", roles=["technical-lead"])


@pytest.fixture
def in_review(published: Revision, rae: Person, tess: Person) -> Revision:
    return lifecycle.publish(lifecycle.create_draft(rae.organisation, by=rae, content=REVIEWED), by=rae, comment="Why")


def test_review_is_offered_if_reviewers_are_required(published: Revision, rae: Person, tess: Person) -> None:
    page = EditorPage(sign_in(rae, force=True), f"{URL}/draft/")
    page.fill({"content": REVIEWED}).press(operation="publish")
    assert "Request review of revision 2" in page.text


def test_review_and_awaited_role_are_shown_everywhere(in_review: Revision, rae: Person) -> None:
    browser, client = sign_in(rae, force=True), make_api_client(rae)
    urls = ["/playbooks/", *(f"{URL}/{path}" for path in ("", "revisions/2/", *TAB_PATHS))]
    assert [url for url in urls if b"waiting for technical lead" not in browser.get(url).content.lower()] == []
    api_objects = [
        client.get("/api/v1/playbooks").json()["items"][0],
        client.get(f"/api/v1{URL}").json(),
        client.get(f"/api/v1{URL}/revisions/2").json(),
    ]
    for api_object in api_objects:
        assert api_object["review"]["revision"] == 2
        assert api_object["review"]["awaiting"] == [{"roles": ["technical-lead"]}]
    assert client.get(f"/api/v1{URL}/revisions/1").json()["review"] is None


def test_linked_page_and_request_page_show_diff_beside_approve(in_review: Revision, rae: Person, tess: Person) -> None:
    approval_request, reviewer = review.get_open_requests(in_review).get(), sign_in(tess, force=True)
    request_url = f"/approvals/{approval_request.pk}/"
    for url in (approval_request.url, request_url):
        response = reviewer.get(url)
        assert b"difference-lines" in response.content
        assert f'name="content_hash" value="{approval_request.content_hash}"' in response.content.decode()
    assert not sign_in(rae, force=True).get(approval_request.url).context["can_approve"]
    lifecycle.discard(in_review, by=rae)
    assert reviewer.get(request_url).context["section"] is None


def test_revision_page_hides_approvals_from_user_who_may_not_view_the_request(in_review: Revision, rae: Person) -> None:
    organisation = rae.organisation
    role, service = RoleFactory(organisation=organisation, slug="shop-crew"), ServiceFactory(organisation=organisation)
    role.group = grants.create_group(role)
    role.save()
    Grant.objects.create(organisation=organisation, role=role, permission_codes=[SEE, SEE_INTERNAL], service=service)
    grants.sync_permissions([role])
    browser = sign_in(PersonFactory(organisation=organisation, roles=["shop-crew"]), force=True)
    approval_request = review.get_open_requests(in_review).get()
    assert browser.get(f"/approvals/{approval_request.pk}/").status_code == 403
    response = browser.get(approval_request.url)
    assert response.status_code == 200
    assert "approval_card" not in response.context


def test_edit_withdraws_review_so_that_shown_content_cannot_be_approved(
    in_review: Revision, rae: Person, tess: Person
) -> None:
    shown_request = review.get_open_requests(in_review).get()
    edited = lifecycle.revise(in_review, by=rae, content=REVIEWED.replace('"share:"', '"share:a:"'), edits=0)
    assert sign_in(rae, force=True).get(f"{URL}/draft/").context["last_review_state"] == "void"
    lifecycle.publish(edited, by=rae, comment="Why")
    for approval_request in (shown_request, review.get_open_requests(edited).get()):
        with pytest.raises(ApplicationError):
            cast_vote(approval_request, Ballot("approve", shown_request.content_hash), by=tess)
    assert Revision.objects.get(number=2).state == "draft"
