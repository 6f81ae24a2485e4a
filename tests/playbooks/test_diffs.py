"""Playbook diffs: a summary in sentences, followed by a line diff."""

import pytest

from apps.playbooks.file_format.difference import diff_playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_yaml
from tests.playbooks.examples import FULL_PLAYBOOK, MINIMAL_PLAYBOOK


def diff_sentences(old, new):
    return diff_playbooks(parse(old), parse(new)).sentences


def test_identical_playbooks_have_empty_diff():
    assert diff_playbooks(parse(MINIMAL_PLAYBOOK), parse(MINIMAL_PLAYBOOK)).is_empty
    assert diff_sentences(FULL_PLAYBOOK, to_yaml(parse(FULL_PLAYBOOK))) == ()


@pytest.mark.parametrize(
    ("old", "new", "sentence"),
    [
        ('prefix: "share:"', 'prefix: "*"', "Step 3 deletes more keys: prefix changed from share: to *."),
        (
            'prefix: "share:"',
            'prefix: "share:a:"',
            "Step 3 deletes fewer keys: prefix changed from share: to share:a:.",
        ),
        (
            'prefix: "share:"',
            'prefix: "other:"',
            "Step 3 deletes different keys: prefix changed from share: to other:.",
        ),
        ("within_seconds: 60", "within_seconds: 300", "Step 4 check timeout increased from 60s to 300s."),
        (
            "check: {path: /api/health, status: 200",
            "check: {use: metrics.error_rate, with: {window_minutes: 5, below: 1}",
            "Step 4 check changed from /api/health to metrics.error_rate.",
        ),
        ("status: 200", "status: 204", "Step 4 check updated: status changed from 200 to 204."),
        (
            "Clear cached",
            "Delete cached",
            "Step 3 renamed from “Clear cached share links” to “Delete cached share links”.",
        ),
        ("due_minutes: 5", "due_minutes: 9", "Escalation delay (minutes) changed from 5 to 9."),
        (
            "[founder, client-success-lead]",
            "[founder]",
            "1 required approver removed: founder and client-success-lead → founder.",
        ),
        (
            "name: Portal",
            "name: New portal",
            "Name changed from Portal release rollback to New portal release rollback.",
        ),
        (
            "Rollback initiated",
            "We roll back",
            "Step 5 sends a different message: text changed from Rollback initiated",
        ),
        (
            "flags.flags_off",
            "flags.flags_on",
            "Step 1 action changed from flags.flags_off to flags.flags_on.",
        ),
        (
            "slug: portal",
            "target_minutes: 30\nslug: portal",
            "Target duration (minutes) changed from none to 30.",
        ),
    ],
)
def test_single_change_is_described_in_one_sentence(old, new, sentence):
    sentences = diff_sentences(MINIMAL_PLAYBOOK, MINIMAL_PLAYBOOK.replace(old, new))
    assert len(sentences) == 1, sentences
    assert sentences[0].startswith(sentence)


def test_added_removed_and_moved_steps_are_described():
    # Each step is one line; steps 1 to 5 are at indexes 5 to 9.
    lines = MINIMAL_PLAYBOOK.splitlines(keepends=True)
    without_step = "".join(lines[:7] + lines[8:])
    assert diff_sentences(MINIMAL_PLAYBOOK, without_step) == (
        "Step 3 removed: Clear cached share links (cache.delete_prefix).",
    )
    assert diff_sentences(without_step, MINIMAL_PLAYBOOK) == (
        "Step 3 added: Clear cached share links (cache.delete_prefix).",
    )
    swapped = "".join([*lines[:5], lines[6], lines[5], *lines[7:]])
    assert diff_sentences(MINIMAL_PLAYBOOK, swapped) == ("Step 2 moved before step 1: Put the previous version back.",)


def test_every_kind_of_change_is_described():
    changed = (
        FULL_PLAYBOOK.replace("needed: 2", "needed: 1")
        .replace("P1: {all_of: [cto], due_minutes: 10}", "P1: {all_of: [cto], due_minutes: 20}")
        .replace("Failed migration", "Failed move")
        .replace("kind: list, default: [a, b]", "kind: list")
        .replace("Validate tokens", "Look at tokens")
        .replace("name: Public", "name: Open")
        .replace("evidence: true", "evidence: false")
        .replace("gives_up_seconds: 120", "gives_up_seconds: 60")
        .replace("on_failure: compensate", "on_failure: continue")
    )
    summary = "\n".join(diff_sentences(FULL_PLAYBOOK, changed))
    for expected in (
        "2 of founder, technical-lead, on-call-engineer → founder or technical-lead or on-call-engineer.",
        "P1: Escalation delay (minutes) changed from 10 to 20.",
        "Triggers: removed Failed migration.",
        "Triggers: added Failed move.",
        "Changed input “links”.",
        "Changed checklist “Afterwards”.",
        "Removed message “Public”.",
        "Added message “Open”.",
        "Step 3 no longer requires evidence.",
        "Step 1 timeout (seconds) changed from 120 to 60.",
        "Step 1 failure handling changed from “undo completed steps” to “continue”.",
    ):
        assert expected in summary


def test_diff_lines_have_old_and_new_line_numbers():
    new = MINIMAL_PLAYBOOK.replace('prefix: "share:"', 'prefix: "*"')
    lines = diff_playbooks(parse(MINIMAL_PLAYBOOK), parse(new), old_text=MINIMAL_PLAYBOOK, new_text=new).lines
    changed = [(line.kind, line.old_number, line.new_number) for line in lines if line.kind in "-+"]
    # Line 8, the cache step, is replaced; None means that the line is absent on that side.
    assert changed == [("-", 8, None), ("+", None, 8)]
    assert lines[0].kind == "…"  # unchanged leading lines are collapsed


def test_changed_provider_check_parameter_is_named():
    old = MINIMAL_PLAYBOOK.replace("path: /api/health, status: 200", "use: metrics.error_rate, with: {below: 1}")
    new = old.replace("below: 1", "below: 2")
    assert diff_sentences(old, new) == ("Step 4 check updated: below changed from 1 to 2.",)
