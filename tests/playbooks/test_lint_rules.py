"""Lint findings for a single playbook, with their lines, and cases that must not be flagged."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from apps.playbooks.definition.catalogue import Catalogue, OrganisationContext, get_installed_catalogue
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.findings import Finding
from apps.playbooks.linter.linter import build_report

HEADER = "version: 1\nslug: shop\nname: Shop\n"
ROLLBACK_STEP = '  - {name: Go back, use: hosting.rollback, with: {deployment: "{target.reference}"}}\n'
CHECK_STEP = "  - {name: It answers, check: {path: /}}\n"
RESTORE_STEP = "  - {name: Restore, use: database.restore, with: {time: '2026-03-01T02:15:00Z'}}\n"
# Maps each role to the user who holds it. No one is the founder, and Ivo holds two roles.
TEAM = {"incident-commander": "ivo", "technical-lead": "tess", "cto": "cleo", "founder": "", "on-call-engineer": "ivo"}


def get_findings(text: str, organisation_context: OrganisationContext | None = None) -> list[Finding]:
    """Lint a playbook with these fields, adding default steps if it has none."""
    steps = "" if "steps:" in text else f"steps:\n{ROLLBACK_STEP}{CHECK_STEP}"
    catalogue = (
        get_installed_catalogue() if organisation_context is None else build_team_catalogue(organisation_context)
    )
    return list(build_report(parse(f"{HEADER}{text}\n{steps}"), catalogue).findings)


def build_team_catalogue(organisation_context: OrganisationContext) -> Catalogue:
    """Return a catalogue with the roles of `TEAM`; a role mapped to "" exists but has no holder."""
    holders = {role: frozenset({person} - {""}) for role, person in TEAM.items()}
    return replace(
        get_installed_catalogue(), people_roles=frozenset(TEAM), context=replace(organisation_context, holders=holders)
    )


# Each case is (YAML appended to the three-line HEADER, finding code, line number).
FLAGGED_CASES = [
    # unresolved placeholders
    ("messages: [{name: A, text: 'Because of [Brief description]'}]", "looks_unresolved", 4),
    ("messages: [{name: A, text: 'Call [Name] - [Phone]'}]", "looks_unresolved", 4),
    ("messages: [{name: A, text: 'Affected: [Feature/System], [P0/P1/P2]'}]", "looks_unresolved", 4),
    ("messages: [{name: A, text: 'Error rate: [X%]'}]", "looks_unresolved", 4),
    ("messages: [{name: A, text: 'We are backing out vX.Y.Z'}]", "looks_unresolved", 4),
    ("summary: 'Version [Live version - e.g., v3.1.0]'", "looks_unresolved", 4),
    ("contacts:\n  - name: Ops\n    phone: TBD", "unresolved_placeholder", 6),
    ("approvals: {all_of: [cto]}\ndescription: <PLACEHOLDER>", "looks_unresolved", 5),
    ("inputs:\n  share: {title: Share, kind: number, default: about 5}", "wrong_default", 5),
    ("inputs:\n  moment: {title: Moment, kind: time, default: yesterday}", "wrong_default", 5),
    ("records:\n  - Record {target.verson}", "unfilled_placeholder", 5),
    # approvals
    ("approvals:\n  all_of: [cto]\n  by_severity:\n    P0: {all_of: []}", "nobody_agrees", 7),
    (
        "approvals:\n  all_of: [cto]\n  expires_minutes: 20\n  ladder: [{minutes: 30, roles: [cto]}]",
        "due_after_expiry",
        7,
    ),
    # timing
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
        f"steps:\n  - {{name: Whole, check: {{use: data.counts, with: {{tables: [a]}}}}}}\n{ROLLBACK_STEP}{CHECK_STEP}",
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
    # commitments in messages
    ("messages: [{name: A, text: 'Expect updates in this channel every 5 minutes.'}]", "promise_without_timer", 4),
    ("messages: [{name: A, text: 'We will advise you when there is a new date.'}]", "promise_without_task", 4),
    ("losses: [Drafts are gone.]\nmessages: [{name: A, text: Back without data loss.}]", "denies_loss", 5),
    (
        (
            f"steps:\n{ROLLBACK_STEP}  - "
            f"{{name: Tell, use: chat.post, with: {{text: The outage has been resolved.}}}}\n{CHECK_STEP}"
        ),
        "over_too_early",
        6,
    ),
    # destructive steps and toggles
    (f"steps:\n  - {{name: Empty it, use: cache.flush}}\n{CHECK_STEP}", "no_safety_copy", 5),
    (f"steps:\n{RESTORE_STEP}", "not_verified", 5),
    (
        f"steps:\n  - {{name: Restore, human: Restore the backup., risk: destructive}}\n{CHECK_STEP}",
        "no_safety_copy",
        5,
    ),
    (f"steps:\n  - {{name: Shut, human: Redirect., turns_on: page}}\n{ROLLBACK_STEP}{CHECK_STEP}", "stays_on", 5),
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
    (f"steps:\n  - {{name: Shut, use: hosting.maintenance_on}}\n{ROLLBACK_STEP}{CHECK_STEP}", "stays_on", 5),
    # other playbooks
    ("if_it_fails: shop", "leads_nowhere", 4),
]


@pytest.mark.parametrize(
    ("text", "code", "line"), FLAGGED_CASES, ids=[f"{code} {index}" for index, (_, code, _) in enumerate(FLAGGED_CASES)]
)
def test_problem_is_reported_with_its_line(text: str, code: str, line: int) -> None:
    assert [(finding.code, finding.line) for finding in get_findings(text)] == [(code, line)]


CLEAN_CASES = [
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
    (
        f"steps:\n{ROLLBACK_STEP}  - "
        f"{{name: Tell, use: chat.post, with: {{text: We write again once it is resolved.}}}}\n{CHECK_STEP}"
    ),
    (
        f"steps:\n{ROLLBACK_STEP}{CHECK_STEP}  - "
        f"{{name: Tell, use: chat.post, with: {{text: The shop is operating normally.}}}}\n"
    ),
    f"steps:\n{RESTORE_STEP}{CHECK_STEP}",
    f"steps:\n{RESTORE_STEP}{CHECK_STEP}  - {{name: Look at support, human: Read recent messages of customers.}}\n",
    "steps:\n  - {name: Keep it, use: cache.backup, with: {name: a}}\n  - {name: Empty it, use: cache.flush}\n"
    + CHECK_STEP,
    f"steps:\n  - {{name: Shut, human: a, turns_on: page, only_if: release.migrations}}\n{ROLLBACK_STEP}{CHECK_STEP}"
    "  - {name: Open, human: b, turns_off: page, only_if: release.migrations}\n",
    "kind: forward\nsteps:\n  - {name: On, use: hosting.promote, with: {deployment: '{target.reference}'}}\n"
    + CHECK_STEP,
]


@pytest.mark.parametrize("text", CLEAN_CASES)
def test_valid_playbook_has_no_findings(text: str) -> None:
    assert [(finding.code, finding.message) for finding in get_findings(text)] == []


@pytest.mark.parametrize(
    ("text", "code", "message"),
    [
        (
            "approvals: {all_of: [chief]}",
            "unknown_role",
            "Unknown role “chief” in approvals.",
        ),
        ("approvals: {all_of: [founder]}", "nobody_holds", "Not enough eligible approvers have the role “founder”."),
        ("approvals: {any_of: [cto, technical-lead, founder], needed: 3}", "nobody_holds", "Not enough eligible"),
        ("approvals: {all_of: [incident-commander]}", "only_the_requester", "If the incident commander is the"),
        (
            "approvals: {any_of: [cto], ladder: [{minutes: 5, roles: [founder]}]}",
            "nobody_holds",
            "No user has the role “founder” used in the escalation level at 5 min.",
        ),
        ("reviewers: [incident-commander, on-call-engineer]", "same_reviewer", "The 2 reviewer roles cannot be filled"),
        ("reviewers: [founder]", "nobody_holds", "No user has the reviewer role “founder”."),
        ("checklists: [{title: A, items: [{text: Do, role: chief}]}]", "unknown_role", "Unknown role “chief”"),
        ("if_it_fails: disaster", "leads_nowhere", "Playbook “disaster” was not found."),
        (
            "links: [{title: A, playbook: half-done}]",
            "leads_nowhere",
            "Playbook “half-done” is not published.",
        ),
        ("review_every_days: 90", "stale", "Review was due 10 days ago."),
    ],
)
def test_organisation_specific_problems_are_reported(text: str, code: str, message: str) -> None:
    stale = (("review_every_days", "Review was due 10 days ago."),) if "review_every" in text else ()
    # "half-done" is a playbook that exists but is not published.
    findings = get_findings(text, OrganisationContext(playbooks={"half-done": None}, stale=stale))
    assert [(finding.code, finding.message[: len(message)]) for finding in findings] == [(code, message)]


def test_approver_role_without_restore_permission_is_reported() -> None:
    permissions = {"cto": frozenset({"approve", "approve_restores"}), "technical-lead": frozenset({"approve"})}

    def get_permission_errors(role: str, steps: str = "") -> list[str]:
        text = f"approvals: {{all_of: [{role}]}}\n{steps}"
        return [
            finding.message
            for finding in get_findings(text, OrganisationContext(permissions_by_role=permissions))
            if finding.code == "may_not_approve"
        ]

    restore_steps = f"steps:\n{RESTORE_STEP}"
    message = "Required approver “technical-lead” lacks permission to approve a restore in production, so this playbook"
    assert get_permission_errors("technical-lead", restore_steps) == [f"{message} cannot run in production."]
    # No error if the role may approve restores, or if the playbook has no restore step.
    assert (get_permission_errors("cto", restore_steps), get_permission_errors("technical-lead")) == ([], [])


def test_each_approver_role_without_permission_is_reported_once() -> None:
    permissions = {"cto": frozenset({"see"}), "technical-lead": frozenset({"see"})}
    text = "approvals: {all_of: [cto, technical-lead, cto]}"

    findings = get_findings(text, OrganisationContext(permissions_by_role=permissions))

    assert [finding.message.partition(" lacks")[0] for finding in findings if finding.code == "may_not_approve"] == [
        "Required approver “cto”",
        "Required approver “technical-lead”",
    ]


def test_cadence_placeholder_without_cadence_is_an_error() -> None:
    chat_step = "  - {name: Tell, use: chat.post, with: {text: 'Next in {playbook.update_cadence_minutes} minutes'}}\n"
    text = f"steps:\n{ROLLBACK_STEP}{CHECK_STEP}{chat_step}"
    # The chat step is step 3, on line 7.
    assert [(finding.level, finding.code, finding.step, finding.line) for finding in get_findings(text)] == [
        ("error", "promise_without_timer", 3, 7)
    ]


def test_labelled_findings_have_no_yaml_names() -> None:
    findings = [finding for text, *_ in FLAGGED_CASES for finding in get_findings(text)]
    yaml_name = re.compile(r"(?<![.{\w])[a-z]+_[a-z_]+")  # but not in a placeholder
    known = [finding for finding in findings if finding.code not in ("unknown_action", "unknown_check")]
    assert any(yaml_name.search(finding.advice) for finding in known)
    texts = [f"{finding.labelled_message} {finding.labelled_advice}" for finding in known]
    assert [text for text in texts if yaml_name.search(text)] == []
