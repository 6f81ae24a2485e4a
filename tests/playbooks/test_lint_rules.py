"""What the linter says of single playbooks, with its line, and what it rightly leaves alone."""

from __future__ import annotations

from dataclasses import replace

import pytest

from apps.playbooks.definition.catalogue import Around, Catalogue, installed
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.findings import Finding
from apps.playbooks.linter.linter import report

HEAD = "version: 1\nslug: shop\nname: Shop\n"
BACK = '  - {name: Go back, use: hosting.rollback, with: {deployment: "{target.reference}"}}\n'
LOOK = "  - {name: It answers, check: {path: /}}\n"
RESTORE = "  - {name: Restore, use: database.restore, with: {time: '2026-03-01T02:15:00Z'}}\n"
TEAM = {"incident-commander": "ivo", "technical-lead": "tess", "cto": "cleo", "founder": "", "on-call-engineer": "ivo"}


def found(text: str, around: Around | None = None) -> list[Finding]:
    """Return what is found in the fields of a playbook, with the usual steps where it has none."""
    steps = "" if "steps:" in text else f"steps:\n{BACK}{LOOK}"
    catalogue = installed() if around is None else around_the_team(around)
    return list(report(parse(f"{HEAD}{text}\n{steps}"), catalogue).findings)


def around_the_team(around: Around) -> Catalogue:
    holders = {role: frozenset({person} - {""}) for role, person in TEAM.items()}
    return replace(installed(), people_roles=frozenset(TEAM), around=replace(around, holders=holders))


FOUND = [
    # words that were meant to be replaced
    ("messages: [{name: A, text: 'Because of [Brief description]'}]", "looks_unresolved", 4),
    ("messages: [{name: A, text: 'Call [Name] - [Phone]'}]", "looks_unresolved", 4),
    ("messages: [{name: A, text: 'Affected: [Feature/System], [P0/P1/P2]'}]", "looks_unresolved", 4),
    ("messages: [{name: A, text: 'Error rate: [X%]'}]", "looks_unresolved", 4),
    ("messages: [{name: A, text: 'We are backing out vX.Y.Z'}]", "looks_unresolved", 4),
    ("summary: 'Version [Live version - e.g., v3.1.0]'", "looks_unresolved", 4),
    ("contacts:\n  - name: Ops\n    phone: TBD", "unresolved_placeholder", 6),
    ("approvals: {all_of: [cto]}\ndescription: <PLACEHOLDER>", "unresolved_placeholder", 5),
    ("inputs:\n  share: {title: Share, kind: number, default: about 5}", "wrong_default", 5),
    ("inputs:\n  moment: {title: Moment, kind: time, default: yesterday}", "wrong_default", 5),
    (f"records:\n  - {'Tell it. ' * 60}", "cut_short", 5),
    # people
    ("approvals:\n  all_of: [cto]\n  by_severity:\n    P0: {all_of: []}", "nobody_agrees", 7),
    (
        "approvals:\n  all_of: [cto]\n  expires_minutes: 20\n  ladder: [{minutes: 30, roles: [cto]}]",
        "due_after_expiry",
        7,
    ),
    # clocks
    ("approvals: {all_of: [cto], due_minutes: 5}\ntargets: {decide_minutes: 2}", "decided_too_late", 5),
    ("recovery: {usual_minutes: 25}\ntargets: {recover_minutes: 10}", "target_infeasible", 5),
    ("recovery: {usual_minutes: 25}\nrto_minutes: 20", "target_infeasible", 5),
    (
        "verification:\n  - {title: A, until_minutes: 5, items: [a]}\n"
        "  - {title: B, from_minutes: 10, until_minutes: 30, items: [b]}",
        "stages_do_not_meet",
        6,
    ),
    (
        "verification: [{title: A, until_minutes: 5, checks: "
        "[{name: In use, check: {use: metrics.active_users, with: {window_minutes: 5, above: 0}}}]}]",
        "measured_too_late",
        4,
    ),
    # signals
    (
        "triggers:\n  - text: a\n  - {signal: e, above: 1, for_minutes: 5, use: errors.crash_free_sessions}",
        "source_too_coarse",
        6,
    ),
    ("triggers: [{signal: e, above: 1, use: errors.guess}]", "unknown_signal", 4),
    ("triggers: [{signal: e, above: 1, use: cache.key_count}]", "unknown_signal", 4),
    ("triggers: [{text: a, signal: sign_in_failure_percent, above: 1}]", "unmeasured_signal", 4),
    (
        "triggers: [{signal: user_reports, above: 5, for_minutes: 5}, "
        "{signal: user_reports, above: 10, for_minutes: 15}]",
        "limits_disagree",
        4,
    ),
    (
        "triggers: [{signal: user_reports, above: 9, level: warning}, "
        "{signal: user_reports, above: 5, level: critical}]",
        "warns_too_late",
        4,
    ),
    # rows of the decision matrix
    (
        "decisions:\n  - {issue: Down, wrong: [outage], severity: P0}\n"
        "  - {issue: Gone, wrong: [outage], severity: P1}",
        "decisions_disagree",
        6,
    ),
    (
        "decisions:\n  - {issue: Some, up_to_percent: 20, severity: P2}\n"
        "  - {issue: Many, above_percent: 10, severity: P1}",
        "decisions_disagree",
        6,
    ),
    (
        "decisions:\n  - {issue: Slow, wrong: [slow], severity: P1}\n"
        "  - {issue: Very slow, wrong: [slow], above_percent: 50, severity: P3}",
        "decisions_disagree",
        6,
    ),
    # counts
    (
        f"steps:\n  - {{name: Whole, check: {{use: data.counts, with: {{tables: [a]}}}}}}\n{BACK}{LOOK}",
        "wrong_check",
        5,
    ),
    (
        "verification: [{title: A, until_minutes: 9, checks: "
        "[{name: Whole, check: {use: data.counts, with: {tables: [a]}}}]}]",
        "wrong_check",
        4,
    ),
    ("checklists: [{title: A, items: [{text: Count, proven_by: Counting}]}]", "leads_nowhere", 4),
    # promises
    ("messages: [{name: A, text: 'Expect updates in this channel every 5 minutes.'}]", "promise_without_timer", 4),
    ("messages: [{name: A, text: 'We will advise you when there is a new date.'}]", "promise_without_task", 4),
    ("losses: [Drafts are gone.]\nmessages: [{name: A, text: Back without data loss.}]", "denies_loss", 5),
    (
        f"steps:\n{BACK}  - {{name: Tell, use: chat.post, with: {{text: The outage has been resolved.}}}}\n{LOOK}",
        "over_too_early",
        6,
    ),
    # danger and toggles
    (f"steps:\n  - {{name: Empty it, use: cache.flush}}\n{LOOK}", "no_safety_copy", 5),
    (f"steps:\n{RESTORE}", "not_verified", 5),
    (
        f"steps:\n  - {{name: Restore, human: Restore the backup., risk: destructive}}\n{LOOK}",
        "no_safety_copy",
        5,
    ),
    (f"steps:\n  - {{name: Shut, human: Redirect., turns_on: page}}\n{BACK}{LOOK}", "stays_on", 5),
    (
        "steps:\n  - {name: Open, human: a, turns_off: page}\n  - {name: Shut, human: b, turns_on: page}\n",
        "stays_on",
        6,
    ),
    ("steps:\n  - {name: Open, human: a, turns_off: page}\n", "never_on", 5),
    (
        "steps:\n  - {name: Shut, human: a, turns_on: page}\n"
        "  - {name: Open, human: b, turns_off: page, only_if: release.migrations}\n",
        "may_stay_on",
        6,
    ),
    (f"steps:\n  - {{name: Shut, use: hosting.maintenance_on}}\n{BACK}{LOOK}", "stays_on", 5),
    # other playbooks
    ("if_it_fails: shop", "leads_nowhere", 4),
]


@pytest.mark.parametrize(("text", "code", "line"), FOUND, ids=[f"{code} {at}" for at, (_, code, _) in enumerate(FOUND)])
def test_it_is_found_with_its_line(text: str, code: str, line: int) -> None:
    assert [(one.code, one.line) for one in found(text)] == [(code, line)]


LEFT_ALONE = [
    "messages: [{name: A, text: 'See [the page](https://a.example), item [1], <https://a.example> and [internal]'}]",
    "summary: 'Mail <ops@example.com>, then press <br>'",
    "approvals: {all_of: [cto], by_severity: {P0: {all_of: [], told_after: [cto]}}}",
    "triggers: [{signal: user_reports, above: 50, for_minutes: 1}, {signal: user_reports, above: 10, for_minutes: 15}]",
    "triggers: [{signal: user_reports, above: 5, level: warning}, {signal: user_reports, above: 10, level: critical}]",
    "triggers: [{signal: e, above: 1, for_minutes: 5, use: errors.error_rate}]",
    "targets: {notice_minutes: 5}\ntriggers: [{signal: user_reports, above: 1, for_minutes: 15, level: warning}]",
    "decisions: [{issue: A flaw, severity: P2}, {issue: Another, severity: P2, choose: hotfix}]",
    "decisions: [{issue: Few, up_to_percent: 10, severity: P2}, {issue: One, up_to_percent: 1, severity: P3}]",
    "decisions: [{issue: Money, wrong: [payments], severity: P0}, {issue: Anything, severity: P2}]",
    "decisions: [{issue: Most, above_percent: 50, severity: P0}, {issue: Some, up_to_percent: 50, severity: P1}]",
    "update_cadence_minutes: 60\nmessages: [{name: A, text: The next update comes within 1 hour.}]",
    "messages: [{name: A, text: We will advise you when there is a new date.}]\n"
    "checklists: [{title: A, items: [Notify customers of the new date.]}]",
    "messages: [{name: A, text: No data was lost.}]",
    f"steps:\n{BACK}  - {{name: Tell, use: chat.post, with: {{text: We write again once it is resolved.}}}}\n{LOOK}",
    f"steps:\n{BACK}{LOOK}  - {{name: Tell, use: chat.post, with: {{text: The shop is operating normally.}}}}\n",
    f"steps:\n{RESTORE}{LOOK}",
    f"steps:\n{RESTORE}{LOOK}  - {{name: Look at support, human: Read recent messages of customers.}}\n",
    "steps:\n  - {name: Keep it, use: cache.backup, with: {name: a}}\n  - {name: Empty it, use: cache.flush}\n" + LOOK,
    f"steps:\n  - {{name: Shut, human: a, turns_on: page, only_if: release.migrations}}\n{BACK}{LOOK}"
    "  - {name: Open, human: b, turns_off: page, only_if: release.migrations}\n",
    "kind: forward\nsteps:\n  - {name: On, use: hosting.promote, with: {deployment: '{target.reference}'}}\n" + LOOK,
]


@pytest.mark.parametrize("text", LEFT_ALONE)
def test_what_is_well_is_left_alone(text: str) -> None:
    assert [(one.code, one.message) for one in found(text)] == []


@pytest.mark.parametrize(
    ("text", "code", "message"),
    [
        (
            "approvals: {all_of: [chief]}",
            "unknown_role",
            "There is no role “chief” here, so nobody could approve in it.",
        ),
        ("approvals: {all_of: [founder]}", "nobody_holds", "Nobody is left who could approve as “founder”."),
        ("approvals: {any_of: [cto, technical-lead, founder], needed: 3}", "nobody_holds", "Nobody is left who could"),
        ("approvals: {all_of: [incident-commander]}", "only_the_requester", "The incident lead usually proposes"),
        (
            "approvals: {any_of: [cto], ladder: [{minutes: 5, roles: [founder]}]}",
            "nobody_holds",
            "Nobody is called after",
        ),
        ("reviewers: [incident-commander, on-call-engineer]", "same_reviewer", "The 2 reviewers are fewer people"),
        ("reviewers: [founder]", "nobody_holds", "Nobody can review this as “founder”."),
        ("checklists: [{title: A, items: [{text: Do, role: chief}]}]", "unknown_role", "There is no role “chief” here"),
        ("if_it_fails: disaster", "leads_nowhere", "The playbook “disaster” is not here."),
        (
            "links: [{title: A, playbook: half-done}]",
            "leads_nowhere",
            "The playbook “half-done” is not offered: nothing of it is in use.",
        ),
        ("review_every_days: 90", "stale", "It should have been read again 10 days ago."),
    ],
)
def test_what_the_organisation_lacks_is_found(text: str, code: str, message: str) -> None:
    stale = (("review_every_days", "It should have been read again 10 days ago."),) if "review_every" in text else ()
    broken = found(text, Around(playbooks={"half-done": None}, stale=stale))
    assert [(one.code, one.message[: len(message)]) for one in broken] == [(code, message)]


def test_a_role_that_may_not_approve_a_restore_cannot_let_it_start() -> None:
    may = {"cto": frozenset({"approve", "approve_restores"}), "technical-lead": frozenset({"approve"})}

    def wrong(role: str, steps: str = "") -> list[str]:
        text = f"approvals: {{all_of: [{role}]}}\n{steps}"
        return [one.message for one in found(text, Around(rights=may)) if one.code == "may_not_approve"]

    restore = f"steps:\n{RESTORE}"
    told = "“technical-lead” must approve this, but may not approve a restore in production, so it could never start"
    assert wrong("technical-lead", restore) == [f"{told} there."]
    assert (wrong("cto", restore), wrong("technical-lead")) == ([], [])


def test_a_promise_that_no_plan_could_fill_in_stops_publication() -> None:
    tell = "  - {name: Tell, use: chat.post, with: {text: 'Next in {playbook.update_cadence_minutes} minutes'}}\n"
    text = f"steps:\n{BACK}{LOOK}{tell}"
    assert [(one.level, one.code, one.step, one.line) for one in found(text)] == [
        ("error", "promise_without_timer", 3, 7)
    ]
