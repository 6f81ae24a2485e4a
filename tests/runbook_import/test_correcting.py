"""Corrections to an imported document apply to its drafts immediately and can be undone."""

from __future__ import annotations

import pytest

from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_document
from apps.playbooks.lifecycle import revise
from apps.playbooks.linter.linter import build_report
from apps.playbooks.models import Document, Revision
from apps.runbook_import import lifecycle, stored_drafts
from tests.support.clients import make_api_client, sign_in

# Corrections refer to line numbers: the rollback steps are lines 5 to 7, and the “Data” heading is line 9.
TEXT = b"""# Shop rollback

## Rollback steps

1. Delete the keys of the cache with `redis-cli flushdb`
2. Open the shop
3. The shop sells bread.

## Data

1. Restore the tables
"""


@pytest.fixture
def document(rae) -> Document:
    return lifecycle.create_from_upload(rae.organisation, by=rae, data=TEXT)


def test_correction_reclassifies_line(rae, document):
    # Line 7 is the third step, “The shop sells bread.”
    lifecycle.correct(document, by=rae, line=7, correction="background")
    document.refresh_from_db()
    draft = Revision.objects.get(document=document, playbook__slug="shop-rollback")
    assert "The shop sells bread." in parse(draft.content).background
    assert draft.edits == 1
    assert next(line["text"] for line in document.import_report["lines"] if line["line"] == 7).startswith(
        "Imported as background"
    )
    # "part" merges the line into the previous step.
    lifecycle.correct(document, by=rae, line=7, correction="part")
    draft.refresh_from_db()
    assert "The shop sells bread." not in parse(draft.content).background
    assert "- name: Open the shop\n  manual: The shop sells bread.\n" in draft.content


def test_destructive_action_is_opt_in_and_can_be_undone(rae, document):
    draft = Revision.objects.get(document=document)
    assert "use:" not in draft.content
    url = f"/playbooks/documents/{document.pk}/"
    client = sign_in(rae, force=True)
    assert 'value="5 cache.flush"' in client.get(f"{url}?tab=playbooks").content.decode()
    # Accept the suggested automation for line 5. The value is "<line> <correction>".
    unconfirmed = client.post(f"{url}corrections/", {"correction": "5 cache.flush"})
    assert (unconfirmed.status_code, unconfirmed.context["error"].extra["field"]) == (422, "confirm")
    assert Revision.objects.get(document=document).content == draft.content
    response = client.post(f"{url}corrections/", {"correction": "5 cache.flush", "confirm": "on"})
    assert (response.status_code, response["Location"]) == (302, f"{url}?tab=lines#line-5")
    draft.refresh_from_db()
    assert "use: cache.flush" in draft.content
    assert 'value="5 person"' in client.get(f"{url}?tab=playbooks").content.decode()
    # Convert it back to a manual step.
    client.post(f"{url}corrections/", {"correction": "5 person"})
    draft.refresh_from_db()
    assert "use:" not in draft.content


TARGET = {"deployment": "{target.reference}"}
ANNOUNCEMENT = {"text": "{playbook.name}: {incident.title}. {rollback.url}"}
# For each key of a released version: a step that it converted, and the parameters that it gave the action.
RELEASED_CONVERSIONS = [
    ("hosting.rollback", "Use Instant Rollback in the dashboard", TARGET),
    ("hosting.switch_alias", "Run `vercel alias set <url> shop.example.com`", {"alias": "shop.example.com", **TARGET}),
    ("hosting.maintenance_on", "Enable maintenance mode", {}),
    ("hosting.maintenance_off", "Disable maintenance mode", {}),
    ("hosting.roll_back_variable", "Set the environment variable to its old value", {"variable": "{inputs.variable}"}),
    ("cache.delete_prefix", "Clear the page cache", {"prefix": "{inputs.cache_prefix}"}),
    ("cache.delete_prefix", "`redis-cli --scan --pattern 'page:*' | xargs redis-cli del`", {"prefix": "page:"}),
    ("code.revert_pull_request", "Revert the pull request", {"pull_request": "{inputs.pull_request}"}),
    ("flags.flags_off", "Turn off the new feature flags", {"flags": "{release.flags}"}),
    ("flags.flags_off", "Turn off the flag `new-cart`", {"flags": ["new-cart"]}),
    ("database.run_script", "Run `psql -h db1 shop -f down.sql`", {"script": "{inputs.script}"}),
    ("database.run", "Run `npm run db:rollback`", {"command": "db-rollback"}),
    ("backend.run", "Run `npm run cache:clear`", {"command": "cache-clear"}),
    ("chat.post", "Notify the team in #shop-incidents", {**ANNOUNCEMENT, "channel": "#shop-incidents"}),
    ("chat.post", "Tell the team", ANNOUNCEMENT),
]


@pytest.mark.parametrize(("key", "instruction", "parameters"), RELEASED_CONVERSIONS)
def test_api_converts_steps_as_released_versions_did(rae, key, instruction, parameters):
    text = f"# Shop rollback\n\n1. Close the till\n2. {instruction}\n"
    document = lifecycle.create_from_upload(rae.organisation, by=rae, data=text.encode())
    response = make_api_client(rae).post(
        f"/api/v1/playbooks/documents/{document.pk}/corrections",
        {"line": 4, "treat_as": key},
        content_type="application/json",
    )
    assert response.status_code == 200, response.content
    assert (response.json()["drafts"][0]["steps"][1]["automation"], response.json()["left_out"]) == (key, [])
    definition = parse(Revision.objects.get(document=document).content)
    _, action, *further_steps = to_document(definition)["steps"]
    assert (action["use"], action.get("with", {}), action["replaces"]) == (key, parameters, instruction)
    merge = ["code.merge_pull_request"] if key == "code.revert_pull_request" else []
    assert [step["use"] for step in further_steps] == merge
    assert all(declared.required for declared in definition.inputs)
    assert build_report(definition, get_installed_catalogue()).errors == ()


def test_covered_step_is_shown_and_can_be_kept(rae):
    text = b"# Shop rollback\n\n1. Run `git revert HEAD`\n2. Run `git push`\n"
    document = lifecycle.create_from_upload(rae.organisation, by=rae, data=text)
    lifecycle.correct(document, by=rae, line=3, correction="code.revert_pull_request")
    assert len(parse(Revision.objects.get(document=document).content).steps) == 2
    url = f"/playbooks/documents/{document.pk}/"
    assert 'value="4 person"' in sign_in(rae, force=True).get(f"{url}?tab=playbooks").content.decode()
    sign_in(rae, force=True).post(f"{url}corrections/", {"correction": "4 person"})
    assert parse(Revision.objects.get(document=document).content).steps[2].instructions == "Run `git push`"


def test_restoring_step_is_chosen_on_the_page(rae):
    text = b"# Database restore\n\n1. Rewind to 02:00\n2. Open the shop\n"
    document = lifecycle.create_from_upload(rae.organisation, by=rae, data=text)
    url = f"/playbooks/documents/{document.pk}/"
    assert 'value="restore_step-1=3"' in sign_in(rae, force=True).get(url).content.decode()
    assert sign_in(rae, force=True).post(f"{url}choices/", {"answers": "restore_step-1=3"}).status_code == 302
    assert [step.restores_database for step in parse(Revision.objects.get(document=document).content).steps] == [
        True,
        False,
    ]


def test_toggling_procedure_heading_adds_or_removes_draft(rae, document):
    # Line 9 is the “Data” heading: first treat it as a separate procedure, then as background.
    corrected = lifecycle.correct(document, by=rae, line=9, correction="procedure")
    assert sorted(stored_drafts.get_draft_keys(corrected).values()) == [3, 9]
    assert document.revisions.count() == 2
    lifecycle.correct(document, by=rae, line=9, correction="background")
    assert [revision.playbook.slug for revision in stored_drafts.list_drafts(document)] == ["shop-rollback"]


def test_correction_never_overwrites_editor_changes(rae, document):
    draft = Revision.objects.get(document=document)
    edited_text = draft.content.replace("Open the shop", "Open the shop and look")
    revise(draft, by=rae, content=edited_text, edits=draft.edits)
    with pytest.raises(ApplicationError, match="has changed since the import"):
        # The correction "out" leaves a line out of the draft.
        lifecycle.correct(document, by=rae, line=7, correction="out")
    draft.refresh_from_db()
    assert draft.content == edited_text


def test_unauthorised_or_invalid_correction_is_rejected(rae, ivo, mallory, document):
    with pytest.raises(ForbiddenError):
        # Ivo can only read playbooks. The correction "out" leaves a line out of the draft.
        lifecycle.correct(document, by=ivo, line=7, correction="out")
    with pytest.raises(InvalidInputError, match="Nothing was changed"):
        lifecycle.correct(document, by=rae, line=7, correction="hosting.destroy")
    # The form expects "<line> <correction>". No block starts at line 8, and line 7 has no command to replace.
    for correction in ("", "7", "x step", "99999999 step", "7 step step", "8 step", "7 cache.flush"):
        assert (
            sign_in(rae, force=True)
            .post(f"/playbooks/documents/{document.pk}/corrections/", {"correction": correction})
            .status_code
            == 422
        )
    # Another organisation cannot see the document, while an editor can correct it.
    assert (
        make_api_client(mallory)
        .post(
            f"/api/v1/playbooks/documents/{document.pk}/corrections",
            {"line": 7, "treat_as": "out"},
            content_type="application/json",
        )
        .status_code
        == 404
    )
    response = make_api_client(rae).post(
        f"/api/v1/playbooks/documents/{document.pk}/corrections",
        {"line": 7, "treat_as": "out"},
        content_type="application/json",
    )
    assert response.status_code == 200, response.content
    assert next(line for line in response.json()["lines"] if line["line"] == 7)["text"].startswith("Not imported")


def test_last_step_cannot_be_removed(rae):
    document = lifecycle.create_from_upload(rae.organisation, by=rae, data=b"# Way back\n\n1. Go back\n")
    with pytest.raises(InvalidInputError, match="No playbook would be left"):
        # Line 3 is the only step, and "out" would leave it out.
        lifecycle.correct(document, by=rae, line=3, correction="out")


def test_same_title_creates_new_playbook_unless_document_is_an_update(rae):
    """Documents that only share a title are separate playbooks; an extended copy is a new revision."""
    trains = b"# Rollback procedure\n\n1. Stop the trains.\n2. Put the old timetable back.\n"
    bakery = b"# Rollback procedure\n\n1. Close the till.\n2. Print the old price list.\n"
    revisions = [
        stored_drafts.list_drafts(lifecycle.create_from_upload(rae.organisation, by=rae, data=content))[0]
        for content in (trains, bakery, trains + b"3. Tell the stations.\n")
    ]
    assert [(revision.playbook.slug, revision.number) for revision in revisions] == [
        ("rollback-procedure", 1),
        ("rollback-procedure-2", 1),
        ("rollback-procedure", 2),
    ]


def test_legacy_import_is_viewable_but_rejects_corrections(rae, document):
    del document.import_report["drafts"]  # older versions did not store this key
    document.save()
    html = sign_in(rae, force=True).get(f"/playbooks/documents/{document.pk}/").content.decode()
    assert "imported by an older version" in html
    assert "Delete the keys of the cache" in html
    with pytest.raises(ApplicationError, match="import it again"):
        lifecycle.correct(document, by=rae, line=7, correction="out")
