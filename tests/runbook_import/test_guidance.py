"""Guidance is extracted from classified blocks without losing text, thresholds or approvers."""

from __future__ import annotations

import random
from typing import Any

import pytest

from apps.runbook_import.extraction.guidance import CATEGORY_DESCRIPTIONS, OMITTED_NOTE, GuidanceExtractor
from apps.runbook_import.extraction.valid_draft import build_valid_definition
from apps.runbook_import.outline.categories import BlockCategory, ClassifiedBlock
from apps.runbook_import.text.blocks import BlockKind, parse_blocks

BASE_FIELDS = {"version": 1, "slug": "a", "name": "A", "steps": [{"name": "Roll back", "human": "Roll back."}]}
CRITERIA = """# when | At once (no approval needed)
| Sign | Limit |
|---|---|
| Error rate | above 8% |
| Card payments | none succeeds |

# {category} | Only after approval
The CTO must agree first when:

# when | {label}
- Receipts arrive late.
"""


def extract(markdown: str) -> tuple[dict[str, Any], GuidanceExtractor]:
    """Return the fields and the extractor. A heading `# category | label` classifies the blocks below it."""
    blocks, category, label = [], "", ""
    for block in parse_blocks(markdown.split("\n")):
        if block.kind is BlockKind.HEADING:
            category, _, label = block.text.partition(" | ")
        else:
            blocks.append(ClassifiedBlock(block, BlockCategory(category), label=label))
    extractor = GuidanceExtractor(name="A", draft_names=("A",))
    fields = extractor.extract(blocks)
    assert build_valid_definition(BASE_FIELDS | fields)[1] == ()
    return fields, extractor


def extract_row(headers: str, cells: str) -> tuple[dict[str, Any], GuidanceExtractor]:
    return extract(f"# rule\n| {headers} |\n{'|---' * (headers.count('|') + 1)}|\n| {cells} |")


@pytest.mark.parametrize(
    ("category", "label", "approvals"),
    [
        ("approval", "Only after approval", {"all_of": ["cto"]}),
        ("when", "Only after approval", None),
        ("out", "The CTO must agree first when", None),
    ],
)
def test_criteria_become_triggers_and_reasons_and_the_approver_is_named(category, label, approvals):
    fields, extractor = extract(CRITERIA.format(category=category, label=label))
    assert fields["triggers"] == [{"text": "Error rate: above 8%", "signal": "error_rate_percent", "above": 8}]
    assert fields["when_to_use"] == ["Card payments: none succeeds", "Receipts arrive late."]
    assert ("safeguards" in fields, fields.get("approvals")) == (False, approvals)
    assert extractor.open_decisions
    assert all("cto" in prompt for prompt in extractor.open_decisions.values())


@pytest.mark.parametrize(
    ("text", "thresholds"),
    [
        ("Error rate spike (>10% increase)", [{"above_usual_percent": 10}]),
        ("Errors, or CPU > 90%", []),
        ("errors above 1.2.3", []),
        ("disk usage above 90", []),
        ("**Triggers:**\n  - Error rate > 5%\n  - p95 latency > 2s\n  - Outage", [{"above": 5}, {"above": 2000}]),
    ],
)
def test_threshold_belongs_to_its_own_signal(text, thresholds):
    fields, _ = extract(f"# when\n- {text}")
    triggers = fields.get("triggers", [])
    assert [{name: value for name, value in trigger.items() if "above" in name} for trigger in triggers] == thresholds


@pytest.mark.parametrize(
    ("headers", "cells", "conditions"),
    [
        ("Metric | Threshold", "Error rate | >20%", {"wrong": ["errors", "outage"], "error_rate_above_percent": 20}),
        ("Issue", "High error rate (> 0,5 %)", {"wrong": ["errors", "outage"], "error_rate_above_percent": 0.5}),
        ("Error rate", "5-10%", {"wrong": ["errors"], "error_rate_above_percent": 5, "error_rate_up_to_percent": 10}),
        ("Impact", ">50% users affected", {"above_percent": 50}),
        ("Issue | Users", "Slow pages | > 10% < 50%", {"wrong": ["slow"], "above_percent": 10, "up_to_percent": 50}),
        ("Issue type | Users affected", "API down | All", {"wrong": ["outage"]}),
    ],
)
def test_decision_rule_keeps_its_conditions(headers, cells, conditions):
    fields, extractor = extract_row(f"{headers} | Action | Severity", f"{cells} | Roll back at once | P0")
    (rule,) = fields["decisions"]
    assert rule == {"issue": rule["issue"], "severity": "P0"} | conditions
    assert (len(fields["when_to_use"]), extractor.open_decisions) == (1, {})


@pytest.mark.parametrize(
    ("headers", "cells"),
    [
        ("Metric | Threshold", "Disk usage | >90%"),
        ("Issue", "Queue is stuck"),
        ("Issue", "Redis down"),
        ("Issue", "Payment errors > 5%"),
        ("Issue", "Error rate > 5% for 10 minutes"),
        ("Issue", "Error rate > 50% above baseline"),
        ("Issue", "Performance 2x slower"),
        ("Issue | Users", "Disk full | >50%"),
        ("Issue | Users", "Payments fail | Few"),
        ("Error rate | Response time", ">10% | >5x baseline"),
    ],
)
def test_row_that_cannot_be_evaluated_is_only_guidance(headers, cells):
    fields, extractor = extract_row(f"{headers} | Action | Severity", f"{cells} | Roll back | P1")
    assert ("decisions" in fields, list(extractor.open_decisions)) == (False, [4])
    assert all(cell in fields["when_to_use"][0] for cell in cells.split(" | "))


def test_row_that_rules_out_a_rollback_does_not_recommend_one():
    fields, _ = extract_row("Issue | Severity | Action", "Slow pages | P2 | Do not roll back")
    assert "decisions" not in fields


@pytest.mark.parametrize("category", ["contact", "approval"])
@pytest.mark.parametrize(
    "text",
    ["| Time | Contact |\n|---|---|\n| 10 min | Engineering Manager |", "- Engineering Manager, at 10 min"],
)
def test_escalation_path_is_not_an_approval_rule(category, text):
    fields, _ = extract(f"# {category} | Escalation\n{text}")
    assert "approvals" not in fields
    assert "Engineering Manager" in fields["background"]


@pytest.mark.parametrize(
    ("markdown", "approvals", "is_uncertain"),
    [
        ("# approval\nThe founder and the CTO must both agree.", {"all_of": ["founder", "cto"]}, False),
        ("# approval | Who may decide\n- Team lead\n- CTO", {"any_of": ["team-lead", "cto"]}, False),
        ("# approval\nThe CTO and the payments lead approve.", {"all_of": ["cto", "payments-lead"]}, True),
        ("# approval\nThe on-call engineer can roll back without approval.", None, True),
        ("# needed\n- Needs approval from the CTO", {"all_of": ["cto"]}, False),
        ("# needed\n- Does not need approval from the CTO", None, False),
        ("# needed\n- An authorised database admin", None, False),
        ("# approval\nThe founder approves.\n# needed\n- CTO sign-off", {"all_of": ["founder", "cto"]}, False),
        (
            "# approval\n| Severity | Approver | Notify |\n|---|---|---|\n| High | Team lead | CTO |",
            {"by_severity": {"P1": {"all_of": ["team-lead"]}}},
            True,
        ),
    ],
)
def test_approvals_are_neither_weakened_nor_invented(markdown, approvals, is_uncertain):
    fields, extractor = extract(markdown)
    assert (fields.get("approvals"), bool(extractor.open_decisions)) == (approvals, is_uncertain)


@pytest.mark.parametrize(
    ("label", "audience"),
    [
        ("Status page template", "public"),
        ("Email to customers", "public"),
        ("Executive summary", "stakeholder"),
        ("Internal note on customer impact", "internal"),
        ("Rollback email", "internal"),
    ],
)
def test_message_audience_follows_its_label(label, audience):
    body = "```\nSubject: Rollback\n\nWe are rolling back.\n```"
    for markdown in (f"# message | {label}\n{body}", f"# message | Templates\n**{label}**\n{body}"):
        (message,) = extract(markdown)[0]["messages"]
        assert (message["audience"], message["text"]) == (audience, "We are rolling back.")


@pytest.mark.parametrize(
    "text",
    [
        "1. **Ship the corrected release**\n   ```bash\n   make release\n   ```",
        "**Ship the corrected release**\n\n```bash\nmake release\n```",
    ],
)
def test_follow_up_keeps_its_command_and_deadline(text):
    item = {"text": "Ship the corrected release: make release", "due_minutes": 7 * 24 * 60}
    fields, _ = extract(f"# after | Within a week\n{text}")
    assert fields == {"checklists": [{"title": "Within a week", "when": "after", "items": [item]}]}


@pytest.mark.parametrize(
    ("label", "text", "safeguard"),
    [
        ("Never do this", "- Never run `rm -rf /srv/* __pycache__`.", "Never run rm -rf /srv/* __pycache__."),
        ("Don't", "- Force-push to main", "Don't: Force-push to main"),
        ("Don't", "- Deploy without a backup", "Don't: Deploy without a backup"),
        ("Mistakes", "- Skipping the backup", "Not allowed: Skipping the backup"),
        ("Rules", "Do not:\n\n- Edit the register", "Do not: Edit the register"),
        ("Rules", "Never run:\n```\ndocker compose down -v\n```", "Never run: docker compose down -v"),
        ("Don't", "Use the admin page instead.", "Use the admin page instead."),
    ],
)
def test_prohibition_keeps_its_negation_and_command(label, text, safeguard):
    assert extract(f"# prohibition | {label}\n{text}")[0]["safeguards"] == [safeguard]


def test_date_is_not_a_phone_number():
    fields, _ = extract("# contact\n- Ann: 0800-555-0100\n- Last updated: 2024-12-29")
    assert fields["contacts"] == [{"name": "Ann", "phone": "0800-555-0100"}]


def test_only_a_statement_of_loss_must_be_accepted():
    fields, _ = extract("# loss\n- Data loss: None\n- What is lost?\n- Orders that are not backed up are lost.")
    assert fields["losses"] == ["Orders that are not backed up are lost."]


def test_text_beyond_a_limit_goes_to_the_background():
    long_item = "Review " + "the logs " * 80 + "thoroughly"
    reasons = "\n".join(f"- Reason {number}" for number in range(203))
    fields, _ = extract(f"# after\n- {long_item}\n# when\n{reasons}")
    assert fields["background"] == f"- {long_item}\n\n- Reason 200\n- Reason 201\n- Reason 202"


def test_background_beyond_its_limit_is_reported():
    paragraphs = [f"Paragraph {number}. " + "Text. " * 100 for number in range(30)]
    fields, extractor = extract("# background\n" + "\n\n".join(paragraphs))
    omitted_lines = [2 + 2 * index for index, text in enumerate(paragraphs) if text.strip() not in fields["background"]]
    assert omitted_lines
    assert extractor.line_notes == dict.fromkeys(omitted_lines, OMITTED_NOTE)
    assert fields["background"].endswith(f"line {omitted_lines[0]}.")


def test_any_block_in_any_category_is_kept():
    shapes = ["{}", "- {}", "1. {}", "> {}", "```\n{}\n```", "- Task\n  - {}", "| A | B |\n|---|---|\n| x | {} |"]
    phrases = ["CTO approves", "error rate > 5%", "ann@example.com", "“Hello”", "never", "within a day", "{x}", ""]
    generator = random.Random(40)  # reproducible test data
    for _ in range(60):
        words = [f"word{letter}" for letter in "abcdefgh"]
        markdown = "\n\n".join(
            f"# {generator.choice(list(CATEGORY_DESCRIPTIONS))}\n"
            + generator.choice(shapes).format(f"{word} {generator.choice(phrases)}")
            for word in words
        )
        fields, _ = extract(markdown)
        assert [word for word in words if word not in str(fields)] == [], markdown
