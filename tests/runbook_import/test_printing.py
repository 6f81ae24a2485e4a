"""A printed playbook can be followed manually during a portal outage and re-imports to the same content."""

from __future__ import annotations

from dataclasses import replace

import pytest

from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import content_hash, to_document
from apps.playbooks.printing.manual_instructions import ACTION_ALIASES, HTTP_ACTIONS, MANUAL_INSTRUCTIONS
from apps.playbooks.printing.runbook import to_markdown
from apps.runbook_import.importer import import_document
from apps.runbook_import.line_report import LineOutcome
from apps.runbook_import.outline.choices import IN_ORDER, Choices, QuestionKind
from apps.runbook_import.text.source import UnreadableDocumentError
from tests.playbooks.examples import FULL_PLAYBOOK, MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.shipped import load_shipped
from tests.support.clients import make_api_client, sign_in

PLAYBOOKS = {playbook.definition.slug: playbook.text for playbook in load_shipped()}
PLAYBOOKS["all-fields"] = FULL_PLAYBOOK


def render_prose(definition: Definition) -> bytes:
    """Return the printed playbook without its trailing machine-readable block."""
    return to_markdown(definition).partition("<details>")[0].encode()


@pytest.mark.parametrize("name", PLAYBOOKS)
def test_printed_playbook_reimports_with_same_content(name: str) -> None:
    definition = parse(PLAYBOOKS[name])
    import_result = import_document(to_markdown(definition, origin="revision 7, published 18 August 2026").encode())
    assert import_result.outline is None
    assert [content_hash(draft) for draft in import_result.drafts] == [content_hash(definition)]
    assert {entry.outcome for entry in import_result.entries} == {LineOutcome.UNDERSTOOD}


@pytest.mark.parametrize("name", PLAYBOOKS)
def test_prose_alone_contains_every_step(name: str) -> None:
    definition = parse(PLAYBOOKS[name])
    questions = import_document(render_prose(definition)).outline.questions
    answers = {question.id: IN_ORDER for question in questions if question.kind is QuestionKind.ROLLS_BACK_TWICE}
    import_result = import_document(render_prose(definition), Choices(answers=answers))
    assert len(import_result.drafts) == 1
    reimported, original = to_document(import_result.drafts[0]), to_document(definition)
    original.get("approvals", {}).pop("expires_minutes", None)  # not printed
    for field in ("slug", "name", "when_not_to_use", "approvals", "records"):
        assert reimported.get(field) == original.get(field)
    steps_text = " ".join(str(step) for step in reimported["steps"])
    assert [step.name for step in definition.steps if step.name not in steps_text] == []


def test_prose_steps_import_as_manual_steps() -> None:
    assert to_document(import_document(render_prose(parse(MINIMAL_PLAYBOOK))).drafts[0])["steps"][2] == {
        "name": "Clear cached share links",
        "human": "Run `redis-cli --scan --pattern 'share:*' | xargs redis-cli unlink`.",
        "risk": "destructive",
    }


def test_step_deleted_from_prose_is_reported_and_stays_in_draft() -> None:
    markdown = to_markdown(parse(MINIMAL_PLAYBOOK))
    without_step = markdown.replace(markdown[markdown.index("3. **Clear") : markdown.index("4. **The portal")], "")
    import_result = import_document(without_step.encode())
    assert import_result.drafts == (parse(MINIMAL_PLAYBOOK),)
    assert [
        note
        for note in import_result.omissions
        if "Step 3, “Clear cached share links”, is missing from the text" in note
    ]


def test_printout_includes_commands_blanks_and_approvers() -> None:
    markdown = to_markdown(parse(MINIMAL_PLAYBOOK))
    assert "- Founder + Client Success Lead must approve, within 5 minutes." in markdown
    assert "- [ ] Rollback target deployment: ____" in markdown
    assert "2. **Put the previous version back**\n   - Vercel: Run `vercel rollback <rollback target" in markdown
    assert "Heroku: Run `heroku releases:rollback <rollback target deployment> --app <app>`." in markdown
    assert "curl -sSi '<public URL>/api/health'" in markdown


def test_every_provider_action_has_manual_instructions() -> None:
    catalogue = get_installed_catalogue()
    documented_actions = MANUAL_INSTRUCTIONS.keys() | ACTION_ALIASES.keys()
    documented_actions |= {
        use
        for use in catalogue.iter_uses()
        if all(
            action.action.manual_instructions or any(command.instructions for command in action.action.commands)
            for action in catalogue.get_actions(use)
        )
    }
    missing = [
        use
        for use in catalogue.iter_uses()
        if use not in documented_actions and use.partition(".")[2] not in HTTP_ACTIONS
    ]
    assert missing == []


def test_edited_prose_lines_are_flagged() -> None:
    markdown = to_markdown(parse(MINIMAL_PLAYBOOK)).replace("within 5 minutes", "within 50 minutes")
    import_result = import_document(markdown.encode())
    flagged_lines = [
        import_result.source.lines[entry.line - 1]
        for entry in import_result.entries
        if entry.outcome is LineOutcome.DECISION
    ]
    assert flagged_lines == ["- Founder + Client Success Lead must approve, within 50 minutes."]


def test_corrupt_embedded_playbook_is_rejected_with_line_number() -> None:
    markdown = to_markdown(parse(MINIMAL_PLAYBOOK)).replace("use: hosting.rollback", "use: nowhere.rollback")
    line = next(number for number, text in enumerate(markdown.split("\n"), start=1) if "nowhere" in text)
    with pytest.raises(UnreadableDocumentError, match=rf"YAML is invalid: line {line}: .*nowhere"):
        import_document(markdown.encode())


def test_message_containing_code_fences_round_trips(rae) -> None:
    text = MINIMAL_PLAYBOOK + 'messages: [{name: Log, text: "```\\nvercel logs\\n```\\n````"}]\n'
    import_result = import_document(to_markdown(parse(text)).encode())
    assert import_result.drafts == (parse(text),)


def test_revision_exports_as_markdown_and_yaml(mavericks, rae, sam, mallory):
    """Rae edits playbooks; Sam is a stakeholder (403), and Mallory belongs to another organisation (404)."""
    revision = RevisionFactory(organisation=mavericks, published=True)
    url = "/api/v1/playbooks/portal-release-rollback/revisions/1"
    client = make_api_client(rae)
    # The API negotiates the format, and the Markdown export can be imported again.
    markdown_response = client.get(url, headers={"Accept": "text/markdown"})
    assert markdown_response["Content-Type"] == "text/markdown; charset=utf-8"
    assert f"`{revision.content_hash}`" in markdown_response.content.decode()
    reimported = client.post("/api/v1/playbooks", markdown_response.content, content_type="text/markdown").json()
    assert (reimported["slug"], reimported["revision"], reimported["content_hash"]) == (
        "portal-release-rollback",
        2,
        revision.content_hash,
    )
    assert client.get(url, headers={"Accept": "application/yaml"}).content.decode() == MINIMAL_PLAYBOOK
    assert client.get(url, headers={"Accept": "*/*"}).json()["number"] == 1
    # The pages offer the same downloads, plus a print view.
    page_url = "/playbooks/portal-release-rollback/revisions/1"
    assert sign_in(rae, force=True).get(f"{page_url}/playbook.md").content == markdown_response.content
    assert sign_in(rae, force=True).get(f"{page_url}/playbook.yaml").content.decode() == MINIMAL_PLAYBOOK
    html = sign_in(rae, force=True).get(f"{page_url}/print/").content.decode()
    assert "<code>vercel rollback &lt;rollback target deployment&gt;</code>" in html
    assert "Completed at ____" in html
    assert [sign_in(person, force=True).get(f"{page_url}/print/").status_code for person in (sam, mallory)] == [
        403,
        404,
    ]


def test_step_approval_prints_how_many_of_its_roles_must_approve() -> None:
    definition = parse(MINIMAL_PLAYBOOK)
    approvals = replace(definition.approvals, all_of=(), any_of=("founder", "auditor"), needed=1)
    step = replace(definition.steps[0], approvals=approvals)
    assert b"Approval: Requires 1 of the following" in render_prose(replace(definition, steps=(step,)))
