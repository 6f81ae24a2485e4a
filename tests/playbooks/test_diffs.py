"""Playbook diffs: changes in words, risky ones first, and a line diff."""

import copy
import random
import re

import pytest

from apps.playbooks.file_format.difference import diff_playbooks
from apps.playbooks.file_format.difference_risks import ChangeRisk as Risk
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import content_hash, to_document, to_yaml
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from apps.playbooks.yaml_text.writer import emit
from tests.playbooks.examples import FULL_PLAYBOOK, MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import sign_in

FULL = parse(FULL_PLAYBOOK)
MINIMAL_LINES = MINIMAL_PLAYBOOK.splitlines(keepends=True)  # steps 1 to 5 are at indexes 5 to 9
GATE = "  - {name: Sign off, approvals: {all_of: [cto]}}\n"
RESTORE = "  - {name: Restore, human: Restore the backup., risk: destructive}\n"


def list_changes(old, new):
    return diff_playbooks(old and parse(old), parse(new)).list_changes({"cto": "CTO"})


def test_identical_playbooks_have_empty_diff():
    diff = diff_playbooks(FULL, parse(to_yaml(FULL)))
    assert (diff.sentences, diff.lines) == ((), ())


@pytest.mark.parametrize(
    ("old", "new", "risk", "sentence"),
    [
        ('prefix: "share:"', 'prefix: "*"', Risk.DATA_LOSS, "changed from “share:” to “*”."),
        ("name: Look", "name: See", None, "Step 2 renamed from “Look” to “See”."),
        ("status: 204", "status: 200", Risk.SAFEGUARD, "“Look”: Expected status code changed from “204” to “200”."),
        ("below: 1.5", "below: 9", Risk.SAFEGUARD, "changed from “1.5” to “9”."),
        ("evidence: true", "evidence: false", Risk.SAFEGUARD, "Requires evidence changed from “Yes” to “No”."),
        ("on_failure: compensate", "on_failure: continue", Risk.FAILURES, "“Undo completed steps” to “Continue”."),
        ("inputs.scope is all", '"incident.severity in [P0, P1]"', Risk.EFFECT, "severity is any of P0, P1”."),
        ("{all_of: [cto], due", "{any_of: [cto, founder], due", Risk.APPROVALS, "from “CTO” to “CTO or Founder”."),
        ("{all_of: [cto], due", "{all_of: [cto, founder], due", None, "for P1: Approvers changed from “CTO” to"),
        ("[technical-lead, security-specialist]", "[technical-lead]", Risk.APPROVALS, "Required reviewers changed"),
        (", services: [portal]", "", Risk.SCOPE, "Scope: Services changed from “Portal” to “All”."),
        ("only_practice: true", "", Risk.SCOPE, "Drill only changed from “Yes” to “No”."),
        ("above: 1,", "above: 2,", Risk.TRIGGERS, "Threshold changed from “1” to “2”."),
        ("losses:\n  - Share links made since the release stop opening.", "", Risk.DATA_LOSS, "opening.” removed."),
        ("safeguards: [The", "#", Risk.SAFEGUARD, "smoke checks.” removed."),
        ("Compare row counts", "Compare all row counts", None, "Item 1 reworded from “Compare row counts” to"),
        ("[Breathe]", "[Breathe, Call Mux]", None, "Checklist “First”: Item 2 “Call Mux” added."),
        ("Back at", "Up at", None, "Message “Public”: Text changed from “Back at"),
        ("2.5, true", '"2.5", true', Risk.DATA_LOSS, '"2.5"'),
        ("deep: {list", "approvals: x, deep: {list", Risk.DATA_LOSS, "Approvals added: “x”."),
    ],
)
def test_one_edit_is_one_change_with_its_risk(old, new, risk, sentence):
    (change,) = list_changes(FULL_PLAYBOOK, FULL_PLAYBOOK.replace(old, new))
    assert sentence in change.sentence
    assert change.risk == risk


@pytest.mark.parametrize(
    ("line", "added_risk", "removed_risk", "details"),
    [
        (GATE, None, Risk.APPROVALS, "Approvers: CTO"),
        (RESTORE, Risk.IRREVERSIBLE, Risk.IRREVERSIBLE, "Instructions: Restore the backup."),
        ("  - {name: Probe, check: {path: /ready}}\n", None, Risk.SAFEGUARD, "Path: /ready"),
        ("  - {name: On, use: flags.flags_on, with: {flags: [old-ui]}}\n", Risk.EFFECT, Risk.EFFECT, "old-ui"),
        ("  - {name: Done, use: chat.post, with: {text: All clear}}\n", None, None, "All clear"),
    ],
)
def test_added_and_removed_step_says_what_it_does(line, added_risk, removed_risk, details):
    (added,) = list_changes(MINIMAL_PLAYBOOK, MINIMAL_PLAYBOOK + line)
    (removed,) = list_changes(MINIMAL_PLAYBOOK + line, MINIMAL_PLAYBOOK)
    assert (added.verb, added.risk, removed.verb, removed.risk) == ("added", added_risk, "removed", removed_risk)
    assert details in added.after
    assert removed.before == added.after


@pytest.mark.parametrize(
    ("order", "is_risky"), [((6, 7, 8, 5, 9), True), ((9, 5, 6, 7, 8), False), ((5, 6, 7, 9, 8), False)]
)
def test_one_move_is_one_change(order, is_risky):
    (change,) = list_changes(MINIMAL_PLAYBOOK, "".join(MINIMAL_LINES[:5] + [MINIMAL_LINES[index] for index in order]))
    assert (change.verb, bool(change.risk)) == ("moved", is_risky)


def test_first_revision_starts_with_its_risks():
    changes = list_changes(None, FULL_PLAYBOOK.replace("risk: disruptive", "risk: destructive"))
    risks = [change.risk for change in changes]
    assert risks[:5] == [Risk.APPROVALS, Risk.IRREVERSIBLE, *[Risk.DATA_LOSS] * 3]
    assert not any(risks[5:])
    assert {change.verb for change in changes} == {"added"}
    without_placeholders_and_urls = re.sub(r"{.*?}|\S+[/@]\S+", "", " ".join(change.sentence for change in changes))
    assert re.findall(r"\b[a-z]+(?:[_.][a-z]+)+\b", without_placeholders_and_urls) == []  # no stored names


def iter_slots(container):
    """Yield (container, key) for every value in a document."""
    for key in container.keys() if isinstance(container, dict) else range(len(container)):
        yield container, key
        if isinstance(container[key], dict | list):
            yield from iter_slots(container[key])


def mutate(container, key, generator):
    """Edit, delete, duplicate or move a value. Return the text that the review must then show, if there is one."""
    value = container[key]
    operation = generator.choice(["edit", "edit", "edit", "delete", "copy", "move"])
    if operation == "edit" and isinstance(value, str):
        marker = f"zq{generator.randrange(1000)}"
        container[key] = value + marker
        return marker
    if operation == "edit" and isinstance(value, bool):
        container[key] = not value
    elif operation == "edit" and isinstance(value, int | float):
        container[key] = value + 1
        return str(value + 1)
    elif operation in ("copy", "move") and isinstance(container, list):
        entry = copy.deepcopy(value) if operation == "copy" else container.pop(key)
        container.insert(generator.randint(0, len(container)), entry)
    else:
        del container[key]
    return ""


@pytest.mark.slow
def test_every_change_of_the_content_hash_is_shown_with_its_value():
    generator = random.Random(1)
    checked = 0
    for slot in range(len(list(iter_slots(to_document(FULL))))):
        document = to_document(FULL)
        container, key = list(iter_slots(document))[slot]
        expected = mutate(container, key, generator)
        try:
            mutated = parse(emit(document))
        except InvalidPlaybookError:
            continue
        for old, new in ((FULL, mutated), (mutated, FULL)):
            changes = diff_playbooks(old, new).list_changes({})
            assert bool(changes) == (content_hash(old) != content_hash(new)), (key, container)
            assert expected in " ".join(change.sentence for change in changes).lower(), (key, container)
            assert all(change.before != change.after or not change.before for change in changes), changes
            is_risky = [bool(change.risk) for change in changes]
            assert is_risky == sorted(is_risky, reverse=True)
        checked += 1
    assert checked > 200


def test_diff_lines_have_old_and_new_line_numbers():
    new = MINIMAL_PLAYBOOK.replace('prefix: "share:"', 'prefix: "*"')
    lines = diff_playbooks(parse(MINIMAL_PLAYBOOK), parse(new), old_text=MINIMAL_PLAYBOOK, new_text=new).lines
    changed = [(line.kind, line.old_number, line.new_number) for line in lines if line.kind in "-+"]
    # Line 8, the cache step, is replaced; None means that the line is absent on that side.
    assert changed == [("-", 8, None), ("+", None, 8)]
    assert lines[0].kind == "…"  # unchanged leading lines are collapsed


def test_revision_page_folds_yaml_diff_unless_it_is_all_there_is(mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    long_text = "<i>Wait.</i> " * 100
    reworded = MINIMAL_PLAYBOOK.replace("Rollback initiated", long_text).replace("founder, client", "client")
    RevisionFactory(organisation=mavericks, content=reworded, published=True)
    RevisionFactory(organisation=mavericks, content=f"{reworded}# A comment\n")
    client = sign_in(rae, force=True)
    in_words, comment_only = (
        client.get(f"/playbooks/portal-release-rollback/revisions/{number}/").content.decode() for number in (2, 3)
    )
    changes = in_words[in_words.index('id="changes"') : in_words.index('id="yaml-diff">')]
    text = re.sub("</?mark>", "", changes)
    assert text.index("Risk: Weaker approvals") < text.index("Client Success Lead") < text.index("Wait.")
    assert text.count("&lt;i&gt;Wait.") == 100
    assert 'id="yaml-diff" open' in comment_only
    editor = client.get("/playbooks/portal-release-rollback/draft/", follow=True)
    assert 'id="yaml-diff" open' in editor.content.decode()


def test_first_draft_shows_its_risks(mavericks, rae):
    RevisionFactory(organisation=mavericks, content=MINIMAL_PLAYBOOK + RESTORE)
    html = sign_in(rae, force=True).get("/playbooks/portal-release-rollback/revisions/1/").content.decode()
    assert "Instructions: Restore the backup." in html[html.index("Risk: Irreversible step") :]


@pytest.mark.parametrize(("when", "risk"), [("before", Risk.SAFEGUARD), ("after", None)])
def test_removing_from_a_checklist_is_risky_only_before_the_run(when, risk):
    old = f"{MINIMAL_PLAYBOOK}checklists: [{{title: First, when: {when}, items: [Back up, Breathe]}}]\n"
    for new in (MINIMAL_PLAYBOOK, old.replace("Back up, ", ""), old.replace(f"when: {when}", "when: during")):
        assert [change.risk for change in list_changes(old, new)] == [risk]


@pytest.mark.parametrize(("role", "is_risky"), [("cto", False), ("stakeholder", True)])
def test_first_revision_is_compared_with_any_approver(role, is_risky):
    definition = parse(f"version: 1\nslug: a\nname: A\napprovals: {{any_of: [{role}]}}\nsteps:\n{RESTORE}")
    changes = diff_playbooks(None, definition).list_changes({}, approver_roles=["cto"])
    assert (Risk.APPROVALS in [change.risk for change in changes]) is is_risky
