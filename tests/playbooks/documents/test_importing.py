"""The five sample runbooks are imported unchanged, and every line of them is accounted for."""

from __future__ import annotations

import re
from functools import cache

import pytest

from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, GateStep, HumanStep
from apps.playbooks.documents.import_document import Imported, import_document
from apps.playbooks.documents.line_report import Became
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_yaml
from rollback_portal.sdk.contract import Risk
from tests.playbooks.examples import SMALLEST
from tests.playbooks.seeds import SEEDS

PROCEDURES = {
    "motion-mavericks-rollback-and-hotfix": ["application-rollback", "database-rollback", "hotfix"],
    "motion-mavericks-release-rollback": ["motion-mavericks-release-rollback"],
    "partpulse": [
        "vercel-dashboard-rollback",
        "git-based-rollback",
        "emergency-rollback-script",
        "database-migration-rollback",
        "configuration-rollback-environment-variables",
    ],
    "derrimut": [
        "vercel-deployment-rollback",
        "convex-backend-rollback",
        "database-restore-from-backup",
        "environment-variable-rollback",
    ],
    "pulse-messages": [
        "feature-flag-rollback",
        "vercel-instant-rollback",
        "git-revert-deployment",
        "database-rollback",
        "blue-green-deployment-rollback",
    ],
}
# Every step that is not a person's: whole commands with nothing beside them. All others are offered at most.
TAKEN = {
    "motion-mavericks-release-rollback": {"Roll back the app": "hosting.rollback"},
    "blue-green-deployment-rollback": {"Check health": "check https://app.pulse.example.com/health"},
}
DESTROYING = {
    "motion-mavericks-release-rollback": ["Schema: Undo or compensate any migration that ran"],
    "database-migration-rollback": ["Undo It (have a colleague watch)"],
    "database-rollback": ["As a last resort, restore the latest backup as chapter 15-04 describes", "Undo the newest"],
    "git-based-rollback": ["Publish a Branch at That Commit"],
    "emergency-rollback-script": ["Emergency Rollback Script"],
    "database-restore-from-backup": ["Start the restore"],
}
GUIDANCE = re.compile(r"a person does it|background|a heading|afterwards|when |must be true", re.IGNORECASE)


@cache
def imported(name: str) -> Imported:
    """Return one of the five documents, read once."""
    return import_document(SEEDS[name].read_bytes())


def draft(name: str, slug: str) -> Definition:
    """Return one draft of a document."""
    return next(one for one in imported(name).drafts if one.slug == slug)


def deeds(definition: Definition) -> list[str]:
    """Return what each step is: an action, a check, something a person does or agrees to."""
    words = {HumanStep: "person", GateStep: "gate"}
    return [
        step.use if isinstance(step, ActionStep) else f"check {step.check.use or step.check.path or step.check.url}"
        if isinstance(step, CheckStep) else words[type(step)]
        for step in definition.steps
    ]  # fmt: skip


def test_a_picture_within_the_text_stays_in_the_document() -> None:
    picture = f"[one]: <data:image/png;base64,{'iVBO' * 9_000}>"
    found = import_document(f"# Rollback\n1. Open the shop\n\n![][one]\n\n{picture}".encode())
    assert [step.name for step in found.drafts[0].steps] == ["Open the shop"]
    assert found.entries[-1].text.startswith("Longer than 4,000 characters")


@pytest.mark.parametrize("name", SEEDS)
def test_each_procedure_becomes_a_draft_that_reads_back(name: str) -> None:
    found = imported(name)
    assert [one.slug for one in found.drafts] == PROCEDURES[name]
    assert found.left_out == ()
    for one in found.drafts:
        assert parse(to_yaml(one)) == one


@pytest.mark.parametrize("name", SEEDS)
def test_every_line_is_accounted_for(name: str) -> None:
    found = imported(name)
    said = {at for at, line in enumerate(found.source.lines, start=1) if line.strip()}
    assert [entry.line for entry in found.entries] == sorted(said)
    assert [entry.line for entry in found.entries if entry.text.startswith("Nothing here takes this up")] == []


@pytest.mark.parametrize("name", SEEDS)
def test_the_words_of_a_step_stand_in_the_draft(name: str) -> None:
    found = imported(name)
    texts = {one.slug: re.sub(r"\W+", " ", to_yaml(one)) for one in found.drafts}
    everything = " ".join(texts.values())
    lost = [
        (entry.line, entry.text, word)
        for entry in found.entries
        if GUIDANCE.search(entry.text) and "heading" not in entry.text
        for word in re.findall(r"[A-Za-z]{5,}", found.source.lines[entry.line - 1])
        if word not in texts.get(entry.draft, everything) and word.lower() not in ("bash", "warning", "step")
    ]
    assert lost == []


def test_only_whole_commands_are_taken_and_what_destroys_is_marked() -> None:
    taken: dict[str, dict[str, str]] = {}
    destroying: dict[str, list[str]] = {}
    for one in (draft for name in SEEDS for draft in imported(name).drafts):
        for step, deed in zip(one.steps, deeds(one), strict=True):
            if deed != "person":
                taken.setdefault(one.slug, {})[step.name] = deed
            if isinstance(step, HumanStep) and step.risk is Risk.DESTRUCTIVE:
                destroying.setdefault(one.slug, []).append(step.name)
    assert taken == TAKEN
    assert destroying == DESTROYING


def test_who_must_agree_is_read_by_severity_and_by_procedure() -> None:
    release = draft("motion-mavericks-release-rollback", PROCEDURES["motion-mavericks-release-rollback"][0])
    assert (release.approvals.all_of, release.approvals.due_minutes) == (("founder", "client-success-lead"), 5)
    for slug in ("vercel-deployment-rollback", "convex-backend-rollback", "environment-variable-rollback"):
        one = draft("derrimut", slug)
        assert one.approvals_for("P0").nobody
        assert one.approvals_for("P0").told_after == ("engineering-lead", "cto", "on-call-engineer")
        assert one.approvals_for("P1").all_of == ("engineering-lead",)
    restore = draft("derrimut", "database-restore-from-backup")
    assert {restore.approvals_for(severity).all_of for severity in ("P0", "P1", "P2")} == {("cto",)}


def test_gaps_in_messages_become_placeholders() -> None:
    alert = draft("derrimut", "vercel-deployment-rollback").message("Slack Message")
    assert alert is not None
    assert "Severity: {incident.severity}\nReturning to: {target.reference}" in alert.text
    assert "every {playbook.update_cadence_minutes} minutes" in alert.text
    mail = draft("pulse-messages", "vercel-instant-rollback").message("Email to Users")
    assert mail is not None
    assert (mail.audience, mail.subject) == ("public", "Pulse is working again")


def test_the_decision_matrix_is_dealt_out_to_the_procedures_it_names() -> None:
    rules = {one.slug: [rule.issue for rule in one.decisions] for one in imported("pulse-messages").drafts}
    assert rules["blue-green-deployment-rollback"] == ["> 50% users affected"]
    assert len(rules["feature-flag-rollback"]) == 3
    assert [rule.wrong for rule in draft("derrimut", "database-restore-from-backup").decisions] == [("data",)]


def test_a_playbook_copied_from_a_web_page_is_read_and_keeps_its_phone_numbers() -> None:
    copied = SMALLEST.replace("slug: ", "slug:\u00a0") + "contacts: [{name: Sam, phone: 0151234567}]\n"
    found = import_document(f"```yaml\n{copied}```\n".encode())
    assert found.drafts[0].contacts[0].phone == "0151234567"
    assert found.drafts[0].steps == parse(SMALLEST).steps


def test_an_approver_whose_role_is_not_known_here_is_asked_about() -> None:
    text = "# Rollback\n\n## Who needs to approve\nThe CTO and the payments lead approve.\n\n## Steps\n1. Go back\n"
    (entry,) = (one for one in import_document(text.encode()).entries if one.became is Became.DECISION)
    assert entry.text == "“payments lead” is no role that is known here. Set who must approve."
