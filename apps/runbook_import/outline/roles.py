"""The roles that a section of a runbook can have. A role applies to the section's whole subtree."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum

from apps.runbook_import.outline.categories import BlockCategory


class Role(StrEnum):
    """What a section contributes to the drafts."""

    PROCEDURE = "procedure"  # a playbook of its own
    ALTERNATIVE = "alternative"  # a playbook of its own, with the steps around it but without its alternatives
    STEPS = "steps"  # part of the enclosing procedure
    SHARED = "shared"  # steps of every procedure in the enclosing section
    VERIFICATION = "verification"  # shared steps that run last
    GROUP = "group"  # holds procedures, and has no steps of its own
    CRITERIA = "criteria"
    BACKGROUND = "background"
    WHEN_NOT = "when_not"
    PREREQUISITES = "prerequisites"
    PROHIBITIONS = "prohibitions"
    DATA_LOSS = "data_loss"
    APPROVERS = "approvers"
    CONTACTS = "contacts"
    MESSAGES = "messages"
    CHECKLIST = "checklist"
    RECORDS = "records"
    EXCLUDED = "excluded"


STEP_ROLES = frozenset({Role.PROCEDURE, Role.ALTERNATIVE, Role.STEPS, Role.SHARED, Role.VERIFICATION})
GUIDANCE_CATEGORIES: Mapping[Role, BlockCategory] = {
    Role.CRITERIA: BlockCategory.WHEN,
    Role.BACKGROUND: BlockCategory.BACKGROUND,
    Role.WHEN_NOT: BlockCategory.WHEN_NOT,
    Role.PREREQUISITES: BlockCategory.NEEDED,
    Role.PROHIBITIONS: BlockCategory.PROHIBITION,
    Role.DATA_LOSS: BlockCategory.LOSS,
    Role.APPROVERS: BlockCategory.APPROVAL,
    Role.CONTACTS: BlockCategory.CONTACT,
    Role.MESSAGES: BlockCategory.MESSAGE,
    Role.CHECKLIST: BlockCategory.AFTER,
    Role.RECORDS: BlockCategory.RECORD,
    Role.EXCLUDED: BlockCategory.OUT,
}
# A correction to a heading sets the role of its section.
ROLES_BY_CATEGORY: Mapping[str, Role] = {
    **{category: role for role, category in GUIDANCE_CATEGORIES.items()},
    BlockCategory.PROCEDURE: Role.PROCEDURE,
    BlockCategory.STEP: Role.STEPS,
    BlockCategory.PART: Role.STEPS,
    BlockCategory.HEADING: Role.STEPS,
    BlockCategory.RULE: Role.CRITERIA,
    BlockCategory.SUMMARY: Role.BACKGROUND,
}
