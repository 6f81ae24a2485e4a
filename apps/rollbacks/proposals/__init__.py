"""Proposes a rollback, and declares its incident if there is none."""

from apps.rollbacks.planning.target_choice import select_target
from apps.rollbacks.proposals.declaration import (
    SourceAlert,
    get_default_severity,
    get_proposal_url,
    is_declared,
    select_incident,
)
from apps.rollbacks.proposals.deduplication import propose_deduplicated
from apps.rollbacks.proposals.proposing import (
    PreparedProposal,
    build_input,
    prepare,
    prepare_flag_restoration,
    prepare_replan,
    propose,
    replan,
    require_approvable,
)
from apps.rollbacks.proposals.request_reason import (
    MAX_REQUEST_REASON_LENGTH,
    clean_request_reason,
    get_reusable_reason,
    with_fallback_reason,
)
from apps.rollbacks.proposals.takeover import can_take_over, may_take_over, prepare_takeover, take_over
from apps.rollbacks.proposals.undo import prepare_undo, propose_flag_restoration, propose_undo
from apps.rollbacks.proposals.withdrawal import get_runs_cancelled_by_resolution, withdraw_proposal
