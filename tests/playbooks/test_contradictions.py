"""The five procedures contradict each other in eleven places. Each is found by name, and gone once it is repaired.

Every case holds the clashing rules as small playbooks, with the ids of the demands they come from.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import pytest

from apps.playbooks.definition.catalogue import Around, installed
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.linter import report

BACK = """
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: The service answers, check: {path: /api/health}}
"""
RESTORE = """
  - {name: Restore the database, use: database.restore, with: {time: "{inputs.point}"}, usual_seconds: 1500}
  - {name: The service answers, check: {path: /api/health}}
"""
POINT = "inputs: {point: {title: Restore to, kind: time}}\n"


@dataclass(frozen=True)
class Case:
    """Two sides that disagree: `text` is linted, `beside` is published already; `repair` replaces a part of `text`."""

    code: str
    text: str
    repair: tuple[str, str]
    beside: str = ""
    steps: str = BACK
    beside_steps: str = field(default=BACK)


CASES = {
    # C1: when the error rate is too high
    "C1 limits": Case(  # S5-03 against S1-19
        "limits_disagree",
        "triggers: [{signal: error_rate_percent, above: 5, for_minutes: 5}]",
        ("above: 5, for_minutes: 5", "above: 1"),
        beside="triggers: [{signal: error_rate_percent, above: 1}]",
    ),
    "C1 windows": Case(  # S4-09 against S3-14
        "limits_disagree",
        "triggers: [{signal: error_rate_percent, above: 10, for_minutes: 15}]",
        (", for_minutes: 15", ""),
        beside="triggers: [{signal: Error rate percent, above: 10}]",
    ),
    # C2: who agrees to the same rollback
    "C2 one against two": Case(  # S1-21 against S2-11, S2-12
        "approvals_disagree",
        "approvals: {all_of: [incident-commander], due_minutes: 5}",
        ("[incident-commander]", "[founder, client-success-lead]"),
        beside="approvals: {all_of: [founder, client-success-lead], due_minutes: 5}",
    ),
    "C2 nobody against two": Case(  # S4-06, S5-02 against S2-11
        "approvals_disagree",
        "approvals: {all_of: [founder, client-success-lead], by_severity: {P0: {all_of: [], told_after: [cto]}}}",
        (", by_severity: {P0: {all_of: [], told_after: [cto]}}", ""),
        beside="approvals: {all_of: [founder, client-success-lead], due_minutes: 5}",
    ),
    # C3: a damaged database at P0
    "C3 in one playbook": Case(  # S4-06 against S4-36
        "destroys_unasked",
        POINT + "approvals: {all_of: [cto], by_severity: {P0: {all_of: [], told_after: [cto]}}}",
        ("{all_of: [], told_after: [cto]}", "{all_of: [cto], due_minutes: 5}"),
        steps=RESTORE,
    ),
    "C3 in two playbooks": Case(  # S4-03, S4-06 against S4-36, S4-52
        "approvals_disagree",
        "approvals: {all_of: [engineering-lead], by_severity: {P0: {all_of: [], told_after: [cto]}}}\n"
        "decisions: [{issue: Records are corrupt or missing, wrong: [data], severity: P0}]",
        ("wrong: [data]", "wrong: [outage]"),
        beside=POINT + "approvals: {all_of: [cto]}\n"
        "decisions: [{issue: Database corruption, wrong: [data], severity: P0}]",
        beside_steps=RESTORE,
    ),
    # C4: noticed and closed sooner than the clocks allow
    "C4 notice": Case(  # S5-41 against S5-03
        "noticed_too_late",
        "triggers: [{signal: error_rate_percent, above: 5, for_minutes: 5}]\ntargets: {notice_minutes: 5}",
        ("notice_minutes: 5", "notice_minutes: 8"),
    ),
    "C4 close": Case(  # S5-44 against S5-31
        "closed_too_early",
        "targets: {close_minutes: 15}\n"
        "verification: [{title: Watch, until_minutes: 15, items: [Read the error rate.]}]",
        ("close_minutes: 15", "close_minutes: 30"),
    ),
    "C4 close, watched by people": Case(  # S5-44 against S5-31
        "closed_too_early",
        "targets: {close_minutes: 15}\nchecklists: [{title: First, items: [Watch the graphs for 15 minutes.]}]",
        ("close_minutes: 15", "close_minutes: 30"),
    ),
    # C5: half an hour for a vote and a restore
    "C5 target": Case(  # S2-02 against S2-12, S4-35
        "target_infeasible",
        POINT + "approvals: {all_of: [cto], due_minutes: 5}\ntarget_minutes: 30\nrto_minutes: 60",
        ("target_minutes: 30", "target_minutes: 60"),
        steps=RESTORE.replace("1500", "1800"),
    ),
    # C6: how often people hear something
    "C6 cadence": Case(  # S5-38 against S2-28, S4-65
        "cadences_disagree",
        "update_cadence_minutes: 5",
        ("minutes: 5", "minutes: 15"),
        beside="update_cadence_minutes: 15",
    ),
    "C6 promise": Case(  # the cadence of S5-38 with the promise of S2-27
        "promise_without_timer",
        "update_cadence_minutes: 5\nmessages: [{name: Started, text: 'Started. Next update in 15 minutes.'}]",
        ("15 minutes", "{playbook.update_cadence_minutes} minutes"),
    ),
    # C7: when the incident is looked back at
    "C7 deadline": Case(  # S2-36 against S4-55, S5-36
        "deadlines_disagree",
        "checklists: [{title: After, items: [{text: Conduct the incident review., due_business_days: 3}]}]",
        ("due_business_days: 3", "due_minutes: 1440"),
        beside="checklists: [{title: After, items: [{text: Hold the post-mortem meeting., due_minutes: 1440}]}]",
    ),
    # C8: nothing was lost, after a restore
    "C8 claim": Case(  # S5-39 against S4-35, S4-40
        "denies_loss",
        POINT + "messages: [{name: Resolved, audience: public, text: No data was lost along the way.}]",
        ("No data was lost along the way.", "What was written after the restore point is missing."),
        steps=RESTORE,
    ),
    # C9: recent orders, after a restore
    "C9 orders": Case(  # S4-43 against S4-40
        "looks_past_the_restore",
        POINT + "checklists: [{title: Verify the data, items: [Recent orders are present.]}]",
        ("Recent orders are", "The latest orders before the restore point are"),
        steps=RESTORE,
    ),
    # C10: taking commits back
    "C10 by hand": Case(  # S3-23 against S5-17
        "forced_push",
        "approvals: {all_of: [team-lead]}",
        ("git reset --hard and git push --force.", "git revert and git push."),
        steps="\n  - {name: Take the release back, human: Run git reset --hard and git push --force.}" + BACK,
    ),
    "C10 by the portal": Case(  # S3-23 against S5-17
        "forced_push",
        "approvals: {all_of: [team-lead]}",
        ("code.reset_branch, with: {commit", "code.revert_pull_request, with: {pull_request"),
        steps='\n  - {name: Take it back, use: code.reset_branch, with: {commit: "{target.commit}"}}' + BACK,
    ),
    # C11: "rollback" that is a promotion
    "C11 by the portal": Case(  # S3-18, S4-21 against S1-22, S2-18
        "promoted_back",
        "approvals: {all_of: [team-lead]}",
        ("hosting.promote", "hosting.rollback"),
        steps=BACK.replace("hosting.rollback", "hosting.promote"),
    ),
    "C11 by hand": Case(  # S3-18, S4-21 against S1-22, S2-18
        "promoted_back",
        "approvals: {all_of: [team-lead]}",
        ("Click Promote to Production.", "Click Instant Rollback."),
        steps="\n  - {name: Go back in the dashboard, human: Click Promote to Production.}" + BACK,
    ),
}


def playbook(slug: str, said: str, steps: str) -> str:
    return f"version: 1\nslug: {slug}\nname: The {slug} one\n{said}\nsteps:{steps}"


def codes(text: str, case: Case) -> set[str]:
    published = {"beside": parse(playbook("beside", case.beside, case.beside_steps))} if case.beside else {}
    around = replace(installed(), around=Around(playbooks=published))
    return {finding.code for finding in report(parse(text), around).findings}


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_a_contradiction_is_found_and_goes_when_it_is_repaired(case: Case) -> None:
    text = playbook("mine", case.text, case.steps)
    assert codes(text, case) == {case.code}
    assert case.repair[0] in text
    assert codes(text.replace(*case.repair), case) == set()


def test_all_eleven_are_here() -> None:
    assert {name.split()[0] for name in CASES} == {f"C{number}" for number in range(1, 12)}
