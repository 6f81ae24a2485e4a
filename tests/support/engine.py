"""Run the rollback engine in the test's own thread."""

from apps.rollbacks.engine import loop, worker
from apps.rollbacks.lease import lease


def advance_due():
    """Advance all due runs sequentially and return how many were advanced."""
    lease.release_dead_owners()
    return sum(loop.advance(rollback_id) for rollback_id in worker.list_due_run_ids())
