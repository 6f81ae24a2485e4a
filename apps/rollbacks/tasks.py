"""Celery tasks that wake the engine earlier. Without them each worker finds the same work about a second later.

Only the hint for one rollback is sent by this version. The beat of an earlier one may still send the others.
"""

import logging
from uuid import UUID

from celery import shared_task

from apps.approvals.requests import expiry
from apps.rollbacks.engine import loop, worker

logger = logging.getLogger(__name__)


@shared_task(ignore_result=True)
def advance_rollback(rollback_id: str) -> None:
    """Advance one rollback, unless the poll has still to find out what the database stands on; then it will.

    Whoever reaches the broker can send anything: an id that is none, or of nothing, ends in silence.
    """
    try:
        known = UUID(rollback_id)
    except (ValueError, AttributeError, TypeError):
        logger.warning("A hint names no rollback; it is left alone.")
        return
    if worker.is_standing():
        loop.advance(known)


@shared_task(ignore_result=True)
def advance_due() -> None:
    """Advance whatever is due."""
    if worker.is_standing():
        worker.advance_due()


@shared_task(ignore_result=True)
def close_overdue() -> None:
    """End the questions whose time is up."""
    expiry.close_overdue()
