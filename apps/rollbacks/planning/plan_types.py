"""Types of the stored plan JSON, and the functions that load it.

The plan's hash covers these keys and stored plans are immutable, so a key is never renamed and a new key is always
`NotRequired`. The types are checked statically only; loading a plan does not validate it.
They also describe plans in the OpenAPI document.
"""

from __future__ import annotations

import json
from typing import NotRequired, TypedDict, cast

from apps.approvals.rules import ApprovalTerms
from apps.deployments.models import RunPurpose
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import StepKind


class ConnectionRef(TypedDict):
    """A connection, pinned to the version of its credentials at planning time."""

    id: str
    version: int


class CheckSpec(TypedDict, total=False):
    """The definition of a URL check or a provider check."""

    # URL check
    path: str  # relative to the environment's public URL
    url: str
    method: str
    status: int
    contains: str
    header: dict[str, str]
    json: dict[str, object]
    failing_percent: float  # maximum error rate

    # Provider check
    name: str
    title: str
    unit: str
    parameters: dict[str, object]
    counts: bool  # compares row counts with a baseline


class PreviewSpec(TypedDict):
    """A serialized `DestructivePreview`. Timestamps are ISO 8601 in UTC."""

    loses: str  # the loss that approvers accept
    safety_copy: str  # the backup taken first, or why there is none
    lost_from: str | None
    lost_until: str | None


class CompensationSpec(TypedDict):
    """The call that undoes one part of an action."""

    action: str
    parameters: dict[str, object]
    part: str


class NextActionSpec(TypedDict):
    """A serialized `Consequence`."""

    action: str  # a `NextAction` value
    effect: str  # an `Effect` value
    advice: str


class BaseStepFields(TypedDict):
    """The fields that do not depend on the step's kind."""

    position: int  # starts at 1; 0 for a follow-up check
    name: str
    name_template: NotRequired[str]  # the playbook's name for the step, if that has placeholders
    on_failure: str  # an `OnFailure` value
    if_it_fails: NotRequired[str]  # slug of the fallback playbook
    turns_on: NotRequired[str]  # name of a toggle, such as a maintenance page
    turns_off: NotRequired[str]
    losses: NotRequired[list[str]]
    reverses_migrations: NotRequired[list[str]]  # as the playbook declares
    risks: NotRequired[list[str]]  # statements to accept that are not data loss; unrelated to the `risk` level
    mismatches: NotRequired[list[str]]  # those of `risks` that readiness shows
    approvals: NotRequired[ApprovalTerms]  # required before this step starts


class TimingFields(TypedDict):
    """A step's expected duration and time limits."""

    usual_seconds: float  # expected duration
    gives_up_seconds: float  # timeout, or 0 for none
    holds_seconds: NotRequired[int]  # how long a check must keep passing


class ProviderFields(TypedDict, total=False):
    """The fields of actions and provider checks."""

    role: str  # connection role
    provider: str
    connection: ConnectionRef
    runner: str  # ID of the connection's runner, if it has one


class ActionFields(TypedDict, total=False):
    """The fields of an action. Most are copied from the provider's `Action`."""

    action: str
    parameters: dict[str, object]
    parts: list[str]  # applied one at a time; [""] if the action has no parts
    idempotency_class: str  # an `IdempotencyClass` value
    safe_to_retry_manually: bool  # present only if true
    repairs_schema: bool  # present only if true: the step runs the `repair` of the plan's schema verdict
    point_risk: str  # only if the target is not known to fit the schema of the point that the step restores
    promotes_build: bool  # present only if true: the run replaces the `deployment` parameter with a new build
    commit_from: int  # position of the step that produces that build's commit
    settle_seconds: float
    max_attempts: int
    call_seconds: float  # time limit of one call, if the provider sets one
    rollout_seconds: float  # the host's configured rollout time and progress deadline, if it has any
    next_actions: list[NextActionSpec]  # only for a rollback on a host that declares them
    undo: str  # display text; the calls are in `compensation`
    lost: str  # generic loss text, superseded by a destructive preview
    serves_traffic: bool
    is_untargeted_switch: bool  # present only if true: it moves traffic, but the plan has no target
    changes_release: bool  # missing in older plans
    interruptible: bool  # missing in older plans
    airlock: dict[str, PreviewSpec]  # destructive previews by part; missing in older plans
    baseline: dict[str, dict[str, object]]  # identity observed during planning, by part
    compensation: dict[str, CompensationSpec]  # by part

    # Messages only
    rendered_when_sent: bool  # `parameters` is a template
    values: dict[str, object]  # the template's placeholder values
    times: list[str]  # the names of the values that are times, in UTC
    time_zone: str  # of the readers; missing in older plans, whose values are sent without formatting
    preview: dict[str, object]  # `parameters` as rendered at planning time


class ManualFields(TypedDict, total=False):
    """The fields of a manual step."""

    instructions: str
    evidence: bool  # completing the step requires evidence
    restores: bool  # the step restores a database
    changes: str  # what the step changes
    expect: str  # the expected result

    # Only for a step that the connection cannot run. An action also keeps its own fields.
    unavailable_reason: str
    url: str  # the provider's page, to which `instructions` also link
    replaces_check: bool  # a person confirms the result, and changes nothing
    required_by: int  # position of a later step that relies on this one, which therefore cannot be skipped


class StepSpec(BaseStepFields, TimingFields, ProviderFields, ActionFields, ManualFields):
    """A step of the plan. `kind` determines which optional fields are present."""

    kind: StepKind
    risk: NotRequired[str]  # a `Risk` value; set for actions, and for manual steps that are not safe
    check: NotRequired[CheckSpec]


class StageSpec(TypedDict):
    """A stage of follow-up checks. Times are measured from the end of the run."""

    title: str
    from_minutes: int
    until_minutes: int
    checks: list[StepSpec]


class OmittedStepSpec(TypedDict):
    """A playbook step that is not part of the plan."""

    name: str
    name_template: NotRequired[str]
    because: str  # reason


def get_playbook_name(step: BaseStepFields | OmittedStepSpec) -> str:
    """Return the step's name as the playbook writes it. Compare this with the playbook, and show `name`."""
    return step.get("name_template", step["name"])


class MigrationSpec(TypedDict):
    """A serialized `AppliedMigration`."""

    id: str
    version: str  # the release that introduced it
    kind: str
    reversible: bool
    down: str  # how to reverse it
    fit: str  # a `Compatibility` value
    because: str  # explanation


class SchemaChangeSpec(TypedDict):
    """A change in the database's catalogue since the target."""

    object: str  # such as "column:public.orders.currency"
    code: str
    severity: str  # a `Severity` value
    message: str
    affected_objects: list[str]  # the change is harmless if one of them is unused
    exemption: str  # the user's statement that makes it harmless, or ""


class SchemaRepairSpec(TypedDict):
    """SQL that lets the target insert rows again. The summary and the SQL are empty if there is no safe repair."""

    summary: str  # what it repairs, and its effect on new rows
    sql: str
    backfill_sql: str  # finds and fills the rows that have NULL; its `<value>` must be replaced
    undo_sql: str  # to run after the backfill, once the target is no longer live
    is_complete: bool  # it repairs every breaking change in the catalogue
    obstacles: list[str]  # why other required columns have no safe repair
    step: int | None  # position of the step that runs it


class HistoryRepairSpec(TypedDict):
    """SQL that resets migration histories to what the target knows. The portal never runs it."""

    summary: str
    sql: str
    undo_sql: str  # to run just before a release with the newer migrations is deployed


class SchemaVerdictSpec(TypedDict):
    """A serialized `SchemaVerdict`."""

    fit: str  # a `Compatibility` value
    met: bool  # no incompatibility is known, other than migrations that the plan reverses
    because: str  # explanation
    steps: list[int]  # positions of the steps that change the database
    migrations: list[MigrationSpec]
    changes: NotRequired[list[SchemaChangeSpec]]  # only with a database whose catalogue can be read
    repair: NotRequired[SchemaRepairSpec]  # only if a column became required
    history_repair: NotRequired[HistoryRepairSpec]  # only if a migration tool refuses newer entries
    change_count: NotRequired[int]  # can exceed the length of `changes`
    summary: NotRequired[str]  # `because` without the details in `changes`; only if it has any
    migration_exemptions: NotRequired[list[str]]  # users' statements about the migrations that are not listed
    has_no_database: NotRequired[bool]  # only if that record takes the place of migration reports


class ServiceRef(TypedDict):
    """The service at planning time."""

    id: str
    slug: str


class EnvironmentRef(TypedDict):
    """The environment at planning time."""

    id: str
    name: str


class IncidentRef(TypedDict):
    """The incident at planning time."""

    id: str
    severity: str


class PlaybookRef(TypedDict):
    """The playbook revision that the plan was built from."""

    slug: str
    revision: int
    content_hash: str


class DeploymentRef(TypedDict):
    """A deployment at planning time."""

    id: str
    reference: str
    version: str
    commit: str


class ProductionChange(TypedDict):
    """Marks a plan that changes production. Postgres reads it to enforce the two-person rule."""

    excused_by: str  # ID of the rule that waives approval, or ""


class NewReleaseSpec(TypedDict):
    """Marks a plan that ships a new release, with the state of the deploy gate at planning time."""

    deployment: str | None  # ID; None if the release cannot be identified in advance
    approval: str  # a `GateApproval` value
    freezes: list[str]  # IDs of the deployment freezes in effect


class PlanHeader(TypedDict):
    """The fields that identify what a plan applies to."""

    format: int
    kind: str  # a `PlaybookKind` value
    organisation: str  # ID
    service: ServiceRef
    environment: EnvironmentRef
    incident: IncidentRef
    requester: str  # ID
    playbook: PlaybookRef
    target: DeploymentRef
    previous: DeploymentRef | None  # live at planning time
    chosen_because: NotRequired[str]  # reason for choosing a target that was rolled back or is known bad
    repair_schema: NotRequired[bool]  # only if true: the requester asked for a schema repair
    restore_database: NotRequired[bool]  # only if true: the requester asked to restore the target's point
    skip_hooks: NotRequired[bool]  # only if true: the requester asked to skip the host's hooks
    assumes_switch: NotRequired[bool]  # only if true: no host reports the release, and a step might switch it
    keeps_release: NotRequired[bool]  # only if true: a target was selected, but no planned step switches to it
    selected_target: NotRequired[str]  # ID; only if some steps send it and others do not, so that it is not `target`
    assessed_release: NotRequired[str]  # ID; only without a target: the oldest release that a step sends
    goes_forward: NotRequired[bool]  # only if true: a rollback playbook ships a new, later release
    configuration_only: NotRequired[bool]  # only if true: `target` and `previous` run the same code
    undoes: NotRequired[str]  # the ID of a restore, or of a rollback that made things worse
    restores_flags_of: NotRequired[str]  # the ID of the run whose flags this one turns back on
    new_release: NotRequired[NewReleaseSpec]


class PlanDocument(PlanHeader):
    """The content of `Plan.canonical`."""

    approvals: ApprovalTerms
    losses: list[str]
    confirm: str  # text that approvers must type, or ""
    steps: list[StepSpec]
    stays: list[str]  # what the plan does not revert
    risks: NotRequired[list[str]]  # those of all steps
    schema_risk: NotRequired[str]  # the entry of `losses` that warns of an incompatible schema
    avoided_schema_risk: NotRequired[str]  # what `schema_risk` would be without the plan's restore point
    production: NotRequired[ProductionChange]
    schema: NotRequired[SchemaVerdictSpec]  # only with evidence, or for untargeted switches; see `get_plan_verdict`
    left_out: NotRequired[list[OmittedStepSpec]]
    verification: NotRequired[list[StageSpec]]  # follow-up checks
    if_it_fails: NotRequired[str]  # slug of the fallback playbook


def parse_plan(canonical: bytes | memoryview) -> PlanDocument:
    """Parse a plan's canonical bytes."""
    return cast(PlanDocument, json.loads(bytes(canonical)))


def load_plan(rollback: Rollback) -> PlanDocument:
    """Parse a run's current plan. Each call returns a new copy."""
    return parse_plan(rollback.plan.canonical)


def get_purpose(plan: PlanHeader) -> RunPurpose:
    return RunPurpose.derive(plan["kind"], plan.get("undoes"), plan.get("restores_flags_of"))
