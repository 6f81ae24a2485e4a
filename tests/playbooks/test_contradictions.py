"""The linter detects the eleven contradictions among the five procedures, and passes once each is fixed.

Each case expresses the conflicting rules as small playbooks, with the IDs of the source requirements.
"""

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
    # C1: error rate thresholds
    "C1 thresholds": Contradiction(  # S5-03 against S1-19
        "limits_disagree",
        "triggers: [{signal: error_rate_percent, above: 5, for_minutes: 5}]",
        ("above: 5, for_minutes: 5", "above: 1"),
        published_text="triggers: [{signal: error_rate_percent, above: 1}]",
    ),
    "C1 windows": Contradiction(  # S4-09 against S3-14
        "limits_disagree",
        "triggers: [{signal: error_rate_percent, above: 10, for_minutes: 15}]",
        (", for_minutes: 15", ""),
        published_text="triggers: [{signal: Error rate percent, above: 10}]",
    ),
    # C2: who approves the same rollback
    "C2 one approver versus two": Contradiction(  # S1-21 against S2-11, S2-12
        "approvals_disagree",
        "approvals: {all_of: [incident-commander], due_minutes: 5}",
        ("[incident-commander]", "[founder, client-success-lead]"),
        published_text="approvals: {all_of: [founder, client-success-lead], due_minutes: 5}",
    ),
    "C2 no approver versus two": Contradiction(  # S4-06, S5-02 against S2-11
        "approvals_disagree",
        "approvals: {all_of: [founder, client-success-lead], by_severity: {P0: {all_of: [], told_after: [cto]}}}",
        (", by_severity: {P0: {all_of: [], told_after: [cto]}}", ""),
        published_text="approvals: {all_of: [founder, client-success-lead], due_minutes: 5}",
    ),
    # C3: a damaged database at P0
    "C3 in one playbook": Contradiction(  # S4-06 against S4-36
        "destroys_unasked",
        RESTORE_POINT_INPUT + "approvals: {all_of: [cto], by_severity: {P0: {all_of: [], told_after: [cto]}}}",
        ("{all_of: [], told_after: [cto]}", "{all_of: [cto], due_minutes: 5}"),
        steps=RESTORE_STEPS,
    ),
    "C3 in two playbooks": Contradiction(  # S4-03, S4-06 against S4-36, S4-52
        "approvals_disagree",
        "approvals: {all_of: [engineering-lead], by_severity: {P0: {all_of: [], told_after: [cto]}}}\n"
        "decisions: [{issue: Records are corrupt or missing, wrong: [data], severity: P0}]",
        ("wrong: [data]", "wrong: [outage]"),
        published_text=RESTORE_POINT_INPUT + "approvals: {all_of: [cto]}\n"
        "decisions: [{issue: Database corruption, wrong: [data], severity: P0}]",
        published_steps=RESTORE_STEPS,
    ),
    # C4: detection and closure targets that the timings cannot meet
    "C4 time to detect": Contradiction(  # S5-41 against S5-03
        "noticed_too_late",
        "triggers: [{signal: error_rate_percent, above: 5, for_minutes: 5}]\ntargets: {notice_minutes: 5}",
        ("notice_minutes: 5", "notice_minutes: 8"),
    ),
    "C4 time to close": Contradiction(  # S5-44 against S5-31
        "closed_too_early",
        "targets: {close_minutes: 15}\n"
        "verification: [{title: Watch, until_minutes: 15, items: [Read the error rate.]}]",
        ("close_minutes: 15", "close_minutes: 30"),
    ),
    "C4 time to close with manual monitoring": Contradiction(  # S5-44 against S5-31
        "closed_too_early",
        "targets: {close_minutes: 15}\nchecklists: [{title: First, items: [Watch the graphs for 15 minutes.]}]",
        ("close_minutes: 15", "close_minutes: 30"),
    ),
    # C5: a 30-minute target that must cover both approval and a restore
    "C5 target": Contradiction(  # S2-02 against S2-12, S4-35
        "target_infeasible",
        RESTORE_POINT_INPUT + "approvals: {all_of: [cto], due_minutes: 5}\ntarget_minutes: 30\nrto_minutes: 60",
        ("target_minutes: 30", "target_minutes: 60"),
        steps=RESTORE_STEPS.replace("1500", "1800"),
    ),
    # C6: update cadence
    "C6 cadence": Contradiction(  # S5-38 against S2-28, S4-65
        "cadences_disagree",
        "update_cadence_minutes: 5",
        ("minutes: 5", "minutes: 15"),
        published_text="update_cadence_minutes: 15",
    ),
    "C6 interval stated in a message": Contradiction(  # the cadence of S5-38 with the promise of S2-27
        "promise_without_timer",
        "update_cadence_minutes: 5\nmessages: [{name: Started, text: 'Started. Next update in 15 minutes.'}]",
        ("15 minutes", "{playbook.update_cadence_minutes} minutes"),
    ),
    # C7: postmortem deadline
    "C7 deadline": Contradiction(  # S2-36 against S4-55, S5-36
        "deadlines_disagree",
        "checklists: [{title: After, items: [{text: Conduct the incident review., due_business_days: 3}]}]",
        ("due_business_days: 3", "due_minutes: 1440"),
        published_text=(
            "checklists: [{title: After, items: [{text: Hold the post-mortem meeting., due_minutes: 1440}]}]"
        ),
    ),
    # C8: claiming no data loss after a restore
    "C8 claim": Contradiction(  # S5-39 against S4-35, S4-40
        "denies_loss",
        RESTORE_POINT_INPUT + "messages: [{name: Resolved, audience: public, text: No data was lost along the way.}]",
        ("No data was lost along the way.", "What was written after the restore point is missing."),
        steps=RESTORE_STEPS,
    ),
    # C9: recent orders, after a restore
    "C9 orders": Contradiction(  # S4-43 against S4-40
        "looks_past_the_restore",
        RESTORE_POINT_INPUT + "checklists: [{title: Verify the data, items: [Recent orders are present.]}]",
        ("Recent orders are", "The latest orders before the restore point are"),
        steps=RESTORE_STEPS,
    ),
    # C10: reverting commits
    "C10 manual": Contradiction(  # S3-23 against S5-17
        "forced_push",
        "approvals: {all_of: [team-lead]}",
        ("git reset --hard and git push --force.", "git revert and git push."),
        steps="\n  - {name: Take the release back, human: Run git reset --hard and git push --force.}" + ROLLBACK_STEPS,
    ),
    "C10 automated": Contradiction(  # S3-23 against S5-17
        "forced_push",
        "approvals: {all_of: [team-lead]}",
        ("code.reset_branch, with: {commit", "code.revert_pull_request, with: {pull_request"),
        steps='\n  - {name: Take it back, use: code.reset_branch, with: {commit: "{target.commit}"}}' + ROLLBACK_STEPS,
    ),
    # C11: "rollback" that is a promotion
    "C11 automated": Contradiction(  # S3-18, S4-21 against S1-22, S2-18
        "promoted_back",
        "approvals: {all_of: [team-lead]}",
        ("hosting.promote", "hosting.rollback"),
        steps=ROLLBACK_STEPS.replace("hosting.rollback", "hosting.promote"),
    ),
    "C11 manual": Contradiction(  # S3-18, S4-21 against S1-22, S2-18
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


def test_all_eleven_contradictions_are_covered() -> None:
    assert {name.split()[0] for name in CASES} == {f"C{number}" for number in range(1, 12)}
