"""The linter detects contradictions within and between playbooks, and passes once each is fixed."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import pytest

from apps.playbooks.definition.catalogue import OrganisationContext, get_installed_catalogue
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.linter import build_report

ROLLBACK_STEPS = """
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: The service answers, check: {path: /api/health}}
"""
RESTORE_STEPS = """
  - {name: Restore the database, use: database.restore, with: {time: "{inputs.point}"}, usual_seconds: 1500}
  - {name: The service answers, check: {path: /api/health}}
"""
RESTORE_POINT_INPUT = "inputs: {point: {title: Restore to, kind: time}}\n"


@dataclass(frozen=True)
class Contradiction:
    """`text` is linted against `published_text`; `repair` is the replacement in `text` that fixes it."""

    code: str
    text: str
    repair: tuple[str, str]
    published_text: str = ""
    steps: str = ROLLBACK_STEPS
    published_steps: str = field(default=ROLLBACK_STEPS)


CASES = {
    # Error rate thresholds
    "thresholds": Contradiction(
        "limits_disagree",
        "triggers: [{signal: error_rate_percent, above: 5, for_minutes: 5}]",
        ("above: 5, for_minutes: 5", "above: 1"),
        published_text="triggers: [{signal: error_rate_percent, above: 1}]",
    ),
    "windows": Contradiction(
        "limits_disagree",
        "triggers: [{signal: error_rate_percent, above: 10, for_minutes: 15}]",
        (", for_minutes: 15", ""),
        published_text="triggers: [{signal: Error rate percent, above: 10}]",
    ),
    # Who approves the same rollback
    "one approver versus two": Contradiction(
        "approvals_disagree",
        "approvals: {all_of: [incident-commander], due_minutes: 5}",
        ("[incident-commander]", "[founder, client-success-lead]"),
        published_text="approvals: {all_of: [founder, client-success-lead], due_minutes: 5}",
    ),
    "no approver versus two": Contradiction(
        "approvals_disagree",
        "approvals: {all_of: [founder, client-success-lead], by_severity: {P0: {all_of: [], told_after: [cto]}}}",
        (", by_severity: {P0: {all_of: [], told_after: [cto]}}", ""),
        published_text="approvals: {all_of: [founder, client-success-lead], due_minutes: 5}",
    ),
    # A damaged database at P0
    "approvers in one playbook": Contradiction(
        "destroys_unasked",
        RESTORE_POINT_INPUT + "approvals: {all_of: [cto], by_severity: {P0: {all_of: [], told_after: [cto]}}}",
        ("{all_of: [], told_after: [cto]}", "{all_of: [cto], due_minutes: 5}"),
        steps=RESTORE_STEPS,
    ),
    "approvers in two playbooks": Contradiction(
        "approvals_disagree",
        "approvals: {all_of: [engineering-lead], by_severity: {P0: {all_of: [], told_after: [cto]}}}\n"
        "decisions: [{issue: Records are corrupt or missing, wrong: [data], severity: P0}]",
        ("wrong: [data]", "wrong: [outage]"),
        published_text=RESTORE_POINT_INPUT + "approvals: {all_of: [cto]}\n"
        "decisions: [{issue: Database corruption, wrong: [data], severity: P0}]",
        published_steps=RESTORE_STEPS,
    ),
    # Detection and closure targets that the timings cannot meet
    "time to detect": Contradiction(
        "noticed_too_late",
        "triggers: [{signal: error_rate_percent, above: 5, for_minutes: 5}]\ntargets: {notice_minutes: 5}",
        ("notice_minutes: 5", "notice_minutes: 8"),
    ),
    "time to close": Contradiction(
        "closed_too_early",
        "targets: {close_minutes: 15}\n"
        "verification: [{title: Watch, until_minutes: 15, items: [Read the error rate.]}]",
        ("close_minutes: 15", "close_minutes: 30"),
    ),
    "time to close with manual monitoring": Contradiction(
        "closed_too_early",
        "targets: {close_minutes: 15}\nchecklists: [{title: First, items: [Watch the graphs for 15 minutes.]}]",
        ("close_minutes: 15", "close_minutes: 30"),
    ),
    # A 30-minute target that must cover both approval and a restore
    "target duration": Contradiction(
        "target_infeasible",
        RESTORE_POINT_INPUT + "approvals: {all_of: [cto], due_minutes: 5}\ntarget_minutes: 30\nrto_minutes: 60",
        ("target_minutes: 30", "target_minutes: 60"),
        steps=RESTORE_STEPS.replace("1500", "1800"),
    ),
    # Update cadence
    "cadence": Contradiction(
        "cadences_disagree",
        "update_cadence_minutes: 5",
        ("minutes: 5", "minutes: 15"),
        published_text="update_cadence_minutes: 15",
    ),
    "interval stated in a message": Contradiction(
        "promise_without_timer",
        "update_cadence_minutes: 5\nmessages: [{name: Started, text: 'Started. Next update in 15 minutes.'}]",
        ("15 minutes", "{playbook.update_cadence_minutes} minutes"),
    ),
    # Postmortem deadline
    "postmortem deadline": Contradiction(
        "deadlines_disagree",
        "checklists: [{title: After, items: [{text: Conduct the incident review., due_business_days: 3}]}]",
        ("due_business_days: 3", "due_minutes: 1440"),
        published_text=(
            "checklists: [{title: After, items: [{text: Hold the post-mortem meeting., due_minutes: 1440}]}]"
        ),
    ),
    # Claiming no data loss after a restore
    "data loss claim": Contradiction(
        "denies_loss",
        RESTORE_POINT_INPUT + "messages: [{name: Resolved, audience: public, text: No data was lost along the way.}]",
        ("No data was lost along the way.", "What was written after the restore point is missing."),
        steps=RESTORE_STEPS,
    ),
    # Recent orders, after a restore
    "recent orders": Contradiction(
        "looks_past_the_restore",
        RESTORE_POINT_INPUT + "checklists: [{title: Verify the data, items: [Recent orders are present.]}]",
        ("Recent orders are", "The latest orders before the restore point are"),
        steps=RESTORE_STEPS,
    ),
    # Reverting commits
    "revert, manual": Contradiction(
        "forced_push",
        "approvals: {all_of: [team-lead]}",
        ("git reset --hard and git push --force.", "git revert and git push."),
        steps="\n  - {name: Take the release back, human: Run git reset --hard and git push --force.}" + ROLLBACK_STEPS,
    ),
    "revert, automated": Contradiction(
        "forced_push",
        "approvals: {all_of: [team-lead]}",
        ("code.reset_branch, with: {commit", "code.revert_pull_request, with: {pull_request"),
        steps='\n  - {name: Take it back, use: code.reset_branch, with: {commit: "{target.commit}"}}' + ROLLBACK_STEPS,
    ),
    # "rollback" that is a promotion
    "promotion, automated": Contradiction(
        "promoted_back",
        "approvals: {all_of: [team-lead]}",
        ("hosting.promote", "hosting.rollback"),
        steps=ROLLBACK_STEPS.replace("hosting.rollback", "hosting.promote"),
    ),
    "promotion, manual": Contradiction(
        "promoted_back",
        "approvals: {all_of: [team-lead]}",
        ("Click Promote to Production.", "Click Instant Rollback."),
        steps="\n  - {name: Go back in the dashboard, human: Click Promote to Production.}" + ROLLBACK_STEPS,
    ),
}


def build_playbook(slug: str, body: str, steps: str) -> str:
    return f"version: 1\nslug: {slug}\nname: The {slug} one\n{body}\nsteps:{steps}"


def get_lint_codes(text: str, case: Contradiction) -> set[str]:
    """Lint `text` alongside the case's published playbook, if any, and return the finding codes."""
    published = (
        {"beside": parse(build_playbook("beside", case.published_text, case.published_steps))}
        if case.published_text
        else {}
    )
    lint_context = replace(get_installed_catalogue(), context=OrganisationContext(playbooks=published))
    return {finding.code for finding in build_report(parse(text), lint_context).findings}


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_contradiction_is_detected_until_repaired(case: Contradiction) -> None:
    text = build_playbook("mine", case.text, case.steps)
    assert get_lint_codes(text, case) == {case.code}
    # `repair` is (old text, new text).
    assert case.repair[0] in text
    assert get_lint_codes(text.replace(*case.repair), case) == set()
