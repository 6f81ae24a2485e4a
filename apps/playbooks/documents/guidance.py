"""Extract a playbook's guidance from a document: when to use it, approvers, contacts and follow-ups."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from apps.playbooks.documents.blocks import Block, BlockKind
from apps.playbooks.documents.categories import BlockCategory, ClassifiedBlock
from apps.playbooks.documents.facts import parse_fact
from apps.playbooks.documents.measures import (
    parse_affected_percent,
    parse_due_fields,
    parse_max_minutes,
    parse_severity,
    parse_triggers,
)
from apps.playbooks.documents.people import find_roles, parse_approvals, parse_contact
from apps.playbooks.documents.placeholders import BlankConverter, escape_braces
from apps.playbooks.documents.steps import join_markdown
from apps.playbooks.documents.topics import LEADING_SYMBOLS_RE, MARKUP_RE, NEGATION_RE, ROLLBACK_RE, clean_title

Fields = dict[str, Any]
CHECKBOX_RE = re.compile(r"^\s*(?:[-*+]\s+)?\[[ xX]\]\s*")
MAX_ITEM_LENGTH = 480
MAX_BACKGROUND_LENGTH = 9_500
STOP_WORDS = frozenset(["immediate", "deployment", "procedure", "option", "switch", "from", "with", "instant", "steps"])
SYMPTOM_PATTERNS = (
    ("outage", r"down\b|outage|crash|fails? to start"),
    ("sign-in", r"auth|sign-?in|log-?in"),
    ("payments", r"payment|checkout|\bpay\b"),
    ("data", r"data(?:base)? (?:corrupt|loss|integrity)|corruption"),
    ("security", r"security|vulnerab|privacy"),
    ("errors", r"error rate|requests fail"),
    ("slow", r"performance|slow|response time"),
    ("appearance", r"ui/ux|appearance|layout|typo"),
)
CHECKLIST_PHASE_PATTERNS = (
    (
        "before",
        re.compile(
            r"^before\b|\bbefore (?:the )?(?:run|rollback|start|you)|beforehand|\bpre-|preparation", re.IGNORECASE
        ),
    ),
    ("during", re.compile(r"\bduring\b|\bquick\b", re.IGNORECASE)),
)
REQUIRES_APPROVAL_RE = re.compile(
    r"\b(?:requires?|needs?|only with|must have)\b[^.\n]{0,60}\b(?:approv|consent|sign-?off|authori)", re.IGNORECASE
)
DATA_LOSS_RE = re.compile(
    r"\b(?:will be|is|are|gets?) (?:permanently )?(?:lost|gone|deleted|overwritten)\b", re.IGNORECASE
)
TEMPLATE_SUFFIX_RE = re.compile(r" templates?$", re.IGNORECASE)
DEFER_RE = re.compile(
    r"\b(?:later|next (?:sprint|release|day)|scheduled|backlog|fix it|no action|später|plus tard|después"
    r"|depois|dopo)\b",
    re.I,
)
HOTFIX_RE = re.compile(r"hot ?fix|fix forward|forward fix|patch", re.IGNORECASE)
UPDATE_INTERVAL_RE = re.compile(r"(update\w*[^.\n]{0,40}?\b(?:in|every) +)([0-9]{1,4})( minutes?)", re.IGNORECASE)
QUOTED_MESSAGE_RE = re.compile(r"^([^:\n]{2,80}): *[\"“](.+?)[\"”]\.?$", re.DOTALL)
SUBJECT_RE = re.compile(r"\ASubject: *([^\n]+)\n+")
PUBLIC_AUDIENCE_RE = re.compile(r"external|agenc|client|customer|user|public|e-?mail", re.IGNORECASE)
CATEGORY_DESCRIPTIONS = {
    BlockCategory.SUMMARY: "Imported as the summary.",
    BlockCategory.WHEN: "Imported under “When to use”.",
    BlockCategory.WHEN_NOT: "Imported under “When not to use”.",
    BlockCategory.APPROVAL: "Imported as required approvers.",
    BlockCategory.CONTACT: "Imported as a contact.",
    BlockCategory.NEEDED: "Imported as a prerequisite.",
    BlockCategory.LOSS: "Imported as data loss that approvers must accept.",
    BlockCategory.RULE: "Imported as a decision rule.",
    BlockCategory.MESSAGE: "Imported as a message template.",
    BlockCategory.AFTER: "Imported as a checklist item.",
    BlockCategory.RECORD: "Imported as a record to update.",
}


@dataclass
class GuidanceExtractor:
    """Collects the guidance fields of one draft. Ambiguous text is added to the background unchanged."""

    severity_from_zero: bool = False  # the document's severities start at SEV0
    name: str = ""
    draft_names: tuple[str, ...] = ()  # all drafts in the document
    fields: Fields = field(default_factory=dict)
    background: list[ClassifiedBlock] = field(default_factory=list)
    required_roles: list[str] = field(default_factory=list)
    blanks: BlankConverter = field(default_factory=BlankConverter)
    open_decisions: dict[int, str] = field(default_factory=dict)  # review prompts by line number
    skipped_lines: set[int] = field(default_factory=set)  # lines about another draft
    line_notes: dict[int, str] = field(default_factory=dict)  # overrides the category's description

    def extract(self, blocks: Sequence[ClassifiedBlock]) -> Fields:
        """Return the playbook fields extracted from `blocks`, in document order.

        Most blocks are dispatched by name to the method `_<category value>`.
        """
        approval_blocks = [classified for classified in blocks if classified.category is BlockCategory.APPROVAL]
        for classified in blocks:
            if classified.category is BlockCategory.BACKGROUND:
                self.background.append(classified)
            elif classified.category is not BlockCategory.APPROVAL and classified.category in CATEGORY_DESCRIPTIONS:
                getattr(self, f"_{classified.category.value}")(classified, block_to_text(classified.block))
        if approval_blocks:
            self._approvals(approval_blocks)
        if self.required_roles:  # the procedure's own requirement overrides shared ones
            self.fields["approvals"] = {"all_of": list(dict.fromkeys(self.required_roles))}
        self._finalise()
        return self.fields

    def _summary(self, classified: ClassifiedBlock, text: str) -> None:
        """Store fact lines in `recovery` and append the remaining lines to the summary."""
        prose_lines = []
        for line in classified.block.text.split("\n"):
            if fact := parse_fact(line):
                self.fields["recovery"] = fact | self.fields.get("recovery", {})
            else:
                prose_lines.append(line)
        if not prose_lines:
            self.line_notes[classified.block.first_line] = "Imported as recovery details."
        else:
            text = " ".join(filter(None, (self.fields.get("summary"), strip_markdown("\n".join(prose_lines)))))
            self.fields["summary"] = text[:MAX_BACKGROUND_LENGTH]

    def _when(self, classified: ClassifiedBlock, text: str) -> None:
        """Add a trigger if the text has a threshold, otherwise a `when_to_use` entry."""
        if triggers := parse_triggers(text):
            self._add("triggers", *triggers)
            self.line_notes[classified.block.first_line] = "Imported as a trigger with a threshold."
        else:
            self._add("when_to_use", text)

    def _when_not(self, classified: ClassifiedBlock, text: str) -> None:
        """Add a `when_not_to_use` entry."""
        self._add("when_not_to_use", text)

    def _needed(self, classified: ClassifiedBlock, text: str) -> None:
        """Add a precondition or warning as a safeguard, and extract any losses and required approvers from it."""
        for line in map(strip_markdown, classified.block.text.split("\n")):
            if REQUIRES_APPROVAL_RE.search(line):
                self.required_roles.extend(find_roles(line))
            if DATA_LOSS_RE.search(line) and not NEGATION_RE.search(line):
                self._add("losses", escape_braces(line))
        self._add("safeguards", text)

    def _record(self, classified: ClassifiedBlock, text: str) -> None:
        """Add a `records` entry."""
        self._add("records", text)

    def _loss(self, classified: ClassifiedBlock, text: str) -> None:
        """Add a loss. Negated text such as “none” goes to the background instead."""
        if NEGATION_RE.search(text) or re.fullmatch(
            r"\W*(?:none|nothing|keiner?|aucune?|ninguna?|nenhuma?|nessuna?|geen|なし|없음)\W*", text, re.I
        ):
            self._to_background(classified)
        else:
            self._add("losses", escape_braces(text))

    def _after(self, classified: ClassifiedBlock, text: str) -> None:
        """Add an item to the checklist named by the block's label, creating the checklist if needed."""
        title = classified.label[:120] or "Follow-up"
        checklists = self.fields.setdefault("checklists", [])
        checklist = next((candidate for candidate in checklists if candidate["title"] == title), None)
        if checklist is None:
            when = next((when for when, pattern in CHECKLIST_PHASE_PATTERNS if pattern.search(title)), "after")
            checklists.append(checklist := {"title": title, "when": when, "items": []})
        checklist["items"].append(
            {"text": text[:MAX_ITEM_LENGTH]} | (parse_due_fields(text) or parse_due_fields(title))
        )

    def _contact(self, classified: ClassifiedBlock, text: str) -> None:
        """Add a contact or an escalation level. Text that is neither goes to the background."""
        cells = classified.block.cells or re.split(r"\s[-–—|]\s|:\s|,\s|\n", text)
        if contact_fields := parse_contact(
            [strip_markdown(cell).strip() for cell in cells], classified.block.headers, classified.label
        ):
            self._add("contacts", contact_fields)
            return
        if (roles := find_roles(text)) and (minutes := parse_max_minutes(text)):
            self.fields.setdefault("approvals", {}).setdefault("ladder", []).append(
                {"minutes": minutes, "roles": roles}
            )
            self.line_notes[classified.block.first_line] = "Imported as an escalation level."
            return
        self._to_background(classified)
        if re.search(r"\[[^\[\]]+\]|<[^<>]+>", classified.block.text):
            self.open_decisions[classified.block.first_line] = (
                "Contact details are missing. Add names, phone numbers and email addresses to the contacts."
            )

    def _approvals(self, blocks: Sequence[ClassifiedBlock]) -> None:
        """Derive the approval rule from all approval blocks. Text that names no role is kept as a safeguard."""
        rule, review_prompt = parse_approvals(
            [(classified.label, block_to_text(classified.block)) for classified in blocks]
        )
        self.fields["approvals"] = rule | self.fields.get("approvals", {})
        for classified in blocks:
            if not find_roles(classified.block.text) or review_prompt:
                self._add("safeguards", block_to_text(classified.block))
        if review_prompt:
            self.open_decisions[blocks[0].block.first_line] = review_prompt

    def _rule(self, classified: ClassifiedBlock, text: str) -> None:
        """Parse a decision matrix row. A row without a recognisable action or severity goes to the background."""
        cells = {
            header.lower(): strip_markdown(cell)
            for header, cell in zip(classified.block.headers, classified.block.cells, strict=False)
        }
        action = _find_cell(cells, "action|type|do$|decision|response$|rollback|maßnahme|acción|ação|対応|조치")
        affected_users = _find_cell(cells, "impact|users|affected")
        level = _find_cell(cells, "severity|priority|schwere|gravit|重要度|심각도")
        issue = (
            _find_cell(cells, "^(?!.*severity).*(?:issue|what|problem|symptom|scenario|condition)")
            or (affected_users and f"{affected_users} affected")
            or next(iter(cells.values()), "")
        )
        severity = parse_severity(level, from_zero=self.severity_from_zero, is_cell=True)
        choice = "hotfix" if HOTFIX_RE.search(action) else "later" if DEFER_RE.search(action) else ""
        matched_draft = (
            self.draft_names[0] if choice and self.draft_names else _match_draft_name(action, self.draft_names)
        )
        if matched_draft and matched_draft != self.name:
            self.skipped_lines.add(classified.block.first_line)
            return
        choice = choice or (
            "this" if matched_draft or (len(self.draft_names) < 2 and ROLLBACK_RE.search(action)) else ""
        )
        if not choice or not severity:
            self._to_background(classified)
            self.open_decisions[classified.block.first_line] = (
                "Could not determine the severity or action. Add this row to the decision rules manually."
            )
            return
        response_time = _find_cell(cells, "time|within")
        minutes = (
            0
            if re.match(r"immediate|at once|sofort", response_time, re.IGNORECASE)
            else parse_max_minutes(response_time)
        )
        rule: Fields = {
            "issue": issue,
            "wrong": [name for name, pattern in SYMPTOM_PATTERNS if re.search(pattern, issue, re.IGNORECASE)],
        }
        rule |= parse_affected_percent(affected_users) | {"severity": severity, "choose": choice}
        if minutes is not None:
            rule["respond_minutes"] = minutes
        self._add("decisions", {name: value for name, value in rule.items() if value not in ([], "this")})

    def _message(self, classified: ClassifiedBlock, text: str) -> None:
        """Add a message template. Its update interval is stored once and referenced through a placeholder."""
        name, body = classified.label, re.sub(r"\A```[^\n]*\n|\n`{3,}\Z", "", classified.block.text)
        if quoted := QUOTED_MESSAGE_RE.match(text):
            name, body = quoted[1], quoted[2]
        elif classified.block.kind is not BlockKind.CODE:
            self._after(classified, text)
            self.line_notes[classified.block.first_line] = CATEGORY_DESCRIPTIONS[BlockCategory.AFTER]
            return
        if interval := UPDATE_INTERVAL_RE.search(body):
            self.fields.setdefault("update_cadence_minutes", max(1, int(interval[2])))
            body = UPDATE_INTERVAL_RE.sub(r"\1CADENCE\3", body)
        subject = SUBJECT_RE.match(body)
        body = self.blanks.to_template(SUBJECT_RE.sub("", body), is_message=True)
        message = {
            "name": TEMPLATE_SUFFIX_RE.sub("", name)[:120] or "Message",
            "text": body.replace("CADENCE", "{playbook.update_cadence_minutes}"),
        }
        if subject:
            message["subject"] = self.blanks.to_template(subject[1], is_message=True)[:120]
        if subject or PUBLIC_AUDIENCE_RE.search(name):
            message["audience"] = "public"
        duplicate_count = sum(
            existing["name"].startswith(message["name"]) for existing in self.fields.get("messages", [])
        )
        message["name"] += f" ({duplicate_count + 1})" if duplicate_count else ""
        self._add("messages", message)

    def _to_background(self, classified: ClassifiedBlock) -> None:
        """Add the block to the background, and note that in the line report."""
        self.background.append(classified)
        self.line_notes[classified.block.first_line] = "Imported as background."

    def _add(self, field_name: str, *values: Any) -> None:
        """Append the non-empty values to a list field, skipping duplicates."""
        existing = self.fields.setdefault(field_name, [])
        existing.extend(value for value in values if value and value not in existing)

    def _finalise(self) -> None:
        """Assemble the background, with each passage under its heading, and add the collected inputs."""
        content_blocks = [
            classified for classified in self.background if classified.block.kind is not BlockKind.HEADING
        ]
        used_headings = {line for classified in content_blocks for line in classified.heading_path}
        if passages := [
            classified
            for classified in self.background
            if classified in content_blocks or classified.block.first_line in used_headings
        ]:
            text = join_markdown(sorted(passages, key=lambda classified: classified.block.first_line), is_step=False)
            self.fields["background"] = text[:MAX_BACKGROUND_LENGTH]
        for classified in self.background:
            if classified.block.kind is BlockKind.HEADING and classified.block.first_line not in used_headings:
                self.skipped_lines.add(classified.block.first_line)  # its content went to another field
        if self.blanks.inputs:
            self.fields["inputs"] = self.blanks.inputs


def _match_draft_name(action: str, names: Sequence[str]) -> str:
    """Return the draft name that shares the most keywords with `action`, or an empty string if none or tied."""
    action_stems = _get_keyword_stems(action)
    overlap = {name: len(action_stems & _get_keyword_stems(name)) for name in names}
    best_overlap = max(overlap.values(), default=0)
    best_names = [name for name, count in overlap.items() if count == best_overlap]
    return best_names[0] if best_overlap and len(best_names) == 1 else ""


def _get_keyword_stems(text: str) -> set[str]:
    return {
        word[:6] for word in re.findall(r"[^\W\d_]{4,}", ROLLBACK_RE.sub("", text.lower())) if word not in STOP_WORDS
    }


def block_to_text(block: Block) -> str:
    """Return the block as plain text. Table cells are prefixed with their column headers."""
    if block.cells:
        pairs = zip(block.headers, block.cells, strict=False)
        return ", ".join(
            f"{clean_title(header)}: {strip_markdown(cell)}" if index else strip_markdown(cell)
            for index, (header, cell) in enumerate(pairs)
            if cell
        )
    return strip_markdown(block.text)


def strip_markdown(text: str) -> str:
    """Flatten Markdown to one line of plain text. Nested list items follow their parent item."""
    lines = [
        CHECKBOX_RE.sub("- " if index else "", line).strip() for index, line in enumerate(text.strip().split("\n"))
    ]
    joined, in_list = "", False
    for line in filter(None, lines):
        list_marker = re.match(r"(?:[-*+]|\d+[.)])\s+", line)
        line_text = LEADING_SYMBOLS_RE.sub(
            "", MARKUP_RE.sub(lambda match: match[1] or "", line[list_marker.end() :] if list_marker else line)
        ).strip()
        separator = (
            (", " if in_list else ": ") if list_marker and joined and not joined.endswith((":", ".", ",", "?")) else " "
        )
        in_list = in_list or bool(list_marker)
        joined = f"{joined}{separator}{line_text}" if joined else line_text
    return joined


def _find_cell(cells: dict[str, str], header_pattern: str) -> str:
    return next((cell for header, cell in cells.items() if re.search(header_pattern, header)), "")
