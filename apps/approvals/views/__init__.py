from apps.approvals.views.approval_requests import (
    PendingApprovals,
    build_decision_context,
    get_approval_request,
    load_pending_approvals,
    may_view_request,
)
from apps.approvals.views.emergency_rule import build_rule_context, handle_emergency_rule_form
from apps.approvals.views.forms import ReminderForm, VoteForm, read_submitted_vote
from apps.approvals.views.request_card import (
    CARD_PREFETCHES,
    MAX_LISTED_ROLES,
    build_card,
    build_preview_card,
    build_vote_summary,
    list_pending_approvers,
)
from apps.approvals.views.rule_forms import CheckboxListField
from apps.approvals.views.unreviewed_changes import describe_effect_on
from apps.approvals.views.vote_panel import (
    add_own_actions,
    add_vote_form,
    build_header,
    describe_state,
)
