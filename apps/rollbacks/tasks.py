"""This app's Celery task, and the modules that declare its periodic tasks.

The Celery task wakes the engine early; without it, polling finds the same work about a second later.
"""

import logging
from uuid import UUID

from celery import shared_task

from apps.rollbacks import step_requests
from apps.rollbacks.engine import anchoring, drift_watch, late_results, loop, step_approvals, worker
from apps.rollbacks.groups import coordinator
from apps.rollbacks.lease import spool
from apps.rollbacks.outcomes import effectiveness, target_trials
from apps.rollbacks.outcomes.commits import fetching
from apps.rollbacks.planning import approval_rules, point_retention
from apps.rollbacks.progress import maintenance
from apps.rollbacks.proposals import undo, withdrawal
from apps.rollbacks.verification import follow_up_checks, row_count_baselines

logger = logging.getLogger(__name__)


@shared_task(ignore_result=True)
def advance_rollback(rollback_id: str) -> None:
    """Advance one rollback. Does nothing until this worker has checked whether the database was restored from a backup.

    The argument is untrusted, since anyone with broker access can send it: invalid and unknown IDs are ignored.
    """
    try:
        run_id = UUID(rollback_id)
    except ValueError, AttributeError, TypeError:
        logger.warning("Ignoring advance_rollback task with an invalid rollback ID.")
        return
    if worker.is_database_verified():  # if not, the polling loop picks the rollback up later
        loop.advance(run_id)
