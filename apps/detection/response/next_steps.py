"""Adds the diagnosis to a decision that is about to be stored or reported."""

from __future__ import annotations

import logging
from dataclasses import replace
from datetime import datetime

from django.db import transaction

from apps.deployments.models import Environment
from apps.detection.response.actions import Decision
from apps.rollbacks.diagnosis import StoredDecision, diagnose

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
    try:
        with transaction.atomic():
            step = diagnose(environment).report.next_step
    except Exception:  # a fault in the advice must not keep an outage from being reported
        logger.exception("Could not diagnose environment %s.", environment.pk)
        return stored
    if step is None:
        return stored
    return replace(
        stored, explanation=f"{decision.note} {step.text}".strip(), advice=step.advice, advice_title=step.title
    )
