"""The fields of the API's responses that the client reads."""

from __future__ import annotations

from typing import NotRequired, TypedDict, final


class Versioned(TypedDict):
    """A deployment or release, where only its version is read."""

    version: str


class LiveRelease(Versioned):
    is_current: bool


class AffectedEnvironment(TypedDict):
    id: str
    service: str
    environment: str
    primary: bool
    impact: str
    recovered_at: str | None


@final
class Incident(TypedDict):
    id: str
    reference: str
    title: str
    severity: str
    state: str
    service: str
    environment: str
    environments: list[AffectedEnvironment]
    started_at: str | None
    start_source: str
    declared_at: str
    resolved_at: str | None
    html_url: str


class Event(TypedDict):
    seq: int
    kind: str
    occurred_at: str
    text: str


class RequiredRole(TypedDict):
    role: str  # alternatives are separated by "|"
    needed: int


class Vote(TypedDict):
    role: str
    decision: str


class Approvals(TypedDict):
    required: list[RequiredRole]
    given: list[Vote]
    due_at: str | None
    expires_at: str
    via_assistant: bool
    is_automatic: bool


class Approvable(TypedDict):
    """The fields that an approval request, a rollback and a coordinated rollback share."""

    id: str
    state: str
    plan_hash: str
    requester: str
    request_reason: str
    losses: list[str]
    risks: list[str]
    confirm: str
    html_url: str


class Fact(TypedDict):
    label: str
    text: str


@final
class ApprovalRequest(Approvable, Approvals):
    kind: str
    title: str
    requested_at: str
    facts: list[Fact]
    facts_complete: bool


class CodeChange(TypedDict):
    """A commit, which has a `sha`, or a pull request, which has a `reference`."""

    sha: NotRequired[str]
    reference: NotRequired[str]
    title: str
    author: str


class CommitRange(TypedDict):
    total: int
    url: str
    commits: list[CodeChange]
    pull_requests: list[CodeChange]


class TargetTrial(TypedDict):
    summary: str


class CodeChanges(TypedDict):
    summary: str
    removed: CommitRange | None
    added: CommitRange | None


class DependentService(TypedDict):
    service: str
    direct: bool
    via: str | None


class Finding(TypedDict):
    level: str
    text: str
    code: NotRequired[str]


class RecentChange(TypedDict):
    kind: str
    at: str
    text: str


class RecentChanges(TypedDict):
    changes: list[RecentChange]
    unknowns: list[dict[str, str]]


class Step(TypedDict):
    position: int
    name: str
    state: str
    message: str
    instructions: str
    expected_result: str
    unavailable_reason: str


class FailureOption(TypedDict):
    label: str
    unavailable_reason: str


class FailureSummary(TypedDict):
    lines: list[str]
    options: list[FailureOption]
    manual_procedure: str
    connection_url: str | None
    html_url: str


class NextAction(TypedDict):
    is_warning: bool
    text: str


class Membership(TypedDict):
    id: str


@final
class SchemaRepair(TypedDict):
    summary: str
    sql: str
    obstacles: list[str]
    step: int | None


class HistoryRepair(TypedDict):
    summary: str
    sql: str
    undo_sql: str


class SchemaVerdict(TypedDict):
    history_repair: NotRequired[HistoryRepair]
    repair: NotRequired[SchemaRepair]


class Effect(TypedDict):
    kind: str
    summary: str
    result: NotRequired[str]  # only in `effect_results`


class UndoOffer(TypedDict):
    accepted_risks: list[str]
    description: str
    unavailable_reason: str
    run: str | None


class Outcome(TypedDict):
    verdict: str
    reason: str
    target_recovered: bool
    undo: UndoOffer | None


class Rollback(Approvable):
    pending_approvers: NotRequired[list[str]]
    outdated: bool
    reference: str
    kind: str
    undoes: str | None
    reason: str
    pause_requested: bool
    incident: str
    service: str
    service_name: str
    environment: str
    target: Versioned
    planned_effects: list[Effect]
    effect_results: list[Effect]
    configuration_only: bool
    approvals: Approvals
    steps: list[Step]
    findings: list[Finding]
    recent_changes: RecentChanges | None
    next_actions: list[NextAction]
    group: Membership | None
    schema: SchemaVerdict | None
    target_trial: TargetTrial | None
    code_changes: CodeChanges | None
    dependent_services: list[DependentService]
    failure_summary: FailureSummary | None
    outcome: Outcome | None


class GroupMember(TypedDict):
    id: str
    reference: str
    state: str
    service: str
    environment: str
    target: Versioned
    planned_effects: list[Effect]
    serving: LiveRelease | None


class GroupStage(TypedDict):
    number: int
    members: list[GroupMember]


class GroupApprovals(TypedDict):
    missing: list[str]
    needs_confirmation: bool
    expires_at: str


@final
class RollbackGroup(Approvable):
    outdated: bool
    reference: str
    title: str
    reason: str
    incident: str
    current_stage: int
    pause_requested: bool
    finished_at: str | None
    approvals: GroupApprovals
    stages: list[GroupStage]
    hidden_members: int


class Migration(TypedDict):
    id: str
    kind: str
    reversible: bool


class Deployment(Versioned):
    reference: str
    aliases: list[str]
    confirmed: bool | None
    blocked_reason: str
    changed_variables: list[str]
    losses: list[str]
    good: bool | None
    migrations: list[Migration]
