"""The five sample runbooks are imported unchanged, and every line of them is accounted for."""

from __future__ import annotations

import re
from functools import cache

import pytest

from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, GateStep, HumanStep
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_yaml
from apps.runbook_import.importer import ImportResult, import_document
from apps.runbook_import.line_report import LineOutcome
from apps.runbook_import.outline.choices import Choices
from rollback_portal.sdk.contract import Risk
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.seeds import SEEDS

SEATING_REVERT_SLUG = "seating-plan-rollback-revert-the-seating-plan-to-its-previou"
SEATING_RESTORE_SLUG = "seating-plan-rollback-as-a-last-resort-restore-the-bookings"
SCHEDULE_REVERT_SLUG = "revert-one-change"
SCHEDULE_RESET_SLUG = "irrigation-schedule-rollback-discard-a-series-of-changes"
PROCEDURES = {
    "decision-tree": ["loans-api-rollback", "ledger-database-restore", "kiosk-image-rollback"],
    "front-matter": ["tide-tables-rollback"],
    "generated-handbook": ["gateway-rollback", "tariff-rollback", "firmware-rollback"],
    "plain-text": ["hotfix", SEATING_REVERT_SLUG, SEATING_RESTORE_SLUG],
    "shell-scripts": ["readings-database-restore", SCHEDULE_REVERT_SLUG, SCHEDULE_RESET_SLUG, "schema-rollback"],
}
# Only steps that consist of a complete command are automated. For others, automation is at most suggested.
AUTOMATED_STEPS = {"tide-tables-rollback": ["hosting.rollback", "check https://tides.example.com/healthz"]}
DESTRUCTIVE_STEPS = {
    "ledger-database-restore": ["Load the nightly dump"],
    SEATING_RESTORE_SLUG: ["As a last resort, restore the bookings database from the midday backup"],
    "readings-database-restore": ["Replay the hourly export"],
    SCHEDULE_RESET_SLUG: ["Discard a series of changes"],
    "schema-rollback": ["Step down one revision"],
}
# Matches the report messages of lines whose text is copied into a draft verbatim.
GUIDANCE_RE = re.compile(
    r": manual\.|background|checklist item|record to update|when (not )?to use|prerequisite|escalation level",
    re.IGNORECASE,
)


@cache
def import_seed(name: str) -> ImportResult:
    """Import a sample runbook (cached)."""
    return import_document(SEEDS[name].read_bytes(), Choices(answers={"service": "app"}))


def get_draft(name: str, slug: str) -> Definition:
    return next(definition for definition in import_seed(name).drafts if definition.slug == slug)


def describe_steps(definition: Definition) -> list[str]:
    """Return a label for each step: its action, its check, "person" or "gate"."""
    labels = {HumanStep: "person", GateStep: "gate"}
    return [
        step.use
        if isinstance(step, ActionStep)
        else f"check {step.check.use or step.check.path or step.check.url}"
        if isinstance(step, CheckStep)
        else labels[type(step)]
        for step in definition.steps
    ]


def test_inline_image_is_left_out_of_draft() -> None:
    image = f"[one]: <data:image/png;base64,{'iVBO' * 9_000}>"
    import_result = import_document(f"# Rollback\n1. Open the shop\n\n![][one]\n\n{image}".encode())
    assert [step.name for step in import_result.drafts[0].steps] == ["Open the shop"]
    assert import_result.entries[-1].text.startswith("Not imported: the line exceeds 4,000 characters")


@pytest.mark.parametrize("name", SEEDS)
def test_each_procedure_becomes_draft_that_round_trips(name: str) -> None:
    import_result = import_seed(name)
    assert [definition.slug for definition in import_result.drafts] == PROCEDURES[name]
    assert import_result.omissions == ()
    for definition in import_result.drafts:
        assert parse(to_yaml(definition)) == definition


@pytest.mark.parametrize("name", SEEDS)
def test_every_line_is_accounted_for(name: str) -> None:
    import_result = import_seed(name)
    non_blank_lines = {number for number, line in enumerate(import_result.source.lines, start=1) if line.strip()}
    assert [entry.line for entry in import_result.entries] == sorted(non_blank_lines)
    assert [entry.line for entry in import_result.entries if entry.text.startswith("Not recognised")] == []


@pytest.mark.parametrize("name", SEEDS)
def test_step_text_is_preserved_in_draft(name: str) -> None:
    """Every word of five or more letters survives the import, apart from markup such as “bash” and “Step”."""
    import_result = import_seed(name)
    texts = {definition.slug: re.sub(r"\W+", " ", to_yaml(definition)) for definition in import_result.drafts}
    all_text = " ".join(texts.values())
    lost_words = [
        (entry.line, entry.text, word)
        for entry in import_result.entries
        if GUIDANCE_RE.search(entry.text)
        for word in re.findall(r"[A-Za-z]{5,}", import_result.source.lines[entry.line - 1])
        if word not in texts.get(entry.draft, all_text) and word.lower() not in ("bash", "warning", "step")
    ]
    assert lost_words == []


def test_only_complete_commands_are_automated_and_destructive_steps_are_marked() -> None:
    automated: dict[str, list[str]] = {}
    destructive: dict[str, list[str]] = {}
    for definition in (draft for name in SEEDS for draft in import_seed(name).drafts):
        for step, label in zip(definition.steps, describe_steps(definition), strict=True):
            if label != "person":
                automated.setdefault(definition.slug, []).append(label)
            if isinstance(step, HumanStep) and step.risk is Risk.DESTRUCTIVE:
                destructive.setdefault(definition.slug, []).append(step.name)
    assert automated == AUTOMATED_STEPS
    assert destructive == DESTRUCTIVE_STEPS


def test_front_matter_sets_owner_edition_and_tags() -> None:
    draft = get_draft("front-matter", "tide-tables-rollback")
    assert (draft.owner, draft.document_version, draft.language) == ("Platform Lead", "4.2", "en")
    assert draft.tags == ("tide-tables", "public-site")


def test_wrapper_tags_and_comments_are_left_out() -> None:
    for draft in import_seed("generated-handbook").drafts:
        assert re.findall(r"CDATA|\]\]>|anchor=|exported=|overwritten", to_yaml(draft)) == []


def test_ascii_tree_keeps_its_layout_in_the_background() -> None:
    tree = [line for line in import_seed("decision-tree").source.lines if "+--" in line or line.strip() == "|"]
    assert len(tree) == 5
    for draft in import_seed("decision-tree").drafts:
        assert "\n".join(tree) in draft.background


def test_numbered_comments_split_a_script_into_steps() -> None:
    assert [step.name for step in get_draft("shell-scripts", "readings-database-restore").steps] == [
        "Stop the collector",
        "Keep a copy of the damaged data",
        "Replay the hourly export",
        "Start the collector",
    ]


def test_approvers_are_imported_as_all_of_or_any_of() -> None:
    both = get_draft("front-matter", "tide-tables-rollback").approvals
    assert (both.all_of, both.any_of, both.due_minutes) == (("platform-lead", "duty-manager"), (), 8)
    either = get_draft("plain-text", "hotfix").approvals
    assert (either.all_of, either.any_of) == ((), ("shift-manager", "technical-lead"))


def test_approvals_are_imported_per_severity_and_procedure() -> None:
    for slug in ("loans-api-rollback", "kiosk-image-rollback"):
        definition = get_draft("decision-tree", slug)
        assert definition.approvals_for("P0").needs_no_approval
        # `told_after` lists the roles that are notified instead of asked for approval.
        assert definition.approvals_for("P0").notify_afterwards == ("service-owner", "support-lead")
        assert definition.approvals_for("P1").all_of == ("service-owner",)
        assert definition.approvals_for("P2").all_of == ("service-owner", "change-manager")
    restore = get_draft("decision-tree", "ledger-database-restore")
    assert {restore.approvals_for(severity).all_of for severity in ("P0", "P1", "P2")} == {("dba",)}


def test_approver_that_a_procedure_overrides_is_flagged() -> None:
    """The restore requires only the DBA, although the runbook also asks for the service owner at P1 and P2."""
    prompts = [entry.text for entry in import_seed("decision-tree").entries if entry.outcome is LineOutcome.DECISION]
    assert any("The draft does not require it." in prompt for prompt in prompts)


def test_thresholds_become_triggers_and_other_criteria_stay_text() -> None:
    draft = get_draft("front-matter", "tide-tables-rollback")
    assert [(trigger.signal, trigger.above, trigger.for_minutes) for trigger in draft.triggers] == [
        ("error_rate_percent", 3, 4),
        ("p95_milliseconds", 1500, None),
    ]
    assert draft.when_to_use == ("A predicted height has the wrong sign or unit",)
    (exception,) = draft.when_not_to_use
    assert exception.startswith("The gauge feed is late.")


def test_durations_become_recovery_details() -> None:
    gateway = get_draft("generated-handbook", "gateway-rollback").recovery
    assert gateway is not None
    assert (gateway.expected_minutes, gateway.downtime_minutes) == (6, 0)
    firmware = get_draft("generated-handbook", "firmware-rollback").recovery
    assert firmware is not None
    assert (firmware.expected_minutes, firmware.impact) == (120, "Each cabinet is locked while it reboots")


def test_checklists_keep_their_phase_and_deadlines() -> None:
    (follow_up,) = get_draft("front-matter", "tide-tables-rollback").checklists
    assert follow_up.when == "after"
    assert [(item.due_minutes, item.due_business_days) for item in follow_up.items] == [(120, None), (None, 4)]
    (preparation,) = get_draft("plain-text", SEATING_REVERT_SLUG).checklists
    assert preparation.when == "before"


def test_checkboxes_without_list_marker_are_separate_items() -> None:
    (preparation,) = get_draft("plain-text", SEATING_REVERT_SLUG).checklists
    assert [item.text for item in preparation.items] == [
        "Print tonight's door list",
        "Tell the ushers which rows are affected",
    ]


def test_contacts_are_imported_from_tables_and_lists() -> None:
    from_table = get_draft("front-matter", "tide-tables-rollback").contacts
    assert [(contact.role, contact.phone, contact.email) for contact in from_table] == [
        ("duty-manager", "+44 20 7946 0142", "duty@harbour.example"),
        ("platform-lead", "+44 20 7946 0177", "platform@harbour.example"),
    ]
    from_list = get_draft("plain-text", "hotfix").contacts
    assert [(contact.name, contact.email or contact.url) for contact in from_list] == [
        ("Card terminal vendor", "support@terminals.example"),
        ("Venue editor vendor", "https://support.seatmaps.example/urgent"),
    ]


def test_blanks_in_messages_become_placeholders() -> None:
    loans = get_draft("decision-tree", "loans-api-rollback")
    alert = loans.message("Team channel")
    assert alert is not None
    assert alert.audience == "internal"
    assert alert.text.splitlines() == [
        "📚 Loans incident ({incident.severity}): {incident.title}",
        "Branches should lend on paper slips until we are on {target.version}.",
        "We will post an update every {playbook.update_cadence_minutes} minutes.",
    ]
    assert loans.update_cadence_minutes == 25
    email = get_draft("generated-handbook", "gateway-rollback").message("Customer email")
    assert email is not None
    assert (email.audience, email.subject) == ("public", "Your parcel is ready to collect again")
    assert "until {inputs.new_pickup_date} at no charge" in email.text


def test_decision_rules_are_assigned_to_their_procedures() -> None:
    rules = {
        # `wrong` lists the impact types that a rule applies to.
        draft.slug: [
            (rule.severity, rule.symptoms, rule.affected_users_above_percent, rule.recommendation, rule.respond_minutes)
            for rule in draft.decisions
        ]
        for draft in import_seed("generated-handbook").drafts
    }
    assert rules == {
        "gateway-rollback": [
            ("P0", ("outage",), None, "this", 0),
            ("P1", (), 20, "this", 10),
            ("P3", ("appearance",), None, "later", 2 * 24 * 60),  # names no procedure, so the first one holds it
        ],
        "tariff-rollback": [("P1", ("payments",), None, "this", 20)],
        "firmware-rollback": [],
    }


def test_decision_row_that_cannot_be_evaluated_is_flagged() -> None:
    import_result = import_seed("generated-handbook")
    (entry,) = (entry for entry in import_result.entries if "cannot evaluate" in entry.text)
    assert entry.outcome is LineOutcome.DECISION
    assert "Door sensors disagree" in import_result.source.lines[entry.line - 1]


def test_playbook_pasted_from_web_page_keeps_phone_numbers() -> None:
    # Web pages often contain non-breaking spaces.
    pasted_text = MINIMAL_PLAYBOOK.replace("slug: ", "slug:\u00a0") + "contacts: [{name: Sam, phone: 0151234567}]\n"
    import_result = import_document(f"```yaml\n{pasted_text}```\n".encode())
    assert import_result.drafts[0].contacts[0].phone == "0151234567"
    assert import_result.drafts[0].steps == parse(MINIMAL_PLAYBOOK).steps


def test_unknown_approver_role_is_flagged_for_decision() -> None:
    text = "# Rollback\n\n## Who needs to approve\nThe CTO and the payments lead approve.\n\n## Steps\n1. Go back\n"
    # Exactly one line has the outcome “needs a decision”.
    (entry,) = (
        line_entry
        for line_entry in import_document(text.encode()).entries
        if line_entry.outcome is LineOutcome.DECISION
    )
    assert entry.text == "Unknown role “payments lead”. Set the required approvers manually."
