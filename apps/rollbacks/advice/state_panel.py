"""Presents an environment's `StateReport` as a panel. `rollbacks/_state_panel.html` renders it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from urllib.parse import urlencode

from django.urls import reverse

from apps.accounts.models import Person
from apps.core.exceptions import PermissionResult
from apps.deployments.models import Deployment, Environment
from apps.health.models import ConditionKind
from apps.playbooks.definition import Operation
from apps.releases.gate import get_fix_block, get_fix_path
from apps.releases.tracking import compare_deployments, get_live_status
from apps.rollbacks.advice.facets import (
    CHANGED_BY_PLAYBOOK,
    EARLIER_VALUES,
    describe_differences,
    describe_schema,
    describe_variables,
)
from apps.rollbacks.advice.remedies import Remedy
from apps.rollbacks.advice.service_starts import describe_missing_consent
from apps.rollbacks.diagnosis import (
    Advice,
    Diagnosis,
    NextStep,
    Rule,
    StateReport,
    find_decision,
    format_note,
    get_overdue_time,
)
from apps.rollbacks.models import EnvironmentResponse
from apps.rollbacks.planning import RecommendedRollback, format_moment, has_newer_release
from apps.rollbacks.planning.formatting import DATABASE_RESTORED
from apps.rollbacks.planning.schema_conflicts import describe_unhandled_risk
from apps.rollbacks.progress.container_logs import offers_logs
from apps.web.decision_panel import (
    NO_CHANGE,
    Action,
    Changes,
    DecisionPanel,
    Facet,
    Facets,
    Header,
    Risk,
    RiskRank,
    Risks,
    Status,
    Transition,
)

STATE_PANEL_ID = "state"
UNKNOWN_LOSS_TEXT = "The plan lists any known data loss before you submit it."
FLAG_OPERATIONS = (Operation.TURN_OFF_FLAGS, Operation.CHANGE_FLAGS)
FAILING_KINDS = (ConditionKind.CHECKS, ConditionKind.PROCESS)
ADVICE_ICONS = {
    Advice.UNDO: "rotate-ccw",
    Advice.REVIEW_WORSE_OUTCOME: "triangle-alert",
    Advice.FOLLOW_RUN: "list-checks",
    Advice.RESOLVE: "check",
    Advice.DEPLOY_FIX: "rocket",
    Advice.TURN_OFF_FLAGS: "flag",
    Advice.RESTORE_CONFIGURATION: "key-round",
    Advice.RESTORE_DATABASE: "database",
}
ADVICE_LABELS = {Advice.RESTORE_CONFIGURATION: "Restore configuration", Advice.RESTORE_DATABASE: "Review restore"}


@dataclass(frozen=True)
class StatePanel:
    """One viewer's panel. It is internal information, so never put it in a shared fragment."""

    environment: Environment
    report: StateReport
    decision: DecisionPanel
    tone: str  # "step", "failing", "neutral" or "resolved"
    response: EnvironmentResponse | None = None
    response_note: str = ""  # why no rollback has started by itself
    overdue_since: datetime | None = None  # the last evaluation, if no worker has made the next one
    log_environments: Sequence[Environment] = ()  # those whose logs the viewer may ask for

    def with_secondary(self, action: Action) -> StatePanel:
        return replace(self, decision=replace(self.decision, secondary=(*self.decision.secondary, action)))


def get_urgency(report: StateReport) -> int:
    """Return a sort key that selects the report to show first. It is 0 if nothing is wrong or left to do."""
    rule = report.next_step.rule if report.next_step else None
    if rule is Rule.WORSE_RUN:
        return 4
    if rule is Rule.FAULTY_RELEASE:
        return 3
    return 2 if report.observed else int(rule is not None)


def build_state_panel(
    diagnosis: Diagnosis,
    person: Person | None,
    *,
    proposal_url: str,
    remedies: Sequence[Remedy],
    permission: PermissionResult,
    shows_step: bool = True,
) -> StatePanel:
    """`permission` is the viewer's to propose a run. Turn off `shows_step` if the page has the panel of its run."""
    environment, step = diagnosis.environment, diagnosis.report.next_step
    actions = [Action(row.label, url=row.url, icon=row.icon) for row in remedies]
    actions.append(Action("Roll back", url=proposal_url, icon="undo-2"))
    if step and shows_step:
        icon = ADVICE_ICONS.get(step.advice, "undo-2")
        header = Header(icon=icon, title=step.title, caption=f"Next step for {environment}")
        decision = DecisionPanel(id=STATE_PANEL_ID, header=header, secondary=tuple(actions))
        decision, tone = _add_step(decision, diagnosis, step, proposal_url, remedies), "step"
    else:
        is_failing = any(row.is_ongoing and row.kind in FAILING_KINDS for row in diagnosis.report.observed)
        header, tone = _build_neutral_header(environment, is_failing), "failing" if is_failing else "neutral"
        advice = describe_missing_consent(environment) if permission and not step else ""
        decision = DecisionPanel(id=STATE_PANEL_ID, header=header, secondary=tuple(actions), note=advice)
    response = find_decision(environment)
    note = _omit_risk(format_note(response.reason, response.wait_reason), diagnosis, decision) if response else ""
    if not permission:
        run_link = decision.primary if step and step.run_id and step.rule is not Rule.AWAITING_FIX else None
        decision = replace(decision.without_actions(permission.reason), primary=run_link)
    return StatePanel(
        environment,
        diagnosis.report,
        decision,
        tone,
        response=response,
        response_note=note,
        overdue_since=get_overdue_time(environment),
        log_environments=[environment] if person and offers_logs(person, environment) else [],
    )


def _omit_risk(note: str, diagnosis: Diagnosis, panel: DecisionPanel) -> str:
    """Return the note without the schema risk, if the panel already states it."""
    stated = " ".join([panel.note, *(risk.detail for risk in (panel.risks.items if panel.risks else ()))])
    conflict = diagnosis.choice.schema_conflict if stated and note else None
    if conflict is None or conflict.risk.message not in stated:
        return note
    return note.removesuffix(f" {describe_unhandled_risk(conflict.verdict.loss)}")


def get_run_action(step: NextStep) -> Action:
    """Return the link to the run that the step is about."""
    labels = {Advice.UNDO: "Review undo", Advice.RESOLVE: "View outcome"}
    return Action(labels.get(step.advice, step.title), url=reverse("rollbacks:detail", args=[step.run_id]))


def _build_neutral_header(environment: Environment, is_failing: bool) -> Header:
    live = environment.live if get_live_status(environment).is_current else None
    title = f"{environment} is failing" if is_failing else str(environment)
    return Header(icon="activity", title=title, caption=f"{live.version} is live" if live else "")


def _add_step(
    panel: DecisionPanel, diagnosis: Diagnosis, step: NextStep, proposal_url: str, remedies: Sequence[Remedy]
) -> DecisionPanel:
    if step.advice is Advice.DEPLOY_FIX:
        return _add_fix(panel, diagnosis, step)
    if step.advice is Advice.TURN_OFF_FLAGS:
        return _add_flags(panel, step, next((row for row in remedies if row.operation in FLAG_OPERATIONS), None))
    if step.rule is Rule.FAULTY_RELEASE:
        return _add_rollback(panel, diagnosis, step, proposal_url)
    note = diagnosis.environment.jobs_caveat if step.rule is Rule.RECOVERED else ""
    return replace(panel, primary=get_run_action(step), note=note)


def _promote(panel: DecisionPanel, action: Action, secondary_url: str) -> DecisionPanel:
    return replace(panel, primary=action, secondary=tuple(row for row in panel.secondary if row.url != secondary_url))


def _add_fix(panel: DecisionPanel, diagnosis: Diagnosis, step: NextStep) -> DecisionPanel:
    """State why no rollback is advised, because its button stays."""
    panel = replace(panel, note=step.note)
    if get_fix_block(diagnosis.environment):
        name_fix = Action("Name the fix", url=get_fix_path(diagnosis.environment))
        panel = replace(panel, secondary=(*panel.secondary, name_fix))
    action = Action("Roll forward", url=reverse("rollbacks:roll_forward", args=[diagnosis.environment.pk]))
    if has_newer_release(diagnosis.environment):
        return replace(panel, primary=action)
    return replace(panel, secondary=(*panel.secondary, action))  # the form also lists unregistered builds


def _add_flags(panel: DecisionPanel, step: NextStep, remedy: Remedy | None) -> DecisionPanel:
    if remedy is None:
        return replace(panel, note="No available playbook turns off flags.")
    changes = Changes(transitions=tuple(Transition(subject=f"`{flag}`", target="Off") for flag in step.flags))
    panel = replace(panel, changes=changes, risks=Risks(summary=UNKNOWN_LOSS_TEXT))
    return _promote(panel, Action(remedy.label, url=remedy.url), remedy.url)


def _add_rollback(panel: DecisionPanel, diagnosis: Diagnosis, step: NextStep, proposal_url: str) -> DecisionPanel:
    """Add the Changes and Risks that are stored. Only a plan shows the rest."""
    is_restore = step.advice is Advice.RESTORE_DATABASE
    recommended = diagnosis.choice.restore if is_restore else diagnosis.choice.recommended
    assert recommended is not None
    target, eligibility = recommended.target, recommended.target.eligibility
    source = diagnosis.environment.rollback_source(target.deployment)
    status = Status(eligibility.status, "target_status", eligibility.label)
    transition = Transition(
        source=source.version if source else "",
        target=target.deployment.version,
        status=Status("warn", "finding", eligibility.label) if eligibility.skipped_label else status,
        note="(earlier configuration)" if target.restores_configuration else "",
    )
    conflict = diagnosis.choice.schema_conflict
    note = "" if conflict is None or recommended.risk == conflict.risk else conflict.explanation
    panel = replace(
        panel,
        changes=Changes(transitions=(transition,), facets=_build_facets(recommended, source)),
        risks=Risks(tuple(_iter_risks(recommended, source)), summary=UNKNOWN_LOSS_TEXT, is_partial=True),
        note=step.note if is_restore else note,
    )
    query = urlencode(recommended.form_params)
    action = Action(
        ADVICE_LABELS.get(step.advice, "Roll back"), url=f"{proposal_url}&{query}" if query else proposal_url
    )
    return replace(panel, primary=action) if is_restore else _promote(panel, action, proposal_url)


def _iter_risks(recommended: RecommendedRollback, source: Deployment | None) -> Iterator[Risk]:
    target, risk = recommended.target, recommended.risk
    losses = source.losses if source and not target.is_configuration_only else ()
    if point := recommended.restore_point:
        time = format_moment(point.taken_at, UTC)  # the template converts it
        yield Risk(RiskRank.DATA_LOSS, f"Everything written since {time} is removed, and kept in a safety copy.")
    yield from (Risk(RiskRank.DATA_LOSS, str(loss)) for loss in losses)
    if risk and not risk.repeats_status:
        rank = RiskRank.WARNING if risk.level == "warn" else RiskRank.NOTE
        yield Risk(rank, detail=risk.message, code=risk.code)
    message = risk.message if risk else ""
    if target.state != "usable" and target.usable_reason not in message:
        yield Risk(RiskRank.NOTE, detail=target.usable_reason)
    if target.staleness not in message:
        yield Risk(RiskRank.NOTE, detail=target.staleness)


def _build_facets(recommended: RecommendedRollback, source: Deployment | None) -> Facets:
    """Variables and flags state how the releases differ, because the playbook decides what happens to them."""
    database = _describe_database(recommended)
    if source is None:
        return Facets(database=database)
    target = recommended.target.deployment
    change = compare_deployments(target, source)
    code = Facet(f"Reverts to `{target.commit[:7]}`" if target.commit else "Replaced")
    new_flags = set(source.flags) - set(target.flags)
    return Facets(
        code=code if change.is_build_changed else NO_CHANGE,
        variables=EARLIER_VALUES if recommended.target.restores_configuration else describe_variables(change),
        database=database,
        flags=describe_differences(len(new_flags)) if new_flags else None,
    )


def _describe_database(recommended: RecommendedRollback) -> Facet:
    if recommended.restore_point:
        return Facet(DATABASE_RESTORED.label, "warning")
    if recommended.repairs_schema:
        return Facet("Repairs the schema", "warning")
    return CHANGED_BY_PLAYBOOK if recommended.playbook else describe_schema(recommended.schema_verdict)
