"""Lists an incident's recovery options, and applies the organisation's decision matrix to them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from math import ceil
from typing import Any, NamedTuple

from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.requests import get_role_names
from apps.approvals.rules import describe_requirement
from apps.deployments.models import ROLES, Deployment
from apps.health.samples import exceeds_threshold, get_readings
from apps.incidents.models import Incident
from apps.incidents.page import get_recovery_deadline
from apps.playbooks.defaults import PlaybookOption
from apps.playbooks.definition import (
    DataLoss,
    Definition,
    PlaybookKind,
    RollbackScope,
    Symptom,
    can_run_in,
    label_placeholders,
    only_starts_service,
)
from apps.playbooks.library import can_replace_deleted, get_available, with_definitions
from apps.playbooks.matrix import (
    Assessment,
    MatrixRow,
    Symptoms,
    assess,
    build_matrix,
    filter_by_service,
    has_error_rate_range,
)
from apps.playbooks.models import Playbook
from apps.rollbacks import events
from apps.rollbacks.advice.plan_preview import build_anonymous_requester
from apps.rollbacks.advice.ranking import RankedOption, RecoveryOffer, RecoveryStrategy, rank_options
from apps.rollbacks.diagnosis import Diagnosis, diagnose
from apps.rollbacks.planning.approval_rules import DUE_MINUTES
from apps.rollbacks.planning.assessment import RunAssessment
from apps.rollbacks.planning.cache import PlanningCache
from apps.rollbacks.planning.effects import switches_release
from apps.rollbacks.planning.formatting import list_step_losses
from apps.rollbacks.planning.prediction import build_prediction_input, predict_run
from apps.rollbacks.planning.schema_conflicts import SchemaConflict
from apps.rollbacks.planning.target_choice import RefusalCode, TargetChoice
from apps.rollbacks.planning.target_risk import TargetRisk
from apps.rollbacks.progress.forecast import PastDuration, estimate_playbook_duration, get_past_durations
from apps.timeline.models import Event
from rollback_portal.text import join_names

MAX_ROLLBACK_OPTIONS = 8  # few enough to compare in a hurry
OUTAGE_ERROR_PERCENT = 95  # this error rate counts as an outage
DATA_LOSS_MESSAGES = {
    DataLoss.NEVER: "",
    DataLoss.POSSIBLE: "Recent writes may be lost",
    DataLoss.ALWAYS: "Recent writes will be lost",
}


@dataclass(frozen=True)
class IncidentAdvice:
    """The full assessment of an incident, with the ranked recovery options.

    `unusable_playbooks` lists playbooks that the decision matrix selects, each with the connections it lacks here.
    """

    incident: Incident
    answers: Symptoms
    matrix: tuple[MatrixRow, ...]
    judgement: Assessment
    options: tuple[RankedOption, ...]
    recovery_deadline: datetime
    diagnosis: Diagnosis
    target: Deployment | None
    target_risk: TargetRisk | None
    schema_conflict: SchemaConflict | None
    no_target_reason: str  # if there is a candidate, but it is not the default
    unusable_playbooks: tuple[tuple[str, str], ...]

    @property
    def displayed_options(self) -> list[RankedOption]:
        """The options, with only the first `MAX_ROLLBACK_OPTIONS` rollback playbooks."""
        rollbacks = [option for option in self.options if option.offer.strategy == RecoveryStrategy.ROLLBACK]
        return [option for option in self.options if option not in rollbacks[MAX_ROLLBACK_OPTIONS:]]

    @property
    def matrix_choice(self) -> str:
        """A sentence that names the options which the decision matrix selects, or ""."""
        names = [f"“{option.offer.name}”" for option in self.options if option.matrix_selected]
        return f"Your decision matrix selects {join_names(names, 'or')}." if names else ""


def assess_incident(incident: Incident, answers: Symptoms, *, requester: Person | None = None) -> IncidentAdvice:
    """Rank the recovery options for an incident, given the triage answers.

    The incident should be loaded with its related objects, as for the incident page. The approvers are those of a
    proposal by `requester`, by default the user who declared the incident.
    """
    deadline = get_recovery_deadline(incident)
    published = [PlaybookOption(*pair) for pair in with_definitions(get_available(incident.organisation_id))]
    definitions = [definition for playbook, definition in published if not playbook.file_deleted_at]
    # The playbooks' decision rules form a matrix, which maps the answers to a severity and suggested playbooks.
    matrix = filter_by_service(build_matrix(definitions), incident.service.known_slugs)
    matrix_result = assess(matrix, _add_measured_error_rate(answers, incident, matrix))
    diagnosis = diagnose(incident.environment, incident)
    choice = diagnosis.choice
    target, refusal = choice.deployment, choice.refusal

    connected_roles = incident.environment.connected_roles
    playbooks = _select_playbooks(incident, published, connected_roles)
    requester = requester or incident.declared_by or build_anonymous_requester(incident.organisation)
    offers = _build_rollback_offers(incident, choice, playbooks, requester) if target or choice.recommended else []
    offers += [_build_hotfix_offer(answers, playbooks), _build_deferral_offer()]

    suggested = [definition for definition in definitions if definition.slug in matrix_result.playbooks]
    unusable = _list_unusable_playbooks(suggested, connected_roles)
    return IncidentAdvice(
        incident=incident,
        answers=answers,
        matrix=matrix,
        judgement=matrix_result,
        options=rank_options(matrix_result, offers, now=timezone.now(), deadline=deadline),
        recovery_deadline=deadline,
        diagnosis=diagnosis,
        target=target,
        target_risk=choice.risk,
        schema_conflict=choice.schema_conflict,
        no_target_reason=refusal.message if refusal and refusal.code is not RefusalCode.NO_CANDIDATE else "",
        unusable_playbooks=tuple(unusable),
    )


def _list_unusable_playbooks(definitions: Iterable[Definition], connected_roles: Set[str]) -> list[tuple[str, str]]:
    """Return the name of each playbook that cannot run, with the labels of the connections that it lacks."""
    unusable = []
    for definition in definitions:
        if missing_roles := sorted(definition.required_roles - connected_roles):
            missing_labels = ", ".join(ROLES[role] for role in missing_roles)
            unusable.append((definition.name, missing_labels))
    return unusable


def _select_playbooks(
    incident: Incident, published: Iterable[PlaybookOption], connected_roles: Set[str]
) -> list[PlaybookOption]:
    """Return the runnable playbooks written for the incident's service, or all runnable ones if there are none."""
    runnable = [
        playbook
        for playbook in published
        if can_run_in(playbook.definition, incident.environment.kind)
        and playbook.definition.required_roles.issubset(connected_roles)
        and not only_starts_service(playbook.definition)
    ]
    service_slugs = incident.service.known_slugs
    for_service = [playbook for playbook in runnable if playbook.definition.applies_to.includes_service(service_slugs)]
    return _drop_deleted(for_service or runnable)


def _drop_deleted(playbooks: list[PlaybookOption]) -> list[PlaybookOption]:
    """Drop the playbooks that were deleted in Git, provided that another can roll back a release without data loss."""
    current = [option for option in playbooks if not option.playbook.file_deleted_at]
    has_replacement = any(
        playbook.definition.kind == PlaybookKind.ROLLBACK and can_replace_deleted(playbook.definition)
        for playbook in current
    )
    return current if has_replacement else playbooks


def _add_measured_error_rate(answers: Symptoms, incident: Incident, matrix: tuple[MatrixRow, ...]) -> Symptoms:
    """Fill in the current error rate if a rule needs it and the answers have none. A stale reading is ignored."""
    if answers.error_percent is not None:
        return answers
    if not any(has_error_rate_range(row.rule) for row in matrix):
        return answers
    readings = get_readings(incident.environment)
    return answers if readings.stale else replace(answers, error_percent=readings.error_percent)


def get_default_answers(incident: Incident) -> Symptoms:
    """Return the triage answers of the last decision, or derive them from the incident and its measurements."""
    decisions = Event.objects.for_incident(incident.pk).filter(kind=events.RECOVERY_OPTION_CHOSEN.name)
    last_decision = decisions.order_by("-seq").first()
    if last_decision is not None:
        return parse_answers(last_decision.details["answers"])
    readings = get_readings(incident.environment)
    is_over_limit = exceeds_threshold(readings, incident.environment.error_threshold_percent)
    error_percent = readings.error_percent if is_over_limit else None
    if error_percent is None:
        symptom = None
    elif error_percent >= OUTAGE_ERROR_PERCENT:
        symptom = Symptom.OUTAGE
    else:
        symptom = Symptom.ERRORS
    affected_percent: float | None = incident.affected_users_percent
    if affected_percent is None:
        affected_percent = error_percent  # the error rate approximates the share of affected users
    return Symptoms(symptom, affected_percent)


def parse_answers(stored: Mapping[str, Any]) -> Symptoms:
    symptom = Symptom(stored["wrong"]) if stored["wrong"] else None  # the answer to "what is wrong?"
    return Symptoms(
        wrong=symptom,
        percent=stored["percent"],  # of users affected
        fix_minutes=stored["fix"],
        workaround=stored["workaround"],
        error_percent=stored.get("error_rate"),
    )


def _build_rollback_offers(
    incident: Incident, choice: TargetChoice, playbooks: list[PlaybookOption], requester: Person
) -> list[RecoveryOffer]:
    """Build a recovery option for each rollback playbook, as it would run with its default inputs."""
    past_durations = get_past_durations(incident.environment_id)
    role_labels = get_role_names(incident.organisation_id)
    cache = PlanningCache(incident.environment, [definition.slug for _, definition in playbooks])
    offers = []
    for playbook, definition in playbooks:
        if playbook.published and definition.kind == PlaybookKind.ROLLBACK:
            rollback = choice.select_rollback(definition)
            if rollback is None:
                continue
            target = rollback.target.deployment
            proposal_input = build_prediction_input(
                incident, incident.environment, playbook.published, definition, requester=requester, target=target
            )
            run = predict_run(replace(proposal_input, repair_schema=rollback.repairs_schema), cache)
            offer = _build_rollback_offer(playbook, run, past_durations, role_labels)
            offers.append(replace(offer, rollback=rollback))
    return offers


def _build_rollback_offer(
    playbook: Playbook, run: RunAssessment, past_durations: Mapping[str, PastDuration], role_labels: Mapping[str, str]
) -> RecoveryOffer:
    """Build the recovery option for a rollback playbook: its duration, data loss and required approvals.

    Uses the playbook's optional `recovery` section where present, and otherwise infers the values from its steps.
    """
    definition, policy_decision = run.outline.definition, run.start_policy
    environment = run.proposal_input.environment
    recovery = definition.recovery
    estimate = _estimate_duration(definition, past_durations)
    inferred_loss = (
        DataLoss.POSSIBLE if definition.all_losses or any(map(list_step_losses, run.steps)) else DataLoss.NEVER
    )
    loss_category = recovery.data_loss if recovery else inferred_loss
    data_losses = [loss for loss in run.losses if loss != run.schema_risk]
    loss_summary = _summarise_losses(data_losses) or DATA_LOSS_MESSAGES[loss_category]
    approval_minutes = 0 if policy_decision.needs_no_approval else (policy_decision.due_minutes or DUE_MINUTES)
    return RecoveryOffer(
        strategy=RecoveryStrategy.ROLLBACK,
        name=f"{definition.name} (deleted in Git)" if playbook.file_deleted_at else definition.name,
        playbook=definition.slug,
        agree_minutes=approval_minutes,
        run_minutes=estimate.minutes,
        reach=recovery.scope if recovery else _infer_reach(definition),  # feature, application or data
        data_loss=loss_category,
        lost=loss_summary,
        who=describe_requirement(policy_decision.required_approvers, role_labels),  # who must approve
        impact=label_placeholders(recovery.impact if recovery else definition.summary),
        best_for=recovery.best_for if recovery else "",
        downtime_minutes=recovery.downtime_minutes if recovery else None,
        estimate_source=estimate.source,
        has_unknown_migrations=bool(run.schema_verdict.unknown_reason) and switches_release(definition, environment),
        schema_risk=run.schema_risk,
        has_unhandled_schema_risk=run.has_unhandled_schema_risk,
    )


class DurationEstimate(NamedTuple):
    minutes: int
    source: str


def _estimate_duration(definition: Definition, past_durations: Mapping[str, PastDuration]) -> DurationEstimate:
    """Return the estimated run time and its source: past runs, else the playbook's estimate, else its steps."""
    if definition.slug in past_durations:
        typical_duration, run_count = past_durations[definition.slug]
        basis = f"based on the last {run_count} runs" if run_count > 1 else "based on the last run"
        return DurationEstimate(_ceil_minutes(typical_duration), basis)
    if definition.recovery and definition.recovery.expected_minutes is not None:
        return DurationEstimate(definition.recovery.expected_minutes, "based on the playbook's estimate")
    return DurationEstimate(_ceil_minutes(estimate_playbook_duration(definition)), "based on typical step durations")


def _ceil_minutes(duration: timedelta) -> int:
    return max(1, ceil(duration.total_seconds() / 60))


def _summarise_losses(losses: list[str]) -> str:
    """Return the first sentence of the first loss and the number of others. The plan lists them all."""
    if not losses:
        return ""
    first_sentence, _, _ = losses[0].partition(". ")
    suffix = f", and {len(losses) - 1} more" if len(losses) > 1 else ""
    return first_sentence.rstrip(".") + suffix


def _infer_reach(definition: Definition) -> RollbackScope:
    """Infer whether a playbook rolls back data, the application or a feature from the connections that it needs."""
    roles = definition.required_roles
    if "database" in roles or "backend" in roles:
        return RollbackScope.DATA
    if "hosting" in roles or "code" in roles:
        return RollbackScope.APPLICATION
    return RollbackScope.FEATURE


def _build_hotfix_offer(answers: Symptoms, playbooks: list[PlaybookOption]) -> RecoveryOffer:
    """Build the hotfix option, using the roll-forward playbook with the most steps."""
    forward_definitions = [
        playbook.definition for playbook in playbooks if playbook.definition.kind == PlaybookKind.FORWARD
    ]
    most_detailed = max(forward_definitions, key=lambda definition: len(definition.steps), default=None)
    return RecoveryOffer(
        strategy=RecoveryStrategy.HOTFIX,
        name="Fix and roll forward",
        playbook=most_detailed.slug if most_detailed else "",
        run_minutes=answers.fix_minutes,
        estimate_source="based on your estimate",
    )


def _build_deferral_offer() -> RecoveryOffer:
    return RecoveryOffer(strategy=RecoveryStrategy.LATER, name="Defer to a regular release")
