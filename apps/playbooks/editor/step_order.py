"""Move, insert, update and remove steps in a playbook's YAML. Steps move as lines, with their comments."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise

from apps.core.editing.matching import match_items
from apps.playbooks.definition.field_names import to_standard_names
from apps.playbooks.editor.edit_text import find_field_ranges, read_document, set_fields
from apps.playbooks.yaml_text import reader
from apps.playbooks.yaml_text.writer import emit

LIST_DASH_RE = re.compile(r" *-(?: |$)")


@dataclass
class SplitPlaybook:
    """A playbook's YAML split into the lines before the steps, each step's lines, and the lines after them.

    `gaps` holds the blank lines before each step; they stay in place when steps are reordered.
    """

    before: list[str]
    steps: list[list[str]]
    gaps: list[list[str]]
    after: list[str]

    def to_text(self) -> str:
        lines = [line for gap, step in zip(self.gaps, self.steps, strict=True) for line in (*gap, *step)]
        return "\n".join([*self.before, *lines, *self.after])


def move(content: str, position: int, new_position: int) -> str:
    """Move the step at `position` to `new_position`. Both are 1-based and must be in range."""
    split = _split_playbook(content)
    step_lines = split.steps.pop(position - 1)
    split.steps.insert(new_position - 1, step_lines)
    return split.to_text()


def remove(content: str, position: int) -> str:
    """Remove the step at `position`, with its comments."""
    split = _split_playbook(content)
    del split.steps[position - 1]
    del split.gaps[position - 1]
    return split.to_text()


def insert(content: str, position: int, lines: str) -> str:
    """Insert a step's YAML lines at `position`, or at the end if `position` is beyond it."""
    split = _split_playbook(content)
    position = min(position, len(split.steps) + 1)
    split.steps.insert(position - 1, _indent_step(lines, _get_dash_indent(split.steps[0])))
    split.gaps.insert(position - 1, [])  # no blank lines before the new step
    return split.to_text()


def update(content: str, position: int, step: Mapping[str, object]) -> str:
    """Set the fields of the step at `position`, keeping its comments and the layout of unchanged fields."""
    split = _split_playbook(content)
    split.steps[position - 1] = _update_lines(split.steps[position - 1], step)
    return split.to_text()


def set_steps(content: str, steps: Sequence[Mapping[str, object]]) -> str:
    """Replace all steps. Those that remain keep their lines, wherever they move."""
    split = _split_playbook(content)
    old_steps = read_document(content)["steps"]
    old_indexes = {new: old for old, new in match_items(old_steps, steps).items()}
    indent = _get_dash_indent(split.steps[0])
    new_lines = []
    for index, step in enumerate(steps):
        if (old_index := old_indexes.get(index)) is None:
            new_lines.append(_indent_step(render_step(to_standard_names(step, "step")), indent))
        elif step == old_steps[old_index]:
            new_lines.append(split.steps[old_index])
        else:
            new_lines.append(_update_lines(split.steps[old_index], step))
    split.steps = new_lines
    split.gaps = (split.gaps + [[]] * len(steps))[: len(steps)]
    return split.to_text()


def _update_lines(lines: list[str], step: Mapping[str, object]) -> list[str]:
    """Edit one step as a document of its own, so that the time does not depend on the number of steps."""
    dash_index = next(index for index, line in enumerate(lines) if LIST_DASH_RE.match(line))
    document = set_fields("\n".join(["steps:", *lines[dash_index:], ""]), {"steps": [step]})
    step_text = document.removesuffix("\n").partition("\n")[2]
    return lines[:dash_index] + _indent_step(step_text, _get_dash_indent(lines))


def _indent_step(text: str, indent: int) -> list[str]:
    lines = text.split("\n")
    shift = indent - _get_dash_indent(lines)
    return [_shift_indent(line, shift) for line in lines]


def replace(content: str, positions: range, lines: str) -> str:
    """Replace the consecutive steps at `positions` with the YAML lines of one or more steps."""
    split = _split_playbook(content)
    start = positions.start - 1  # positions are 1-based
    stop = positions.stop - 1
    split.steps[start:stop] = [_indent_step(lines, _get_dash_indent(split.steps[0]))]
    del split.gaps[start + 1 : stop]  # keep only the blank lines before the first replaced step
    return split.to_text()


def get_lines(content: str, positions: range) -> str:
    """Return the YAML lines of consecutive steps, with their comments and the blank lines between them."""
    split = _split_playbook(content)
    indexes = slice(positions.start - 1, positions.stop - 1)  # positions are 1-based
    inner_gaps = split.gaps[indexes][1:]  # without the blank lines before the first step
    excerpt = SplitPlaybook(before=[], steps=split.steps[indexes], gaps=[[], *inner_gaps], after=[])
    return excerpt.to_text()


def get_comments(content: str, positions: range) -> list[str]:
    """Return the comment lines above the steps at the 1-based `positions`, unindented as in `render_step`."""
    steps = _split_playbook(content).steps[positions.start - 1 : positions.stop - 1]
    comments = []
    for step_lines in steps:
        for line in step_lines:
            if not line.lstrip().startswith("#"):
                break
            comments.append(line.lstrip())
    return comments


def render_step(step: dict[str, object]) -> str:
    """Return the YAML lines of a new step, for `insert`."""
    return emit({"steps": [step]}).removesuffix("\n").partition("\n")[2]


def _split_playbook(content: str) -> SplitPlaybook:
    split = _split_block_steps(content)
    if split is None:  # flow-style steps share lines, so convert them to block style first
        split = _split_block_steps(_convert_to_block_style(content))
    assert split is not None
    return split


def _split_at_steps(lines: list[str], step_starts: list[int], steps_end: int) -> SplitPlaybook:
    """Cut the lines at each step's start index. The blank lines after a step become the gap before the next one."""
    steps = []
    gaps: list[list[str]] = [[]]  # the first step has no gap before it
    for start, end in pairwise([*step_starts, steps_end]):
        content_end = end
        while content_end > start and not lines[content_end - 1].strip():
            content_end -= 1
        steps.append(lines[start:content_end])
        gaps.append(lines[content_end:end])
    final_gap = gaps.pop()
    return SplitPlaybook(before=lines[: step_starts[0]], steps=steps, gaps=gaps, after=final_gap + lines[steps_end:])


def _split_block_steps(content: str) -> SplitPlaybook | None:
    """Split the YAML into the lines of each step and the lines around them.

    Return None unless the steps are a block-style list, in which each step starts with its own "- " line.
    """
    ranges = find_field_ranges(content)
    lines = content.split("\n")
    nodes = reader.parse_yaml(content).value["steps"].value  # type: ignore[call-overload,index,union-attr]
    if ranges is None or not isinstance(nodes, list):
        return None
    steps_range = ranges["steps"]

    # A step starts at its dash, or at the comments directly above the dash.
    dash_indexes: list[int] = []
    for node in nodes:
        line_index = (node.line or 1) - 1  # `node.line` is 1-based
        dash_index = _find_dash_line(lines, line_index, steps_range.start)
        if dash_index is None or dash_index in dash_indexes:  # the step has no "- " line of its own
            return None
        dash_indexes.append(dash_index)
    starts = [_find_comment_start(lines, index, steps_range.start) for index in dash_indexes]
    return _split_at_steps(lines, starts, steps_range.end)


def _find_dash_line(lines: list[str], index: int, lower_bound: int) -> int | None:
    """Return the index of the step's list dash, which is on its first line or alone on a line above."""
    while index > lower_bound:
        if LIST_DASH_RE.match(lines[index]):
            return index
        index -= 1
    return None


def _find_comment_start(lines: list[str], index: int, lower_bound: int) -> int:
    """Return the first line of the comments above a step. Deeper-indented comments belong to the previous step."""
    indent = _get_dash_indent(lines[index:])
    while index - 1 > lower_bound:
        previous_line = lines[index - 1]
        is_own_comment = previous_line.lstrip().startswith("#") and previous_line.index("#") <= indent
        if not is_own_comment:
            break
        index -= 1
    return index


def _convert_to_block_style(content: str) -> str:
    """Rewrite the steps as a block-style list, or the whole document if its fields share lines."""
    ranges = find_field_ranges(content)
    document = reader.parse_yaml(content).to_python()
    if ranges is None:
        return emit(document)
    steps_range = ranges["steps"]
    lines = content.split("\n")
    steps = emit({"steps": document["steps"]}).removesuffix("\n").split("\n")
    return "\n".join([*lines[: steps_range.start], *steps, *lines[steps_range.end :]])


def _get_dash_indent(lines: list[str]) -> int:
    dash_line = next(line for line in lines if LIST_DASH_RE.match(line))
    return len(dash_line) - len(dash_line.lstrip(" "))


def _shift_indent(line: str, offset: int) -> str:
    """Indent the line by `offset` columns, or dedent it if `offset` is negative. Blank lines are unchanged."""
    if not line.strip():
        return line
    if offset < 0:
        return line[abs(offset) :]
    return " " * offset + line
