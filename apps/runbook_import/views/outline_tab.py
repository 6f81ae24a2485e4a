"""The Outline tab of the import page: the tree of sections with their roles, beside the text of each section."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from apps.playbooks.models import Document
from apps.runbook_import import lifecycle
from apps.runbook_import.importer import Outline
from apps.runbook_import.outline.roles import STEP_ROLES, Role
from apps.runbook_import.outline.sections import Section

MAX_ROLE_SELECTS = 300  # further sections link to a page on which they have one
ANCHOR_LINK_RE = re.compile(r"\[([^\[\]\n]{1,300})\]\(#[^\s()]{0,300}\)")  # as in a table of contents
MAIN_ROLE_LABELS: Mapping[str, str] = {
    Role.PROCEDURE: "Procedure",
    Role.ALTERNATIVE: "Alternative",
    Role.SHARED: "Shared steps",
    Role.VERIFICATION: "Verification",
    Role.CRITERIA: "Criteria",
    Role.BACKGROUND: "Background",
}
OTHER_ROLE_LABELS: Mapping[str, str] = {
    Role.STEPS: "Steps",
    Role.GROUP: "Group",
    Role.WHEN_NOT: "When not to use",
    Role.PREREQUISITES: "Prerequisites",
    Role.PROHIBITIONS: "Prohibitions",
    Role.DATA_LOSS: "Data loss",
    Role.APPROVERS: "Approvers",
    Role.CONTACTS: "Contacts",
    Role.MESSAGES: "Messages",
    Role.CHECKLIST: "Checklist",
    Role.RECORDS: "Records",
    Role.EXCLUDED: "Excluded",
}
ROLE_LABELS = {**MAIN_ROLE_LABELS, **OTHER_ROLE_LABELS}


@dataclass
class OutlineNode:
    """A section in the tree. `is_chosen` means that the author set its role. `markdown` excludes its subsections."""

    section: Section
    is_chosen: bool
    children: list[OutlineNode] = field(default_factory=list)
    markdown: str = ""
    question_id: str = ""  # of an open question about the section
    has_select: bool = False
    is_expanded: bool = False

    @property
    def title(self) -> str:
        return self.section.full_title or ("Untitled section" if self.section.heading else "Whole document")

    @property
    def role_label(self) -> str:
        return ROLE_LABELS[self.section.role]

    @property
    def has_steps(self) -> bool:
        return self.section.role in STEP_ROLES


def build_outline_context(document: Document, outline: Outline, focus_line: int | None) -> dict[str, object]:
    """Return an imported document's sections, both as a tree and as a flat list in document order.

    Each section has a role, such as steps or background, which the author can override with a dropdown.
    """
    role_overrides = lifecycle.load_choices(document).roles  # by heading line
    nodes = {section: OutlineNode(section, is_chosen=section.line in role_overrides) for section in outline.root.walk()}
    _add_text(list(nodes.values()), outline)

    # Build the tree bottom-up, so that expanding a section also expands its ancestors.
    for section, node in reversed(nodes.items()):
        node.children = [nodes[child] for child in section.sections]
        has_notable_child = any(_should_reveal(child, section, focus_line) for child in node.children)
        node.is_expanded = section.is_document or has_notable_child

    # The number of dropdowns is capped, so give them to the sections nearest to `focus_line`.
    nearest_first = sorted(nodes, key=lambda section: _rank(section, focus_line))
    for section in nearest_first[:MAX_ROLE_SELECTS]:
        nodes[section].has_select = True

    root, *descendants = nodes.values()
    # Hide a root that merely wraps one section, with no text or role override of its own.
    is_root_shown = bool(outline.root.blocks) or len(root.children) > 1 or root.is_chosen
    return {
        "tree": [root] if is_root_shown else root.children,
        "nodes": [root, *descendants] if is_root_shown else descendants,
        "role_groups": [("Main roles", MAIN_ROLE_LABELS.items()), ("Other roles", OTHER_ROLE_LABELS.items())],
    }


def _should_reveal(node: OutlineNode, parent: Section, focus_line: int | None) -> bool:
    """Return True if the parent section must be expanded so that the author sees this node."""
    if node.is_expanded or node.section.line == focus_line:
        return True
    has_open_question = bool(node.question_id)
    has_role_override = node.is_chosen
    if has_open_question or has_role_override:
        return True
    # Show steps with a role that the collapsed parent would not suggest, such as an alternative or a verification.
    has_distinct_role = node.section.role not in (parent.role, Role.STEPS)
    return node.has_steps and has_distinct_role


def _add_text(nodes: Sequence[OutlineNode], outline: Outline) -> None:
    """Give each node the lines up to the next heading, and mark it if an open question is about one of them."""
    lines = outline.document.lines
    open_questions = [question for question in outline.questions if question.answer is None and not question.sections]
    question_ids = {line: question.id for question in open_questions for line in question.lines}
    next_section_lines = [node.section.line for node in nodes[1:]]
    next_section_lines.append(len(lines) + 1)  # the last section runs to the end of the document
    for node, next_section_line in zip(nodes, next_section_lines, strict=True):
        heading_end = node.section.heading.last_line if node.section.heading else 0
        body_lines = lines[heading_end : next_section_line - 1]  # line numbers are 1-based
        text = textwrap.dedent("\n".join(body_lines)).strip("\n")
        node.markdown = ANCHOR_LINK_RE.sub(r"\1", text)  # keep only the link text
        section_lines = range(node.section.line, next_section_line)
        node.question_id = next((question_ids[line] for line in section_lines if line in question_ids), "")


def _rank(section: Section, focus_line: int | None) -> tuple[int, int]:
    """Return a sort key that puts the sections nearest to the focus first, or without one, the top levels."""
    distance = 0 if focus_line is None else abs(section.line - focus_line)
    return (distance, len(section.path))
