"""The author's choices about an imported document, on the page and through the API."""

from __future__ import annotations

from typing import Any

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.accounts.models import Person
from apps.deployments.models import Service
from apps.playbooks.file_format.parser import parse
from apps.playbooks.lifecycle import discard, revise
from apps.playbooks.models import Document, Revision
from apps.runbook_import import lifecycle, stored_drafts
from apps.runbook_import.views.outline_tab import MAX_ROLE_SELECTS
from tests.db_triggers import constraints_disabled
from tests.deployments.factories import ServiceFactory
from tests.runbook_import.laundry import CONSOLE, CONSOLE_STEP, HELM, HELM_STEP, NOTES, RUNBOOK, WORKERS
from tests.support.clients import make_api_client, sign_in

WORKERS_QUESTION = f"section-{WORKERS}"


@pytest.fixture
def document(rae: Person) -> Document:
    return lifecycle.create_from_upload(rae.organisation, by=rae, data=RUNBOOK)


def post_choices(person: Person, document: Document, **body: Any) -> Any:
    url = f"/api/v1/playbooks/documents/{document.pk}/choices"
    return make_api_client(person).post(url, body, content_type="application/json")


def get_page(person: Person, document: Document, **query: Any) -> Any:
    return sign_in(person, force=True).get(f"/playbooks/documents/{document.pk}/", query)


def post_form(person: Person, document: Document, data: dict[str, Any], path: str = "choices/", **kwargs: Any) -> Any:
    return sign_in(person, force=True).post(f"/playbooks/documents/{document.pk}/{path}", data, **kwargs)


def get_revisions(document: Document) -> dict[int, Revision]:
    """Return the document's revisions by draft key."""
    document.refresh_from_db()
    keys = stored_drafts.get_draft_keys(document)
    return {keys[revision.playbook.slug]: revision for revision in stored_drafts.list_drafts(document)}


def edit(revision: Revision, person: Person) -> Revision:
    content = revision.content.replace("Open the console", "Open the new console")
    return revise(revision, by=person, content=content, edits=revision.edits)


def test_api_returns_questions_and_applies_answers(rae, document):
    ServiceFactory(organisation=rae.organisation, slug="laundry")
    body = make_api_client(rae).get(f"/api/v1/playbooks/documents/{document.pk}").json()
    assert [(question["id"], question["default"], question["answer"]) for question in body["questions"]] == [
        ("service", "*", None),
        (WORKERS_QUESTION, "background", None),
    ]
    body = post_choices(rae, document, answers={"service": "laundry", WORKERS_QUESTION: "shared"}).json()
    assert [question["answer"] for question in body["questions"]] == ["laundry", None, "shared"]  # joins two sections
    assert [draft["steps"][-1]["name"] for draft in body["drafts"]] == ["Queue workers"] * 2
    assert [parse(revision.content).applies_to.services for revision in document.revisions.all()] == [("laundry",)] * 2


def test_role_applies_to_subtree_and_can_be_reset(rae, document):
    hashes = {key: revision.content_hash for key, revision in get_revisions(document).items()}
    body = post_choices(rae, document, roles={3: "background", WORKERS: "procedure"}).json()
    roles = {section["line"]: section["role"] for section in body["outline"]}
    assert (roles[HELM], roles[CONSOLE], list(get_revisions(document))) == ("background", "background", [WORKERS])
    post_choices(rae, document, roles={3: None, WORKERS: None})
    assert {key: revision.content_hash for key, revision in get_revisions(document).items()} == hashes


@pytest.mark.parametrize(
    "body",
    [
        {"roles": {2: "procedure"}},
        {"roles": {HELM: "poem"}},
        {"roles": {1: "background"}},
        {"answers": {"section-1": "shared"}},
        {"answers": {WORKERS_QUESTION: "sequence"}},
        {"answers": {"service": "foreign"}},
        {"discard": [2]},
        {"discard": [HELM, CONSOLE]},
        {"restore": [-1]},
    ],
)
def test_invalid_choice_changes_nothing(rae, mallory, document, body):
    ServiceFactory(organisation=mallory.organisation, slug="foreign")
    assert post_choices(rae, document, **body).status_code == 422
    stored = Document.objects.get()
    assert (stored.choices, stored.import_report) == (document.choices, document.import_report)


def test_page_confirms_the_defaults_of_all_open_questions(rae, document):
    page = get_page(rae, document)
    assert page.context["open_question_count"] == 2
    page = post_form(rae, document, {"answers": page.context["default_answers"]}, follow=True)
    assert page.context["open_question_count"] == 0
    assert [revision.edits for revision in document.revisions.all()] == [0, 0]


def test_form_without_javascript_stores_only_changed_roles(rae, document):
    data = {f"role-{HELM}": "alternative", f"initial-role-{HELM}": "alternative"}
    response = post_form(rae, document, data | {f"role-{NOTES}": "criteria", f"initial-role-{NOTES}": "background"})
    assert response["Location"].endswith(f"?tab=outline#outline-{NOTES}")
    assert Document.objects.get().choices["roles"] == {str(NOTES): "criteria"}
    post_form(rae, document, {f"role-{NOTES}": "preselected"})
    assert Document.objects.get().choices["roles"] == {}


@pytest.mark.parametrize("data", [{"role-1": "background"}, {"role-1": "poem"}, {"answers": "a=b=c"}, {"discard": "x"}])
def test_rejected_choice_returns_the_page_with_its_reason(rae, document, data):
    response = post_form(rae, document, data, headers={"HX-Request": "true"})
    assert response.status_code == 422
    assert response.content.strip().startswith(b'<div class="import"')
    assert b'id="choice-error"' in response.content


@pytest.mark.parametrize(("key", "line"), [(HELM, HELM_STEP), (CONSOLE, CONSOLE_STEP)])
def test_rollback_step_is_automated_with_one_click(rae, document, key, line):
    slug = get_revisions(document)[key].playbook.slug
    page = get_page(rae, document, draft=slug)
    assert f'value="{line} hosting.rollback"'.encode() in page.content
    row = next(row for row in page.context["step_rows"] if row.step.line == line)
    assert (row.console_offer or row.offers[0]).missing_connection
    page = post_form(
        rae, document, {"correction": f"{line} hosting.rollback"}, f"corrections/?draft={slug}", follow=True
    )
    assert (page.context["selected"].key, page.context["selected"].is_rollback_automated) == (key, True)
    stored_steps = parse(get_revisions(document)[key].content).steps
    assert stored_steps[-1].use == "hosting.rollback"
    shown_names = [part.name for row in page.context["step_rows"] for part in row.parts]
    assert shown_names == [step.name for step in stored_steps]


@pytest.mark.parametrize("place", ["page", "editor"])
def test_discarded_draft_stays_discarded_until_it_is_restored(rae, document, place):
    revision = get_revisions(document)[CONSOLE]
    if place == "page":
        post_form(rae, document, {"discard": CONSOLE})
    else:
        discard(revision, by=rae)
    page = get_page(rae, document, tab="playbooks")
    assert [draft.key for draft in page.context["discarded_drafts"]] == [CONSOLE]
    post_choices(rae, document, answers={WORKERS_QUESTION: "shared"})
    assert list(get_revisions(document)) == [HELM]
    post_form(rae, document, {"restore": CONSOLE})
    restored = get_revisions(document)[CONSOLE]
    assert restored.playbook.slug == revision.playbook.slug
    assert "systemctl restart" in restored.content


def test_edited_draft_shows_its_own_steps_and_is_never_changed(rae, document):
    edited = edit(get_revisions(document)[CONSOLE], rae)
    body = post_choices(rae, document, answers={WORKERS_QUESTION: "shared"}).json()
    assert [(draft["detached"], len(draft["steps"])) for draft in body["drafts"]] == [(False, 3), (True, 0)]
    assert post_choices(rae, document, discard=[CONSOLE]).json()["code"] == "changed_meanwhile"
    assert get_revisions(document)[CONSOLE].content == edited.content
    html = get_page(rae, document, draft=edited.playbook.slug).content.decode()
    assert "Open the new console" in html
    assert "systemctl" not in html


def test_comment_added_to_a_draft_is_never_overwritten(rae, document):
    draft = get_revisions(document)[CONSOLE]
    edited = revise(draft, by=rae, content=f"# Ask the DBA first.\n{draft.content}", edits=draft.edits)
    body = post_choices(rae, document, answers={WORKERS_QUESTION: "shared"}).json()
    assert [draft["detached"] for draft in body["drafts"]] == [False, True]
    assert get_revisions(document)[CONSOLE].content == edited.content


def test_first_choice_rebuilds_only_the_unedited_drafts_of_an_earlier_version(rae, document):
    revisions = get_revisions(document)
    old_content = revisions[HELM].content.replace("Announce the change", "Read by the old importer")
    old = revise(revisions[HELM], by=rae, content=old_content, edits=0)
    edited = edit(revisions[CONSOLE], rae)
    # Earlier versions stored no questions, only these two fields, and keys that may differ.
    del document.import_report["questions"]
    document.import_report["drafts"] = {
        "3": {"slug": old.playbook.slug, "hash": old.content_hash},
        "16": {"slug": edited.playbook.slug, "hash": revisions[CONSOLE].content_hash},
    }
    document.choices, document.corrections = {}, {str(NOTES): "when", "2": "chat.post"}
    document.save()
    for tab in ("outline", "lines", "playbooks"):
        page = get_page(rae, document, tab=tab)
        assert page.context["is_outdated"]
    assert b"Read by the old importer" in page.content
    assert not post_form(rae, document, {}, follow=True).context["is_outdated"]
    rebuilt = get_revisions(document)
    assert {key: revision.pk for key, revision in rebuilt.items()} == {HELM: old.pk, CONSOLE: edited.pk}
    assert "Announce the change" in rebuilt[HELM].content
    assert rebuilt[CONSOLE].content == edited.content


def test_reader_sees_no_controls(ivo, document):
    for tab in ("outline", "playbooks", "lines"):
        content = get_page(ivo, document, tab=tab, change=HELM_STEP).content.decode()
        main = content.partition('id="import"')[2].partition("</main>")[0]
        assert "helm rollback" in main
        assert [tag for tag in ("<form", "<select", "<button", "data-update") if tag in main] == []
    assert post_form(ivo, document, {"answers": "service=*"}).status_code == 403


def test_queries_do_not_grow_with_the_number_of_drafts(rae, document):
    text = "# Shop\n" + "".join(f"## Service {n} rollback\n1. `helm rollback s{n}`\n" for n in range(8))
    larger = lifecycle.create_from_upload(rae.organisation, by=rae, data=text.encode())
    assert larger.revisions.count() == 8
    client, counts = sign_in(rae, force=True), []
    for imported in (document, document, larger):  # the first request also fills caches
        with CaptureQueriesContext(connection) as queries:
            client.get(f"/playbooks/documents/{imported.pk}/", {"tab": "playbooks"})
        counts.append(len(queries))
    assert counts[1] == counts[2]


def test_long_outline_limits_its_selects_but_reaches_every_section(rae):
    headings = "".join(f"## Note {number}\n" for number in range(MAX_ROLE_SELECTS + 10))
    document = lifecycle.create_from_upload(rae.organisation, by=rae, data=RUNBOOK + headings.encode())
    last_line = RUNBOOK.count(b"\n") + MAX_ROLE_SELECTS + 10
    html = get_page(rae, document).content.decode()
    assert 0 < html.count('<select id="role-') <= MAX_ROLE_SELECTS
    assert f"?change={last_line}#" in html
    assert f'<select id="role-{last_line}"' in get_page(rae, document, change=last_line).content.decode()


def test_archived_service_is_neither_offered_nor_preselected(rae):
    service = ServiceFactory(organisation=rae.organisation, name="Laundry", slug="laundry")
    with constraints_disabled():
        Service.objects.filter(pk=service.pk).update(archived_at=timezone.now())
    document = lifecycle.create_from_upload(rae.organisation, by=rae, data=RUNBOOK)
    question = lifecycle.list_questions(document, lifecycle.get_outline(document), rae)[0]
    assert "laundry" not in (question.answer, *question.options)


def upload(person: Person, text: str) -> Document:
    return lifecycle.create_from_upload(person.organisation, by=person, data=text.encode())


def list_step_lines(body: dict[str, Any]) -> list[list[int]]:
    return [[step["line"] for step in draft["steps"]] for draft in body["drafts"]]


def test_one_answer_settles_several_sections_and_can_be_changed(rae):
    fixes = "## Troubleshooting\n### Web\nRun `helm rollback web`\n### API\nRun `helm rollback api`\n"
    document = upload(rae, f"# Shop rollback\n## Steps\n1. Go back\n{fixes}")
    body = post_choices(rae, document, answers={"section-5": "procedure"}).json()
    assert list_step_lines(body) == [[3], [6], [8]]
    assert [(question["lines"], question["answer"]) for question in body["questions"][1:]] == [([5, 7], "procedure")]
    body = post_choices(rae, document, answers={"section-5": "background"}).json()
    assert list_step_lines(body) == [[3]]
    assert [(question["lines"], question["answer"]) for question in body["questions"][1:]] == [([5, 7], "background")]


def test_rollback_command_in_an_introduction_can_be_made_a_step(rae):
    document = upload(rae, "# Shop rollback\nWe use `helm rollback shop` for this.\n\n1. Tell the team\n2. Go back\n")
    assert list_step_lines(post_choices(rae, document, answers={"command-2": "step"}).json()) == [[2, 4, 5]]
    body = post_choices(rae, document, answers={"command-2": "background"}).json()
    assert list_step_lines(body) == [[4, 5]]
    assert [question["answer"] for question in body["questions"][1:]] == ["background"]


@pytest.mark.parametrize(("line", "role"), [(4, "procedure"), (4, "shared"), (5, "group")])
def test_role_that_would_add_no_step_is_rejected(rae, line, role):
    document = upload(rae, "# Shop rollback\n## Steps\n1. Go back\n## Later\n## Notes\nSome text.\n")
    response = post_choices(rae, document, roles={line: role})
    assert (response.status_code, response.json()["field"]) == (422, "roles")
    assert Document.objects.get().choices["roles"] == {}


def test_answer_that_would_add_no_step_is_rejected(rae):
    document = upload(rae, "# Rollback\n## 1. Go back\nNow.\n## 2. Tell the team\nNow.\n## 3. Notes\n")
    response = post_choices(rae, document, answers={"skipped_section-6": "procedure"})
    assert (response.status_code, response.json()["field"]) == (422, "roles")


def test_making_a_section_a_procedure_restores_its_discarded_draft(rae, document):
    post_choices(rae, document, discard=[CONSOLE])
    post_choices(rae, document, roles={CONSOLE: "procedure"})
    assert CONSOLE in get_revisions(document)
