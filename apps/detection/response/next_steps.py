"""Adds the diagnosis to a decision that is about to be stored or reported."""

from __future__ import annotations

import logging
from dataclasses import replace
from datetime import datetime

from django.db import transaction

from apps.deployments.models import Environment
from apps.detection.response.actions import Decision
from apps.rollbacks.diagnosis import Preloaded, StoredDecision, diagnose

logger = logging.getLogger(__name__)


def add_next_step(environment: Environment, decision: Decision, now: datetime) -> StoredDecision:
    """Return the decision with what people should do. The environment's failure must have been saved."""
    problem = decision.problem
    stored = StoredDecision(
        problem=problem.kind if problem else "",
        title=problem.title if problem else "",
        details=problem.details if problem else "",
        cause=problem.cause if problem else "",
        action=decision.action,
        reason=decision.reason,
        explanation=decision.note,
        run_id=decision.run_id,
        decided_at=now,
        action_note=decision.note,
    )
    if problem is None:
        return stored
    diagnosis = diagnose(environment, preloaded=Preloaded(decision=stored))
    try:
        with transaction.atomic():
            recommendation, next_step = diagnosis.recommendation, diagnosis.next_step
    except Exception:  # a fault in the advice must not keep an outage from being reported
        logger.exception("Could not diagnose environment %s.", environment.pk)
        return stored
    assert recommendation is not None  # there is a problem
    return replace(stored, explanation=next_step, advice=recommendation.advice, advice_title=recommendation.title)
