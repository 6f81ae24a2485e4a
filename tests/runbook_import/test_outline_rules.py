"""The structural rules of the importer hold for every outline, whatever its headings say."""

from __future__ import annotations

import random
from contextlib import suppress

import pytest

from apps.playbooks.commands.shell import find_commands
from apps.runbook_import.importer import read_outline
from apps.runbook_import.outline.categories import BlockCategory
from apps.runbook_import.outline.choices import IN_ORDER, MERGED_QUESTIONS, Choices, QuestionKind
from apps.runbook_import.outline.instructions import find_rollback_effects
from apps.runbook_import.outline.roles import GUIDANCE_CATEGORIES, STEP_ROLES, Role
from apps.runbook_import.text.source import UnreadableDocumentError, read_source
from tests.playbooks.seeds import SEEDS
from tests.runbook_import.support.kinds import load_cases
from tests.runbook_import.support.outline import HELM, RUNBOOKS, UNDO, get_question, read, step_lines, step_names

pytestmark = pytest.mark.slow

DOWNGRADE = "```bash\nalembic downgrade -1\n```"
TITLES = [
    *("Rollback", "Database rollback", "Restore the files", "Dienst anhalten", "Stop the workers", "Deploy"),
    *("Steps", "Scenarios", "Via the console", "Fallback: by hand", "If that fails", "Settings", "Verification"),
    *("Overview", "Troubleshooting", "Contacts", "Prerequisites", "When to roll back", "Post-rollback checklist"),
]
BODIES = [
    *("", "Some text.", "1. Open the console\n2. Press the button", "- One\n- Two", "```env\nMODE=old\n```"),
    *("```bash\nsystemctl restart shop\n```", "```bash\nkubectl get pods\n```", "See `git revert HEAD` first."),
    *(UNDO, HELM, DOWNGRADE),
]
SHOWN_CATEGORIES = {BlockCategory.NEEDED, BlockCategory.PROHIBITION, BlockCategory.MESSAGE, BlockCategory.AFTER}
GENERATED_COUNT = 300


def generate_sections(rng, level):
    numbering = rng.choice(["", "", "{}. ", "{}. ", "Step {}: ", "4.{} "])
    for number in range(1, rng.randint(2, 4) + 1):
        yield f"{'#' * level} {numbering.format(number)}{rng.choice(TITLES)}\n\n{rng.choice(BODIES)}\n"
        if level < 4 and rng.random() < 0.3:
            yield from generate_sections(rng, level + 1)


def generate_document(seed):
    rng = random.Random(seed)
    return "\n".join([rng.choice(["# Shop rollback\n", "# Shop handbook\n"]), *generate_sections(rng, 2)])


def get_outline(text, **choices):
    return read_outline(read_source(text.encode()), Choices(**choices))


@pytest.fixture(scope="module")
def outlines():
    """Map each sample or generated document that has a draft to its outline."""
    texts = [path.read_text(encoding="utf-8") for path in (*sorted(RUNBOOKS.iterdir()), *SEEDS.values())]
    texts += [text for text, _ in load_cases().values()]
    texts += map(generate_document, range(GENERATED_COUNT))
    readable = {}
    for text in texts:
        with suppress(UnreadableDocumentError):
            outline = get_outline(text)
            if outline and outline.drafts:
                readable[text] = outline
    assert len(readable) > GENERATED_COUNT
    return readable


def list_step_lines(*drafts):
    return {part.block.first_line for draft in drafts for step in draft.steps for part in step.blocks}


def is_asked_about(outline, section, line=None):
    """Return whether a question names the block, its section, or a left-out section around it."""
    asked_lines = {
        line for question in outline.questions if question.kind in MERGED_QUESTIONS for line in question.lines
    }
    if line in asked_lines:
        return True
    for ancestor in reversed(section.path):
        if ancestor.role not in GUIDANCE_CATEGORIES:
            break
        if ancestor.line in asked_lines:
            return True
    return False


def test_section_with_a_command_is_in_a_draft_or_asked_about(outlines):
    asked_count = 0
    for text, outline in outlines.items():
        shown_entries = (entry for entry in outline.entries if entry.category in SHOWN_CATEGORIES)
        in_draft = list_step_lines(*outline.drafts) | {
            part.block.first_line for entry in shown_entries for part in entry.blocks
        }
        for section in outline.root.walk():
            commands = [block.first_line for block in section.blocks if find_commands(block.text)]
            if commands and in_draft.isdisjoint(block.first_line for block in section.blocks):
                assert is_asked_about(outline, section, commands[0]), (section.line, text)
                asked_count += 1
    assert asked_count > 50


def test_rollback_command_is_in_a_step_or_asked_about(outlines):
    asked_count = 0
    for text, outline in outlines.items():
        in_step = list_step_lines(*outline.drafts)
        for section in outline.root.walk():
            for block in section.blocks:
                if find_rollback_effects(block.text) and block.first_line not in in_step:
                    assert is_asked_about(outline, section, block.first_line), (block.first_line, text)
                    asked_count += 1
    assert asked_count > 50


def test_numbered_section_of_a_procedure_is_background_only_with_a_question(outlines):
    asked_count = 0
    for text, outline in outlines.items():
        for parent in (section for section in outline.root.walk() if section.role not in GUIDANCE_CATEGORIES):
            numbered = [section for section in parent.sections if section.is_numbered]
            if parent.role in STEP_ROLES or any(section.role in STEP_ROLES for section in numbered):
                for section in (section for section in numbered if section.role is Role.BACKGROUND):
                    if not any(part.role in STEP_ROLES for part in section.walk()):
                        assert is_asked_about(outline, section), (section.line, text)
                        asked_count += 1
    assert asked_count > 50


def list_rollback_steps(draft, section):
    """Return the draft's steps that have one of the section's own rollback commands."""
    lines = {block.first_line for block in section.blocks if find_rollback_effects(block.text)}
    return [step for step in draft.steps if any(part.block.first_line in lines for part in step.blocks)]


def test_siblings_with_rollback_commands_never_run_in_order_unasked(outlines):
    """They may share the one step that offers the choice between alternatives."""
    for text, outline in outlines.items():
        for parent in outline.root.walk():
            for draft in outline.drafts:
                siblings = [child for child in parent.sections if list_rollback_steps(draft, child)]
                if len(siblings) > 1:
                    assert {child.role for child in siblings} == {Role.ALTERNATIVE}, (parent.line, text)
                    assert len({step for child in siblings for step in list_rollback_steps(draft, child)}) == 1, text


def test_one_answer_puts_alternatives_in_one_draft(outlines):
    answer_count = 0
    for text, outline in outlines.items():
        for question in (question for question in outline.questions if question.kind is QuestionKind.ALTERNATIVES):
            answered = get_outline(text, answers={question.id: IN_ORDER})
            sections = [section for section in answered.root.walk() if section.line in question.lines]
            if any(section.sections or not section.blocks for section in sections):
                continue  # their subsections may be alternatives in turn
            is_marked = sum(section.is_option for section in sections) > 1
            lines = {section.blocks[-1].first_line for section in sections if not (is_marked and section.is_option)}
            assert any(lines <= list_step_lines(draft) for draft in answered.drafts), (question.id, text)
            answer_count += 1
    assert answer_count > 50


@pytest.mark.parametrize("role", [*sorted(STEP_ROLES), Role.BACKGROUND])
def test_chosen_role_applies_to_everything_below_it(outlines, role):
    rng = random.Random(role.value)
    for text, outline in rng.sample(list(outlines.items()), 120):
        line = rng.choice([section.line for section in outline.root.walk()])
        changed_outline = get_outline(text, roles={line: role})
        section = next(section for section in changed_outline.root.walk() if section.line == line)
        in_step = list_step_lines(*changed_outline.drafts)
        if role is Role.BACKGROUND:
            assert in_step.isdisjoint(section.lines), (line, text)
            continue
        for part in section.walk() if changed_outline.drafts else ():
            if part.role is Role.BACKGROUND and part.parent.role in STEP_ROLES and (part.blocks or part.sections):
                assert part.guidance_role, (line, part.line, text)
                assert not part.has_commands, (line, part.line, text)
            if part.role in STEP_ROLES:
                code = {block.first_line for block in part.blocks if block.text.startswith("```bash")}
                assert code <= in_step, (line, part.line, text)


def test_confirming_the_defaults_closes_every_question_and_changes_no_draft(outlines):
    for text, outline in list(outlines.items())[:150]:
        choices = Choices()
        for question in outline.questions:
            choices = choices.with_answer(question, question.default)
        confirmed = read_outline(outline.source, choices)
        assert [question.id for question in confirmed.questions if question.answer is None] == [], text
        assert list(map(list_step_lines, confirmed.drafts)) == list(map(list_step_lines, outline.drafts)), text


@pytest.mark.parametrize(
    ("name", "steps", "questions"),
    [
        ("numbered-steps-in-french", [[5, 9, 15, 21, 28], [36]], []),
        ("step-with-a-fallback", [[3, 24, 30]], ["alternatives-3"]),
        ("settings-under-subheadings", [[5, 11, 25]], ["section-31"]),
        ("numbered-alternatives", [[7], [14, 15]], ["alternatives-3"]),
        ("nested-fence", [[22]], ["section-3"]),
        ("script-with-a-description", [[5]], []),
        ("alternatives-in-one-code-block", [[5], [9]], ["rolls_back_twice-9"]),
    ],
)
def test_preselected_reading(name, steps, questions):
    result = read(name)
    assert step_lines(result) == steps
    ignored_kinds = (QuestionKind.RISK, QuestionKind.JOINED_SECTIONS)
    assert [question.id for question in result.outline.questions if question.kind not in ignored_kinds] == questions


def test_procedure_that_is_only_a_table_has_a_step():
    text = "# Shop rollback\n## Steps\n1. Go back\n## Flags\n| Flag | Value |\n|---|---|\n| checkout | off |\n"
    (step,) = read(text, roles={4: Role.PROCEDURE}).drafts[1].steps
    assert (step.name, step.instructions) == ("Flags", "checkout\n\nValue: off")


def test_making_one_prose_step_a_procedure_keeps_the_others():
    text = "# Rollback\n## 1. Go back\nNow.\n## 2. Tell the team\nNow.\n## 3. Close the shop\nNow.\n"
    assert step_lines(read(text, roles={6: Role.PROCEDURE})) == [[2, 4], [7]]


def test_step_offers_the_preferred_way_and_its_fallback():
    step = read("step-with-a-fallback").drafts[0].steps[0]
    assert step.instructions.index("git commit") < step.instructions.index("Fallback")
    assert "kubectl patch" in step.instructions


def test_chosen_roles_make_steps_of_code_in_any_language():
    procedure, flags = read("settings-under-subheadings", roles={11: Role.STEPS, 31: Role.PROCEDURE}).drafts
    assert "USE_MOCKS" in procedure.steps[1].instructions
    assert "flags.disable" in flags.steps[0].instructions


@pytest.mark.parametrize("numbering", ["{}. ", "Step {}: ", "Schritt {} – "])
@pytest.mark.parametrize("second", [HELM, DOWNGRADE, UNDO])
def test_numbered_rollbacks_are_alternatives_until_one_answer(numbering, second):
    parts = {"Tell the team": "Write.", "Primer intento": UNDO, "Segundo intento": second, "Open the shop": ""}
    sections = (f"## {numbering.format(n)}{title}\n{body}\n" for n, (title, body) in enumerate(parts.items(), 1))
    text = f"# Shop rollback\n{''.join(sections)}"
    result = read(text)
    assert step_lines(result) == [[2, 5, 12], [2, 9, 12]]
    answered = read(text, answers={get_question(result, QuestionKind.ALTERNATIVES).id: IN_ORDER})
    assert step_names(answered) == [list(parts)]
    assert [question.answer for question in answered.outline.questions] == [IN_ORDER]


def test_answer_about_numbered_sections_brings_back_the_other_steps():
    text = (
        "# Webshop\n## 1. Dienst anhalten\nIn der Konsole.\n"
        f"## 2. Anwendung zurücksetzen\n{UNDO}\n## 3. Schema zurücksetzen\n{DOWNGRADE}\n## 4. Dienst starten\nEbenso.\n"
    )
    question = get_question(read(text), QuestionKind.ALTERNATIVES)
    assert step_lines(read(text, answers={question.id: IN_ORDER})) == [[2, 4, 8, 12]]


def test_marked_options_stay_apart_when_the_steps_run_in_order():
    text = f"# Rollback\n## Step 1a: kubectl\n{UNDO}\n## Step 1b: Helm\n{HELM}\n## Step 2: Schema\n{DOWNGRADE}\n"
    result = read(text)
    assert len(result.drafts) == 3
    answered = read(text, answers={get_question(result, QuestionKind.ALTERNATIVES).id: IN_ORDER})
    assert step_lines(answered) == [[3, 10], [7, 10]]


@pytest.mark.parametrize("item", ["Revert to the last release", "Select **Roll back**", "Click “Instant Rollback”"])
def test_numbered_console_way_is_an_alternative_without_a_command(item):
    text = f"# Shop rollback\n## 1. Terminal\n{UNDO}\n## 2. Hosting panel\n1. Sign in\n2. {item}\n"
    assert step_lines(read(text)) == [[3], [7, 8]]


def test_checkout_and_its_deployment_stay_together_with_a_question():
    deploy = "`kubectl set image deployment/shop shop=shop:v1`"
    result = read(f"# Rollback\n## Step 1: Code\n`git checkout v1.2.0`\n## Step 2: Cluster\n{deploy}\n")
    assert step_lines(result) == [[2, 4]]
    assert get_question(result, QuestionKind.ALTERNATIVES).answer is None


def test_numbered_sections_beside_procedures_share_one_question():
    text = (
        "# Tienda\n## Incidente\n### 1) Avisar\nEn el canal.\n### 2) Copia\n```sh\npg_dump tienda -f t.sql\n```\n"
        f"### 3) Restaurar la web\n{UNDO}\n### 4) Restaurar el esquema\n{DOWNGRADE}\n### 5) Abrir\nEn el panel.\n"
    )
    assert get_question(read(text), QuestionKind.SECTION).lines == (3, 5, 17)


@pytest.mark.parametrize("title", ["Access", "Message templates", "Contacts", "When to roll back"])
def test_command_that_guidance_cannot_hold_is_asked_about(title):
    text = f"# Shop rollback\n## {title}\n```sh\nvault login\n```\n## Steps\n1. Go back\n"
    assert get_question(read(text), QuestionKind.SECTION).line == 2


def test_skipped_heading_becomes_a_step_when_it_is_added():
    text = f"# Rollback\n## Step 1: Go back\n{UNDO}\n## Step 2: Look\nLook.\n## 3. Prevent redeploys\n"
    assert get_question(read(text), QuestionKind.SKIPPED_SECTION).line == 8
    assert step_lines(read(text, roles={8: Role.SHARED})) == [[2, 6, 8]]


def test_reference_sections_with_commands_share_one_question():
    logs = "```bash\nkubectl logs shop\n```"
    text = (
        f"# Shop rollback\n## Steps\n{UNDO}\n## Troubleshooting\n### Slow\n{logs}\n### Down\n{logs}\n## Tips\n{logs}\n"
    )
    assert get_question(read(text), QuestionKind.SECTION).lines == (7, 11, 15)


@pytest.mark.parametrize(
    "code",
    [
        "# This script:\n# 1. Finds the release\n# 2. Switches to it\n./rollback.sh",
        'if [ -n "$OLD" ]; then\n# Old cluster\nhelm rollback a\nelse\n# New cluster\nhelm rollback b\nfi',
        "# List the releases\nhelm history shop\n\n# Go back\nhelm rollback shop",
    ],
)
def test_code_block_stays_one_step(code):
    assert step_lines(read(f"# Rollback\n```bash\n{code}\n```\n")) == [[2]]


def test_markdown_sample_without_a_closing_fence_is_read_as_commonmark():
    assert step_lines(read("# Guide\n## Example\n```md\n```sh\nls\n```\n## Rollback\n1. Go back\n")) == [[8]]


def test_sentence_that_introduces_subsections_is_not_a_step():
    checks = "## Verification\nAfter the rollback, verify:\n### Orders\nPlace one.\n"
    assert step_names(read(f"# Shop rollback\n## Steps\n1. Go back\n{checks}")) == [["Go back", "Orders"]]


@pytest.mark.parametrize("body", ["- Run `vercel rollback`\n- Tell support", "Run `vercel rollback` and tell support."])
def test_sibling_with_an_inline_rollback_command_is_an_alternative(body):
    result = read(f"# Storefront\n\n## Quick fix\n\n{body}\n\n## Proper fix\n\n{HELM}\n")
    assert len(result.drafts) == 2
    assert get_question(result, QuestionKind.ALTERNATIVES).lines[0] == 3
