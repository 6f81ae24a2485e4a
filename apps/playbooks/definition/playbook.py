"""A playbook's definition as immutable values, independent of files, the database and providers.

Fields with default values are omitted from the canonical form, so that an existing playbook keeps its content hash when
later versions add fields.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields
from functools import cached_property
from typing import Any, TypeVar

from apps.deployments.models import ROLES
from apps.playbooks.definition.conditions import CONNECTED_PREFIX, Condition
from apps.playbooks.definition.field_names import get_stored_name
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
from rollback_portal.sdk.capabilities.hosting import RESUME_GITOPS_ACTION
from rollback_portal.sdk.contract import Risk

CONNECTION_ROLES = tuple(ROLES)
MESSAGE_ROLES = frozenset({"chat", "paging", "mail", "phone", "status"})  # a message never halts a run
SEVERITIES = ("P0", "P1", "P2", "P3")
CHECK_WITHIN_SECONDS = 60
MAX_TARGET_MINUTES = 7 * 24 * 60
MAX_INTERVAL_DAYS = 3 * 366
FIELD_ALIASES = {"summary": "description"}  # field name → alternative key in the source
Value = TypeVar("Value")


@dataclass(frozen=True)
class EscalationLevel:
    """The roles to notify once an approval request has been open for this many minutes."""

    minutes: int
    roles: tuple[str, ...]


@dataclass(frozen=True)
class Approvals:
    """Who must approve: one person for each entry in `all_of`, or `needed` people from the roles in `any_of`.

    If both are empty, no approval is needed, and the roles in `notify_afterwards` are notified. The request
    escalates after `due_minutes` and expires after `expires_minutes`.
    """

    all_of: tuple[str, ...] = ()
    any_of: tuple[str, ...] = ()
    needed: int = 1
    due_minutes: int | None = None
    expires_minutes: int = 60
    notify_afterwards: tuple[str, ...] = ()
    escalation_policy: tuple[EscalationLevel, ...] = ()

    @property
    def needs_no_approval(self) -> bool:
        return not self.all_of and not self.any_of

    @property
    def roles(self) -> tuple[str, ...]:
        """The slugs of all roles that may or must approve."""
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

    `path` is relative to the environment's URL; `url` is absolute. Without `status`, any 2xx passes. The response
    must contain the members in `expected_json`, at any depth. Redirects are followed unless `status` is a 3xx.

    A provider check calls `name` with `parameters` through the environment's connection for `role`. A check must pass
    within `within_seconds` and then keep passing for `stable_minutes`. `failing_percent` is the tolerated error rate;
    it is set by the planner and never by a playbook.
    """

    path: str = ""
    url: str = ""
    method: str = "GET"
    status: int | None = None
    contains: str = ""
    expected_headers: Mapping[str, str] = field(default_factory=dict)
    expected_json: Mapping[str, object] | None = None
    within_seconds: int = CHECK_WITHIN_SECONDS
    stable_minutes: int = 0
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
    of `only_if` are true at planning time. Whatever a step `enables`, a later step `disables`, regardless of how the
    run ends. A run does not use `original_instructions`, which are those of the manual step that this one replaced.
    """

    name: str
    on_failure: OnFailure = OnFailure.HALT
    expected_seconds: int | None = None
    timeout_seconds: int | None = None
    data_loss: tuple[Loss, ...] = ()
    approvals: Approvals | None = None
    only_if: tuple[Condition, ...] = ()
    fallback_playbook: str = ""
    enables: str = ""
    disables: str = ""
    original_instructions: str = ""
    reverses_migrations: tuple[str, ...] = ()  # only an action or a manual step has any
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
class PromotionStep(ActionStep):
    """Promotes the build of an earlier step's commit, instead of the plan's target. Only the planner adds one."""


@dataclass(frozen=True)
class CheckStep(Step):
    """Verifies that something works, retrying until the check passes or times out."""

    check: Check = field(default_factory=Check)


@dataclass(frozen=True)
class HumanStep(Step):
    """A manual step; the run waits for it. `expect` describes the expected result.

    With `restores_database`, the approval rules for restores apply.
    """

    instructions: str = ""
    evidence: bool = False
    risk: Risk = Risk.SAFE
    restores_database: bool = False
    effect: str = ""
    expect: str = ""


@dataclass(frozen=True)
class GateStep(Step):
    """An approval gate: sends nothing, and waits until the people in `approvals` have approved."""


def makes_changes(step: Step) -> bool:
    return isinstance(step, HumanStep) or (isinstance(step, ActionStep) and not step.is_message)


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
        PlaybookKind.ROLLBACK, "Direction", "Roll back to a known-good release, or roll forward after a fix."
    )
    summary: str = text_field("Summary", "One or two sentences, shown when selecting a playbook.")
    background: str = text_field("Background", "Additional context. Markdown is supported.", page="about")
    owner: str = line_field("Owner", page="about")
    document_version: str = line_field(
        "Document version", "Your own version number. Revisions are numbered automatically.", page="about"
    )
    reviewers: tuple[str, ...] = slug_list_field(
        "Required reviewers", "One user from each role must approve a draft before it is published.", page="about"
    )
    review_every_days: int | None = integer_field(
        "Review interval (days)",
        "The playbook is marked as stale when a review is overdue.",
        page="about",
        maximum=MAX_INTERVAL_DAYS,
    )
    drill_every_days: int | None = integer_field(
        "Drill interval (days)", "Drills run in non-production environments.", page="about", maximum=MAX_INTERVAL_DAYS
    )
    drill_only: bool = boolean_field(
        "Drill only", "The playbook cannot be selected or run in production.", page="about"
    )
    keeps_release: bool = boolean_field(
        "Keep the current release",
        "No rollback target is required. Use for configuration changes, data restores and hotfixes.",
        page="about",
    )
    language: str = line_field("Language", "Language code, such as en or en-AU.")
    tags: tuple[str, ...] = slug_list_field("Tags", "One per line, in lowercase.")
    links: tuple[Link, ...] = ()
    contacts: tuple[Contact, ...] = ()
    applies_to: Applicability = UNRESTRICTED
    recovery: Recovery | None = None
    when_to_use: tuple[str, ...] = text_list_field("When to use", "One per line.")
    when_not_to_use: tuple[str, ...] = text_list_field("When not to use", "One per line.")
    triggers: tuple[Trigger, ...] = ()
    decisions: tuple[DecisionRule, ...] = ()
    preconditions: tuple[str, ...] = text_list_field(
        "Prerequisites", "One per line. Shown to requesters, approvers and operators."
    )
    targets: Targets | None = None
    target_minutes: int | None = integer_field("Target duration (minutes)", page="cost", maximum=MAX_TARGET_MINUTES)
    rto_minutes: int | None = integer_field("RTO (minutes)", page="cost", maximum=MAX_TARGET_MINUTES)
    update_cadence_minutes: int | None = integer_field(
        "Update interval (minutes)", page="cost", maximum=MAX_TARGET_MINUTES
    )
    approvals: Approvals = DEFAULT_APPROVALS
    approvals_by_severity: Mapping[str, Approvals] = field(default_factory=dict)
    inputs: tuple[Input, ...] = ()
    data_loss: tuple[Loss, ...] = ()
    steps: tuple[Step, ...]
    fallback_playbook: str = slug_field("Fallback playbook", "The playbook to use if this one fails.")
    verification: tuple[Stage, ...] = ()
    messages: tuple[Message, ...] = ()
    checklists: tuple[Checklist, ...] = ()
    documentation_tasks: tuple[str, ...] = text_list_field(
        "Records to update", "One per line. Each becomes a checklist item.", page="afterwards"
    )
    source_map: SourceMap = field(default=EMPTY_SOURCE_MAP, compare=False, repr=False)

    @cached_property
    def required_roles(self) -> frozenset[str]:
        """The connection roles that an environment needs to run this playbook. Optional messages need none."""
        return self._collect_roles(step for step in self.steps if not self.is_optional_message(step))

    @cached_property
    def expected_roles(self) -> frozenset[str]:
        """The connection roles that the playbook is written for, including those of its optional messages."""
        return self._collect_roles(self.steps)

    def _collect_roles(self, steps: Iterable[Step]) -> frozenset[str]:
        """A step that is conditional on its own connection does not count. Follow-up checks do."""
        verification_checks = [check for stage in self.verification for check in stage.checks]
        roles = set()
        for step in (*steps, *verification_checks):
            if not isinstance(step, ActionStep | CheckStep):
                continue
            role = step.role if isinstance(step, ActionStep) else step.check.role
            runs_only_if_connected = Condition(CONNECTED_PREFIX + role) in step.only_if
            if role and not runs_only_if_connected:
                roles.add(role)
        return frozenset(roles)

    def is_optional_message(self, step: Step) -> bool:
        """Return whether a plan can do without this message: nothing depends on it, and other steps make changes."""
        if not isinstance(step, ActionStep) or not step.is_message or step.on_failure != OnFailure.CONTINUE:
            return False
        return not (step.approvals or step.enables or step.disables) and any(map(makes_changes, self.steps))

    @property
    def resumes_gitops(self) -> bool:
        """Whether it hands control back to Argo CD or Flux, which applies only after a rollback has suspended them."""
        return any(isinstance(step, ActionStep) and step.action == RESUME_GITOPS_ACTION for step in self.steps)

    @property
    def all_losses(self) -> tuple[Loss, ...]:
        """The losses of the playbook, then those of its steps, without duplicates."""
        return tuple(dict.fromkeys((*self.data_loss, *(loss for step in self.steps for loss in step.data_loss))))

    def approvals_for(self, severity: str) -> Approvals:
        """Return the approval requirements for an incident of this severity (`P0` to `P3`)."""
        return self.approvals_by_severity.get(severity, self.approvals)

    def message(self, name: str) -> Message | None:
        return next((message for message in self.messages if message.name == name), None)


def get_plain_fields() -> Mapping[str, PlainField]:
    """Return the declarations of a playbook's simple fields by stored name, in reading order."""
    return {get_stored_name(name): declaration for name, declaration in get_declared_fields(Definition).items()}


def order_by_field(values: Mapping[str, Value]) -> dict[str, Value]:
    """Return the values, which are keyed by stored name, in the order of `Definition`."""
    names = (get_stored_name(definition_field.name) for definition_field in fields(Definition))
    return {name: values[name] for name in names if name in values}
