"""Extract a playbook's guidance from a document: when to use it, approvers, contacts and follow-ups."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import zip_longest
from typing import Any

from apps.approvals.rules import merge_roles
from apps.playbooks.definition import escape_braces
from apps.playbooks.file_format import MAX_ENTRIES, MAX_ITEM_LENGTH, MAX_NAME_LENGTH, MAX_TEXT_LENGTH
from apps.runbook_import.extraction import people
from apps.runbook_import.extraction.decision_rules import parse_row
from apps.runbook_import.extraction.facts import parse_fact
from apps.runbook_import.extraction.placeholders import parse_message
from apps.runbook_import.extraction.steps import join_markdown
from apps.runbook_import.outline.categories import BlockCategory, ClassifiedBlock
from apps.runbook_import.outline.topics import NEGATION_RE, PROHIBITION_RE, ROLLBACK_RE
from apps.runbook_import.text.blocks import Block, BlockKind
from apps.runbook_import.text.measures import parse_due_fields, parse_trigger
from apps.runbook_import.text.plain_text import block_to_text, cache_per_block, strip_markdown
from rollback_portal.text import join_names

MAX_BACKGROUND_LENGTH = MAX_TEXT_LENGTH - 200  # leaves room for the note about omitted text
MAX_MESSAGE_INPUTS = 30
MAX_LABEL_LENGTH = 50
CONTACT_LABEL_ALLOWANCE = 30  # characters of labels and separators that a parsed contact omits
MARKUP_ALLOWANCE_PER_LINE = 8
CHECKLIST_PHASE_RE = re.compile(
    r"(?P<before>^before\b|before (?:the )?roll|\bpre-|preparation)|\bduring\b|\bquick\b", re.IGNORECASE
)
DATA_LOSS_RE = re.compile(r"\b(?:will be|is|are) (?:permanently )?lost\b", re.IGNORECASE)
NO_LOSS_RE = re.compile(
    r"(?:[^:]{1,30}: )?(?:no|none|nothing|kein\w*|aucune?)\b|.{0,200}(?:\b(?:no data|not (?:be )?lost)\b|\?$)", re.I
)
AUDIENCE_PATTERNS = (
    ("internal", re.compile(r"internal|\bteam\b", re.IGNORECASE)),
    ("public", re.compile(r"status ?page|external|client|customer|\busers?\b|public|twitter", re.IGNORECASE)),
    ("stakeholder", re.compile(r"stakeholder|executive|leadership|management", re.IGNORECASE)),
)
OMITTED_NOTE = "Not imported, because the background is full. Kept in the source document."
CATEGORY_DESCRIPTIONS = {
    BlockCategory.SUMMARY: "Imported as the summary.",
    BlockCategory.WHEN: "Imported under “When to use”.",
    BlockCategory.WHEN_NOT: "Imported under “When not to use”.",
    BlockCategory.APPROVAL: "Imported as required approvers.",
    BlockCategory.CONTACT: "Imported as a contact.",
    BlockCategory.NEEDED: "Imported as a prerequisite.",
    BlockCategory.PROHIBITION: "Imported as a prohibition, which is listed with the prerequisites.",
    BlockCategory.LOSS: "Imported as data loss that approvers must accept.",
    BlockCategory.RULE: "Imported as a decision rule.",
    BlockCategory.MESSAGE: "Imported as a message template.",
    BlockCategory.AFTER: "Imported as a checklist item.",
    BlockCategory.RECORD: "Imported as a record to update.",
}


@dataclass
class _Entry:
    """A block and the code blocks that follow it. `context` is the text of its known headings, innermost first."""

    blocks: list[ClassifiedBlock]
    label: str
    context: tuple[str, ...]

    @property
    def block(self) -> Block:
        return self.blocks[0].block

    @property
    def has_code(self) -> bool:
        return len(self.blocks) > 1

    @property
    def text(self) -> str:
        text, *code = (block_to_text(classified.block) for classified in self.blocks)
        return f"{text.rstrip(':.')}: {'; '.join(code)}" if code else text


@dataclass
class GuidanceExtractor:
    """Collects the guidance fields of one draft. Text that is not converted in full is added to the background."""

    severity_from_zero: bool = False  # the document's severities start at SEV0
    name: str = ""
    draft_names: tuple[str, ...] = ()  # all drafts in the document
    fields: dict[str, Any] = field(default_factory=dict)
    background: dict[int, ClassifiedBlock] = field(default_factory=dict)  # by line number
    open_decisions: dict[int, str] = field(default_factory=dict)  # review prompts by line number
    skipped_lines: set[int] = field(default_factory=set)  # lines about another draft, and headings of other fields
    line_notes: dict[int, str] = field(default_factory=dict)  # overrides the category's description
    _approval_entries: list[_Entry] = field(default_factory=list)
    _required_roles: list[str] = field(default_factory=list)  # demanded by a prerequisite
    _mentioned_roles: dict[str, int] = field(default_factory=dict)  # approvers of some criteria, with the first line
    _escalation_levels: list[dict[str, Any]] = field(default_factory=list)

    def extract(self, blocks: Sequence[ClassifiedBlock]) -> dict[str, Any]:
        """Convert a runbook's non-step blocks, such as contacts and approvers, to playbook fields."""
        for entry in self._iter_entries(blocks):
            category = entry.blocks[0].category
            # Code can be a message, a forbidden command or a checklist item. Other code is kept as background text.
            accepts_code = category in (BlockCategory.MESSAGE, BlockCategory.PROHIBITION, BlockCategory.AFTER)
            if entry.block.kind is BlockKind.CODE and not accepts_code:
                self._to_background(entry)
                continue
            handler = getattr(self, f"_{category.value}")  # such as `_contact` or `_message`
            handler(entry)
            # A script loses its layout in a plain text field, so the background keeps the original.
            if category is not BlockCategory.MESSAGE and any(_has_script(part.block) for part in entry.blocks):
                self._copy_to_background(entry)
        self._add_approvals()
        self._add_background()
        return {name: value for name, value in self.fields.items() if value}

    def _group_blocks(self, blocks: Sequence[ClassifiedBlock]) -> list[_Entry]:
        """Return an entry per block to import, with any code that follows it. Free text goes to `self.background`."""
        headings = {part.block.first_line: part.block for part in blocks if part.block.kind is BlockKind.HEADING}
        entries: list[_Entry] = []
        for classified in blocks:
            fills_playbook_field = classified.category in CATEGORY_DESCRIPTIONS  # lists each category with a handler
            is_table_header = classified.block.kind is BlockKind.HEAD
            if classified.category is BlockCategory.BACKGROUND:
                self.background[classified.block.first_line] = classified
            elif fills_playbook_field and not is_table_header:
                if entries and _continues(entries[-1].blocks[0], classified):
                    entries[-1].blocks.append(classified)
                    continue
                _document_root, *heading_lines = classified.heading_path  # enclosing headings, outermost first
                titles = (block_to_text(headings[line]) for line in reversed(heading_lines) if line in headings)
                entries.append(_Entry([classified], classified.label, context=tuple(titles)))
        return entries

    def _iter_entries(self, blocks: Sequence[ClassifiedBlock]) -> Iterator[_Entry]:
        """Yield the entries to import, leaving out headings and lead-ins (lines such as “Roll back if:”)."""
        entries = self._group_blocks(blocks)
        parent_heading_lines: set[int] = set()  # line numbers of the headings that have content below them
        for part in blocks:
            parent_heading_lines.update(line for line in part.heading_path if line != part.block.first_line)

        lead_in: _Entry | None = None
        for entry, following in zip_longest(entries, entries[1:]):
            is_heading_over_content = entry.block.first_line in parent_heading_lines and not entry.has_code
            if is_heading_over_content:
                self.skipped_lines.add(entry.block.first_line)
            elif following and _introduces(entry, following):
                lead_in = entry
                self._import_lead_in(entry)
            elif lead_in and _are_siblings(lead_in.blocks[0], entry.blocks[0]):
                enclosing_titles = (entry.label, *entry.context)  # the lead-in acts as a subheading below these
                yield replace(entry, label=lead_in.text.rstrip(":"), context=enclosing_titles)
            else:
                yield entry

    def _import_lead_in(self, entry: _Entry) -> None:
        """Keep the line that introduces a list as background text, unless it is only a short title."""
        category = entry.blocks[0].category
        if category is BlockCategory.APPROVAL:
            self._approval(entry)
            return
        names_approvers = False
        if category in (BlockCategory.WHEN, BlockCategory.RULE):
            names_approvers = self._note_approvers(entry)
        is_message_or_checklist_title = category in (BlockCategory.MESSAGE, BlockCategory.AFTER)
        is_title = is_message_or_checklist_title or ROLLBACK_RE.search(entry.text)  # as in “Roll back if:”
        is_short_title = is_title and len(entry.text) <= MAX_LABEL_LENGTH
        if is_short_title and not names_approvers:
            self.line_notes[entry.block.first_line] = "Introduces the list below."
        else:
            self._to_background(entry)

    def _summary(self, entry: _Entry) -> None:
        """Import summary text. Lines such as “Duration: 5 minutes” fill the playbook's `recovery` details instead."""
        recovery = self.fields.setdefault("recovery", {})
        prose_lines = []
        for line in entry.block.text.split("\n"):
            detail = parse_fact(line)  # {field name: value}, or empty for prose
            is_already_set = any(name in recovery for name in detail)
            if detail and not is_already_set:
                recovery.update(detail)
            else:
                prose_lines.append(line)
        prose = strip_markdown("\n".join(prose_lines))
        summary = " ".join(part for part in (self.fields.get("summary"), prose) if part)
        if len(summary) > MAX_TEXT_LENGTH or entry.has_code:
            self._to_background(entry)
        elif prose_lines:
            self.fields["summary"] = summary
        else:
            self.line_notes[entry.block.first_line] = "Imported as recovery details."

    def _when(self, entry: _Entry) -> None:
        """Import a rollback criterion. Each metric threshold in it, such as “error rate > 5%”, becomes a trigger.

        The text also goes to `when_to_use`, unless a single trigger captures all of it.
        """
        self._note_approvers(entry)
        triggers = _find_triggers(entry.block)
        for trigger in triggers:
            self._add(entry, "triggers", trigger)
        is_single_statement = not entry.has_code and not _has_nested_list(entry.block)
        if len(triggers) == 1 and is_single_statement:
            self.line_notes.setdefault(entry.block.first_line, "Imported as a trigger with a threshold.")
        else:
            self._add(entry, "when_to_use", entry.text)

    def _when_not(self, entry: _Entry) -> None:
        self._add(entry, "when_not_to_use", entry.text)

    def _record(self, entry: _Entry) -> None:
        self._add(entry, "records", entry.text)

    def _approval(self, entry: _Entry) -> None:
        self._approval_entries.append(entry)

    def _needed(self, entry: _Entry) -> None:
        """Import a prerequisite or warning as a safeguard, along with any data loss or approver that it mentions."""
        self._required_roles += people.find_required_roles(entry.block, "")  # no label: search only the block's text
        for line in entry.block.text.split("\n"):
            if not DATA_LOSS_RE.search(line):
                continue
            loss = strip_markdown(line)
            if not NO_LOSS_RE.match(loss):  # as in “No data will be lost”
                self._add(entry, "losses", escape_braces(loss))
        self._add(entry, "safeguards", entry.text)

    def _prohibition(self, entry: _Entry) -> None:
        """Import a forbidden action as a safeguard, adding a prefix if its own text does not say that it is forbidden.

        Without its heading, “Drop the table” would read as an instruction, so it becomes “Not allowed: Drop the table”.
        """
        text = entry.text
        is_explanatory_paragraph = entry.block.kind is BlockKind.TEXT and not entry.block.text.startswith("❌")
        is_recommendation = entry.block.text.startswith("✅")
        first_clause, _, _ = text.partition(",")
        opening_words = first_clause[:60]
        opens_with_prohibition = NEGATION_RE.match(text) or PROHIBITION_RE.search(opening_words)
        is_clear_without_prefix = is_explanatory_paragraph or is_recommendation or opens_with_prohibition
        if not is_clear_without_prefix:
            is_label_negated = NEGATION_RE.search(entry.label) or PROHIBITION_RE.search(entry.label)  # as in “Never”
            prefix = entry.label if is_label_negated else "Not allowed"
            text = f"{prefix}: {text}"
        self._add(entry, "safeguards", text)

    def _loss(self, entry: _Entry) -> None:
        """Add the entry to the playbook's data losses. Text such as “No data is lost” is only kept as background."""
        if NO_LOSS_RE.match(entry.text):
            self._to_background(entry)
        else:
            self._add(entry, "losses", escape_braces(entry.text))

    def _after(self, entry: _Entry) -> None:
        """Import a checklist item, creating its checklist if needed. Text over a limit is kept as background text."""
        title = entry.label[:MAX_NAME_LENGTH] or "Follow-up"
        text = entry.text
        checklists = self.fields.setdefault("checklists", [])
        checklist = next((candidate for candidate in checklists if candidate["title"] == title), None)
        if checklist:
            has_room = len(checklist["items"]) < MAX_ENTRIES
        else:
            has_room = len(checklists) < MAX_ENTRIES
        if not text or not has_room:
            self._to_background(entry)
            return
        if checklist is None:
            # A checklist applies after the rollback unless its title says otherwise, as in “Pre-rollback checks”.
            phase = CHECKLIST_PHASE_RE.search(title)
            checklist = {"title": title, "when": "after", "items": []}
            if phase:
                checklist["when"] = "before" if phase["before"] else "during"
            checklists.append(checklist)
        if len(text) > MAX_ITEM_LENGTH:
            text = text[: MAX_ITEM_LENGTH - 1] + "…"
            self._copy_to_background(entry)
        # The deadline may be in the title or the nearest heading, as in “Within 24 hours”.
        title_and_heading = f"{title} {entry.context[0]}" if entry.context else title
        checklist["items"].append({"text": text} | _find_deadline(entry.block, title_and_heading))

    def _contact(self, entry: _Entry) -> None:
        """Import a contact, or an escalation level such as “CTO (10 min)” from a playbook that the portal exported.

        The original text is also kept in the playbook's free-text background, unless a contact captures all of it.
        """
        level = people.parse_printed_level(entry.text) if entry.label == "Escalation policy" else None
        if level:
            self._escalation_levels.append(level)
            self._to_background(entry)
        elif contact := people.parse_contact(entry.block, entry.label):
            self._add(entry, "contacts", contact)
            parsed_length = sum(len(value) for value in contact.values())
            unparsed_length = len(entry.text) - parsed_length
            if unparsed_length > CONTACT_LABEL_ALLOWANCE:  # more than labels such as “Phone:” account for
                self._copy_to_background(entry)
        else:
            self._to_background(entry)

    def _rule(self, entry: _Entry) -> None:
        """Import a decision table row as “when to use” text, and also as a rule if its conditions can be parsed."""
        row = parse_row(entry.block, self.severity_from_zero, self.draft_names)
        line = entry.block.first_line
        recommends_other_playbook = row.draft_name and row.draft_name != self.name  # a document can have several
        if recommends_other_playbook:
            self.skipped_lines.add(line)
            return
        self._note_approvers(entry)
        if row.rule:
            self._add(entry, "decisions", row.rule)
        else:  # tell the author that only the text was imported
            self.line_notes[line] = CATEGORY_DESCRIPTIONS[BlockCategory.WHEN]
        if row.problem:  # ask the author to review the row
            self.open_decisions[line] = f"{row.problem} The row is kept under “When to use” and does not affect advice."
        self._add(entry, "when_to_use", entry.text)

    def _message(self, entry: _Entry) -> None:
        """Import a quotation or code block as a message template, and its placeholders as playbook inputs."""
        message = parse_message(entry.block)
        has_template = bool(message.fields)
        if not has_template and entry.block.kind is BlockKind.ITEM:
            # An unquoted list item, such as “Send a summary”, is a task, so import it as a checklist item.
            self.line_notes[entry.block.first_line] = CATEGORY_DESCRIPTIONS[BlockCategory.AFTER]
            self._after(entry)
            return
        all_inputs = message.inputs | self.fields.get("inputs", {})
        if not has_template or len(all_inputs) > MAX_MESSAGE_INPUTS:
            self._to_background(entry)
            return

        audience = _detect_audience((message.name, entry.label, *entry.context))
        title = re.sub(r"(?i) templates?$", "", message.name or entry.label)  # “Outage template” becomes “Outage”
        name = title[: MAX_NAME_LENGTH - 10] or "Message"  # leaves room to number a duplicate name
        existing_names = [existing["name"] for existing in self.fields.get("messages", [])]
        if name in existing_names:
            name += f" ({len(existing_names) + 1})"
        self._add(entry, "messages", {"name": name, "audience": audience} | message.fields)
        self.fields["inputs"] = all_inputs
        self.fields["update_cadence_minutes"] = self.fields.get("update_cadence_minutes") or message.cadence_minutes

    def _note_approvers(self, entry: _Entry) -> bool:
        """Remember the roles whose approval a criterion demands, and return True if there are any."""
        roles = people.find_required_roles(entry.block, entry.label)
        for role in roles:
            self._mentioned_roles.setdefault(role, entry.block.first_line)
        return bool(roles)

    def _parse_approval_entries(self, entries: Sequence[_Entry]) -> dict[str, Any]:
        """Return the approval rule that the entries state. Keep what it may not capture as background text."""
        rule, review_prompt = people.parse_approvals([(entry.block, entry.label) for entry in entries])
        for entry in entries:
            has_extra_content = entry.has_code or not people.names_only_approvers(entry.block)
            if not rule:
                self._to_background(entry)
            elif review_prompt or has_extra_content:
                self._copy_to_background(entry)  # the import report still lists it as an approval rule

        first_line = entries[0].block.first_line
        # `_add_approvals` flags any of these roles that the final rule omits.
        self._mentioned_roles |= dict.fromkeys(_list_approvers(rule), first_line)
        if review_prompt:  # the rule is uncertain, so ask the author to check it
            self.open_decisions[first_line] = review_prompt
        elif self._escalation_levels:
            rule["ladder"] = self._escalation_levels  # the playbook key for the escalation policy
        return rule

    def _add_approvals(self) -> None:
        """Set the playbook's approval rule, and ask the author to review any named approver that the rule lacks."""
        rule = self._parse_approval_entries(self._approval_entries) if self._approval_entries else {}
        if self._required_roles:
            # A prerequisite demands these roles at every severity. Add them to the rule's mandatory (`all_of`) roles,
            # and drop the rest of the rule. The loop below reports any approver that this removes.
            rule = {"all_of": merge_roles(rule.get("all_of", ()), dict.fromkeys(self._required_roles).keys())}
        self.fields["approvals"] = rule
        approvers = _list_approvers(rule)
        omitted_by_line: dict[int, list[str]] = {}
        for role, line in self._mentioned_roles.items():
            if role not in approvers:
                omitted_by_line.setdefault(line, []).append(role)
        for line, omitted in omitted_by_line.items():
            names = join_names(omitted)
            self.open_decisions[line] = f"The document asks for approval by {names}. The draft does not require it."

    def _add(self, entry: _Entry, field_name: str, value: str | dict[str, Any]) -> None:
        """Append `value` to a list field of the playbook, unless it is a duplicate.

        If it is empty or exceeds a limit, preserve its source `entry` in the playbook's free-text background instead.
        """
        values = self.fields.setdefault(field_name, [])
        if not value or len(values) >= MAX_ENTRIES or len(str(value)) > MAX_TEXT_LENGTH:
            self._to_background(entry)
        elif value not in values:
            values.append(value)

    def _to_background(self, entry: _Entry) -> None:
        self._copy_to_background(entry)
        self.line_notes |= {classified.block.first_line: "Imported as background." for classified in entry.blocks}

    def _copy_to_background(self, entry: _Entry) -> None:
        self.background |= {classified.block.first_line: classified for classified in entry.blocks}

    def _add_background(self) -> None:
        """Join the blocks in `self.background` into the playbook's free-text `background` field, up to its limit."""
        content = (part for part in self.background.values() if part.block.kind is not BlockKind.HEADING)
        used_headings = {line for classified in content for line in classified.heading_path}
        passages: list[Block] = []
        omitted_lines = []
        length = 0
        for line, classified in sorted(self.background.items()):
            block = classified.block
            if block.kind is BlockKind.HEADING and line not in used_headings:
                self.skipped_lines.add(line)  # its content went to another field
                continue
            length += _estimate_rendered_length(block)
            if length <= MAX_BACKGROUND_LENGTH:
                passages.append(block)
                continue
            omitted_lines.append(line)
            # Report the omission, unless the block is only a copy of text that another field has.
            has_import_note = line in self.line_notes  # moving a block to the background adds one; copying it does not
            if classified.category is BlockCategory.BACKGROUND or has_import_note:
                self.line_notes[line] = OMITTED_NOTE

        parts = [join_markdown(passages)]
        if omitted_lines:
            parts.append(f"The background continues in the source document at line {omitted_lines[0]}.")
        self.fields["background"] = "\n\n".join(part for part in parts if part)


def _estimate_rendered_length(block: Block) -> int:
    line_count = block.text.count("\n") + 1
    header_length = len(", : ".join(block.headers))  # a table row may repeat its headers, with separators
    return len(block.text) + MARKUP_ALLOWANCE_PER_LINE * line_count + header_length


def _detect_audience(titles: Sequence[str]) -> str:
    for title in titles:
        for audience, pattern in AUDIENCE_PATTERNS:
            if pattern.search(title):
                return audience
    return "internal"


def _list_approvers(rule: dict[str, Any]) -> list[str]:
    rules = (rule, *rule.get("by_severity", {}).values())
    return [role for part in rules for role in (*part.get("all_of", ()), *part.get("any_of", ()))]


def _are_siblings(first: ClassifiedBlock, second: ClassifiedBlock) -> bool:
    return (first.category, first.heading_path) == (second.category, second.heading_path)


def _continues(first: ClassifiedBlock, candidate: ClassifiedBlock) -> bool:
    """Return True if `candidate` is a code block to attach to `first`, like the command after “Check the logs:”."""
    if candidate.block.kind is not BlockKind.CODE or not _are_siblings(first, candidate):
        return False
    if first.block.kind is BlockKind.HEADING:
        return first.category is BlockCategory.AFTER  # in a checklist (AFTER), a heading can itself be an item
    is_prose = first.block.kind in (BlockKind.TEXT, BlockKind.ITEM)
    is_among_messages = first.category is BlockCategory.MESSAGE  # each code block is then a message template itself
    return is_prose and not is_among_messages


def _introduces(entry: _Entry, following: _Entry) -> bool:
    """Return True if the entry is a lead-in, such as “Roll back if:”, to the list, table or message that follows."""
    if entry.block.kind is not BlockKind.TEXT or entry.has_code:
        return False
    ends_with_colon = entry.block.text.rstrip("*_").endswith(":")
    is_bold_label = re.fullmatch(r"\*\*[^*]{1,100}\*\*", entry.block.text)
    if not (ends_with_colon or is_bold_label):
        return False
    next_part = following.blocks[0]
    is_plain_paragraph = next_part.block.kind is BlockKind.TEXT and next_part.category is not BlockCategory.MESSAGE
    return not is_plain_paragraph and _are_siblings(entry.blocks[0], next_part)


def _has_script(block: Block) -> bool:
    """Return True if the block has several lines of code, which lose their layout and comments in plain text."""
    fenced_parts = block.text.split("```")[1::2]  # text outside and inside the fences alternates
    return any(code.strip().count("\n") > 1 for code in fenced_parts)


def _has_nested_list(block: Block) -> bool:
    return bool(re.search(r"\n {0,8}[-*+] ", block.text))


@cache_per_block
def _find_triggers(block: Block) -> list[dict[str, Any]]:
    lines = map(strip_markdown, block.text.split("\n")) if _has_nested_list(block) else [block_to_text(block)]
    return list(filter(None, map(parse_trigger, lines)))


@cache_per_block
def _find_deadline(block: Block, title: str) -> dict[str, int]:
    return parse_due_fields(block_to_text(block), title)
