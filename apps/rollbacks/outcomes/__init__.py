"""What a run changed (its effects, lost data, commits and releases), and whether it helped."""

from apps.rollbacks.outcomes.approvals import RunApproval, list_first_votes, load_approvals
from apps.rollbacks.outcomes.changes import get_changes, summarize
from apps.rollbacks.outcomes.commits.code_changes import (
    CodeChanges,
    find_code_changes,
    find_fetched_changes,
    get_code_changes,
)
from apps.rollbacks.outcomes.commits.queue import request_comparison
from apps.rollbacks.outcomes.commits.reverts import reverts_rolled_back_code
from apps.rollbacks.outcomes.data_loss import (
    LossStatus,
    alias_lost_data,
    get_losses,
    has_confirmed_loss,
    list_loss_statuses,
    list_planned_losses,
    list_possible_losses,
    prefetch_loss_data,
)
from apps.rollbacks.outcomes.effectiveness import (
    expect_outcome,
    find_effectiveness_event,
)
from apps.rollbacks.outcomes.effects import get_effects, get_planned_effects, prefetch_effects
from apps.rollbacks.outcomes.release_cause import BUILD_WINDOW, is_awaiting_pipeline, may_have_built
from apps.rollbacks.outcomes.results import (
    RunResult,
    get_run_result,
    has_later_release,
    list_unassessed_ids,
    prefetch_conditions,
)
from apps.rollbacks.outcomes.run_changes import add_run_changes
from apps.rollbacks.outcomes.still_running import list_still_running
from apps.rollbacks.outcomes.worse import find_worse_outcome
