from apps.detection.pre_approvals.after_switch import (
    AFTER_SWITCH_CHANGED_REASON,
    has_only_command_changed,
    list_command_facts,
)
from apps.detection.pre_approvals.changes import (
    format_environments,
    list_at_risk,
    list_covered_watch_ids,
    list_self_approved,
    list_suspended,
)
from apps.detection.pre_approvals.lifecycle import (
    APPROVAL_KIND,
    UNKNOWN_MIGRATIONS_RISK,
    PreApprovalTerms,
    build_request_options,
    end,
    evaluate_policy,
    explain_uncovered_verification,
    get_renewal_terms,
    get_request_blocker,
    grant_start,
    is_expiring,
    list_facts,
    may_end,
    on_expired,
    on_granted,
    on_rejected,
    request_approval,
    revoke,
)
from apps.detection.pre_approvals.notices import announce_suspension_change, announce_unknown_migrations
from apps.detection.pre_approvals.status import (
    SELF_APPROVAL_ENDED_REASON,
    PreApprovalState,
    covers_configuration,
    evaluate_start_policy,
    explain_unreviewed_names,
    fetch_configuration_hash,
    get_ineligible_reason,
    has_self_approval_ended,
    list_self_approvable_ids,
    load_statuses,
)
