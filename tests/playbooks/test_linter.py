"""Each lint rule reports the problem it guards against, and the example playbook has no errors."""

from dataclasses import replace

import pytest

from apps.playbooks.definition.catalogue import Catalogue, build_provider_catalogue
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.linter import RULES, build_report, lint
from apps.playbooks.views.presenters import build_step_rows
from tests.adapters.support.foreign import LOSS_SHARE, ForeignProvider
from tests.playbooks.catalogue import CATALOGUE
from tests.playbooks.examples import MINIMAL_PLAYBOOK

HEADER = "version: 1\nslug: a\nname: A\napprovals: {all_of: [founder], due_minutes: 5}\n"
CHECK_STEP = "  - {name: Look, check: {path: /}}\n"


def get_lint_codes(text, level=None):
    return {finding.code for finding in lint(parse(text), CATALOGUE) if level in (None, finding.level)}


def test_example_playbook_has_no_errors():
    lint_report = build_report(parse(MINIMAL_PLAYBOOK), CATALOGUE)
    assert not lint_report.errors
    # The one warning: the cache step does not declare its data loss.
    assert {finding.code for finding in lint_report.warnings} == {"loss_not_named"}
    assert lint_report.rules_passed == len(RULES) - 1


def test_empty_catalogue_skips_action_rules():
    assert not build_report(parse(MINIMAL_PLAYBOOK), Catalogue()).findings


@pytest.mark.parametrize(
    ("step", "code", "level"),
    [
        ("{name: A, use: hosting.explode}", "unknown_action", "error"),
        ("{name: A, use: tracker.create}", "unknown_action", "error"),
        ("{name: A, use: hosting.rollback}", "wrong_parameters", "error"),
        ("{name: A, use: hosting.rollback, with: {deployment: a, force: true}}", "wrong_parameters", "error"),
        (
            "{name: A, use: code.dispatch_workflow, with: {workflow: a, ref: '{target.commit}'}}",
            "commit_as_ref",
            "error",
        ),
        ("{name: A, use: cache.delete_prefix, with: {prefix: '*'}}", "deletes_everything", "error"),
        ("{name: A, use: cache.delete_prefix, with: {prefix: ' ** '}}", "deletes_everything", "error"),
        ("{name: A, use: cache.delete_prefix, with: {prefix: 'a:'}}", "loss_not_named", "warning"),
        ("{name: A, use: chat.post, with: {text: a}, on_failure: halt}", "message_stops_run", "warning"),
        ("{name: A, use: hosting.rollback, with: {deployment: '{time.now}'}}", "moving_value", "error"),
        ("{name: A, use: chat.post, with: {text: '{now.error_rate} fail'}}", "moving_value", "error"),
        (
            "{name: A, use: hosting.rollback, with: {deployment: a}, on_failure: compensate}",
            "no_inverse",
            "warning",
        ),
        ("{name: A, check: {path: /}, on_failure: continue}", "check_ignored", "warning"),
        ("{name: look, check: {path: /}}", "duplicate_name", "warning"),
        ("{name: A, check: {use: metrics.guess, with: {window_minutes: 5, below: 1}}}", "unknown_check", "error"),
        ("{name: A, check: {use: chat.health}}", "unknown_check", "error"),
        ("{name: A, check: {use: metrics.loss_share, with: {below: 1}}}", "wrong_check", "error"),
        ("{name: A, check: {use: metrics.loss_share, with: {window_minutes: 5}}}", "wrong_check", "error"),
        ("{name: A, check: {use: metrics.loss_share, with: {window_minutes: 4, below: 1}}}", "wrong_check", "error"),
        (
            "{name: A, check: {use: metrics.loss_share, with: {window_minutes: '5', below: 1}}}",
            "wrong_check",
            "error",
        ),
        ("{name: A, check: {use: metrics.health, with: {part: a, more: b}}}", "wrong_check", "error"),
        ("{name: A, check: {use: metrics.health, with: {part: '{release.version}', x: b}}}", "wrong_check", "error"),
        ("{name: A, check: {use: metrics.health, with: {part: '{time.now}'}}}", "moving_value", "error"),
        ("{name: A, use: chat.post, with: {text: 'Ask <PLACEHOLDER> first'}}", "unresolved_placeholder", "error"),
        ("{name: A, use: chat.post, with: {text: 'Ask [TBD]'}}", "unresolved_placeholder", "error"),
        ("{name: A, use: chat.post, with: {text: 'started at <time>'}}", "looks_unresolved", "warning"),
        ("{name: A, use: chat.post, with: {text: '{{ release.version }}'}}", "double_braces", "warning"),
    ],
)
def test_invalid_step_is_reported(step, code, level):
    text = f"{HEADER}steps:\n  - {step}\n{CHECK_STEP}"
    findings = [finding for finding in lint(parse(text), CATALOGUE) if finding.code == code]
    assert [finding.level for finding in findings][:1] == [level]
    assert findings[0].line == 6  # the first step, after the four-line header and "steps:"
    assert findings[0].step == 1


def test_check_contains_text_is_not_linted_as_placeholder():
    text = HEADER + "steps:\n  - {name: A, check: {path: /, contains: '<TITLE>'}}\n"
    assert get_lint_codes(text) == set()


def test_rollback_must_be_followed_by_check():
    unverified = HEADER + "steps:\n  - {name: A, use: hosting.rollback, with: {deployment: a}}\n"
    assert get_lint_codes(unverified) == {"not_verified"}
    assert get_lint_codes(unverified + CHECK_STEP) == set()
    # A check before the rollback does not verify it.
    assert get_lint_codes(
        HEADER + "steps:\n" + CHECK_STEP + "  - {name: A, use: hosting.rollback, with: {deployment: a}}\n"
    ) == {"not_verified"}


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ("approvals: {all_of: []}", "nobody_agrees"),
        ("approvals: {all_of: [a], by_severity: {P0: {all_of: []}}}", "nobody_agrees"),
        ("approvals: {all_of: [a], due_minutes: 60}", "due_after_expiry"),
        ("approvals: {all_of: [a], due_minutes: 5}\ntarget_minutes: 5", "target_infeasible"),
        ("approvals: {all_of: [a], due_minutes: 5}\ntarget_minutes: 9", "target_tight"),
        ("target_minutes: 90\nrto_minutes: 60", "target_after_rto"),
    ],
)
def test_timing_and_approval_problems_are_reported(fields, code):
    steps = "steps:\n  - {name: A, use: hosting.rollback, with: {deployment: a}}\n"
    steps += "  - {name: B, check: {path: /, within_seconds: 120}}\n"
    text = f"version: 1\nslug: a\nname: A\n{fields}\n{steps}"
    assert get_lint_codes(text) == {code}


def test_unknown_role_is_reported():
    catalogue = replace(CATALOGUE, people_roles=frozenset({"founder"}))
    findings = lint(parse(MINIMAL_PLAYBOOK), catalogue)
    assert "Unknown role “client-success-lead” in approvals." in {finding.message for finding in findings}


def test_errors_sort_first_and_format_as_sentences():
    # The duplicate check steps cause a warning on an earlier line than the error.
    text = (
        HEADER + "steps:\n" + CHECK_STEP + CHECK_STEP + "  - {name: A, use: cache.delete_prefix, with: {prefix: '*'}}\n"
    )
    first_finding = lint(parse(text), CATALOGUE)[0]
    assert str(first_finding).startswith(
        "error: line 8: Step 3 would delete every key. The prefix “*” matches all keys."
    )


@pytest.mark.parametrize(
    "check",
    [
        "{use: metrics.loss_share, with: {window_minutes: 5, below: 1}}",
        "{use: metrics.loss_share, with: {window_minutes: 60, above: 0}}",
        "{use: database.health, with: {part: '{release.version}'}}",
    ],
)
def test_valid_provider_check_has_no_errors(check):
    assert not get_lint_codes(f"{HEADER}steps:\n  - {{name: A, check: {check}}}\n", "error")


def test_window_is_valid_if_any_provider_supports_it():
    """`ForeignProvider` has a five-minute resolution; a second provider supports the two-minute window."""
    minute_check = replace(LOSS_SHARE, resolution_seconds=60)
    minute_provider = type("Finer", (ForeignProvider,), {"checks": (minute_check,)})()
    catalogue = replace(
        CATALOGUE, checks_by_use=build_provider_catalogue([ForeignProvider(), minute_provider]).checks_by_use
    )
    text = (
        f"{HEADER}steps:\n  - {{name: A, check: {{use: metrics.loss_share, with: {{window_minutes: 2, below: 1}}}}}}\n"
    )
    assert "requires a window of at least 5 minutes" in lint(parse(text), CATALOGUE)[0].message
    assert not [finding for finding in lint(parse(text), catalogue) if finding.level == "error"]


def test_no_loss_warning_when_provider_previews_loss():
    catalogue = replace(CATALOGUE, actions_by_use=build_provider_catalogue([ForeignProvider()]).actions_by_use)
    step = "{name: A, use: database.restore, with: {point: '2026-03-01T02:15:00Z'}}"
    assert not [
        finding
        for finding in lint(parse(f"{HEADER}steps:\n  - {step}\n{CHECK_STEP}"), catalogue)
        if finding.code == "loss_not_named"
    ]


def test_step_description_lists_providers_that_accept_its_parameters():
    email_step = "{name: Tell them, use: mail.send, with: {to: [a@b.example], subject: Back, text: It works}}"
    http_step = "{name: Tell it, use: mail.send, with: {method: POST, path: /mails, success: {status: 202}}}"
    text = (
        f"version: 1\nslug: told\nname: Told\napprovals: {{any_of: [cto]}}\nsteps:\n  - {email_step}\n  - {http_step}\n"
    )
    email_description, http_description = (row.description for row in build_step_rows(parse(text)))
    assert email_description == "Resend or Email server (SMTP): Send an email"
    assert http_description == "HTTP: Send an HTTP request and validate the response"


def test_misspelled_action_suggests_the_closest_one():
    findings = lint(parse(f"{HEADER}steps:\n  - {{name: A, use: hosting.rolback}}\n"), CATALOGUE)
    advice_by_code = {finding.code: finding.advice for finding in findings}
    assert advice_by_code["unknown_action"] == "Did you mean hosting.rollback?"
