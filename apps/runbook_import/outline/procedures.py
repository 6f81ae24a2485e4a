"""Derives the procedures from the roles of the sections. Each procedure becomes a draft.

A procedure with alternatives yields one procedure for each of them. Only one set of alternatives in a procedure is
expanded, so that their number does not multiply; any other set becomes a single step that offers the choice.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from apps.runbook_import.outline.roles import STEP_ROLES, Role
from apps.runbook_import.outline.sections import Section
from apps.runbook_import.outline.topics import HOTFIX_RE, ROLLBACK_RE, is_generic_title

DEFAULT_NAME = "Imported procedure"


@dataclass(frozen=True)
class Procedure:
    """A procedure's section, followed by the nested alternatives that this draft takes."""

    top_sections: tuple[Section, ...]

    @property
    def section(self) -> Section:
        """The section that sets this procedure apart from all others."""
        return self.top_sections[-1]


class ProcedureIndex:
    """The procedures of a document, in document order, and the sections that belong to each."""

    def __init__(self, root: Section) -> None:
        """Find the procedures under `root`, in document order. Each variant of a procedure counts separately."""
        self.procedures: list[Procedure] = []
        for section in root.walk():
            if _stands_alone(section):
                self.procedures.extend(Procedure(top_sections) for top_sections in _expand(section))
        self.procedures.sort(key=lambda procedure: procedure.section.line)

        self.top_sections: set[Section] = set()  # of procedures and of their alternatives
        self.containers: set[Section] = set()  # the sections that are or enclose a procedure
        for procedure in self.procedures:
            self.top_sections.update(procedure.top_sections)
            self.containers.update(procedure.section.path)

    def includes(self, procedure: Procedure, section: Section) -> bool:
        """Return True if a section of the runbook belongs in the draft playbook for this procedure."""
        owner = self._find_step_owner(section)  # for a step, the section that it is a step of; otherwise itself
        if owner in self.top_sections:
            return owner in procedure.top_sections

        # Other content, such as contacts, is shared by all procedures under the nearest section that contains any.
        ancestors_with_procedures = [ancestor for ancestor in owner.path if ancestor in self.containers]
        if not ancestors_with_procedures:
            return False
        nearest_ancestor = ancestors_with_procedures[-1]
        return nearest_ancestor in procedure.section.path

    def _find_step_owner(self, section: Section) -> Section:
        """Return the nearest section, from this one upwards, that starts a procedure or does not hold steps."""
        while section.parent and section.role in (Role.STEPS, Role.ALTERNATIVE) and section not in self.top_sections:
            section = section.parent
        return section


def _stands_alone(section: Section) -> bool:
    """Return True if a runbook section is a complete procedure, which needs no steps from the sections around it."""
    if section.role is Role.PROCEDURE:
        return True
    if section.role is not Role.ALTERNATIVE:
        return False

    # An alternative, such as “Option A” or “Manual fallback”, may be complete or only a branch of its parent's steps.
    parent = section.parent
    if parent is None or parent.role not in STEP_ROLES:  # there are no enclosing steps
        return True
    parent_is_shared = parent.role in (Role.SHARED, Role.VERIFICATION)  # its steps belong to several procedures
    is_one_of_several_options = len(parent.alternatives) > 1  # such options share the steps around them
    if parent_is_shared or is_one_of_several_options:
        return False
    # If the parent already performs the rollback, its only alternative must be a separate way to do so.
    return _has_rollback_commands_in_steps(parent)


def _has_rollback_commands_in_steps(section: Section) -> bool:
    """Return True if the section's own text or one of its steps has commands that roll something back."""
    steps = [child for child in section.sections if child.role is Role.STEPS]
    return bool(section.own_rollback_effects) or any(step.rollback_effects for step in steps)


def _expand(head: Section) -> Iterator[tuple[Section, ...]]:
    """Yield each path from the section `head` through its nested alternatives, such as (Rollback, Option A)."""
    alternatives = _find_alternatives_to_expand(head)
    if not alternatives:
        yield (head,)
    for alternative in alternatives:
        for nested_heads in _expand(alternative):
            yield (head, *nested_heads)


def _find_alternatives_to_expand(head: Section) -> list[Section]:
    """Return the alternatives (“Option A”, “Option B”) in the section `head` that each become a draft playbook.

    Only one step's alternatives are returned, so that the number of drafts does not multiply.
    """
    steps = list(_walk_steps(head))
    branching_steps = [step for step in steps if len(step.alternatives) > 1]
    for step in branching_steps:
        has_rollback_in_alternatives = any(alternative.rollback_effects for alternative in step.alternatives)
        if has_rollback_in_alternatives:
            return step.alternatives
    has_rollback_outside_alternatives = any(step.own_rollback_effects for step in steps)
    if has_rollback_outside_alternatives:
        return []  # the alternatives only prepare or verify the rollback
    return branching_steps[0].alternatives if branching_steps else []


def _walk_steps(section: Section) -> Iterator[Section]:
    yield section
    for child in section.sections:
        if child.role is Role.STEPS:
            yield from _walk_steps(child)


def name_procedures(procedures: Sequence[Procedure], document_title: str) -> dict[Procedure, str]:
    """Name each procedure by its heading, with as many enclosing headings as it takes to be clear and unique."""
    if len(procedures) == 1 and ROLLBACK_RE.search(document_title):
        return {procedures[0]: document_title}
    # The headings above each procedure, outermost first, such as ["Runbook", "Database", "Option A"].
    titles = {procedure: _list_specific_titles(procedure, document_title) for procedure in procedures}

    # A name joins the last `depth` titles: depth 2 gives "Database: Option A".
    depths = {}
    for procedure in procedures:
        own_title = titles[procedure][-1]
        depths[procedure] = 1 if _is_clear_alone(procedure, own_title) else 2

    # Each round adds one more enclosing title to the names that still clash, until all titles are used up.
    names: dict[Procedure, str] = {}
    clashing: list[Procedure] = []
    max_depth = max((len(path) for path in titles.values()), default=0)
    for _ in range(max_depth):
        for procedure, depth in depths.items():
            names[procedure] = ": ".join(titles[procedure][-depth:])
        counts = Counter(names.values())
        clashing = [procedure for procedure, name in names.items() if counts[name] > 1]
        for procedure in clashing:
            depths[procedure] += 1

    for procedure in clashing:  # still clashing after the last round, so tell them apart by line number
        names[procedure] += f" (line {procedure.section.line})"
    return names


def _list_specific_titles(procedure: Procedure, document_title: str) -> list[str]:
    """Return the document's title, then the non-generic headings on the path down to the procedure."""
    main_section, *nested_alternatives = procedure.top_sections  # such as “Database rollback”, then “Option A”
    sections = (*main_section.path, *nested_alternatives)
    headings = [_get_distinct_title(section) for section in sections if not section.is_document]
    titles = [document_title or DEFAULT_NAME]
    titles += [heading for heading in headings if not is_generic_title(heading)]

    # Keep a generic last heading, such as “Rollback steps”, if nothing else says that this is a rollback.
    mentions_rollback = any(ROLLBACK_RE.search(title) for title in titles)
    if not mentions_rollback and headings and ROLLBACK_RE.search(headings[-1]):
        titles.append(headings[-1])
    return titles


def _get_distinct_title(section: Section) -> str:
    """Return the short title, or the full one if the parent has the same short title."""
    if section.parent and section.parent.short_title == section.short_title:
        return section.title
    return section.short_title


def _is_clear_alone(procedure: Procedure, title: str) -> bool:
    """Return True if `title` says what the procedure does without its parent heading.

    “Database rollback” and “Hotfix” do. “Dashboard” does not, nor does the title of an option nested inside a step.
    """
    is_nested_in_step = any(section.role is Role.STEPS for section in procedure.section.path)
    names_specific_rollback = ROLLBACK_RE.search(title) and not is_generic_title(title)
    states_purpose = bool(names_specific_rollback or HOTFIX_RE.search(title))
    return states_purpose and not is_nested_in_step
