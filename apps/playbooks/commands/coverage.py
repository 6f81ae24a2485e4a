"""Finds the commands that an action makes unnecessary, in its own step and in the steps next to it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from apps.playbooks.commands.invocations import Invocation
from apps.playbooks.commands.matching import Declaration, is_covered, list_programs
from apps.playbooks.commands.script import NearbyStep, Script, Surroundings
from rollback_portal.sdk.contract import CommandLine

# Subcommands that look up a revision or wait for the result. An action does both itself.
LOOKUP_SUBCOMMANDS = frozenset({"history", "log", "ls", "list", "releases", "status"})
BACKWARD = -1
FORWARD = 1


@dataclass(frozen=True)
class CoveredStep:
    """A nearby step, `offset` positions from the converted one, and its invocations that the action covers."""

    offset: int
    step: NearbyStep
    indexes: frozenset[int]


def iter_covered(script: Script, declaration: Declaration, replaced: Collection[int]) -> Iterator[int]:
    """Yield the indexes of the script's commands that become unnecessary once an action replaces those in `replaced`.

    These are read-only lookups with the provider's CLI, and neighbouring changes that the action also makes.
    `script.changing` has the indexes of the commands that change something.
    """
    programs = list_programs(declaration.provider)
    for index, invocation in enumerate(script.invocations):
        if index not in script.changing and _is_lookup(invocation, programs):
            yield index

    # Scan outwards from each replaced command, and stop at the first change that the action does not make.
    command = declaration.command
    change_indexes = script.changing.union(replaced)
    for direction in _list_directions(command):
        is_adjacent = False  # True from a replaced invocation up to the next unrelated change
        for index in sorted(change_indexes, reverse=direction == BACKWARD):
            invocation = script.invocations[index]
            if index in replaced:
                is_adjacent = True
            elif is_adjacent and is_covered(invocation, command):
                yield index
            elif _ends_coverage(invocation, command):
                is_adjacent = False


def iter_covered_steps(
    script: Script, command: CommandLine, removed: Collection[int], surroundings: Surroundings
) -> Iterator[CoveredStep]:
    """Yield the neighbouring playbook steps with commands that become unnecessary once `command` is automated.

    `removed` has the indexes of the commands that the automation removes from `script`. A direction is not searched if
    the script makes an unrelated change between those commands and the neighbouring step.
    """
    for direction in _list_directions(command):
        if direction == FORWARD:
            last_removed = max(removed)
            intervening = [index for index in script.changing if index > last_removed]
            steps = surroundings.after
        else:
            first_removed = min(removed)
            intervening = [index for index in script.changing if index < first_removed]
            steps = surroundings.before
        if not any(_ends_coverage(script.invocations[index], command) for index in intervening):
            yield from _walk_steps(steps, command, direction)


def _walk_steps(steps: Sequence[NearbyStep], command: CommandLine, direction: int) -> Iterator[CoveredStep]:
    """Yield the neighbouring steps with commands that become unnecessary once `command` is automated.

    The search ends at the first change that the automated action does not make. `steps` are nearest first, and
    `direction` is BACKWARD (-1) or FORWARD (1).
    """
    for distance, step in enumerate(steps, start=1):
        # A pinned step must stay as it is, and a step without commands may change anything.
        if step.is_pinned or not step.script.invocations:
            return
        covered: set[int] = set()
        has_ended = False
        for index in sorted(step.script.changing, reverse=direction == BACKWARD):
            invocation = step.script.invocations[index]
            if is_covered(invocation, command):
                covered.add(index)
            elif _ends_coverage(invocation, command):
                has_ended = True
                break
        if covered:
            yield CoveredStep(offset=distance * direction, step=step, indexes=frozenset(covered))
        if has_ended:
            return


def _list_directions(command: CommandLine) -> list[int]:
    """Return the directions in which to search a script for commands that automating `command` makes unnecessary.

    If the command restarts services, only the commands before it count.
    """
    if not command.covers:  # it declares no such commands
        return []
    return [BACKWARD] if command.also_restarts else [BACKWARD, FORWARD]


def _ends_coverage(invocation: Invocation, command: CommandLine) -> bool:
    """Return True unless it is a Git command before a restart, which does not need the service to be stopped."""
    return not (command.also_restarts and invocation.text.startswith("git "))


def _is_lookup(invocation: Invocation, programs: Collection[str]) -> bool:
    """Return whether the invocation unconditionally runs one of `programs` with a subcommand such as `status`."""
    if invocation.program not in programs or invocation.is_conditional:
        return False
    return any(word in LOOKUP_SUBCOMMANDS for word in invocation.words)
