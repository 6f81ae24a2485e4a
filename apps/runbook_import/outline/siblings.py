"""Evidence about how the subsections of a section relate: as consecutive steps, as alternatives, or as neither."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from itertools import pairwise

from apps.runbook_import.outline.instructions import Effect
from apps.runbook_import.outline.roles import Role
from apps.runbook_import.outline.sections import Section, has_rollback_title
from apps.runbook_import.outline.topics import (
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
from apps.runbook_import.text.blocks import BlockKind

MIN_PROCEDURE_STEPS = 3
BUTTON_LABEL_RE = re.compile(r'(?:\*\*|["“])([^*"“”\n]{1,40})(?:\*\*|["”])')
CHAPTER_ROLES = frozenset({Role.BACKGROUND, Role.CRITERIA, Role.CONTACTS})  # if numbered, the numbers are chapters


@dataclass(frozen=True)
class Alternatives:
    """Sibling sections that may exclude each other. Unless that is certain, the author is asked."""

    sections: Sequence[Section] = ()
    is_certain: bool = True


def find_sequence(parent: Section) -> set[Section]:
    """Return the numbered subsections if they are consecutive steps, rather than chapters or alternative methods."""
    # Only sections with content decide whether there is a sequence. If there is, bare headings are steps too.
    steps_with_content = _find_nonempty_steps(parent)
    if not steps_with_content:
        return set()
    heading_only_steps = {child for child in list_numbered_steps(parent) if not child.blocks and not child.sections}
    return steps_with_content | heading_only_steps


def list_numbered_steps(parent: Section) -> list[Section]:
    """Return the numbered subsections whose headings do not set them apart as guidance."""
    numbered = (child for child in parent.sections if child.is_numbered)
    return [child for child in numbered if not child.guidance_role or _is_imperative(child)]


def _find_nonempty_steps(parent: Section) -> set[Section]:
    """Return the numbered subsections that have content, or an empty set unless they read as consecutive steps."""
    numbered = [child for child in parent.filled_sections if child.is_numbered]
    explicit_steps = {child for child in numbered if child.is_step}  # such as “Step 1” or “Phase 1”
    if len(explicit_steps) > 1:
        # “Phase 1: Database rollback” with its own “Steps” subsection is a whole procedure, not a step.
        procedures = [
            child for child in explicit_steps if _find_steps_section(child.sections) and _names_rollback(child)
        ]
        are_separate_procedures = len(procedures) > 1
        return set() if are_separate_procedures else explicit_steps

    # A bare number, as in “1. Stop the workers”, may also be a chapter, so the titles must be examined.
    steps = set(list_numbered_steps(parent)).intersection(numbered)  # leaves out guidance, such as “5. Contacts”
    return steps if _read_as_sequence(steps, parent) else set()


def _read_as_sequence(steps: set[Section], parent: Section) -> bool:
    """Return True if the titles of these numbered subsections suggest that they run one after another.

    The first rule that applies decides.
    """
    if len(steps) < 2:
        return False
    main_steps = [step for step in steps if not _is_supporting(step)]  # without preparation and verification
    if len(main_steps) > 1 and all(_names_rollback(step) for step in main_steps):
        return False  # separate procedures, such as “1. App rollback” and “2. Database rollback”
    imperative_steps = [step for step in steps if _is_imperative(step)]
    if len(imperative_steps) > len(steps) / 2:
        return True  # most titles are instructions, such as “Stop the workers”
    if _read_as_methods(steps) or _has_numbered_chapters(parent, steps):
        return False  # the numbers label alternative methods or chapters
    if _announces_procedures(parent):
        return False
    return is_about_rollback(parent) or parent.title_role is Role.STEPS


def _has_numbered_chapters(parent: Section, steps: set[Section]) -> bool:
    """Return True if a subsection has a number such as 4.2, or is numbered guidance such as “5. Contacts”."""
    numbered = [child for child in parent.filled_sections if child.is_numbered]
    has_subchapter = any(child.is_subchapter for child in numbered)
    has_guidance_chapter = any(child.title_role in CHAPTER_ROLES for child in numbered if child not in steps)
    return has_subchapter or has_guidance_chapter


def find_alternatives(parent: Section, candidates: Sequence[Section], sequence: Collection[Section]) -> Alternatives:
    """Return the subsections of a runbook section that appear to be alternative procedures.

    `candidates` are the subsections that may hold steps, and `sequence` those that read as consecutive steps.
    """
    main_sections = [child for child in candidates if not _is_supporting(child)]  # without preparation or verification
    if parent.role is Role.GROUP:  # already known to contain one procedure per subsection
        return Alternatives(main_sections)

    options = [child for child in main_sections if child.is_option]  # titled “Option …”
    has_consecutive_steps = bool(sequence)
    if len(options) > 1 and has_consecutive_steps:  # the other sections are steps, so only the options are alternatives
        return Alternatives(options)
    if options and not has_consecutive_steps:  # any other rollback section may be an option that lacks the label
        options_and_rollbacks = [child for child in main_sections if child.is_option or recovers(child)]
        if len(options_and_rollbacks) > 1:
            return Alternatives(options_and_rollbacks, is_certain=len(options) > 1)
    return _find_unlabelled_alternatives(parent, main_sections, sequence)


def _find_unlabelled_alternatives(
    parent: Section, sections: list[Section], sequence: Collection[Section]
) -> Alternatives:
    """Guess which subsections are alternative procedures although no heading says “Option”.

    `sequence` has those that read as consecutive steps. A guess that contradicts such numbering is never certain, so
    the runbook's author is asked to confirm it.
    """
    if sequence:  # apparent steps may still each be a whole rollback
        steps = [section for section in sections if section in sequence]
        guess = Alternatives(_find_standalone_rollbacks(steps), is_certain=False)
    elif parent.is_step:  # the subsections of “Step 2” may be different methods of doing it
        guess = Alternatives(_find_standalone_rollbacks(sections), is_certain=False)
    else:
        guess = _guess_alternatives(parent, sections)
    if len(guess.sections) < 2:
        return Alternatives()
    if _may_run_in_order(guess.sections, parent):
        return Alternatives(guess.sections, is_certain=False)
    return guess


def _may_run_in_order(sections: Sequence[Section], parent: Section) -> bool:
    """Return True if apparent alternatives may be consecutive steps, so that the author must be asked."""
    with_rollback_commands = [section for section in sections if section.rollback_effects]
    is_numbered = sections[0].is_numbered
    is_partial_list = is_numbered and any(step not in sections for step in list_numbered_steps(parent))
    return len(with_rollback_commands) > 1 or is_partial_list


def _guess_alternatives(parent: Section, sections: list[Section]) -> Alternatives:
    """Guess which subsections are separate procedures, where no heading says “Option” or “Step”.

    `sections` excludes preparation, verification and reference material.
    """
    rollbacks = [child for child in sections if recovers(child)]  # includes hotfixes
    if _announces_procedures(parent):
        return _guess_group_alternatives(sections, rollbacks)

    is_list_of_methods = all(child.is_numbered for child in sections) and _read_as_methods(sections)
    if is_list_of_methods and not parent.is_document:  # top-level numbers are chapters
        all_are_titled_rollbacks = sections == rollbacks and all(_names_rollback(child) for child in sections)
        return Alternatives(sections, is_certain=all_are_titled_rollbacks)

    if rollbacks:
        return _guess_rollback_alternatives(parent, sections, rollbacks)
    if is_complete(parent) or _find_steps_section(sections):
        return Alternatives([])  # the only procedure is in the parent's own text or its “Steps” subsection
    # No rollback was recognised, so any subsection may be one, unless its title is an instruction.
    return Alternatives([child for child in sections if not _is_imperative(child)], is_certain=False)


def _guess_group_alternatives(sections: list[Section], rollbacks: list[Section]) -> Alternatives:
    """Pick the procedures under a heading that announces several. Certain only if all are recognised `rollbacks`."""
    procedures = sections
    if rollbacks:  # beside a rollback, an instruction such as “Clear the cache” is only a step
        procedures = [section for section in sections if section in rollbacks or not _is_imperative(section)]
    return Alternatives(procedures, is_certain=procedures == rollbacks)


def _guess_rollback_alternatives(parent: Section, sections: list[Section], rollbacks: list[Section]) -> Alternatives:
    """Return the `sections` that are separate procedures, given those already recognised as `rollbacks`."""
    procedures = rollbacks
    is_under_rollback_heading = has_rollback_title(parent) and not parent.is_document
    if is_under_rollback_heading:  # there, any section with numbered steps is presumably a rollback too
        procedures = [section for section in sections if section in rollbacks or _has_numbered_procedure(section)]
    all_are_titled_rollbacks = all(_names_rollback(section) for section in procedures)  # as in “Database rollback”
    return Alternatives(procedures, is_certain=all_are_titled_rollbacks)


def find_fallbacks(candidates: Sequence[Section]) -> Alternatives:
    """Return each section that is titled as a fallback, together with the preceding section that it replaces."""
    sections = []
    for previous, section in pairwise(candidates):
        if FALLBACK_RE.match(section.title):
            sections += [previous, section]
    unique_sections = list(dict.fromkeys(sections))
    return Alternatives(unique_sections, is_certain=False)


def are_checkout_and_deployment(sections: Sequence[Section]) -> bool:
    """Return True for two halves of one rollback: the first only changes the source, the second deploys it."""
    return [section.rollback_effects for section in sections] == [{Effect.SOURCE}, {Effect.DEPLOYMENT}]


def find_main_sections(candidates: Sequence[Section]) -> list[Section]:
    """Return the sections that hold the procedure itself, given that they are not alternatives."""
    mains = [child for child in candidates if not _is_supporting(child)]
    return _find_steps_section(mains) or [child for child in mains if recovers(child)] or mains or list(candidates[:1])


def may_hold_steps(section: Section, parent: Section) -> bool:
    """Return True if a runbook section may contain steps, judging by its heading's keywords and then its content."""
    # A checklist or list of prerequisites has steps only if it gives commands for preparation, such as a backup.
    if section.title_role in (Role.PREREQUISITES, Role.CHECKLIST):
        return section.has_commands and bool(PREPARATION_RE.search(section.title))
    is_reference_material = bool(section.guidance_role)  # such as “Contacts”
    if is_reference_material:
        return False
    if parent.role is Role.GROUP:  # in a container of procedures, any non-empty subsection may be one
        return bool(section.blocks or section.sections)

    # Plain prose also counts as a step under a title such as “Clear the cache” or “Verification”.
    has_text = any(descendant.blocks for descendant in section.procedure_sections)
    has_imperative_title = bool(IMPERATIVE_RE.match(section.title)) and not parent.is_document
    title_implies_step = has_imperative_title or section.title_role is Role.VERIFICATION
    is_prose_step = has_text and title_implies_step
    return section.has_instructions or is_prose_step


def recovers(section: Section) -> bool:
    """Return True if a runbook section describes a rollback or a hotfix, judging by its headings and commands."""
    is_guidance_or_verification = section.title_role not in (None, Role.STEPS)
    if is_guidance_or_verification or not section.has_instructions:
        return False
    has_rollback_commands = bool(section.rollback_effects)
    is_only_preparation = PREPARATION_RE.search(section.title) and not has_rollback_commands
    if is_only_preparation:
        return False

    # Judge by the headings first, then by the commands. A heading such as “Verify the rollback” does not count.
    headings = [part for part in section.procedure_sections if part.title_role is not Role.VERIFICATION]
    if any(map(has_rollback_title, headings)) or HOTFIX_RE.search(section.title):
        return True
    if FORWARD_CHANGE_RE.search(section.title):  # the title describes a normal release
        return False
    if section.rollback_effects == {Effect.DEPLOYMENT}:  # deploying is a rollback only under a heading that says so
        return is_about_rollback(section)
    return has_rollback_commands


def continues(section: Section, parent: Section, rollback_sections: Sequence[Section]) -> bool:
    """Return True if an unnumbered section, such as “Clear the cache”, is a further step of its parent's procedure.

    `rollback_sections` are its siblings that hold the rollback itself, in document order.
    """
    is_deployment = FORWARD_CHANGE_RE.search(section.title) or "deploy" in section.title.lower().split()
    precedes_rollback = bool(rollback_sections) and section.line < rollback_sections[0].line
    if is_deployment and precedes_rollback:
        return False  # a deployment can only follow the rollback
    is_general_document = parent.is_document and not has_rollback_title(parent) and parent.has_rollback_subsection
    if is_general_document:
        return False  # rollback is one chapter of the document, and the other chapters are unrelated
    is_guidance_or_verification = section.title_role not in (None, Role.STEPS)
    return _is_imperative(section) and not is_guidance_or_verification


def has_own_steps(section: Section) -> bool:
    """Return True if the text above the subsections has steps, rather than an overview or a normal release."""
    has_related_commands = section.has_own_commands and is_about_rollback(section) and not section.is_document
    return section.has_own_instructions and bool(section.own_rollback_effects or has_related_commands)


def is_complete(section: Section) -> bool:
    """Return True if the text above the subsections is a rollback by itself."""
    is_numbered_rollback = has_rollback_title(section) and any(block.ordered for block in section.blocks)
    return bool(section.own_rollback_effects) or (is_numbered_rollback and has_own_steps(section))


def is_about_rollback(section: Section) -> bool:
    """Return True if this or an enclosing heading mentions a rollback."""
    return any(ROLLBACK_RE.search(ancestor.title) for ancestor in section.path)


def _read_as_methods(numbered: Collection[Section]) -> bool:
    """Return True if numbered sections read as alternative methods rather than as consecutive steps."""
    chapters = [section for section in numbered if any(child.is_subchapter for child in section.sections)]
    if len(chapters) > 1:  # sections with their own numbered parts (1.1, 2.1) are taken to be whole procedures
        return True
    # Steps are instructions (“Stop the workers”), preparation or verification. Methods are like “Manual rollback”.
    has_step_title = any(_is_imperative(section) or _is_supporting(section) for section in numbered)
    has_method_title = any(section.short_title.lower().endswith(" rollback") for section in numbered)
    return has_method_title and not has_step_title


def _find_standalone_rollbacks(steps: Sequence[Section]) -> list[Section]:
    """Return the steps that may each be a whole rollback, and so may be alternatives. Last resorts are ignored."""
    candidates = [step for step in steps if not LAST_RESORT_RE.search(step.title)]
    # Judge a section without rollback commands by its wording.
    rollbacks = [step for step in candidates if step.rollback_effects or _reads_as_rollback(step)]
    # Steps that all have rollback commands are left to `_separate_rollbacks` in structure.py.
    has_prose_only_rollback = any(not step.rollback_effects for step in rollbacks)
    if len(rollbacks) > 1 and has_prose_only_rollback:
        return rollbacks
    return _find_rollback_variants(candidates)  # such as the same rollback for different platforms


def _find_rollback_variants(sections: Sequence[Section]) -> list[Section]:
    """Return rollback sections that look like variants: they run the same command, or name a platform such as Helm."""
    rollbacks = [section for section in sections if recovers(section) and not section.is_step]
    if variants := _find_same_command(rollbacks):
        return variants
    return [section for section in rollbacks if PLATFORM_RE.search(section.title)]


def _reads_as_rollback(section: Section) -> bool:
    """Return True if the section reads as a method of rolling back, such as “Via the dashboard”, not as one action."""
    only_inspects = section.has_commands and section.is_read_only
    is_titled_as_action = section.is_step or _is_imperative(section)  # “Step 2” or “Stop the workers”
    if is_titled_as_action or only_inspects:
        return False
    says_to_roll_back = any(_says_to_roll_back(block.text) for block in section.blocks if block.kind is BlockKind.ITEM)
    if section.is_option or says_to_roll_back:  # an option has a title such as “Option B”
        return True
    return has_rollback_title(section) and section.has_instructions


def _says_to_roll_back(item: str) -> bool:
    """Return True for “Revert to the last release” and for “Select **Roll back**”."""
    labels = (match[1] for match in BUTTON_LABEL_RE.finditer(item) if match.start() > 0)
    return bool(ROLLBACK_VERB_RE.match(item)) or any(map(ROLLBACK_RE.search, labels))


def _find_same_command(sections: Sequence[Section]) -> list[Section]:
    """Return the first sections that run the same command and whose titles start with the same word, or else []."""
    groups = defaultdict(list)
    for section in sections:
        first_word, _, _ = section.title.partition(" ")
        for name in sorted(section.command_names):
            groups[first_word.lower(), name].append(section)
    return next((group for group in groups.values() if len(group) > 1), [])


def _has_numbered_procedure(section: Section) -> bool:
    """Return True if an unnumbered section has a numbered procedure of its own."""
    return sum(block.ordered for block in section.blocks) >= MIN_PROCEDURE_STEPS and not section.is_read_only


def _find_steps_section(sections: Sequence[Section]) -> list[Section]:
    """Return the only section with a heading such as “Steps”, if there is exactly one."""
    bodies = [section for section in sections if section.title_role is Role.STEPS and is_generic_title(section.title)]
    return bodies if len(bodies) == 1 else []


def _is_supporting(section: Section) -> bool:
    """Return True if a runbook section is not the rollback itself, but preparation, verification or background."""
    is_guidance_or_verification = section.title_role not in (None, Role.STEPS)
    if is_guidance_or_verification:
        return True
    is_preparation_or_release = PREPARATION_RE.search(section.title) or FORWARD_CHANGE_RE.search(section.title)
    if is_preparation_or_release:  # the title misleads if the section is an “Option …” or contains a rollback
        return not (section.is_option or recovers(section))
    return False


def _announces_procedures(section: Section) -> bool:
    """Return True if the heading says that several procedures follow."""
    return bool(GROUP_RE.search(section.title)) and not section.is_document


def _names_rollback(section: Section) -> bool:
    """Return True for a heading such as “Database rollback”, but not for an instruction such as “Restore the files”."""
    return has_rollback_title(section) and not _is_imperative(section)


def _is_imperative(section: Section) -> bool:
    is_rollback_verb = ROLLBACK_VERB_RE.match(section.title) and section.title_role is None
    return bool(IMPERATIVE_RE.match(section.title) or is_rollback_verb)
