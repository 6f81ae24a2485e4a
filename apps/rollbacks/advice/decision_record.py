"""Records the chosen recovery option in the audit log, with the triage answers, the options and the reason."""

from __future__ import annotations

from django.db import transaction

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.incidents.models import Incident
from apps.playbooks.matrix import Symptoms
from apps.rollbacks import events
from apps.rollbacks.advice.advisor import IncidentAdvice
from apps.rollbacks.advice.ranking import RankedOption, find_option
from apps.rollbacks.permissions import may_propose
from apps.timeline.audit_log import DetailValue, record_event
from apps.timeline.models import Event

MAX_REASON_LENGTH = 1000


@transaction.atomic
def record_choice(
    assessment: IncidentAdvice, *, by: Person, strategy: str, playbook: str = "", reason: str = ""
) -> Event:
    """Record the chosen option. Proposes and starts nothing.

    Raises `ForbiddenError`, `ApplicationError` (incident resolved) or `InvalidInputError` (unknown option).
    """
    incident = Incident.objects.select_for_update(no_key=True).get(pk=assessment.incident.pk)
    may_propose(by, assessment.incident.environment).raise_if_denied()
    if incident.resolved_at:
        raise ApplicationError(
            f"Cannot record a decision because {incident.reference} is already resolved.", state=incident.state
        )
    selected = find_option(assessment.options, strategy, playbook)
    if selected is None:
        raise InvalidInputError(
            "This option is no longer available, so the decision was not recorded. Reload the page and "
            "select an option.",
            field="strategy",
        )
    reason = " ".join(reason.split())[:MAX_REASON_LENGTH]
    # The keyword names below are stored in the audit log, so they keep older terms such as `way` for the strategy.
    return record_event(
        events.RECOVERY_OPTION_CHOSEN,
        incident,
        by=by,
        incident=incident,
        name=selected.offer.name,
        against="",
        reason=reason or "no reason given",
        way=selected.offer.strategy,
        playbook=selected.offer.playbook,
        as_advised=selected.matrix_selected,
        advice=assessment.matrix_choice,
        answers=serialize_answers(assessment.answers),
        # The current severity, and the one that the organisation's decision matrix suggests.
        severity={"now": incident.severity, "by_the_matrix": assessment.judgement.severity},
        options=[option_as_json(option) for option in assessment.options],
    )


def serialize_answers(answers: Symptoms) -> dict[str, DetailValue]:
    """Serialize triage answers for the audit log. `advisor.parse_answers` is the inverse."""
    stored: dict[str, DetailValue] = {
        "wrong": answers.wrong or "",  # the symptom
        "percent": answers.percent,
        "fix": answers.fix_minutes,
        "workaround": answers.workaround,
    }
    if answers.error_percent is not None:
        stored["error_rate"] = answers.error_percent
    return stored


def option_as_json(option: RankedOption) -> dict[str, DetailValue]:
    """Serialize a recovery option for the API and the audit log."""
    offer = option.offer
    return {
        "way": offer.strategy,
        "playbook": offer.playbook or None,
        "name": offer.name,
        "agree_minutes": offer.agree_minutes,  # the time allowed for approval
        "run_minutes": offer.run_minutes,
        "finish_at": option.finish_at.isoformat() if option.finish_at else None,
        "in_time": option.in_time,  # whether it would finish by the recovery deadline
        "by_the_matrix": option.matrix_selected,  # whether the decision matrix suggests it
        "reach": offer.reach,  # feature, application or data
        "data_loss": offer.data_loss,
        "lost": offer.lost,  # the text for the `data_loss` category
        "migrations_unknown": offer.has_unknown_migrations,
        "target": str(offer.rollback.target.deployment.pk) if offer.rollback else None,
        "repair_schema": bool(offer.rollback and offer.rollback.repairs_schema),
        "schema_risk": offer.schema_risk,
        "who_agrees": offer.who,
        "impact": offer.impact,
        "best_for": offer.best_for,
    }
