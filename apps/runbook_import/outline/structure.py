"""Preselects the role of each section, and asks wherever the outline allows more than one reading.

The safe reading applies meanwhile: sections that may be alternatives never share a draft, and instructions of unknown
purpose stay in the background. Whatever their headings say, siblings that each have a rollback command may be
alternatives. The author's choice for a section overrides the preselection for its whole subtree.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from apps.runbook_import.outline.choices import IN_ORDER, SEPARATE, Choices, ImportQuestion, QuestionKind
from apps.runbook_import.outline.instructions import find_same_effect
from apps.runbook_import.outline.roles import GUIDANCE_CATEGORIES, STEP_ROLES, Role
from apps.runbook_import.outline.sections import Section, has_rollback_title
from apps.runbook_import.outline.siblings import (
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
from apps.runbook_import.outline.topics import CONDITIONAL_RE, FALLBACK_RE, LAST_RESORT_RE, PREPARATION_RE
from rollback_portal.text import join_names

NESTED_ROLES = frozenset({Role.BACKGROUND, Role.WHEN_NOT, Role.PROHIBITIONS, Role.CONTACTS, Role.MESSAGES})
OVERVIEW_ROLES = frozenset({Role.CRITERIA, Role.WHEN_NOT, Role.APPROVERS})  # guidance that an overview may contain
MAX_LISTED_TITLES = 4


def _should_promote(candidate: Section, root: Section) -> bool:
    """Return True if `candidate` should become a procedure, because the runbook under `root` has no rollback yet.

    That is so if it has no procedures at all, or only unrelated ones while the candidate's title says rollback.
    """
    if candidate.role in STEP_ROLES:  # it is already part of a procedure
        return False
    existing_procedures = [section for section in root.walk() if section.role in (Role.PROCEDURE, Role.ALTERNATIVE)]
    if candidate.role is Role.BACKGROUND:
        # Ignore its own numbered steps: if the author made one a procedure, the rest would still be in none.
        candidate_steps = [child for child in candidate.sections if child.is_numbered]
        existing_procedures = [section for section in existing_procedures if section not in candidate_steps]
    if not existing_procedures:
        return True
    has_rollback_procedure = any(
        section.rollback_effects or is_about_rollback(section) for section in existing_procedures
    )
    return has_rollback_title(candidate) and not has_rollback_procedure


def assign_roles(root: Section, choices: Choices) -> dict[str, ImportQuestion]:
    """Set the role of every section, and return the questions about the outline by ID."""
    assigner = _RoleAssigner(choices)
    assigner.assign(root, Role.PROCEDURE if root.has_instructions else Role.BACKGROUND)

    # If no rollback procedure was recognised, promote the likeliest section for which the author chose no role.
    undecided_sections = [section for section in root.walk() if not choices.get_role(section)]
    fallback = _find_likeliest_procedure(undecided_sections)
    if fallback is not None and _should_promote(fallback, root):
        assigner.assign(fallback, Role.PROCEDURE)
    return assigner.questions


def _find_likeliest_procedure(sections: Sequence[Section]) -> Section | None:
    """Return the best candidate in a document whose steps are plain bullets or are under an unusual heading."""

    def rank(section: Section) -> tuple[bool, ...]:
        """Return the signs that the section is a procedure, strongest first."""
        has_no_other_role = section.title_role is None
        is_titled_as_rollback = has_no_other_role and has_rollback_title(section)
        has_rollback_commands = bool(section.own_rollback_effects)
        return is_titled_as_rollback, has_rollback_commands, has_no_other_role

    return max(filter(_has_list_or_commands, sections), key=rank, default=None)


def _has_list_or_commands(section: Section) -> bool:
    return section.has_own_commands or section.has_own_list or sum(child.is_numbered for child in section.sections) > 1


@dataclass
class _RoleAssigner:
    choices: Choices
    questions: dict[str, ImportQuestion] = field(default_factory=dict)
    numbered_steps: set[Section] = field(default_factory=set)

    def assign(self, section: Section, preselected: Role) -> None:
        """Give the section the author's role or else `preselected`, then assign its subsections recursively."""
        section.role = self.choices.roles.get(section.line, preselected)
        if section.role in GUIDANCE_CATEGORIES:  # explanatory text, such as contacts
            roles = {child: self._get_explanatory_role(child, section) for child in section.sections}
        elif section.role in (Role.SHARED, Role.VERIFICATION):  # steps that run in several procedures
            roles = self._arrange_shared(section)
        else:
            roles = self._arrange_procedure(section)
        for child in section.sections:
            self.assign(child, roles[child])

    def _author_marked_as_steps(self, section: Section) -> bool:
        return self.choices.get_role(section) in STEP_ROLES

    def _is_within_numbered_step(self, section: Section) -> bool:
        """Return True for a numbered step of a procedure, and for its parts."""
        return any(ancestor in self.numbered_steps for ancestor in section.path)

    def _inherits_steps(self, section: Section, parent: Section) -> bool:
        """Return True if a runbook section counts as steps only because its parent is made of steps."""
        is_empty = not section.blocks and not section.sections
        if parent.role is Role.GROUP or is_empty:
            return False
        is_explanatory = bool(section.guidance_role)  # its heading announces something else, such as contacts
        if self._author_marked_as_steps(parent):
            if is_explanatory:  # commands make it a step despite its heading
                return any(part.has_own_commands for part in section.walk())
            return True
        return self._is_within_numbered_step(parent) and not is_explanatory

    def _get_explanatory_role(self, section: Section, parent: Section) -> Role:
        """Return the role of a subsection of explanatory text (guidance), such as rollback criteria or contacts.

        It inherits the parent's role, unless its title suggests another and the author did not choose the parent's.
        """
        suggested_role = section.title_role
        if suggested_role is Role.WHEN_NOT and parent.role is Role.CRITERIA:
            return suggested_role  # “When not to roll back” under “When to roll back”
        author_chose_parent_role = self.choices.get_role(parent) in GUIDANCE_CATEGORIES
        if suggested_role is None or author_chose_parent_role:
            return parent.role
        return suggested_role if self._may_keep_title_role(section, suggested_role, parent) else parent.role

    @staticmethod
    def _may_keep_title_role(section: Section, title_role: Role, parent: Section) -> bool:
        """Return True if a subsection of explanatory text may take `title_role`, the role that its title suggests.

        Otherwise it inherits its parent's role.
        """
        if parent.role is Role.BACKGROUND:
            # A top-level background section is an overview, which may list the criteria and the approvers.
            is_parent_top_level = parent.parent is not None and parent.parent.is_document
            return is_parent_top_level and title_role in OVERVIEW_ROLES
        if title_role is Role.VERIFICATION:  # only a checklist's read-only commands become verification steps
            has_checks_to_run = section.has_commands and section.is_read_only
            return parent.role is Role.CHECKLIST and has_checks_to_run
        if title_role is Role.APPROVERS:
            return not CONDITIONAL_RE.match(section.title)  # “Only after approval” lists no approvers
        return title_role in NESTED_ROLES  # such as contacts, which fit anywhere

    def _arrange_shared(self, parent: Section) -> dict[Section, Role]:
        """Return the roles of the subsections of `parent`, a section whose steps run in several procedures."""
        author_confirmed_steps = self._author_marked_as_steps(parent)
        options = [child for child in parent.sections if child.is_option]
        roles = {}
        for child in parent.sections:
            # A background note inside a step is part of that step.
            is_note_in_step = child.title_role is Role.BACKGROUND and self._inherits_steps(child, parent)
            is_step = child.is_numbered or is_note_in_step
            if child.title_role in NESTED_ROLES and not is_step:  # explanatory text, such as “Contacts”
                roles[child] = child.title_role
            elif not author_confirmed_steps and not child.is_safe_to_share:
                # It rolls back or destroys something, so ask before running it in every procedure.
                roles[child] = self._ask_about_section(child, Role.BACKGROUND)
            elif child.is_option and len(options) > 1:
                roles[child] = Role.ALTERNATIVE
            else:
                roles[child] = parent.role
        return roles

    def _arrange_procedure(self, parent: Section) -> dict[Section, Role]:
        """Decide which subsections of `parent` are steps, alternatives, separate procedures or other text.

        `parent` is a procedure, a part of one, or a group (a container of procedures). Doubtful cases are recorded as
        questions for the author.
        """
        ordered_steps = set() if parent.role is Role.GROUP else find_sequence(parent)  # such as “1.”, “2.”
        self.numbered_steps |= ordered_steps  # remembered for when their own subsections are assigned
        candidates = [child for child in parent.sections if child in ordered_steps or may_hold_steps(child, parent)]
        alternatives = self._find_alternatives(parent, candidates, ordered_steps)

        # If it is unclear whether some subsections exclude each other or run in order, ask the author.
        exclusive_sections = alternatives.sections
        if exclusive_sections and not alternatives.is_certain:
            answer = self._ask_about_order(parent, exclusive_sections)
            if answer == IN_ORDER:  # they are steps after all, and so are their numbered siblings
                ordered_steps = ordered_steps.union(exclusive_sections)
                if exclusive_sections[0].is_numbered:
                    ordered_steps.update(list_numbered_steps(parent))
                candidates = [child for child in parent.sections if child in ordered_steps or child in candidates]
                exclusive_sections = []

        has_only_alternatives = exclusive_sections and not ordered_steps
        if parent.role is Role.GROUP or has_only_alternatives:
            roles = self._arrange_exclusive(parent, candidates, exclusive_sections)
        else:
            roles = self._arrange_sequence(parent, candidates, ordered_steps, exclusive_sections)
        self._assign_remaining(parent, roles, has_sequence=bool(ordered_steps))
        # Steps that each have a rollback command may be alternatives, whatever their headings say.
        return roles | self._separate_rollbacks(parent, roles, alternatives.sections)

    def _assign_remaining(self, parent: Section, roles: dict[Section, Role], *, has_sequence: bool) -> None:
        """Give a role, in `roles`, to each subsection that has none yet: explanatory text, or else one of the steps.

        `has_sequence` says that some subsections of `parent` were recognised as consecutive steps.
        """
        for child in parent.sections:
            roles.setdefault(child, child.guidance_role or Role.BACKGROUND)
            if roles[child] is not Role.BACKGROUND:
                continue
            if self._inherits_steps(child, parent):
                roles[child] = Role.STEPS
            elif has_sequence and child.is_numbered:  # leaving it out would skip a number, so ask the author
                self._ask_about_section(child, Role.BACKGROUND, QuestionKind.SKIPPED_SECTION)

    def _find_alternatives(
        self, parent: Section, candidates: Sequence[Section], sequence: Collection[Section]
    ) -> Alternatives:
        """Return the subsections that may exclude each other. Unless that is certain, the author must be asked."""
        alternatives = find_alternatives(parent, candidates, sequence)
        if not alternatives.sections and self._is_within_numbered_step(parent):
            # Inside a numbered step, a subsection titled “Fallback” may replace the one before it.
            return find_fallbacks(candidates)
        if self._author_marked_as_one_procedure(parent):
            labelled_options = [child for child in alternatives.sections if child.is_option]  # such as “Option A”
            may_split_without_asking = len(labelled_options) > 1
            return replace(alternatives, is_certain=may_split_without_asking)
        return alternatives

    def _author_marked_as_one_procedure(self, section: Section) -> bool:
        return self.choices.roles.get(section.line) in (Role.PROCEDURE, Role.STEPS)

    def _separate_rollbacks(
        self, parent: Section, preselected: Mapping[Section, Role], alternatives: Sequence[Section]
    ) -> dict[Section, Role]:
        """Return the changes to `preselected`, if any, for subsections that each have their own rollback command.

        Ask the author whether they exclude each other. If so, they and the known `alternatives` become ALTERNATIVE.
        """
        rollback_sections = []
        for child in parent.sections:
            is_in_procedure = preselected[child] in (Role.STEPS, Role.ALTERNATIVE)
            is_overridden_by_author = self.choices.roles.get(child.line) not in (None, Role.ALTERNATIVE)
            if is_in_procedure and not is_overridden_by_author and child.rollback_effects:
                rollback_sections.append(child)
        are_already_alternatives = all(preselected[child] is Role.ALTERNATIVE for child in rollback_sections)
        if len(rollback_sections) < 2 or are_already_alternatives:
            return {}
        sections = sorted({*rollback_sections, *alternatives}, key=lambda section: section.line)
        answer = self._ask_about_order(parent, sections)
        return dict.fromkeys(sections, Role.ALTERNATIVE) if answer == SEPARATE else {}

    def _arrange_exclusive(
        self, parent: Section, candidates: Sequence[Section], exclusive_sections: Sequence[Section]
    ) -> dict[Section, Role]:
        """Return the roles of the `candidates` subsections, of which only one in `exclusive_sections` is ever run.

        May also change the parent's role.
        """
        # A parent that only wraps distinct procedures is their container (GROUP), unless the author said otherwise.
        is_guessed_procedure = parent.role is Role.PROCEDURE and not self._author_marked_as_steps(parent)
        are_all_options = all(child.is_option for child in exclusive_sections)  # variants, as in “Option A”
        if is_guessed_procedure and not has_own_steps(parent) and not are_all_options:
            parent.role = Role.GROUP

        # An alternative shares its parent's steps. An independent procedure does not.
        is_parent_complete = parent.role is Role.PROCEDURE and is_complete(parent)  # its own text is a whole rollback
        are_independent = parent.role is Role.GROUP or is_parent_complete
        roles = {}
        for child in candidates:
            if child in exclusive_sections:
                roles[child] = Role.PROCEDURE if are_independent else Role.ALTERNATIVE
            else:
                roles[child] = self._get_sibling_role(child, exclusive_sections)
        return roles

    def _arrange_sequence(
        self, parent: Section, candidates: Sequence[Section], sequence: set[Section], options: Sequence[Section]
    ) -> dict[Section, Role]:
        """Decide what each subsection of a procedure in an imported runbook becomes. Most become its steps.

        `candidates` are the subsections that may hold steps. Of those, `sequence` has the numbered steps and `options`
        the alternatives. A last resort or an unrelated rollback becomes a separate procedure, and the author is asked
        about it.
        """
        # The main sections hold the rollback itself. There are none if the parent's own text is a whole rollback.
        main_sections = [] if is_complete(parent) else find_main_sections(candidates)
        # Without numbered steps, the main sections serve as the steps.
        known_steps = sorted(sequence, key=lambda step: step.line) if sequence else main_sections
        author_chose_steps = self._author_marked_as_steps(parent)
        lines_confirmed_in_order = self._get_lines_confirmed_in_order(parent)

        roles = dict.fromkeys(options, Role.ALTERNATIVE)
        already_rolled_back = set(parent.own_rollback_effects)  # deployment, source or data
        has_earlier_steps = has_own_steps(parent)
        for child in candidates:
            if child in options:
                already_rolled_back |= child.rollback_effects
                continue
            is_explicit_step = child in sequence or author_chose_steps
            is_step = is_explicit_step or parent.is_step or child in known_steps
            # A fallback or a last resort runs instead of the earlier steps, unless the author confirmed their order.
            is_fallback = FALLBACK_RE.match(child.title) and has_earlier_steps and not is_explicit_step
            repeats_rollback = any(effect in already_rolled_back for effect in child.rollback_effects)
            is_last_resort = repeats_rollback and LAST_RESORT_RE.search(child.title)
            may_replace_steps = (is_fallback or is_last_resort) and child.line not in lines_confirmed_in_order
            is_rollback_or_hotfix = recovers(child)
            is_unrelated_rollback = is_rollback_or_hotfix and not is_step
            if may_replace_steps or is_unrelated_rollback:
                kind = QuestionKind.SKIPPED_SECTION if child.is_numbered else QuestionKind.SECTION
                roles[child] = self._ask_about_section(child, Role.PROCEDURE, kind)
            elif is_step or continues(child, parent, main_sections):  # such as a following “Clear the cache”
                roles[child] = Role.STEPS
                already_rolled_back |= child.rollback_effects
                has_earlier_steps = True
            else:
                roles[child] = self._get_sibling_role(child, known_steps)
        if not options:
            self._promote_only_step(parent, candidates, roles, main_sections)
        return roles

    def _promote_only_step(
        self,
        parent: Section,
        candidates: Sequence[Section],
        roles: dict[Section, Role],
        main_sections: Sequence[Section],
    ) -> None:
        """If `parent` only wraps one subsection of steps, make that the procedure in `roles`, and `parent` a group."""
        steps = [child for child in candidates if roles[child] is Role.STEPS]
        if len(steps) == 1 and self._may_become_group(parent, main_sections):
            parent.role = Role.GROUP
            roles[steps[0]] = Role.PROCEDURE

    def _may_become_group(self, section: Section, main_sections: Sequence[Section]) -> bool:
        """Return True if a section that was guessed to be a procedure is only a container of procedures.

        `main_sections` are its subsections other than supporting ones, such as preparation.
        """
        if section.role is not Role.PROCEDURE or self._author_marked_as_steps(section) or has_own_steps(section):
            return False
        if section.has_own_instructions:
            # Those instructions are only an overview if a subsection is itself a rollback or a hotfix.
            return any(recovers(child) for child in main_sections)
        return True

    def _get_lines_confirmed_in_order(self, parent: Section) -> Sequence[int]:
        """Return the heading lines of the subsections that the author has said run in order."""
        question = self.questions.get(QuestionKind.ALTERNATIVES.make_id(parent.line))
        return question.lines if question and question.answer == IN_ORDER else ()

    def _get_sibling_role(self, section: Section, procedures: Sequence[Section]) -> Role:
        """Return the role of a section that is a sibling of `procedures` but not a procedure itself."""
        assert section.parent is not None
        precedes_procedures = bool(procedures) and section.line < procedures[0].line
        if section.is_safe_to_share and is_about_rollback(section):  # harmless, so every procedure may run it
            if section.title_role is Role.VERIFICATION:
                runs_last = not precedes_procedures and section.parent.role in (Role.GROUP, Role.PROCEDURE)
                return Role.VERIFICATION if runs_last else Role.SHARED  # shared steps keep their position
            if precedes_procedures and PREPARATION_RE.search(section.title):
                return Role.SHARED

        if section.guidance_role:  # the heading announces something other than steps, such as contacts
            return section.guidance_role
        if self._inherits_steps(section, section.parent):
            return Role.STEPS
        # It is left out. Ask the author first, except about skipped numbered sections, which a later question covers.
        is_skipped_number = section.is_numbered and any(procedure.is_numbered for procedure in procedures)
        if not is_skipped_number and section.has_instructions:
            self._ask_about_section(section, default=Role.BACKGROUND)
        return Role.BACKGROUND

    def _ask_about_order(self, parent: Section, sections: Sequence[Section]) -> str:
        """Record a question on whether the sections are alternatives, and return its answer or else its default."""
        titles = list_titles([section.title for section in sections])
        text = f"Are {titles} alternatives?"
        # The parts of one procedure run in order, unless several roll back the same thing.
        are_parts_of_one_procedure = self._author_marked_as_one_procedure(parent) and not find_same_effect(sections)
        # “1. Check out the old commit” and “2. Deploy it” are two halves of one rollback.
        are_numbered_steps = all(section in self.numbered_steps for section in sections)
        are_halves_of_one_rollback = are_numbered_steps and are_checkout_and_deployment(sections)
        default = IN_ORDER if are_parts_of_one_procedure or are_halves_of_one_rollback else SEPARATE

        # There is one such question per parent, so the parent's line number forms its ID.
        kind = QuestionKind.ALTERNATIVES
        question = self.choices.build_question(kind, sections[0].line, text, default, id_line=parent.line)
        self.questions[question.id] = replace(question, other_lines=tuple(section.line for section in sections[1:]))
        return question.answer or default

    def _ask_about_section(self, section: Section, default: Role, kind: QuestionKind = QuestionKind.SECTION) -> Role:
        """Record a question about the section's role, and return the default role."""
        text = f"Is “{section.title}” part of the rollback?"
        if kind is QuestionKind.SKIPPED_SECTION:
            text = f"“{section.full_title}” is not in the same playbook as the other numbered sections. Should it be?"
        question = self.choices.build_question(kind, section.line, text, default.value)
        self.questions[question.id] = question
        return default


def list_titles(titles: Sequence[str]) -> str:
    """Return quoted titles as an enumeration, shortened if there are many."""
    limit = MAX_LISTED_TITLES - 1 if len(titles) > MAX_LISTED_TITLES else None
    return join_names((f"“{title}”" for title in titles), limit=limit)
