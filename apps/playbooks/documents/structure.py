"""Preselects the role of each section, and asks wherever the outline allows more than one reading.

The safe reading applies meanwhile: sections that may be alternatives never share a draft, and instructions of unknown
purpose stay in the background. Whatever their headings say, siblings that each have a rollback command may be
alternatives. The author's choice for a section overrides the preselection for its whole subtree.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from apps.playbooks.documents.choices import IN_ORDER, SEPARATE, Choices, ImportQuestion, QuestionKind
from apps.playbooks.documents.instructions import find_same_effect
from apps.playbooks.documents.roles import GUIDANCE_CATEGORIES, STEP_ROLES, Role
from apps.playbooks.documents.sections import Section, has_rollback_title
from apps.playbooks.documents.siblings import (
    Alternatives,
    are_checkout_and_deployment,
    continues,
    find_alternatives,
    find_fallbacks,
    find_main_sections,
    find_sequence,
    has_own_steps,
    is_about_rollback,
    is_complete,
    list_numbered_steps,
    may_hold_steps,
    recovers,
)
from apps.playbooks.documents.topics import CONDITIONAL_RE, FALLBACK_RE, LAST_RESORT_RE, PREPARATION_RE

NESTED_ROLES = frozenset({Role.BACKGROUND, Role.WHEN_NOT, Role.PROHIBITIONS, Role.CONTACTS, Role.MESSAGES})
OVERVIEW_ROLES = frozenset({Role.CRITERIA, Role.WHEN_NOT, Role.APPROVERS})  # guidance that an overview may contain
MAX_LISTED_TITLES = 4


def assign_roles(root: Section, choices: Choices) -> dict[str, ImportQuestion]:
    """Set the role of every section, and return the questions about the outline by ID."""
    assigner = _RoleAssigner(choices)
    assigner.assign(root, Role.PROCEDURE if root.has_instructions else Role.BACKGROUND)
    fallback = _find_likeliest_procedure([section for section in root.walk() if not choices.get_role(section)])
    if fallback is None or fallback.role in STEP_ROLES:
        return assigner.questions
    procedures = [section for section in root.walk() if section.role in (Role.PROCEDURE, Role.ALTERNATIVE)]
    if fallback.role is Role.BACKGROUND:  # making one of its numbered steps a procedure must not drop the others
        procedures = [section for section in procedures if not (section.parent is fallback and section.is_numbered)]
    has_rollback = any(section.effects or is_about_rollback(section) for section in procedures)
    if not has_rollback and (not procedures or has_rollback_title(fallback)):
        assigner.assign(fallback, Role.PROCEDURE)
    return assigner.questions


def _find_likeliest_procedure(sections: Sequence[Section]) -> Section | None:
    """Return the best candidate in a document whose steps are plain bullets or are under an unusual heading."""

    def rank(section: Section) -> tuple[bool, ...]:
        return has_rollback_title(section) and not section.title_role, bool(section.own_effects), not section.title_role

    return max(filter(_has_list_or_commands, sections), key=rank, default=None)


def _has_list_or_commands(section: Section) -> bool:
    return section.has_own_commands or section.has_own_list or sum(child.is_numbered for child in section.sections) > 1


@dataclass
class _RoleAssigner:
    choices: Choices
    questions: dict[str, ImportQuestion] = field(default_factory=dict)
    numbered_steps: set[Section] = field(default_factory=set)

    def assign(self, section: Section, preselected: Role) -> None:
        """Set the roles in the subtree of a section."""
        section.role = self.choices.roles.get(section.line, preselected)
        if section.role in GUIDANCE_CATEGORIES:
            roles = {child: self._inherit_guidance(child, section) for child in section.sections}
        elif section.role in (Role.SHARED, Role.VERIFICATION):
            roles = self._arrange_shared(section)
        else:
            roles = self._arrange_procedure(section)
        for child in section.sections:
            self.assign(child, roles[child])

    def _is_chosen_as_steps(self, section: Section) -> bool:
        return self.choices.get_role(section) in STEP_ROLES

    def _is_in_step(self, section: Section) -> bool:
        """Return True for a numbered step of a procedure, and for its parts."""
        return any(ancestor in self.numbered_steps for ancestor in section.path)

    def _inherits_steps(self, section: Section, parent: Section) -> bool:
        """Return True if a section that would be background belongs to a numbered step or to chosen steps."""
        if parent.role is Role.GROUP or not (section.blocks or section.sections):
            return False
        if self._is_chosen_as_steps(parent):
            return not section.guidance_role or any(part.has_own_commands for part in section.walk())
        return self._is_in_step(parent) and not section.guidance_role

    def _inherit_guidance(self, section: Section, parent: Section) -> Role:
        """Return the parent's role, unless the heading names other guidance and the author did not choose the role."""
        own = section.title_role
        if own is Role.WHEN_NOT and parent.role is Role.CRITERIA:
            return own
        if own is None or self.choices.get_role(parent) in GUIDANCE_CATEGORIES:
            return parent.role
        if parent.role is Role.BACKGROUND:
            is_in_overview = parent.parent is not None and parent.parent.is_document
            return own if is_in_overview and own in OVERVIEW_ROLES else parent.role
        if own is Role.VERIFICATION and parent.role is Role.CHECKLIST and section.has_commands and section.is_read_only:
            return own
        is_approvers = own is Role.APPROVERS and not CONDITIONAL_RE.match(section.title)  # not “Only after approval”
        return own if own in NESTED_ROLES or is_approvers else parent.role

    def _arrange_shared(self, parent: Section) -> dict[Section, Role]:
        """Keep subsections that roll back or destroy something out of shared steps, unless the author chose them."""
        is_chosen = self._is_chosen_as_steps(parent)
        has_options = sum(child.is_option for child in parent.sections) > 1
        roles = {}
        for child in parent.sections:
            is_inherited = child.title_role is Role.BACKGROUND and self._inherits_steps(child, parent)
            if child.title_role in NESTED_ROLES and not child.is_numbered and not is_inherited:
                roles[child] = child.title_role
            elif not is_chosen and not child.is_safe_to_share:
                roles[child] = self._ask_about_section(child, Role.BACKGROUND)
            else:
                roles[child] = Role.ALTERNATIVE if has_options and child.is_option else parent.role
        return roles

    def _arrange_procedure(self, parent: Section) -> dict[Section, Role]:
        """Return the roles of the subsections of a procedure, of a part of one, or of a group of them."""
        sequence = find_sequence(parent) if parent.role is not Role.GROUP else set()
        self.numbered_steps |= sequence
        candidates = [child for child in parent.sections if child in sequence or may_hold_steps(child, parent)]
        alternatives = self._find_alternatives(parent, candidates, sequence)
        separate = alternatives.sections
        if separate and not alternatives.is_certain and self._ask_about_order(parent, separate) == IN_ORDER:
            sequence = sequence.union(separate, list_numbered_steps(parent) if separate[0].is_numbered else ())
            candidates = [child for child in parent.sections if child in sequence or child in candidates]
            separate = []
        if parent.role is Role.GROUP or (separate and not sequence):
            roles = self._arrange_separate(parent, candidates, separate)
        else:
            roles = self._arrange_sequence(parent, candidates, sequence, separate)
        for child in parent.sections:
            roles.setdefault(child, child.guidance_role or Role.BACKGROUND)
            if roles[child] is Role.BACKGROUND and self._inherits_steps(child, parent):
                roles[child] = Role.STEPS
            elif roles[child] is Role.BACKGROUND and sequence and child.is_numbered:
                self._ask_about_section(child, Role.BACKGROUND, QuestionKind.SKIPPED_SECTION)
        return roles | self._separate_rollbacks(parent, roles, alternatives.sections)

    def _find_alternatives(
        self, parent: Section, candidates: Sequence[Section], sequence: Collection[Section]
    ) -> Alternatives:
        alternatives = find_alternatives(parent, candidates, sequence)
        if not alternatives.sections and self._is_in_step(parent):
            return find_fallbacks(candidates)
        if self._is_chosen_as_one_procedure(parent):
            return replace(alternatives, is_certain=sum(child.is_option for child in alternatives.sections) > 1)
        return alternatives

    def _is_chosen_as_one_procedure(self, section: Section) -> bool:
        return self.choices.roles.get(section.line) in (Role.PROCEDURE, Role.STEPS)

    def _separate_rollbacks(
        self, parent: Section, preselected: Mapping[Section, Role], alternatives: Sequence[Section]
    ) -> dict[Section, Role]:
        """Return the roles that keep subsections with rollback commands apart, unless they are to run in order."""
        rollbacks = [
            child
            for child in parent.sections
            if child.effects
            and preselected[child] in (Role.STEPS, Role.ALTERNATIVE)
            and self.choices.roles.get(child.line) in (None, Role.ALTERNATIVE)
        ]
        if len(rollbacks) < 2 or all(preselected[child] is Role.ALTERNATIVE for child in rollbacks):
            return {}
        sections = sorted({*rollbacks, *alternatives}, key=lambda section: section.line)
        is_separate = self._ask_about_order(parent, sections) == SEPARATE
        return dict.fromkeys(sections, Role.ALTERNATIVE) if is_separate else {}

    def _arrange_separate(
        self, parent: Section, candidates: Sequence[Section], separate: Sequence[Section]
    ) -> dict[Section, Role]:
        """Return the roles of subsections that exclude each other, and of those beside them."""
        is_preselected_procedure = parent.role is Role.PROCEDURE and not self._is_chosen_as_steps(parent)
        if is_preselected_procedure and not has_own_steps(parent) and not all(child.is_option for child in separate):
            parent.role = Role.GROUP
        is_independent = parent.role is Role.GROUP or (parent.role is Role.PROCEDURE and is_complete(parent))
        roles = dict.fromkeys(separate, Role.PROCEDURE if is_independent else Role.ALTERNATIVE)
        return {child: roles.get(child) or self._place_beside(child, separate) for child in candidates}

    def _arrange_sequence(
        self, parent: Section, candidates: Sequence[Section], sequence: set[Section], options: Sequence[Section]
    ) -> dict[Section, Role]:
        """Return the roles of subsections that are steps of the parent, apart from last resorts and doubtful lists.

        A parent that only wraps one such subsection becomes a group, and the subsection becomes the procedure.
        """
        mains = [] if is_complete(parent) else find_main_sections(candidates)
        is_chosen = self._is_chosen_as_steps(parent)
        confirmed_lines = self._get_lines_confirmed_in_order(parent)
        roles = dict.fromkeys(options, Role.ALTERNATIVE)
        effects = set(parent.own_effects)  # of the steps so far
        follows_steps = has_own_steps(parent)
        procedure = sorted(sequence, key=lambda step: step.line) or mains
        for child in candidates:
            if child in options:
                effects |= child.effects
                continue
            is_in_order = child in sequence or is_chosen or parent.is_step
            is_main = child in mains and not sequence
            is_fallback = FALLBACK_RE.match(child.title) and follows_steps and not (child in sequence or is_chosen)
            is_last_resort = is_fallback or (LAST_RESORT_RE.search(child.title) and child.effects & effects)
            is_other_rollback = recovers(child) and not (is_in_order or is_main)
            if (is_last_resort and child.line not in confirmed_lines) or is_other_rollback:
                kind = QuestionKind.SKIPPED_SECTION if child.is_numbered else QuestionKind.SECTION
                roles[child] = self._ask_about_section(child, Role.PROCEDURE, kind)
            elif is_in_order or is_main or continues(child, parent, mains):
                roles[child] = Role.STEPS
                effects |= child.effects
                follows_steps = True
            else:
                roles[child] = self._place_beside(child, procedure)
        steps = [child for child in candidates if roles[child] is Role.STEPS]
        has_text_steps = has_own_steps(parent) or (parent.has_own_instructions and not any(map(recovers, mains)))
        is_only_wrapper = len(steps) == 1 and not has_text_steps and not options
        if is_only_wrapper and parent.role is Role.PROCEDURE and not is_chosen:
            parent.role = Role.GROUP
            roles[steps[0]] = Role.PROCEDURE
        return roles

    def _get_lines_confirmed_in_order(self, parent: Section) -> Sequence[int]:
        """Return the heading lines of the subsections that the author has said run in order."""
        question = self.questions.get(QuestionKind.ALTERNATIVES.make_id(parent.line))
        return question.lines if question and question.answer == IN_ORDER else ()

    def _place_beside(self, section: Section, procedures: Sequence[Section]) -> Role:
        """Return the role of a section next to the procedures. Only preparation and verification are shared."""
        assert section.parent is not None
        is_before = bool(procedures) and section.line < procedures[0].line
        if section.is_safe_to_share and is_about_rollback(section):
            if section.title_role is Role.VERIFICATION:
                is_last = not is_before and section.parent.role in (Role.GROUP, Role.PROCEDURE)
                return Role.VERIFICATION if is_last else Role.SHARED
            if is_before and PREPARATION_RE.search(section.title):
                return Role.SHARED
        if section.guidance_role:
            return section.guidance_role
        if self._inherits_steps(section, section.parent):
            return Role.STEPS
        if section.is_numbered and any(procedure.is_numbered for procedure in procedures):
            return Role.BACKGROUND  # the coverage check asks about all such siblings at once
        return self._ask_about_section(section, Role.BACKGROUND) if section.has_instructions else Role.BACKGROUND

    def _ask_about_order(self, parent: Section, sections: Sequence[Section]) -> str:
        """Ask whether sections are alternatives, and return the answer that applies."""
        text = f"Are {list_titles([section.title for section in sections])} alternatives?"
        is_one_procedure = self._is_chosen_as_one_procedure(parent) and not find_same_effect(sections)
        is_one_rollback = self.numbered_steps.issuperset(sections) and are_checkout_and_deployment(sections)
        default = IN_ORDER if is_one_procedure or is_one_rollback else SEPARATE
        kind = QuestionKind.ALTERNATIVES
        question = self.choices.build_question(kind, sections[0].line, text, default, id_line=parent.line)
        self.questions[question.id] = replace(question, other_lines=tuple(section.line for section in sections[1:]))
        return question.answer or default

    def _ask_about_section(self, section: Section, default: Role, kind: QuestionKind = QuestionKind.SECTION) -> Role:
        text = f"Is “{section.title}” part of the rollback?"
        if kind is QuestionKind.SKIPPED_SECTION:
            text = f"“{section.full_title}” is not in the same playbook as the other numbered sections. Should it be?"
        question = self.choices.build_question(kind, section.line, text, default.value)
        self.questions[question.id] = question
        return default


def list_titles(titles: Sequence[str]) -> str:
    """Return quoted titles as an enumeration, shortened if there are many."""
    quoted = [f"“{title}”" for title in titles]
    if len(quoted) > MAX_LISTED_TITLES:
        quoted[MAX_LISTED_TITLES - 1 :] = [f"{len(quoted) - MAX_LISTED_TITLES + 1} more"]
    return f"{', '.join(quoted[:-1])} and {quoted[-1]}" if len(quoted) > 1 else quoted[0]
