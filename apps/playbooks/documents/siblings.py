"""Evidence about how the subsections of a section relate: as consecutive steps, as alternatives, or as neither."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from itertools import pairwise

from apps.playbooks.documents.blocks import BlockKind
from apps.playbooks.documents.instructions import Effect
from apps.playbooks.documents.roles import Role
from apps.playbooks.documents.sections import Section, has_rollback_title
from apps.playbooks.documents.topics import (
    FALLBACK_RE,
    FORWARD_CHANGE_RE,
    GROUP_RE,
    HOTFIX_RE,
    IMPERATIVE_RE,
    LAST_RESORT_RE,
    PLATFORM_RE,
    PREPARATION_RE,
    ROLLBACK_RE,
    ROLLBACK_VERB_RE,
    is_generic_title,
)

MIN_PROCEDURE_STEPS = 3
BUTTON_LABEL_RE = re.compile(r'(?:\*\*|["“])([^*"“”\n]{1,40})(?:\*\*|["”])')
CHAPTER_ROLES = frozenset({Role.BACKGROUND, Role.CRITERIA, Role.CONTACTS})  # if numbered, the numbers are chapters


@dataclass(frozen=True)
class Alternatives:
    """Sibling sections that may exclude each other. Unless that is certain, the author is asked."""

    sections: Sequence[Section] = ()
    is_certain: bool = True


def find_sequence(parent: Section) -> set[Section]:
    """Return the numbered subsections if they are consecutive steps, rather than chapters or a list of ways."""
    steps = _find_filled_steps(parent)
    headings = {child for child in list_numbered_steps(parent) if not child.blocks and not child.sections}
    return steps | headings if steps else set()


def list_numbered_steps(parent: Section) -> list[Section]:
    """Return the numbered subsections whose headings do not set them apart as guidance."""
    numbered = (child for child in parent.sections if child.is_numbered)
    return [child for child in numbered if not child.guidance_role or _is_imperative(child)]


def _find_filled_steps(parent: Section) -> set[Section]:
    numbered = [child for child in parent.filled_sections if child.is_numbered]
    named_steps = {child for child in numbered if child.is_step}
    if len(named_steps) > 1:  # but “Phase 1: Database rollback” with its own “Steps” is a whole procedure
        procedures = [child for child in named_steps if _find_body(child.sections) and _names_rollback(child)]
        return named_steps if len(procedures) < 2 else set()
    steps = set(list_numbered_steps(parent)).intersection(numbered)
    mains = [step for step in steps if not _is_supporting(step)]
    if len(steps) < 2 or (len(mains) > 1 and all(map(_names_rollback, mains))):
        return set()
    if sum(map(_is_imperative, steps)) * 2 > len(steps):
        return steps
    if _read_as_methods(steps):
        return set()
    are_chapters = any(
        child.is_subchapter or (child not in steps and child.title_role in CHAPTER_ROLES) for child in numbered
    )
    is_procedure = is_about_rollback(parent) or parent.title_role is Role.STEPS
    return steps if is_procedure and not are_chapters and not _is_group(parent) else set()


def find_alternatives(parent: Section, candidates: Sequence[Section], sequence: Collection[Section]) -> Alternatives:
    """Return the subsections whose headings suggest that they exclude each other."""
    mains = [child for child in candidates if not _is_supporting(child)]
    if parent.role is Role.GROUP:
        return Alternatives(mains)
    options = [child for child in mains if child.is_option or (not sequence and recovers(child))]
    if len(options) > 1 and any(child.is_option for child in options):
        return Alternatives(options, is_certain=sum(child.is_option for child in options) > 1)
    if sequence or parent.is_step:
        steps = [child for child in mains if child in sequence or not sequence]
        guess = Alternatives(_find_competing(steps), is_certain=False)
    else:
        guess = _guess_alternatives(parent, mains)
    separate = guess.sections
    if len(separate) < 2:
        return Alternatives()
    # The author may want several rollback commands, or all numbered sections, to run in order.
    has_several_rollbacks = sum(bool(child.effects) for child in separate) > 1
    skips_steps = separate[0].is_numbered and not set(list_numbered_steps(parent)) <= set(separate)
    return Alternatives(separate, is_certain=guess.is_certain and not has_several_rollbacks and not skips_steps)


def _guess_alternatives(parent: Section, mains: list[Section]) -> Alternatives:
    """Return the main subsections that may be separate procedures, where no heading says “Option” or “Step”."""
    recoveries = [child for child in mains if recovers(child)]
    if _is_group(parent):
        separate = [child for child in mains if recovers(child) or not (recoveries and _is_imperative(child))]
        return Alternatives(separate, is_certain=separate == recoveries)
    if all(child.is_numbered for child in mains) and _read_as_methods(mains) and not parent.is_document:
        return Alternatives(mains, is_certain=mains == recoveries and all(map(_names_rollback, mains)))
    if recoveries or is_complete(parent) or _find_body(mains):
        is_beside_rollback = bool(recoveries) and has_rollback_title(parent) and not parent.is_document
        separate = [child for child in mains if recovers(child) or (is_beside_rollback and _is_self_contained(child))]
        return Alternatives(separate, is_certain=all(map(_names_rollback, separate)))
    return Alternatives([child for child in mains if not _is_imperative(child)], is_certain=False)


def find_fallbacks(candidates: Sequence[Section]) -> Alternatives:
    """Return the parts of a step that are called a fallback, and the part that they replace."""
    pairs = (pair for pair in pairwise(candidates) if FALLBACK_RE.match(pair[1].title))
    sections = dict.fromkeys(section for pair in pairs for section in pair)
    return Alternatives(list(sections), is_certain=False)


def are_checkout_and_deployment(sections: Sequence[Section]) -> bool:
    """Return True for two halves of one rollback: the first only changes the source, the second deploys it."""
    return [section.effects for section in sections] == [{Effect.SOURCE}, {Effect.DEPLOYMENT}]


def find_main_sections(candidates: Sequence[Section]) -> list[Section]:
    """Return the sections that hold the procedure itself, given that they are not alternatives."""
    mains = [child for child in candidates if not _is_supporting(child)]
    return _find_body(mains) or [child for child in mains if recovers(child)] or mains or list(candidates[:1])


def may_hold_steps(section: Section, parent: Section) -> bool:
    """Return True if a section that is not a numbered step may be, or contain, steps."""
    if section.title_role in (Role.PREREQUISITES, Role.CHECKLIST):  # such as a checklist with the commands for a backup
        return section.has_commands and bool(PREPARATION_RE.search(section.title))
    if section.guidance_role:
        return False
    if parent.role is Role.GROUP:
        return bool(section.blocks or section.sections)
    has_text = any(descendant.blocks for descendant in section.body)
    is_action = bool(IMPERATIVE_RE.match(section.title)) and not parent.is_document
    return section.has_instructions or (has_text and (is_action or section.title_role is Role.VERIFICATION))


def recovers(section: Section) -> bool:
    """Return True if the section's headings or commands show that it is a rollback or a hotfix."""
    if section.title_role not in (None, Role.STEPS) or not section.has_instructions:
        return False
    if PREPARATION_RE.search(section.title) and not section.effects:
        return False
    headings = [descendant for descendant in section.body if descendant.title_role is not Role.VERIFICATION]
    if any(map(has_rollback_title, headings)) or HOTFIX_RE.search(section.title):
        return True
    if FORWARD_CHANGE_RE.search(section.title):
        return False
    return bool(section.effects - {Effect.DEPLOYMENT} or (section.effects and is_about_rollback(section)))


def continues(section: Section, parent: Section, mains: Sequence[Section]) -> bool:
    """Return True if an unnumbered section reads as the next thing to do in its parent's procedure."""
    is_deployment = FORWARD_CHANGE_RE.search(section.title) or "deploy" in section.title.lower().split()
    if is_deployment and mains and section.line < mains[0].line:
        return False  # a deployment can only follow the rollback
    # A handbook's other chapters are not part of its rollback.
    is_handbook = parent.is_document and not has_rollback_title(parent) and parent.has_rollback_subsection
    return _is_imperative(section) and section.title_role in (None, Role.STEPS) and not is_handbook


def has_own_steps(section: Section) -> bool:
    """Return True if the text above the subsections has steps, rather than an overview or a normal release."""
    has_related_commands = section.has_own_commands and is_about_rollback(section) and not section.is_document
    return section.has_own_instructions and bool(section.own_effects or has_related_commands)


def is_complete(section: Section) -> bool:
    """Return True if the text above the subsections is a rollback by itself."""
    is_numbered_rollback = has_rollback_title(section) and any(block.ordered for block in section.blocks)
    return bool(section.own_effects) or (is_numbered_rollback and has_own_steps(section))


def is_about_rollback(section: Section) -> bool:
    """Return True if this or an enclosing heading mentions a rollback."""
    return any(ROLLBACK_RE.search(ancestor.title) for ancestor in section.path)


def _read_as_methods(numbered: Collection[Section]) -> bool:
    """Return True if numbered sections have numbered parts, or if one is “a rollback” and none is an instruction."""
    if sum(any(child.is_subchapter for child in section.sections) for section in numbered) > 1:
        return True
    has_instruction = any(_is_imperative(section) or _is_supporting(section) for section in numbered)
    return not has_instruction and any(section.short_title.lower().endswith(" rollback") for section in numbered)


def _find_competing(steps: Sequence[Section]) -> list[Section]:
    """Return the steps that may each be a whole rollback, if no command shows it for some. Last resorts stand apart."""
    regular = [step for step in steps if not LAST_RESORT_RE.search(step.title)]
    rollbacks = [step for step in regular if step.effects or _reads_as_rollback(step)]
    if len(rollbacks) > 1 and not all(step.effects for step in rollbacks):
        return rollbacks
    recoveries = [step for step in regular if recovers(step) and not step.is_step]
    return _find_same_command(recoveries) or [step for step in recoveries if PLATFORM_RE.search(step.title)]


def _reads_as_rollback(step: Section) -> bool:
    """Return True if the heading names a means instead of an action, and the section may roll back by that means."""
    if step.is_step or _is_imperative(step) or (step.has_commands and step.is_read_only):
        return False
    says_to_roll_back = any(_says_to_roll_back(block.text) for block in step.blocks if block.kind is BlockKind.ITEM)
    return step.is_option or says_to_roll_back or (has_rollback_title(step) and step.has_instructions)


def _says_to_roll_back(item: str) -> bool:
    """Return True for “Revert to the last release” and for “Select **Roll back**”."""
    labels = (match[1] for match in BUTTON_LABEL_RE.finditer(item) if match.start() > 0)
    return bool(ROLLBACK_VERB_RE.match(item)) or any(map(ROLLBACK_RE.search, labels))


def _find_same_command(sections: Sequence[Section]) -> list[Section]:
    """Return the sections whose titles start with the same word and that run the same command."""
    groups = defaultdict(list)
    for section in sections:
        for name in sorted(section.command_names):
            groups[section.title.partition(" ")[0].lower(), name].append(section)
    return next((group for group in groups.values() if len(group) > 1), [])


def _is_self_contained(section: Section) -> bool:
    """Return True if an unnumbered section has a numbered procedure of its own."""
    return sum(block.ordered for block in section.blocks) >= MIN_PROCEDURE_STEPS and not section.is_read_only


def _find_body(sections: Sequence[Section]) -> list[Section]:
    """Return the only section with a heading such as “Steps”, if there is exactly one."""
    bodies = [section for section in sections if section.title_role is Role.STEPS and is_generic_title(section.title)]
    return bodies if len(bodies) == 1 else []


def _is_supporting(section: Section) -> bool:
    """Return True if the section prepares or verifies a rollback, or describes a normal release."""
    if section.title_role not in (None, Role.STEPS):
        return True
    is_other_work = PREPARATION_RE.search(section.title) or FORWARD_CHANGE_RE.search(section.title)
    return bool(is_other_work) and not section.is_option and not recovers(section)


def _is_group(section: Section) -> bool:
    return bool(GROUP_RE.search(section.title)) and not section.is_document


def _names_rollback(section: Section) -> bool:
    """Return True for a heading such as “Database rollback”, but not for an instruction such as “Restore the files”."""
    return has_rollback_title(section) and not _is_imperative(section)


def _is_imperative(section: Section) -> bool:
    is_rollback_verb = ROLLBACK_VERB_RE.match(section.title) and section.title_role is None
    return bool(IMPERATIVE_RE.match(section.title) or is_rollback_verb)
