"""Cuts replaced commands out of Markdown instructions, keeping the text around them.

A command's caption goes with it: the comment directly above it, the clause that contains it, or the clause that
introduces its code block. A caption with a condition or a warning stays, because the action does not honour it.
So does one with an aside, which may be another instruction. An alternative that is only described, such as “Or use the
dashboard”, is removed.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, groupby, pairwise

from apps.playbooks.commands.alternatives import OPTION_COMMENT_RE, OR_COMMENT_RE
from apps.playbooks.commands.invocations import Invocation, join_invocations
from apps.playbooks.commands.shell import FENCE_RE, INLINE_CODE_RE, find_commands, is_read_only

MAX_SETUP_LINES = 20
LAYOUT_RE = re.compile(r"[\s\\`^>]+")  # what differs between a logical command line and its source
SETUP_RE = re.compile(r"(?:cd|export) |[A-Za-z_]\w*=(?:\S*|\$\(.*\))$")
CLAUSE_BREAK_RE = re.compile(
    r"(?<=[^\d\s][.!?;。])(?<!e\.g\.)(?<!i\.e\.) +|(?<=\S\d[.!?;]) +|(?<!and),? (?:and )?(?=then\b)|(?<=`),? and "
    r"|,? and (?=(?:run|execute) `)"
)
CAVEAT_RE = re.compile(
    r"\b(?:if|unless|only|when|once|until|before|after|never|not|don['’]t|must|warning|caution|important)\b|⚠",
    re.IGNORECASE,
)
ASIDE_BREAK_RE = re.compile(r"[,(、，（—]| [-–] ")
ADVERBIAL_RE = re.compile(r"\W*(?:as|for|from|in|on|to|using|with)\b", re.IGNORECASE)  # “To go back, run:”
SEVERAL_WORDS_RE = re.compile(r"\w\w\W+\w\w")
BLOCK_START_RE = re.compile(r"\s*(?:$|[-*+>] |\d+[.)] |\|)")
LABEL_RE = re.compile(r"\*\*[^*]+\*\*:?")
# A sentence, or a lead-in and its list, without code.
PROSE_ALTERNATIVE_RE = re.compile(
    r"^(?:Or|Alternatively)\b[^`\n]{0,300}?(?:\.(?:\s+|\Z)|:\n\n?(?:(?:[-*+]|\d+[.)]) [^`\n]*(?:\n|\Z))+|\Z)",
    re.MULTILINE,
)
NEXT_STEP = "the next step"


@dataclass(frozen=True)
class _Cut:
    """The place of a removed command. `caveat` is what remains of its clause."""

    has_steps: bool
    caveat: str = ""


def cut_out(
    markdown: str, commands: Sequence[str], invocations: Sequence[Invocation], step_counts: Mapping[int, int]
) -> list[str]:
    """Remove the commands that are being automated from a step's Markdown, and return the pieces of text around them.

    `commands` are its command lines, and `invocations` their parts (`a && b` has two). `step_counts={1: 2}` removes
    `invocations[1]`, which two automated steps replace. A piece with no instructions left is an empty string.
    """
    lines = markdown.split("\n")
    spans = locate_commands(lines, commands)
    command_indexes = [invocations[index].command_index for index in step_counts]
    cut_lines = {spans[command_index].start for command_index in command_indexes}
    clause_lines = list(_split_paragraphs(lines, cut_lines))
    writer = _RemainderWriter()
    for entry in _rewrite(clause_lines, commands, invocations, step_counts):
        writer.add(entry)
    return writer.finish()


def strip_caption(paragraph: str) -> str:
    """Drop a paragraph's last clause, such as “Then run:”, unless that clause states a condition or a warning."""
    *clauses, caption = _split_clauses(paragraph)
    return paragraph if _has_caveat(caption) else " ".join(clauses)


def locate_commands(lines: Sequence[str], commands: Sequence[str]) -> list[range]:
    """Return the range of source lines that each command occupies. `commands` must be in source order."""
    # Search without whitespace and markup, because a command can be wrapped over several lines.
    compact_lines = [LAYOUT_RE.sub("", line) for line in _iter_command_text(lines)]
    compact_text = "".join(compact_lines)
    line_ends = list(accumulate(len(line) for line in compact_lines))

    def get_line_number(offset: int) -> int:
        return min(bisect_right(line_ends, offset), len(lines) - 1)

    spans = []
    cursor = 0
    for command in commands:
        needle = LAYOUT_RE.sub("", command)
        start = compact_text.find(needle, cursor)
        if start == -1:  # not found, so assume that it directly follows the previous command
            start = last_offset = cursor
        else:
            cursor = start + len(needle)
            last_offset = max(start, cursor - 1)  # the needle can be empty
        spans.append(range(get_line_number(start), get_line_number(last_offset) + 1))
    return spans


@dataclass
class _RemainderWriter:
    """Collects the remaining lines into sections, starting a new one wherever automated steps replace a command."""

    sections: list[str] = field(default_factory=list)
    lines: list[str] = field(default_factory=list)
    fence: str = ""  # the line that reopens the current code block
    code: list[str] = field(default_factory=list)  # the current code block since the last cut, with its opening line
    setup: list[str] = field(default_factory=list)  # the commands after a cut still need the directory and variables
    has_removed_commands: bool = False  # in the current code block

    def add(self, entry: str | _Cut) -> None:
        """Process the next Markdown line, or the marker of a removed command."""
        in_code_block = bool(self.fence)
        if isinstance(entry, _Cut):
            self._cut(entry)
        elif fence_match := FENCE_RE.fullmatch(entry):
            if in_code_block:
                self._close_block(entry)
            else:
                self._open_block(fence_match)
        elif in_code_block:
            self._add_code(entry)
        else:
            self.lines.append(entry)

    def _add_code(self, line: str) -> None:
        """Add a line to the current code block, skipping blank lines directly after its opening fence."""
        command = line.strip()
        has_only_fence = len(self.code) == 1
        if not command and has_only_fence:
            return
        if _is_setup(command):
            self.setup.append(command)
        self.code.append(line)

    def finish(self) -> list[str]:
        """Close any open code block, and return all sections of the remaining instructions."""
        if self.fence:
            self._close_block()
        self._end_section()
        return self.sections

    def _open_block(self, opening: re.Match[str]) -> None:
        """Start buffering the code block that the matched fence opens."""
        list_prefix, backticks, language = opening.group(1, 2, 3)  # such as "- ", "```" and "sh"
        indentation = " " * len(list_prefix)
        self.fence = indentation + backticks + language
        self.code = [opening.group()]
        self.setup = []
        self.has_removed_commands = False

    def _close_block(self, closing: str = "") -> None:
        self._write_code(closing)
        self.fence = ""

    def _cut(self, cut: _Cut) -> None:
        """Drop the text that introduced a removed command, and end the section if automated steps take its place.

        A caveat, which is a condition or a warning in that text, is kept.
        """
        is_replaced_by_steps = cut.has_steps
        in_code_block = bool(self.fence)
        starts_paragraph = not self.lines or not self.lines[-1].strip()
        if in_code_block:
            self.has_removed_commands = True
            self._remove_comment(keeps_caveat=is_replaced_by_steps)
        elif cut.caveat:
            self.lines.append(cut.caveat)
        elif starts_paragraph:  # so any introduction is at the end of the previous paragraph
            self._remove_lead_in()
        if not is_replaced_by_steps:
            return

        if in_code_block:
            self._write_code()
            # Reopen the block in the next section, repeating its `cd` commands and variable assignments.
            self.code = [self.fence, *self.setup[-MAX_SETUP_LINES:]]
        self._end_section()

    def _remove_comment(self, *, keeps_caveat: bool) -> None:
        """Delete the comment above a removed command. With `keeps_caveat`, keep one that does more than describe it."""
        start = len(self.code)
        while self.code[start - 1].lstrip().startswith("#"):  # stops at the opening fence, which is the first line
            start -= 1
        comment = ", ".join(self.code[start:])  # each line becomes a separate clause
        if keeps_caveat and _has_caveat(comment):
            return
        del self.code[start:]

    def _write_code(self, closing: str = "") -> None:
        """Append the buffered code block to the output lines. `closing` is its original closing fence."""
        starts_section = not any(self.lines)  # then it is separated from any list item that contained it
        if not starts_section and not self.has_removed_commands:
            self.lines += [*self.code, closing]  # copy it unchanged
            return

        code = self.code[1:]  # without the opening fence
        if self.has_removed_commands:
            code = _remove_described_alternatives(code)
            if _has_only_setup(code):  # nothing is left to run, so drop the block and the “Then run:” above it
                self._remove_lead_in()
                return

        # Dedent the block, because it is no longer nested in a list.
        opening = self.fence.lstrip()
        indentation = self.fence.removesuffix(opening)
        body = "\n".join(line.removeprefix(indentation) for line in code).strip("\n")
        fence_without_language = re.sub(r"[\w-]+$", "", opening)
        self.lines += [opening, body, fence_without_language]

    def _remove_lead_in(self) -> None:
        """Remove the last line's closing clause, such as “Then run:”, which introduced a command that is now gone."""
        while self.lines and not self.lines[-1].strip():
            self.lines.pop()
        last_line = self.lines[-1] if self.lines else ""
        ends_with_colon = last_line.rstrip("*_ ").endswith((":", "："))
        if ends_with_colon and not find_commands(last_line):
            self.lines[-1] = strip_caption(last_line)
        self.lines.append("")  # ends the paragraph

    def _end_section(self) -> None:
        """Join the buffered lines into a section of instructions. Automated steps run between the sections.

        A section that is only a bold label, such as “**Rollback**”, becomes empty. A bold sentence or warning is kept.
        """
        text = "\n".join(self.lines)
        follows_automated_step = bool(self.sections)
        if follows_automated_step:  # an alternative such as “Or use the dashboard” no longer applies
            text = PROSE_ALTERNATIVE_RE.sub("", text)
        text = re.sub(r"\n{3,}", "\n\n", text).strip()
        is_instruction = CAVEAT_RE.search(text) or text.endswith((".**", "!**"))
        is_only_label = LABEL_RE.fullmatch(text) and not is_instruction
        self.sections.append("" if is_only_label else text)
        self.lines = []


def _has_caveat(caption: str) -> bool:
    """Return whether the text before a command does more than introduce it, such as giving a condition or a warning."""
    masked = INLINE_CODE_RE.sub("code", caption)  # punctuation in inline code must not split a phrase
    phrases = ASIDE_BREAK_RE.split(masked)  # at commas, brackets and dashes
    # “To go back, run this” has one statement, as openers and single words do not count. “Tell QA, run this” has two.
    statements = [phrase for phrase in phrases if SEVERAL_WORDS_RE.search(phrase) and not ADVERBIAL_RE.match(phrase)]
    has_extra_statement = len(statements) > 1
    return has_extra_statement or bool(CAVEAT_RE.search(caption))


def _is_setup(command: str) -> bool:
    """Return whether a command only changes the directory or sets a variable, and so can be repeated."""
    return bool(SETUP_RE.match(command)) and not command.endswith("\\") and is_read_only(command)


def _remove_described_alternatives(code: Sequence[str]) -> list[str]:
    """Drop the comment-only paragraphs that describe an alternative, such as `# Or use the dashboard`."""
    remaining: list[str] = []
    for _has_text, group in groupby(code, lambda line: bool(line.strip())):
        paragraph = list(group)
        opening = paragraph[0].strip()
        is_alternative = OR_COMMENT_RE.match(opening) or OPTION_COMMENT_RE.match(opening)
        has_only_comments = all(line.lstrip().startswith("#") for line in paragraph)
        if is_alternative and has_only_comments:
            continue
        remaining += paragraph
    return remaining


def _has_only_setup(code: Sequence[str]) -> bool:
    """Return whether the code has only `cd` commands, assignments and the comments that describe them."""
    lines = [line.strip() for line in code]
    for line, next_line in pairwise([*lines, ""]):
        if not line:
            continue
        describes_next_line = line.startswith("#") and bool(next_line)
        if describes_next_line and not CAVEAT_RE.search(line):  # any other comment may be an instruction
            continue
        if not all(_is_setup(command) for command in line.split(" && ")):
            return False
    return True


def _mark_code(lines: Sequence[str]) -> list[bool]:
    """Return whether each line belongs to a fenced code block."""
    marks = []
    is_open = False
    for line in lines:
        is_fence = bool(FENCE_RE.fullmatch(line))
        marks.append(is_open or is_fence)
        if is_fence:
            is_open = not is_open
    return marks


def _iter_command_text(lines: Sequence[str]) -> Iterator[str]:
    """Yield the Markdown lines with comments and command-free prose blanked out, so that line numbers are preserved."""
    continues_previous_line = False
    for line, is_code in zip(lines, _mark_code(lines), strict=True):
        if is_code:
            has_command = not line.lstrip().startswith("#")
        else:
            has_command = continues_previous_line or bool(find_commands(line))
        yield line if has_command else ""
        continues_previous_line = line.endswith("\\")


def _find_paragraph_starts(lines: Sequence[str], standalone_lines: Collection[int]) -> list[int]:
    """Return the number of each paragraph's first line. Each of `standalone_lines` is a paragraph of its own."""
    starts = []
    for number, line in enumerate(lines):
        follows_break = number == 0 or number - 1 in standalone_lines
        if follows_break or number in standalone_lines or BLOCK_START_RE.match(line):
            starts.append(number)
    return starts


def _split_paragraphs(lines: Sequence[str], cut_lines: Collection[int]) -> Iterator[str]:
    """Re-wrap the prose so that deleting a line removes one command together with the clause that introduces it.

    `cut_lines` are the numbers of the lines with a command to remove.
    """
    non_prose_lines = set()
    for number, (line, is_code) in enumerate(zip(lines, _mark_code(lines), strict=True)):
        if is_code or not line.strip() or _is_bare_command(line):
            non_prose_lines.add(number)

    paragraph_starts = _find_paragraph_starts(lines, standalone_lines=non_prose_lines)
    for start, end in pairwise([*paragraph_starts, len(lines)]):
        continuation_lines = [line.strip() for line in lines[start + 1 : end]]
        paragraph = " ".join([lines[start].rstrip(), *continuation_lines])
        has_command_to_remove = any(number in cut_lines for number in range(start, end))
        if start in non_prose_lines:
            yield lines[start]
        elif has_command_to_remove:
            yield from _split_clauses(paragraph)  # one line per clause
        elif paragraph.endswith(":"):
            yield paragraph  # on one line, because it may introduce a code block that is removed
        else:
            yield from lines[start:end]


def _is_bare_command(line: str) -> bool:
    return "`" not in line and bool(find_commands(line))


def _split_clauses(paragraph: str) -> list[str]:
    """Split a paragraph into clauses, but never inside inline code. Returns at least one, which may be empty."""
    # The mask has the same length as the code, so its offsets also apply to the paragraph.
    masked = INLINE_CODE_RE.sub(lambda code: "`" + "x" * len(code[1]) + "`", paragraph)
    clauses = []
    start = 0
    for separator in CLAUSE_BREAK_RE.finditer(masked):
        clauses.append(paragraph[start : separator.start()])
        start = separator.end()
    clauses.append(paragraph[start:])
    non_empty_clauses = [clause for clause in clauses if clause]
    return non_empty_clauses or [""]


def _rewrite(
    lines: Sequence[str], commands: Sequence[str], invocations: Sequence[Invocation], step_counts: Mapping[int, int]
) -> Iterator[str | _Cut]:
    """Yield the Markdown lines, with a `_Cut` marker in place of each invocation that is being removed.

    An invocation is one part of a command line: `a && b` has two. Those whose index is in `step_counts` are removed.
    """
    spans = locate_commands(lines, commands)  # the Markdown line numbers of each command
    is_code = _mark_code(lines)
    by_first_line: dict[int, dict[int, Invocation]] = defaultdict(dict)
    last_span_by_first_line: dict[int, range] = {}
    for index, invocation in enumerate(invocations):
        span = spans[invocation.command_index]
        by_first_line[span.start][index] = invocation
        last_span_by_first_line[span.start] = span

    skip_until_line = 0
    for number, line in enumerate(lines):
        line_invocations = by_first_line.get(number, {})
        has_removal = any(index in step_counts for index in line_invocations)
        if has_removal:
            skip_until_line = last_span_by_first_line[number].stop  # the rewrite also replaces continuation lines
            yield from _rewrite_line(line, line_invocations, step_counts, is_code=is_code[number])
        elif number >= skip_until_line:
            yield line


def _rewrite_line(
    line: str, invocations: Mapping[int, Invocation], step_counts: Mapping[int, int], *, is_code: bool
) -> Iterator[str | _Cut]:
    """Split a line such as `a && b` into a `_Cut` marker for each removed command, and new lines for the others.

    Both mappings are keyed by a command's index. `step_counts` has an entry for each command to remove: the number of
    automated steps that replace it.
    """
    caveat = "" if is_code else _format_caveat(line)  # a condition or warning in the prose, which must be kept
    setup: list[Invocation] = []  # `cd` commands and assignments, which each later part of the line repeats
    removed_indexes = step_counts.keys()
    for is_removed, indexes in groupby(invocations.keys(), key=lambda index: index in removed_indexes):
        if is_removed:
            for index in indexes:
                if step_counts[index]:
                    yield _Cut(has_steps=True, caveat=caveat)
                else:  # removed without a replacement, so no step needs the caveat
                    yield _Cut(has_steps=False)
            continue
        remaining = [invocations[index] for index in indexes]
        command = join_invocations([*setup, *remaining])
        if is_code:
            yield command
        elif not all(_is_setup(invocation.text) for invocation in remaining):  # setup alone is no instruction
            yield f"Run `{command}`."
        setup += [invocation for invocation in remaining if _is_setup(invocation.text)]


def _format_caveat(clause: str) -> str:
    """Turn “If it fails, run `cmd`” into “If it fails, run the next step”. Return "" without a condition or warning."""
    reworded = INLINE_CODE_RE.sub(lambda code: NEXT_STEP if find_commands(code[0]) else code[0], clause)
    had_command = reworded != clause
    return reworded if had_command and _has_caveat(reworded) else ""
