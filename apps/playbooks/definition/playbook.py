"""A playbook's definition as immutable values, independent of files, the database and providers.

Fields with default values are omitted from the canonical form, so that an existing playbook keeps its content hash when
later versions add fields.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from functools import cached_property
from typing import Any

from apps.deployments.connection_roles import ROLES
from apps.playbooks.definition.conditions import CONNECTED_PREFIX, Condition
from apps.playbooks.definition.guidance import (
    UNRESTRICTED,
    Applicability,
    Checklist,
    ChecklistItem,
    Contact,
    DecisionRule,
    Link,
    Message,
    Recovery,
    Targets,
    Trigger,
)
from apps.playbooks.definition.plain_field import (
    PlainField,
    boolean_field,
    choice_field,
    get_declared_fields,
    integer_field,
    line_field,
    slug_field,
    slug_list_field,
    text_field,
    text_list_field,
)
from apps.playbooks.definition.vocabulary import InputKind, OnFailure, PlaybookKind
from apps.playbooks.yaml_text.nodes import EMPTY_SOURCE_MAP, SourceMap
from rollback_portal.sdk.contract import Risk

CONNECTION_ROLES = tuple(ROLES)
MESSAGE_ROLES = frozenset({"chat", "paging", "mail", "phone", "status"})  # a message never halts a run
SEVERITIES = ("P0", "P1", "P2", "P3")
CHECK_WITHIN_SECONDS = 60
MAX_TARGET_MINUTES = 7 * 24 * 60
MAX_INTERVAL_DAYS = 3 * 366
FIELD_ALIASES = {"summary": "description"}  # field name → alternative key in the source


@dataclass(frozen=True)
class EscalationLevel:
    """The roles to notify once an approval request has been open for this many minutes."""

    minutes: int
    roles: tuple[str, ...]


@dataclass(frozen=True)
class Approvals:
    """Who must approve: one person for each role in `all_of`, or `needed` people from the roles in `any_of`.

    If both are empty, no approval is needed, and `told_after` lists the roles to notify afterwards. The request
    escalates after `due_minutes` and expires after `expires_minutes`. `ladder` is the escalation policy.
    """

    all_of: tuple[str, ...] = ()
    any_of: tuple[str, ...] = ()
    needed: int = 1
    due_minutes: int | None = None
    expires_minutes: int = 60
    told_after: tuple[str, ...] = ()
    ladder: tuple[EscalationLevel, ...] = ()

    @property
    def needs_no_approval(self) -> bool:
        """True if a proposal may start without any vote."""
        return not self.all_of and not self.any_of

    @property
    def roles(self) -> tuple[str, ...]:
        """The slugs of all roles that may or must vote."""
        return self.all_of or self.any_of


DEFAULT_APPROVALS = Approvals(any_of=("incident-commander", "technical-lead"))


@dataclass(frozen=True)
class Input:
    """A value that the proposer enters, available in templates as `{inputs.<name>}`."""

    name: str
    title: str
    kind: InputKind = InputKind.TEXT
    required: bool = False
    default: str | tuple[str, ...] | None = None
    choices: tuple[str, ...] = ()


@dataclass(frozen=True)
class Loss:
    """Something that the run destroys. Approvers must acknowledge it by name before they can approve."""

    name: str
    text: str


@dataclass(frozen=True)
class Check:
    """An HTTP check against a public URL, or a check that a provider declares.

    `path` is relative to the environment's URL; `url` is absolute. Without `status`, any 2xx passes. `json` lists
    members that the response must contain, at any depth.

    A provider check calls `name` with `parameters` through the environment's connection for `role`. A check must pass
    within `within_seconds` and then keep passing for `holds_minutes`. `failing_percent` is the tolerated error rate; it
    is set by the planner and never by a playbook.
    """

    path: str = ""
    url: str = ""
    method: str = "GET"
    status: int | None = None
    contains: str = ""
    header: Mapping[str, str] = field(default_factory=dict)
    json: Mapping[str, Any] | None = None
    within_seconds: int = CHECK_WITHIN_SECONDS
    holds_minutes: int = 0
    role: str = ""
    name: str = ""
    parameters: Mapping[str, Any] = field(default_factory=dict)
    failing_percent: float | None = None

    @property
    def use(self) -> str:
        """`<connection role>.<check>` for a provider check, else ""."""
        return f"{self.role}.{self.name}" if self.name else ""


@dataclass(frozen=True)
class Step:
    """The fields common to all steps. `line` is the source line or None, and is not part of the content.

    `approvals` is an additional approval required before this step starts. The step is omitted from the plan unless all
    of `only_if` are true at planning time. `if_it_fails` is the slug of the fallback playbook. Whatever a step
    `turns_on`, a later step `turns_off`, regardless of how the run ends.
    """

    name: str
    on_failure: OnFailure = OnFailure.HALT
    usual_seconds: int | None = None
    gives_up_seconds: int | None = None
    losses: tuple[Loss, ...] = ()
    approvals: Approvals | None = None
    only_if: tuple[Condition, ...] = ()
    if_it_fails: str = ""
    turns_on: str = ""
    turns_off: str = ""
    line: int | None = field(default=None, compare=False)


@dataclass(frozen=True)
class ActionStep(Step):
    """Runs a provider action through the environment's connection for `role`."""

    role: str = ""
    action: str = ""
    parameters: Mapping[str, Any] = field(default_factory=dict)

    @property
    def use(self) -> str:
        """`<connection role>.<action>`, as written in a playbook."""
        return f"{self.role}.{self.action}"

    @property
    def is_message(self) -> bool:
        """True if the step sends a message. Messages are rendered at send time and never halt a run."""
        return self.role in MESSAGE_ROLES


@dataclass(frozen=True)
class CheckStep(Step):
    """Verifies that something works, retrying until the check passes or times out."""

    check: Check = field(default_factory=Check)


@dataclass(frozen=True)
class HumanStep(Step):
    """Something a person does; the run waits for them. `changes` is what is different then, `expect` what they see.

    `restores` marks a database restore, to which the approval rules for restores apply.
    """

    instructions: str = ""
    evidence: bool = False
    risk: Risk = Risk.SAFE
    restores: bool = False
    changes: str = ""
    expect: str = ""


@dataclass(frozen=True)
class GateStep(Step):
    """An approval gate: sends nothing, and waits until the people in `approvals` have approved."""


@dataclass(frozen=True)
class Stage:
    """A follow-up verification period, in minutes from the end of the run."""

    title: str
    from_minutes: int
    until_minutes: int
    checks: tuple[CheckStep, ...] = ()
    items: tuple[ChecklistItem, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Definition:
    """A complete playbook, with its fields in reading order.

    Simple fields are declared only here; see `plain_field.py`. `approvals_by_severity` holds only the severities that
    differ from `approvals`. `source_map` holds the source position of each part, and is not part of the content.
    """

    version: int = 1
    slug: str
    name: str
    kind: PlaybookKind = choice_field(  # noqa: RUF009
        PlaybookKind.ROLLBACK,
        "Direction",
        "Back to a known-good release, or forward again after the fix.",
        changed="The direction",
    )
    summary: str = text_field("In one or two sentences", "Shown where it is chosen.")
    background: str = text_field(
        "Background", "What one may want to read beside it, in Markdown.", page="about", changed="The background"
    )
    owner: str = line_field("Who answers for it", page="about")
    edition: str = line_field(
        "Your own number of this procedure", "The portal numbers revisions automatically.", page="about"
    )
    reviewers: tuple[str, ...] = slug_list_field(
        "Who reads a draft before it is published",
        "One person of each role says yes, or asks for changes.",
        page="about",
    )
    review_every_days: int | None = integer_field(
        "Read it again every, in days",
        "After that it is marked as out of date.",
        page="about",
        changed="The days between reviews",
        maximum=MAX_INTERVAL_DAYS,
    )
    drill_every_days: int | None = integer_field(
        "Practise it every, in days",
        "Outside production.",
        page="about",
        changed="The days between drills",
        maximum=MAX_INTERVAL_DAYS,
    )
    only_practice: bool = boolean_field(
        "Only for practice",
        "Never offered nor run in production.",
        page="about",
        changed="Whether it is only for practice",
    )
    keeps_release: bool = boolean_field(
        "The release that is live stays",
        "For settings, data and fixes that are built on the way: nobody has to choose another release.",
        page="about",
        changed="Whether the live release stays",
    )
    language: str = line_field("Language of its texts", "A code like en or en-AU.")
    tags: tuple[str, ...] = slug_list_field("Words to find it by", "One a line, small letters.")
    links: tuple[Link, ...] = ()
    contacts: tuple[Contact, ...] = ()
    fits: Applicability = UNRESTRICTED
    recovery: Recovery | None = None
    when_to_use: tuple[str, ...] = text_list_field("Use it when", "One reason a line.", changed="When to use it")
    when_not_to_use: tuple[str, ...] = text_list_field(
        "Do not use it when", "One reason a line.", changed="When not to use it"
    )
    triggers: tuple[Trigger, ...] = ()
    decisions: tuple[DecisionRule, ...] = ()
    safeguards: tuple[str, ...] = text_list_field(
        "What must be true for it to work", "One a line. Those who propose and approve read it."
    )
    targets: Targets | None = None
    target_minutes: int | None = integer_field(
        "It should take at most, in minutes", page="cost", changed="The target in minutes", maximum=MAX_TARGET_MINUTES
    )
    rto_minutes: int | None = integer_field(
        "The service is promised back within, in minutes",
        page="cost",
        changed="The time to recover in minutes",
        maximum=MAX_TARGET_MINUTES,
    )
    update_cadence_minutes: int | None = integer_field(
        "Stakeholders hear something every, in minutes",
        page="messages",
        changed="The minutes between updates",
        maximum=MAX_TARGET_MINUTES,
    )
    approvals: Approvals = DEFAULT_APPROVALS
    approvals_by_severity: Mapping[str, Approvals] = field(default_factory=dict)
    inputs: tuple[Input, ...] = ()
    losses: tuple[Loss, ...] = ()
    steps: tuple[Step, ...]
    if_it_fails: str = slug_field(
        "Then go on with",
        "The playbook that comes next when this one has failed.",
        changed="The playbook to go on with when this one fails",
    )
    verification: tuple[Stage, ...] = ()
    messages: tuple[Message, ...] = ()
    checklists: tuple[Checklist, ...] = ()
    records: tuple[str, ...] = text_list_field(
        "Where it has to be written down",
        "One a line; each becomes something to tick.",
        page="afterwards",
        changed="Records to write",
    )
    source_map: SourceMap = field(default=EMPTY_SOURCE_MAP, compare=False, repr=False)

    @cached_property
    def required_roles(self) -> frozenset[str]:
        """The connection roles that an environment needs to run this playbook.

        A step that is conditional on its own connection does not require it.
        """
        steps = (*self.steps, *(check for stage in self.verification for check in stage.checks))
        step_roles = (
            (step, step.role if isinstance(step, ActionStep) else step.check.role)
            for step in steps
            if isinstance(step, ActionStep | CheckStep)
        )
        return frozenset(
            role for step, role in step_roles if role and Condition(CONNECTED_PREFIX + role) not in step.only_if
        )

    @property
    def all_losses(self) -> tuple[Loss, ...]:
        """The losses of the playbook, then those of its steps, without duplicates."""
        return tuple(dict.fromkeys((*self.losses, *(loss for step in self.steps for loss in step.losses))))

    def approvals_for(self, severity: str) -> Approvals:
        """Return the approval requirements for an incident of this severity (`P0` to `P3`)."""
        return self.approvals_by_severity.get(severity, self.approvals)

    def message(self, name: str) -> Message | None:
        """Return the message template called `name`, or None."""
        return next((message for message in self.messages if message.name == name), None)


def get_plain_fields() -> Mapping[str, PlainField]:
    """Return the declarations of a playbook's simple fields, in reading order."""
    return get_declared_fields(Definition)


def order_by_field(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the given field values in the order of `Definition`."""
    return {
        definition_field.name: values[definition_field.name]
        for definition_field in fields(Definition)
        if definition_field.name in values
    }
