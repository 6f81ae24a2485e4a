"""The outline decides the drafts: the safe reading applies until the author marks a section or answers a question."""

from __future__ import annotations

import sys
import textwrap

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from apps.playbooks.definition.playbook import HumanStep
from apps.playbooks.file_format.writer import to_yaml
from apps.runbook_import.outline.choices import IN_ORDER, SAFE, SEPARATE, Choices, QuestionKind
from apps.runbook_import.outline.roles import Role
from apps.runbook_import.text.source import UnreadableDocumentError
from rollback_portal.sdk.contract import Risk
from tests.runbook_import.support.outline import HELM, UNDO, get_question, read, step_lines, step_names

pytestmark = pytest.mark.slow

# The first line of every step of each draft, and the kinds of the questions.
EXPECTED = {
    "options-inside-a-step": ([[5, 15, 25], [5, 21, 25]], ["joined_sections"] * 2),
    "console-or-terminal": ([[7, 8, 9], [13, 14]], ["no_rollback"]),
    "one-section-per-platform": ([[7, 8], [12, 13], [17]], ["alternatives", *["no_rollback"] * 3]),
    "keycap-numbers": ([[5, 9, 15, 21, 27]], ["joined_sections"]),
    "numbered-headings-with-bullets": ([[5, 9, 16, 23, 27]], ["joined_sections"]),
    "lists-that-are-not-steps": ([[11, 12]], ["section", "section"]),
    "last-resort-section": ([[5, 6, 10, 11], [17, 18]], ["joined_sections", "skipped_section"]),
    "follow-up-in-every-procedure": ([[7], [13], [19]], ["no_rollback"]),
    "criteria-and-approval": ([[27, 28]], []),
    "values-known-only-then": ([[5, 6]], []),
    "commands-the-portal-can-run": ([[3, 9, 15]], ["rolls_back_twice"]),
    "wrong-risk": ([[3, 11, 17]], []),
    "restore-from-a-dump": ([[3, 4, 10]], []),
}


@pytest.mark.parametrize("name", EXPECTED)
def test_preselected_reading_and_questions(name):
    result = read(name)
    assert (step_lines(result), [question.kind for question in result.outline.questions]) == EXPECTED[name]


def test_step_names_have_no_keycap_digits():
    assert step_names(read("keycap-numbers"))[0][:2] == ["Close the order form", "Keep today's files"]


def test_last_resort_keeps_its_condition():
    emergency = read("last-resort-section").drafts[1]
    assert "Emergency only" in emergency.name
    assert emergency.when_to_use == ("Leave this section out whenever sections 1 and 2 could be done.",)


def test_follow_up_becomes_a_checklist_item_of_every_draft():
    drafts = read("follow-up-in-every-procedure").drafts
    assert len(drafts) > 1
    for definition in drafts:
        assert [item.due_minutes for checklist in definition.checklists for item in checklist.items] == [7 * 24 * 60]


def test_decision_rules_need_a_service():
    (unscoped,) = read("criteria-and-approval").drafts
    (scoped,) = read("criteria-and-approval", answers={"service": "donations"}).drafts
    assert (unscoped.decisions, unscoped.preconditions, [trigger.above for trigger in unscoped.triggers]) == (
        (),
        (),
        [8],
    )
    assert scoped.applies_to.services == ("donations",)
    assert [(rule.error_rate_above_percent, rule.severity) for rule in scoped.decisions] == [(20, "P0")]


def test_risk_comes_from_commands_and_prohibitions_are_kept():
    (definition,) = read("wrong-risk").drafts
    assert [step.risk for step in definition.steps] == [Risk.SAFE, Risk.DESTRUCTIVE, Risk.SAFE]
    assert len(definition.preconditions) == 2


def test_offers_convert_only_when_accepted():
    result = read("commands-the-portal-can-run")
    keys = {step.line: step.offers[0].key for step in result.outline.drafts[0].steps}
    assert all(isinstance(step, HumanStep) for step in result.drafts[0].steps)
    (automated,) = read("commands-the-portal-can-run", corrections=keys).drafts
    assert [step.use for step in automated.steps] == ["hosting.rollback", "hosting.rollback", "code.dispatch_unmarked"]


def test_console_step_can_be_replaced_with_the_rollback_action():
    console = read("console-or-terminal", corrections={9: "hosting.rollback"})
    assert console.drafts[0].steps[-1].use == "hosting.rollback"
    assert console.outline.questions == ()


def test_sections_answered_as_consecutive_keep_their_headings():
    question = get_question(read("one-section-per-platform"), QuestionKind.ALTERNATIVES)
    result = read("one-section-per-platform", answers={question.id: IN_ORDER})
    assert [name.partition(":")[0] for name in step_names(result)[0]] == [
        *["Android"] * 2,
        *["iOS"] * 2,
        "Payment kiosks",
    ]
    assert get_question(result, QuestionKind.ALTERNATIVES).answer == IN_ORDER


def test_rollback_steps_answered_as_alternatives_keep_the_shared_step():
    question = get_question(read("commands-the-portal-can-run"), QuestionKind.ROLLS_BACK_TWICE)
    assert step_lines(read("commands-the-portal-can-run", answers={question.id: SEPARATE})) == [[3, 15], [9, 15]]


@pytest.mark.parametrize(
    ("name", "roles", "expected"),
    [
        ("one-section-per-platform", {3: Role.PROCEDURE}, [[7, 8, 12, 13, 15]]),
        ("one-section-per-platform", {10: Role.BACKGROUND, 15: Role.VERIFICATION}, [[7, 8, 15]]),
        ("options-inside-a-step", {3: Role.PROCEDURE}, [[5, 15, 25], [5, 21, 25]]),
        ("options-inside-a-step", {19: Role.BACKGROUND}, [[5, 11, 25]]),
        ("keycap-numbers", {15: Role.ALTERNATIVE, 21: Role.ALTERNATIVE}, [[5, 9, 17, 27], [5, 9, 23, 27]]),
        ("keycap-numbers", {3: Role.GROUP}, [[7], [11], [17], [23], [29]]),
        ("last-resort-section", {8: Role.SHARED}, [[5, 6, 8], [8, 17, 18]]),
        ("lists-that-are-not-steps", {3: Role.VERIFICATION}, [[11, 12, 3]]),
        ("lists-that-are-not-steps", {9: Role.EXCLUDED, 14: Role.PROCEDURE}, [[16, 17, 18]]),
    ],
)
def test_a_role_applies_to_the_subtree(name, roles, expected):
    assert step_lines(read(name, roles=roles)) == expected


def test_a_role_replaces_the_choices_inside_its_section():
    choices = Choices(roles={5: Role.SHARED, 30: Role.SHARED}, corrections={7: "background", 8: "hosting.rollback"})
    changed = choices.with_role(range(3, 20), Role.PROCEDURE, keeps_corrections=True)
    assert (changed.roles, changed.corrections) == ({3: Role.PROCEDURE, 30: Role.SHARED}, {8: "hosting.rollback"})


@pytest.mark.parametrize(
    "body",
    [
        f"## Kubernetes\n{UNDO}\n## Helm\n{HELM}",
        f"## 1. Roll back on Kubernetes\n{UNDO}\n## 2. Roll back with Helm\n{HELM}\n## 3. Tell the team\nWrite.",
        f"## 1. Use kubectl\n{UNDO}\n## 2. Use Helm\n{HELM}",
        f"## Step 1: Tell the team\nWrite to them.\n## Step 2a: kubectl\n{UNDO}\n## Step 2b: Helm\n{HELM}",
        f"## Step 1: Tell the team\nWrite to them.\n## Step 2: Go back\n**kubectl:**\n{UNDO}\n**Helm:**\n{HELM}",
        "1. Run `kubectl rollout undo deployment/shop`\n2. If that fails, run `helm rollback shop`",
        f"{UNDO}\n\nIn the console:\n\n1. Open the shop\n2. Run `helm rollback shop`",
    ],
)
def test_two_ways_to_roll_back_never_share_a_draft(body):
    result = read(f"# Shop rollback\n{body}\n")
    steps = ["".join(step.instructions for step in draft.steps) for draft in result.outline.drafts]
    assert [("rollout undo" in text, "helm rollback" in text) for text in steps] == [(True, False), (False, True)]


def test_each_set_of_competing_rollback_steps_is_separated():
    result = read(
        "# Shop rollback\n1. Run `kubectl rollout undo deployment/shop`\n2. If that fails, run `helm rollback shop`\n"
        "3. Run `alembic downgrade -1`\n4. If that fails, run `pg_restore -d shop shop.dump`\n"
    )
    assert step_lines(result) == [[2, 4], [2, 5], [3, 4], [3, 5]]
    assert [question.line for question in result.outline.questions] == [2, 4]
    assert len(result.definitions) == 4


def test_drafts_that_one_shared_step_sets_apart_are_all_imported():
    text = f"# Shop\n## Web rollback\n{UNDO}\n## API rollback\n{UNDO}\n## Last resort\n{HELM}\n"
    result = read(text, roles={10: Role.SHARED})
    assert len(result.definitions) == len(result.outline.drafts) == 4


def test_text_after_collapsed_options_applies_to_each():
    option = "<details><summary>Option {}</summary>\n\n{}\n</details>\n"
    result = read(f"# Shop rollback\n{option.format('A', UNDO)}{option.format('B', HELM)}\n1. Buy an article\n")
    assert ["Buy an article" in names for names in step_names(result)] == [True, True]


@pytest.mark.parametrize("entity", ["&#10;" * 5, "&#13;" * 5, "&#x202E;"])
def test_html_entity_adds_no_line_or_invisible_character(entity):
    result = read(f"# Rollback\n1. <b>Go</b>{entity} back\n2. Buy an article\n")
    assert (step_lines(result), step_names(result), result.omissions) == ([[2, 3]], [["Go back", "Buy an article"]], ())


def test_step_does_not_repeat_its_name_above_its_code():
    result = read(f"# Rollback\n1. **Go back**\n{textwrap.indent(UNDO, '   ')}\n2. Buy an article\n")
    step = result.outline.drafts[0].steps[0]
    assert (step.name, step.instructions) == ("Go back", UNDO)


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        (
            "**Restore a backup:**\n1. Pick one\n\n**Point-in-time recovery:**\n\nIf enabled:\n```sh\n./pitr\n```",
            2,
        ),
        ("### 1. Immediate flag removal\n1. Open it\n### 2. Gradual flag rollback\n1. Open it", 2),
        ("### 1. Outage\n#### 1.1 Fail over\n1. Do it\n### 2. Intrusion\n#### 2.1 Isolate\n1. Do it", 2),
        (f"### Test environment\n{UNDO}\n### Production\n{UNDO}", 2),
        ("### Rollback options\n1. Run `./flags off`\n2. Run `./fix`\n3. Run `./scale`", 3),
        (
            "### 1. Roll back one\n`python manage.py migrate a`\n### 2. Roll back all\n`python manage.py migrate zero`",
            2,
        ),
        ("### Flush it\n1. `./stop`\n2. `./flush`\n3. `./start`\n### Recover the tokens\n1. Ask", 2),
        ("### Step 1: Look\nLook.\n### Step 2: Edit it (option 1)\nEdit.\n### Step 3: Check out (option 2)\nGo.", 2),
        ("1. Roll back one: `git checkout v1 -- api`\n2. Roll back all: `git checkout v1`", 2),
        ("### Disable the flag\n1. Run `./flag off`\n### Emergency kill switch\n1. Run `./kill`", 2),
        ("**Steps:**\n1. Run `./fix`\n\n**Alternative: a bridge**\n\nIf it is down:\n```sh\n./bridge\n```", 2),
        ("1. Restore the collection\n2. Recreate the collection (last resort)", 2),
        ("### 1. Anhalten\n1. Halt\n### 2. Datenbank zurücksetzen\n1. Los\n### 3. Starten\n1. Los", 1),
    ],
)
def test_ways_are_recognised_without_the_word_option(body, expected):
    assert len(read(f"# Shop\n## Overview\nText.\n## Recovery\n{body}\n").drafts) == expected


def test_forced_push_stays_with_its_reset():
    steps = (
        "1. `git revert HEAD`\n2. `git push`\n3. If that fails, `git reset --hard v1`\n4. `git push --force`\n5. Look"
    )
    assert step_lines(read(f"# Rollback\n{steps}\n")) == [[2, 3, 6], [3, 4, 5, 6]]


def test_verification_between_alternatives_runs_after_each():
    steps = "1. Restore the collection\n2. Verify the data\n3. Recreate the collection (last resort)"
    assert step_lines(read(f"# Rollback\n{steps}\n")) == [[2, 3], [4, 3]]


def test_conditional_lead_in_does_not_hide_the_only_commands():
    assert len(step_lines(read(f"# Shop\n## Manual rollback\nIf the rollback script fails:\n{UNDO}\n"))[0]) == 1


def test_named_steps_with_subsections_stay_one_procedure():
    steps = f"## Step 1: Flag rollback\n### Find it\n1. Look\n## Step 2: Release rollback\n### Undo it\n{UNDO}"
    assert step_lines(read(f"# Shop rollback\n{steps}\n")) == [[2, 5]]


def test_tag_at_the_start_of_a_message_is_not_a_blank():
    (definition,) = read("# Rollback\n1. Go back\n## Message templates\n```\n[RESOLVED] It works\n```\n").drafts
    assert (definition.messages[0].text, definition.inputs) == ("[RESOLVED] It works", ())


def test_preparation_for_a_deployment_is_not_shared():
    text = "# Deployment and rollback\n## Pre-deployment\n```sh\nmake build\n```\n## Rollback\n1. Go back\n"
    assert step_lines(read(text)) == [[7]]


def test_chapter_about_drills_is_not_verification():
    drills = "## Testing and validation\n### Monthly drill\n1. Break it\n### Scenarios\n1. Break it again"
    assert step_lines(read(f"# Rollback\n## Steps\n1. Go back\n{drills}\n")) == [[3]]


def test_terminal_colour_codes_are_ignored():
    assert step_lines(read("# Rollback\n\x1b[32m1. Go back\x1b[0m\n")) == [[2]]


def test_alternatives_that_do_not_roll_back_are_one_step():
    options = "### Via Slack\n1. Post it\n### Via email\n1. Send it"
    result = read(f"# Shop rollback\n## Step 1: Tell the team\n{options}\n## Step 2: Go back\n{UNDO}\n")
    assert step_names(result) == [["Tell the team", "Go back"]]


def test_only_harmless_preparation_and_verification_are_shared():
    result = read(
        "# Shop rollback\n## Before you start\n```bash\nhelm history shop\n```\n"
        "## Clean up\n```bash\nrm -rf /srv/shop\n```\n"
        f"## Kubernetes rollback\n{UNDO}\n## Helm rollback\n{HELM}\n## Verification\n1. Buy an article\n"
    )
    assert step_names(result) == [
        ["Before you start", "Kubernetes rollback", "Verification"],
        ["Before you start", "Helm rollback", "Verification"],
    ]
    assert get_question(result, QuestionKind.SECTION).line == 6


def test_conditional_section_stays_one_step():
    migration = "## 2. Undo the migration\nOnly if one ran.\n\n1. Stop the workers\n2. Run `alembic downgrade -1`"
    text = f"# Shop rollback\n## 1. Revert the release\n{UNDO}\n{migration}\n"
    (definition,) = read(text, answers={"alternatives-1": IN_ORDER}).drafts
    assert definition.steps[1].instructions.startswith("Only if one ran.")
    assert "alembic" in definition.steps[1].instructions


def test_answer_does_not_clear_a_known_deletion():
    text = "# Rollback\n1. Run `./restore-db.sh` and `rm -rf /srv/cache`\n"
    (step,) = read(text, answers={get_question(read(text), QuestionKind.RISK).id: SAFE}).drafts[0].steps
    assert (step.risk, step.restores_database) == (Risk.DESTRUCTIVE, False)


@pytest.mark.parametrize(
    "outline",
    [
        "## Production\n1. Run `make deploy`\n### Rolling back\n",
        "## Production\n1. Run `make deploy`\n## Troubleshooting\n### Rollback\n",
    ],
)
def test_rollback_in_a_deployment_guide_does_not_deploy(outline):
    steps = [
        " ".join(names) for names in step_names(read(f"# Deployment guide\n{outline}1. Run `helm rollback shop`\n"))
    ]
    assert "Run helm rollback shop" in steps


def test_steps_beyond_the_limit_are_reported():
    result = read("# Rollback\n" + "1. Go back\n" * 201)
    assert len(result.drafts[0].steps) == 200
    assert "line 202" in result.omissions[0]
    assert result.entries[-1].outcome == "kept"


TITLES = [
    "Rollback",
    "Steps",
    "Step 1: Go",
    "Step 2: Go",
    "1. Check it",
    "2. Restore it",
    "Verification",
    "Notes",
    "iOS",
]
sections = st.tuples(st.integers(1, 4), st.sampled_from(TITLES), st.sampled_from(["", "1. Look", "Text.", UNDO]))


@given(
    before=st.lists(sections, max_size=6), after=st.lists(sections, max_size=6), level=st.integers(1, 4), data=st.data()
)
@settings(max_examples=150, deadline=None)
def test_named_options_never_become_two_steps_of_a_draft(before, after, level, data):
    """This holds wherever the options are in the outline, and whichever roles the other sections are given."""
    options = [(level, f"Option {letter}: Way", f"1. Press button{letter}") for letter in "AB"]
    text = "".join(f"{'#' * depth} {title}\n{body}\n\n" for depth, title, body in [*before, *options, *after])
    lines = [number for number, line in enumerate(text.split("\n"), 1) if line.startswith("#") and "Option" not in line]
    roles = data.draw(st.dictionaries(st.sampled_from([0, *lines]), st.sampled_from(list(Role)[:8]), max_size=2))
    try:
        result = read(text, roles=roles)
    except UnreadableDocumentError:
        return
    for draft in result.outline.drafts:
        assert sum("button" in step.markdown for step in draft.steps) <= 1, to_yaml(result.definitions[draft.key])


@pytest.mark.parametrize(
    "part",
    [
        "1. Run `kubectl scale deploy/a{0} --replicas=2`\n",
        "## Service {0} rollback\n1. Go back\n",
        "# Title {0}\n1. Go\n",
    ],
    ids=["steps", "procedures", "titles"],
)
def test_import_cost_grows_linearly(part):
    def count_calls(numbers):
        calls = 0

        def count(frame, event, argument):
            nonlocal calls
            calls += event == "call"

        text = "# Rollback\n" + "".join(map(part.format, numbers))
        sys.setprofile(count)
        try:
            read(text)
        finally:
            sys.setprofile(None)
        return calls

    count_calls(range(2))  # warms per-process caches
    assert count_calls(range(1_000, 1_240)) < 4.2 * count_calls(range(100, 160))
