"""The author confirms that all the sections run from which a draft takes commands."""

from __future__ import annotations

import pytest

from apps.playbooks.lifecycle import publication, revise
from apps.playbooks.models import Revision
from apps.runbook_import import lifecycle
from apps.runbook_import.lifecycle import ChoiceChanges
from apps.runbook_import.outline.choices import IN_ORDER, QuestionKind
from apps.runbook_import.outline.roles import Role
from tests.runbook_import.support.outline import HELM, UNDO, get_question, read
from tests.support.clients import make_api_client, sign_in

WIPE = "kubectl delete namespace shop"
FENCED = f"```sh\n{WIPE}\n```"
INLINE_UNDO = "Aja `kubectl rollout undo deployment/shop`."
NUMBERED = f"# Shop rollback\n## 1. Tavallinen\n{UNDO}\n## 2. Viimeinen keino\n{FENCED}\n"
BOLD = (
    f"# Shop rollback\n**Tavallinen**\n\n- {INLINE_UNDO}\n\n**Viimeinen keino**\n\n- Aja `{WIPE}`.\n\n"
    "**Lopuksi**\n\n- Aja `kubectl get pods`.\n"
)
LAST_RESORT_LINE = 6  # in both documents


def upload(person, text):
    return lifecycle.create_from_upload(person.organisation, by=person, data=text.encode())


def choose(person, document, **changes):
    return lifecycle.choose(document, by=person, changes=ChoiceChanges(**changes))


def list_joined_questions(document):
    questions = lifecycle.get_outline(document).questions
    return [question for question in questions if question.kind is QuestionKind.JOINED_SECTIONS]


def list_warnings(revision):
    warnings = publication.lint_revision(Revision.objects.get(pk=revision.pk)).warnings
    return [warning for warning in warnings if warning.code == publication.SECTIONS_UNCONFIRMED]


def edit(revision, person):
    return revise(revision, by=person, content=f"# Edited.\n{revision.content}", edits=revision.edits)


@pytest.mark.parametrize(
    ("text", "titles"),
    [
        (NUMBERED, ["1. Tavallinen", "2. Viimeinen keino"]),
        (BOLD, ["Tavallinen", "Viimeinen keino", "Lopuksi"]),
        (f"# Rollback\n## 1. Yksi\n1. {INLINE_UNDO}\n## 2. Kaksi\n1. Aja `shopctl wipe`.\n", ["1. Yksi", "2. Kaksi"]),
        (f"# Rollback\n## Step 1\n{UNDO}\n### Kaksi\n{FENCED}\n## Step 2\nTell the team.\n", ["Step 1", "Kaksi"]),
        (f"# Shop\n## Rollback\n{UNDO}\n### Delete the namespace\n{FENCED}\n", ["Rollback", "Delete the namespace"]),
        (f"# Rollback\n## Step 1\n**Komento:**\n{UNDO}\n## Step 2\nTell the team.\n", None),
    ],
)
def test_question_lists_the_sections_with_commands(text, titles):
    questions = [question for question in read(text).outline.questions if question.sections]
    listed = [[section.qualified_title for section in question.sections] for question in questions]
    assert listed == ([titles] if titles else [])


@pytest.mark.parametrize(("extra_section", "is_asked"), [("", False), (f"## 3. Kolme\n{FENCED}\n", True)])
def test_answer_about_alternatives_counts_only_for_exactly_the_same_sections(extra_section, is_asked):
    text = f"# Shop rollback\n## 1. Yksi\n{UNDO}\n## 2. Kaksi\n{HELM}\n{extra_section}"
    answered = read(text, answers={get_question(read(text), QuestionKind.ALTERNATIVES).id: IN_ORDER})
    assert any(question.sections for question in answered.outline.questions) is is_asked


@pytest.mark.parametrize("text", [NUMBERED, BOLD])
@pytest.mark.parametrize(("role", "wipes"), [("background", [False]), ("procedure", [False, True])])
def test_section_is_left_out_or_separated_in_the_question(rae, text, role, wipes):
    document = upload(rae, text)
    url = f"/playbooks/documents/{document.pk}/"
    page = sign_in(rae, force=True).get(url)
    assert f'name="role-{LAST_RESORT_LINE}" value="{role}"'.encode() in page.content
    assert QuestionKind.JOINED_SECTIONS not in page.context["default_answers"]
    sign_in(rae, force=True).post(f"{url}choices/", {f"role-{LAST_RESORT_LINE}": role})
    document.refresh_from_db()
    drafts = ["\n".join(step.markdown for step in draft.steps) for draft in lifecycle.get_outline(document).drafts]
    assert [WIPE in draft for draft in drafts] == wipes
    assert ("rollout undo" in drafts[0], "get pods" in drafts[0]) == (True, text is BOLD)


def test_confirmation_does_not_cover_a_section_that_is_added_later(rae):
    document = choose(rae, upload(rae, BOLD), roles={LAST_RESORT_LINE: Role.BACKGROUND})
    [question] = list_joined_questions(document)
    document = choose(rae, document, answers={question.id: IN_ORDER})
    assert not list_warnings(document.revisions.get())
    document = choose(rae, document, roles={LAST_RESORT_LINE: Role.STEPS})
    assert [question.answer for question in list_joined_questions(document)] == [None]
    assert list_warnings(document.revisions.get())


@pytest.mark.parametrize("is_from_earlier_version", [False, True])
def test_edited_draft_is_confirmed_and_keeps_its_edits(rae, is_from_earlier_version):
    document = upload(rae, NUMBERED)
    if is_from_earlier_version:
        del document.import_report["unconfirmed"]
        document.save()
    edited = edit(document.revisions.get(), rae)
    assert list_warnings(edited)
    [question] = list_joined_questions(document)
    choose(rae, document, answers={question.id: IN_ORDER})
    assert (document.revisions.get().content, list_warnings(edited)) == (edited.content, [])


@pytest.mark.parametrize("is_from_earlier_version", [False, True])
def test_edited_draft_keeps_the_warning_if_a_choice_cannot_remove_its_section(rae, is_from_earlier_version):
    document = upload(rae, NUMBERED)
    if is_from_earlier_version:
        del document.import_report["unconfirmed"]
        document.save()
    edited = edit(document.revisions.get(), rae)
    document = choose(rae, document, roles={LAST_RESORT_LINE: Role.PROCEDURE})
    assert not list_joined_questions(document)
    assert "Viimeinen keino" in list_warnings(edited)[0].message


def test_page_shows_the_warning_and_the_api_comment_justifies_it(rae):
    revision = upload(rae, NUMBERED).revisions.get()
    path = f"/playbooks/{revision.playbook.slug}/revisions/1"
    [warning] = list_warnings(revision)
    form = sign_in(rae, force=True).get(f"{path}/").context["form"]
    assert (warning in form.open_findings, form["comment"].value()) == (True, "")
    response = make_api_client(rae).post(f"/api/v1{path}/publication", {"comment": "Both run."}, "application/json")
    assert response.status_code in (201, 202)
    revision.refresh_from_db()
    assert {reason["code"]: reason["reason"] for reason in revision.reasons}[warning.code] == "Both run."
