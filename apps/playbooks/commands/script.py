"""A manual step's instructions, parsed into commands, and the steps around it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

from apps.playbooks.commands.alternatives import Branch, list_branches
from apps.playbooks.commands.invocations import Invocation, split_invocations
from apps.playbooks.commands.matching import Match, iter_matches
from apps.playbooks.commands.remainder import locate_commands
from apps.playbooks.commands.shell import find_commands, is_read_only

MAX_NEARBY_STEPS = 6  # on each side


@dataclass(frozen=True)
class Script:
    """The commands in Markdown instructions. An invocation is identified by its index in `invocations`."""

    markdown: str

    @cached_property
    def commands(self) -> list[str]:
        """The logical command lines."""
        return find_commands(self.markdown)

    @cached_property
    def invocations(self) -> list[Invocation]:
        return split_invocations(self.commands)

    @cached_property
    def matches(self) -> dict[int, Match]:
        """The first provider command line that each invocation fits, by index. A fit does not prove equivalence."""
        candidates = (next(iter_matches(invocation), None) for invocation in self.invocations)
        return {index: match for index, match in enumerate(candidates) if match}

    @cached_property
    def branches(self) -> list[Branch]:
        """For each of `invocations`, the alternative (such as `# Option 2`) under which the runbook lists it."""
        lines = self.markdown.split("\n")
        branch_by_line = list_branches(lines)
        command_spans = locate_commands(lines, self.commands)
        branches = []
        for invocation in self.invocations:
            first_line = command_spans[invocation.command_index].start
            branches.append(branch_by_line[first_line])
        return branches

    @cached_property
    def changing(self) -> set[int]:
        """The invocations that are not read-only."""
        return {index for index, invocation in enumerate(self.invocations) if not is_read_only(invocation.text)}


@dataclass(frozen=True)
class NearbyStep:
    """A step before or after the one to convert. Conversion leaves it unchanged if it `is_pinned`."""

    name: str
    script: Script
    is_pinned: bool = False


@dataclass(frozen=True)
class Surroundings:
    """The steps before and after a step, nearest first."""

    before: Sequence[NearbyStep] = ()
    after: Sequence[NearbyStep] = ()

    @classmethod
    def around(cls, steps: Sequence[NearbyStep], index: int) -> Surroundings:
        """Return the steps before and after `steps[index]`, each nearest first."""
        earlier_steps = steps[max(0, index - MAX_NEARBY_STEPS) : index]
        later_steps = steps[index + 1 : index + 1 + MAX_NEARBY_STEPS]
        return cls(before=earlier_steps[::-1], after=later_steps)


NO_SURROUNDINGS = Surroundings()
