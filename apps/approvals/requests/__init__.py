from apps.approvals.permissions import get_role_names
from apps.approvals.requests.acknowledgements import list_person_names
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.confirmation import require_confirmation
from apps.approvals.requests.expiry import process_deadlines
from apps.approvals.requests.handlers import Fact, close_request, get_facts, has_section, register_decision_handlers
from apps.approvals.requests.joint_votes import (
    VoteScope,
    get_vote_scope,
    is_request_satisfied,
    lock_requests,
    require_participant,
)
from apps.approvals.requests.lifecycle import cast_vote, hash_content, request_approval, void_request
from apps.approvals.requests.pre_approvals import (
    find_ineligible_approvers,
    format_approver_names,
    grant_from_pre_approval,
    is_self_approved,
)
from apps.approvals.requests.reasons import join_request_reasons, list_reason_lines, may_read_reason
from apps.approvals.requests.reminders import MIN_REMINDER_INTERVAL, format_slot_roles, remind_approvers
from apps.approvals.requests.satisfiability import (
    explain_requester_duplicates,
    get_unsatisfiable_reason,
    list_approval_blockers,
    list_eligible_ids,
    list_unreviewed_approvers,
)
from apps.approvals.requests.self_approval import (
    may_start_without_approvers,
    needs_no_approvers,
    start_without_approvers,
)
from apps.approvals.requests.vote_consumption import consume_votes, translate_vote_errors
from apps.approvals.requests.votes import StaleRequestError, run_granted_handler
