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
    """Return the numbered subsections if they are consecutive steps, rather than chapters or alternative methods."""
    steps = _find_filled_steps(parent)
    if not steps:
        return set()
    heading_only_steps = {child for child in list_numbered_steps(parent) if not child.blocks and not child.sections}
    return steps | heading_only_steps


def list_numbered_steps(parent: Section) -> list[Section]:
    """Return the numbered subsections whose headings do not set them apart as guidance."""
    numbered = (child for child in parent.sections if child.is_numbered)
    return [child for child in numbered if not child.guidance_role or _is_imperative(child)]


def _find_filled_steps(parent: Section) -> set[Section]:
    """Return the non-empty numbered subsections if they read as consecutive steps.

    Returns an empty set if they read as chapters, or as alternative methods of rolling back.
    """
    numbered = [child for child in parent.filled_sections if child.is_numbered]
    named_steps = {child for child in numbered if child.is_step}  # such as “Step 1” or “Phase 1”
    if len(named_steps) > 1:
        # “Phase 1: Database rollback” with its own “Steps” subsection is a whole procedure, not a step.
        procedures = [child for child in named_steps if _find_body(child.sections) and _names_rollback(child)]
        return named_steps if len(procedures) < 2 else set()

    steps = set(list_numbered_steps(parent)).intersection(numbered)
    main_steps = [step for step in steps if not _is_supporting(step)]
    are_separate_rollbacks = len(main_steps) > 1 and all(_names_rollback(step) for step in main_steps)
    if len(steps) < 2 or are_separate_rollbacks:
        return set()
    imperative_steps = [step for step in steps if _is_imperative(step)]
    if len(imperative_steps) > len(steps) / 2:  # most titles are orders, such as “Stop the workers”
        return steps
    if _read_as_methods(steps):
        return set()

    # Numbers such as 4.2, or a numbered section such as “Contacts”, show that these are chapters.
    has_subchapter = any(child.is_subchapter for child in numbered)
    has_guidance_chapter = any(child.title_role in CHAPTER_ROLES for child in numbered if child not in steps)
    if has_subchapter or has_guidance_chapter or _is_group(parent):
        return set()
    is_procedure = is_about_rollback(parent) or parent.title_role is Role.STEPS
    return steps if is_procedure else set()


def find_alternatives(parent: Section, candidates: Sequence[Section], sequence: Collection[Section]) -> Alternatives:
    """Return the subsections that appear to exclude each other, and whether that is certain enough not to ask.

    `candidates` are the subsections that may hold steps, and `sequence` those that read as consecutive steps.
    """
    main_sections = [child for child in candidates if not _is_supporting(child)]
    if parent.role is Role.GROUP:
        return Alternatives(main_sections)

    # Outside a sequence, any rollback next to a section called “Option …” is an option too.
    labelled_options = [child for child in main_sections if child.is_option]
    options = labelled_options
    if not sequence:
        options = [child for child in main_sections if child.is_option or recovers(child)]
    if labelled_options and len(options) > 1:
        return Alternatives(options, is_certain=len(labelled_options) > 1)

    if sequence:
        steps = [child for child in main_sections if child in sequence]
        guess = Alternatives(_find_competing(steps), is_certain=False)
    elif parent.is_step:
        guess = Alternatives(_find_competing(main_sections), is_certain=False)
    else:
        guess = _guess_alternatives(parent, main_sections)
    if len(guess.sections) < 2:
        return Alternatives()

    # Ask the author if several have rollback commands (`effects`), or if some numbered sections would be left out.
    # In both cases they may be meant to run in order.
    rollbacks = [child for child in guess.sections if child.effects]
    is_numbered = guess.sections[0].is_numbered
    skips_steps = is_numbered and any(step not in guess.sections for step in list_numbered_steps(parent))
    if len(rollbacks) > 1 or skips_steps:
        return Alternatives(guess.sections, is_certain=False)
    return guess


def _guess_alternatives(parent: Section, mains: list[Section]) -> Alternatives:
    """Guess which subsections are separate procedures, where no heading says “Option” or “Step”.

    `mains` are the subsections other than preparation, verification and guidance. The author is asked about a result
    that is not certain.
    """
    recoveries = [child for child in mains if recovers(child)]  # rollbacks and hotfixes
    non_imperative = [child for child in mains if not _is_imperative(child)]  # imperative titles suggest steps

    # The parent's title announces several procedures.
    if _is_group(parent):
        separate = mains
        if recoveries:
            separate = [child for child in mains if child in recoveries or child in non_imperative]
        return Alternatives(separate, is_certain=separate == recoveries)

    # The subsections are a numbered list of methods.
    are_numbered = all(child.is_numbered for child in mains)
    if are_numbered and _read_as_methods(mains) and not parent.is_document:
        all_name_rollbacks = all(_names_rollback(child) for child in mains)
        return Alternatives(mains, is_certain=mains == recoveries and all_name_rollbacks)

    # The procedure is known if a subsection or the parent's own text is a rollback, or one is titled like “Steps”.
    has_known_procedure = recoveries or is_complete(parent) or _find_body(mains)
    if not has_known_procedure:
        return Alternatives(non_imperative, is_certain=False)

    # Next to a rollback in a rollback chapter, a section with its own numbered steps is another procedure.
    separate = recoveries
    is_rollback_chapter = has_rollback_title(parent) and not parent.is_document
    if recoveries and is_rollback_chapter:
        separate = [child for child in mains if child in recoveries or _is_self_contained(child)]
    return Alternatives(separate, is_certain=all(_names_rollback(child) for child in separate))


def find_fallbacks(candidates: Sequence[Section]) -> Alternatives:
    """Return each section that is titled as a fallback, together with the preceding section that it replaces."""
    sections = []
    for previous, section in pairwise(candidates):
        if FALLBACK_RE.match(section.title):
            sections += [previous, section]
    return Alternatives(list(dict.fromkeys(sections)), is_certain=False)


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
    if section.guidance_role:  # the heading announces something other than steps, such as contacts
        return False
    if parent.role is Role.GROUP:  # in a container of procedures, any non-empty subsection may be one
        return bool(section.blocks or section.sections)
    has_text = any(descendant.blocks for descendant in section.body)
    has_imperative_title = bool(IMPERATIVE_RE.match(section.title)) and not parent.is_document
    title_implies_step = has_imperative_title or section.title_role is Role.VERIFICATION
    is_prose_step = has_text and title_implies_step
    return section.has_instructions or is_prose_step


def recovers(section: Section) -> bool:
    """Return True if the section's headings or commands show that it is a rollback or a hotfix.

    `section.effects` is what its commands can roll back: the deployment, the source or the data.
    """
    has_other_role = section.title_role not in (None, Role.STEPS)
    if has_other_role or not section.has_instructions:
        return False
    is_only_preparation = PREPARATION_RE.search(section.title) and not section.effects
    if is_only_preparation:
        return False
    headings = [descendant for descendant in section.body if descendant.title_role is not Role.VERIFICATION]
    if any(map(has_rollback_title, headings)) or HOTFIX_RE.search(section.title):
        return True
    if FORWARD_CHANGE_RE.search(section.title):  # the title describes a normal release
        return False
    if section.effects == {Effect.DEPLOYMENT}:  # deploying is a rollback only under a heading that says so
        return is_about_rollback(section)
    return bool(section.effects)


def continues(section: Section, parent: Section, mains: Sequence[Section]) -> bool:
    """Return True if an unnumbered section reads as the next thing to do in its parent's procedure.

    `mains` are the sibling sections that hold the rollback itself, in document order.
    """
    is_deployment = FORWARD_CHANGE_RE.search(section.title) or "deploy" in section.title.lower().split()
    precedes_rollback = bool(mains) and section.line < mains[0].line
    if is_deployment and precedes_rollback:
        return False  # a deployment can only follow the rollback
    # A general document with a rollback chapter is a handbook, whose other chapters are not part of the rollback.
    is_general_document = parent.is_document and not has_rollback_title(parent)
    if is_general_document and parent.has_rollback_subsection:
        return False
    return _is_imperative(section) and section.title_role in (None, Role.STEPS)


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
    """Return True if numbered sections read as alternative methods rather than as consecutive steps."""
    chapters = [section for section in numbered if any(child.is_subchapter for child in section.sections)]
    if len(chapters) > 1:  # several have numbered parts of their own, such as 2.1
        return True
    has_step_title = any(_is_imperative(section) or _is_supporting(section) for section in numbered)
    has_method_title = any(section.short_title.lower().endswith(" rollback") for section in numbered)
    return has_method_title and not has_step_title


def _find_competing(steps: Sequence[Section]) -> list[Section]:
    """Return the steps that may each be a whole rollback, and so may be alternatives. Last resorts are ignored."""
    regular = [step for step in steps if not LAST_RESORT_RE.search(step.title)]
    rollbacks = [step for step in regular if step.effects or _reads_as_rollback(step)]
    # If all of them have recognised rollback commands (`effects`), `_separate_rollbacks` compares them instead.
    has_rollback_without_command = any(not step.effects for step in rollbacks)
    if len(rollbacks) > 1 and has_rollback_without_command:
        return rollbacks

    # Otherwise look for variants of one rollback: those that run the same command, or that each name a platform.
    recoveries = [step for step in regular if recovers(step) and not step.is_step]  # not those titled “Step N”
    if variants := _find_same_command(recoveries):
        return variants
    return [step for step in recoveries if PLATFORM_RE.search(step.title)]


def _reads_as_rollback(step: Section) -> bool:
    """Return True if the section reads as a method of rolling back, such as “Via the dashboard”, not as one action."""
    only_inspects = step.has_commands and step.is_read_only
    if step.is_step or _is_imperative(step) or only_inspects:
        return False
    says_to_roll_back = any(_says_to_roll_back(block.text) for block in step.blocks if block.kind is BlockKind.ITEM)
    if step.is_option or says_to_roll_back:
        return True
    return has_rollback_title(step) and step.has_instructions


def _says_to_roll_back(item: str) -> bool:
    """Return True for “Revert to the last release” and for “Select **Roll back**”."""
    labels = (match[1] for match in BUTTON_LABEL_RE.finditer(item) if match.start() > 0)
    return bool(ROLLBACK_VERB_RE.match(item)) or any(map(ROLLBACK_RE.search, labels))


def _find_same_command(sections: Sequence[Section]) -> list[Section]:
    """Return the sections whose titles start with the same word and that run the same command."""
    groups = defaultdict(list)
    for section in sections:
        first_word, _, _ = section.title.partition(" ")
        for name in sorted(section.command_names):
            groups[first_word.lower(), name].append(section)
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
    if section.title_role not in (None, Role.STEPS):  # the title indicates guidance or verification
        return True
    is_other_work = PREPARATION_RE.search(section.title) or FORWARD_CHANGE_RE.search(section.title)
    if not is_other_work:
        return False
    is_rollback_despite_title = section.is_option or recovers(section)
    return not is_rollback_despite_title


def _is_group(section: Section) -> bool:
    return bool(GROUP_RE.search(section.title)) and not section.is_document


def _names_rollback(section: Section) -> bool:
    """Return True for a heading such as “Database rollback”, but not for an instruction such as “Restore the files”."""
    return has_rollback_title(section) and not _is_imperative(section)


def _is_imperative(section: Section) -> bool:
    is_rollback_verb = ROLLBACK_VERB_RE.match(section.title) and section.title_role is None
    return bool(IMPERATIVE_RE.match(section.title) or is_rollback_verb)
