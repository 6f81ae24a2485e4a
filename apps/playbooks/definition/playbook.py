"""What a playbook says, as immutable values. Knows no files, no database and no provider.

Every field is left out of the canonical form while it has its default, so that a playbook written today
keeps its content hash when later versions of this module know more fields.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from functools import cached_property
from typing import Any

from apps.deployments.connection_roles import ROLES
from apps.playbooks.definition.conditions import CONNECTED, Condition
from apps.playbooks.definition.guidance import (
    EVERYWHERE,
    Checklist,
    ChecklistItem,
    Contact,
    DecisionRule,
    Fits,
    Link,
    Message,
    Recovery,
    Targets,
    Trigger,
)
from apps.playbooks.definition.plain_field import (
    PlainField,
    choice,
    line,
    plain_fields_of,
    short_name,
    short_names,
    text,
    texts,
    whole,
    yes_no,
)
from apps.playbooks.definition.vocabulary import InputKind, Kind, OnFailure
from apps.playbooks.yaml_text.nodes import NOWHERE, Places
from rollback_portal.sdk.contract import Risk

CONNECTION_ROLES = tuple(ROLES)
MESSAGE_ROLES = frozenset({"chat", "paging", "mail", "phone", "status"})  # a message never stops a run
SEVERITIES = ("P0", "P1", "P2", "P3")
CHECK_WITHIN_SECONDS = 60
LONGEST_TARGET_MINUTES = 7 * 24 * 60
LONGEST_CYCLE_DAYS = 3 * 366
OTHER_NAMES = {"summary": "description"}  # what may stand in the text under another name


@dataclass(frozen=True)
class Rung:
    """Call these roles when a question has been open for so many minutes."""

    minutes: int
    roles: tuple[str, ...]


@dataclass(frozen=True)
class Approvals:
    """Who must agree: one seat for each role of `all_of`, or `needed` people out of the roles of `any_of`.

    An empty `all_of` with an empty `any_of` means that nobody has to vote; `told_after` are then the roles that must
    be told. After `due_minutes` the question escalates, after `expires_minutes` it is void. `ladder`: whom to call.
    """

    all_of: tuple[str, ...] = ()
    any_of: tuple[str, ...] = ()
    needed: int = 1
    due_minutes: int | None = None
    expires_minutes: int = 60
    told_after: tuple[str, ...] = ()
    ladder: tuple[Rung, ...] = ()

    @property
    def nobody(self) -> bool:
        """Say whether a proposal may start without any vote."""
        return not self.all_of and not self.any_of

    @property
    def roles(self) -> tuple[str, ...]:
        """Return the slugs of every role that may or must vote."""
        return self.all_of or self.any_of


DEFAULT_APPROVALS = Approvals(any_of=("incident-commander", "technical-lead"))


@dataclass(frozen=True)
class Input:
    """Something the proposer fills in; reached in texts as `{inputs.<name>}`."""

    name: str
    title: str
    kind: InputKind = InputKind.TEXT
    required: bool = False
    default: str | tuple[str, ...] | None = None
    choices: tuple[str, ...] = ()


@dataclass(frozen=True)
class Loss:
    """Something that is gone afterwards; people tick it by its name before they may approve."""

    name: str
    text: str


@dataclass(frozen=True)
class Check:
    """A question to a public address, or to a provider that declares it.

    `path` is joined to the environment's address, `url` stands alone. Without `status` every 2xx counts. `json` lists
    members that the answer must contain, at any depth. A provider is asked the check `name` with `parameters`, through
    the environment's connection of `role`. It must hold within `within_seconds`, and then for `holds_minutes` in a row.
    `failing_percent` is the share of requests that may fail; plans ask that by themselves, no playbook says it.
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
        """Return `<connection role>.<check>` where a provider is asked, else an empty text."""
        return f"{self.role}.{self.name}" if self.name else ""


@dataclass(frozen=True)
class Step:
    """What all steps have. `line` is where it begins in the text, or None; it is not part of the content.

    `approvals` is who must agree before this step begins, besides those who agreed to the start. All of `only_if` must
    be true when it is planned, or the step is left out. `if_it_fails` is the slug of the playbook to go on with. What a
    step `turns_on`, a later one `turns_off`, whatever becomes of the run.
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
    """One use of a provider's action through the environment's connection of that role."""

    role: str = ""
    action: str = ""
    parameters: Mapping[str, Any] = field(default_factory=dict)

    @property
    def use(self) -> str:
        """Return `<connection role>.<action>` as it is written in a playbook."""
        return f"{self.role}.{self.action}"

    @property
    def is_message(self) -> bool:
        """Say whether the step tells people something, which is rendered when sent and never stops a run."""
        return self.role in MESSAGE_ROLES


@dataclass(frozen=True)
class CheckStep(Step):
    """Proof that something works, asked again until it holds or its time is over."""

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
    """Nothing is sent: the run waits until the people of its `approvals` have agreed that it goes on."""


@dataclass(frozen=True)
class Stage:
    """A time after the run in which it is proven again that all is well, counted in minutes from its end."""

    title: str
    from_minutes: int
    until_minutes: int
    checks: tuple[CheckStep, ...] = ()
    items: tuple[ChecklistItem, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Definition:
    """A whole playbook; its fields stand in the order in which people read them.

    A plain field is declared here and nowhere else: `plain_field.py` says what follows. `approvals_by_severity` holds
    only the severities that differ from `approvals`. `places` says where each part was read; it is no content.
    """

    version: int = 1
    slug: str
    name: str
    kind: Kind = choice(  # noqa: RUF009
        Kind.ROLLBACK,
        "Direction",
        "Back to a known-good release, or forward again after the fix.",
        changed="The direction",
    )
    summary: str = text("In one or two sentences", "Shown where it is chosen.")
    background: str = text(
        "Background", "What one may want to read beside it, in Markdown.", page="about", changed="The background"
    )
    owner: str = line("Who answers for it", page="about")
    edition: str = line(
        "Your own number of this procedure", "The portal numbers revisions automatically.", page="about"
    )
    reviewers: tuple[str, ...] = short_names(
        "Who reads a draft before it is published",
        "One person of each role says yes, or asks for changes.",
        page="about",
    )
    review_every_days: int | None = whole(
        "Read it again every, in days",
        "After that it is marked as out of date.",
        page="about",
        changed="The days between reviews",
        most=LONGEST_CYCLE_DAYS,
    )
    drill_every_days: int | None = whole(
        "Practise it every, in days",
        "Outside production.",
        page="about",
        changed="The days between drills",
        most=LONGEST_CYCLE_DAYS,
    )
    only_practice: bool = yes_no(
        "Only for practice",
        "Never offered nor run in production.",
        page="about",
        changed="Whether it is only for practice",
    )
    keeps_release: bool = yes_no(
        "The release that is live stays",
        "For settings, data and fixes that are built on the way: nobody has to choose another release.",
        page="about",
        changed="Whether the live release stays",
    )
    language: str = line("Language of its texts", "A code like en or en-AU.")
    tags: tuple[str, ...] = short_names("Words to find it by", "One a line, small letters.")
    links: tuple[Link, ...] = ()
    contacts: tuple[Contact, ...] = ()
    fits: Fits = EVERYWHERE
    recovery: Recovery | None = None
    when_to_use: tuple[str, ...] = texts("Use it when", "One reason a line.", changed="When to use it")
    when_not_to_use: tuple[str, ...] = texts("Do not use it when", "One reason a line.", changed="When not to use it")
    triggers: tuple[Trigger, ...] = ()
    decisions: tuple[DecisionRule, ...] = ()
    safeguards: tuple[str, ...] = texts(
        "What must be true for it to work", "One a line. Those who propose and approve read it."
    )
    targets: Targets | None = None
    target_minutes: int | None = whole(
        "It should take at most, in minutes", page="cost", changed="The target in minutes", most=LONGEST_TARGET_MINUTES
    )
    rto_minutes: int | None = whole(
        "The service is promised back within, in minutes",
        page="cost",
        changed="The time to recover in minutes",
        most=LONGEST_TARGET_MINUTES,
    )
    update_cadence_minutes: int | None = whole(
        "Stakeholders hear something every, in minutes",
        page="messages",
        changed="The minutes between updates",
        most=LONGEST_TARGET_MINUTES,
    )
    approvals: Approvals = DEFAULT_APPROVALS
    approvals_by_severity: Mapping[str, Approvals] = field(default_factory=dict)
    inputs: tuple[Input, ...] = ()
    losses: tuple[Loss, ...] = ()
    steps: tuple[Step, ...]
    if_it_fails: str = short_name(
        "Then go on with",
        "The playbook that comes next when this one has failed.",
        changed="The playbook to go on with when this one fails",
    )
    verification: tuple[Stage, ...] = ()
    messages: tuple[Message, ...] = ()
    checklists: tuple[Checklist, ...] = ()
    records: tuple[str, ...] = texts(
        "Where it has to be written down",
        "One a line; each becomes something to tick.",
        page="afterwards",
        changed="Records to write",
    )
    places: Places = field(default=NOWHERE, compare=False, repr=False)

    @cached_property
    def roles_used(self) -> frozenset[str]:
        """Return the connection roles an environment needs before this playbook can run there.

        A step that belongs to the plan only where its connection is there needs none.
        """
        steps = (*self.steps, *(check for stage in self.verification for check in stage.checks))
        used = (
            (step, step.role if isinstance(step, ActionStep) else step.check.role)
            for step in steps
            if isinstance(step, ActionStep | CheckStep)
        )
        return frozenset(role for step, role in used if role and Condition(CONNECTED + role) not in step.only_if)

    @property
    def all_losses(self) -> tuple[Loss, ...]:
        """Return the losses of the playbook and of its steps, in that order, each once."""
        return tuple(dict.fromkeys((*self.losses, *(loss for step in self.steps for loss in step.losses))))

    def approvals_for(self, severity: str) -> Approvals:
        """Return who must agree when the incident has this severity (`P0` to `P3`)."""
        return self.approvals_by_severity.get(severity, self.approvals)

    def message(self, name: str) -> Message | None:
        """Return the message template called `name`, or None."""
        return next((message for message in self.messages if message.name == name), None)


def plain_fields() -> Mapping[str, PlainField]:
    """Return how each plain field of a playbook is declared, in the order in which people read them."""
    return plain_fields_of(Definition)


def in_order(said: Mapping[str, Any]) -> dict[str, Any]:
    """Return what is said of some fields of a playbook, in the order in which people read them."""
    return {one.name: said[one.name] for one in fields(Definition) if one.name in said}
