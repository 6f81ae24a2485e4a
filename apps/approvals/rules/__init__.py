from apps.approvals.rules.approvers import (
    get_approvers,
    get_participants,
    get_people_with_login,
    has_other_approver,
    list_approver_roles,
)
from apps.approvals.rules.configuration import Configuration, list_rule_versions
from apps.approvals.rules.evaluation import (
    AUTOMATIC_ROLLBACK_POLICY_NAME,
    ApprovalTerms,
    PolicyDecision,
    SubjectPolicy,
    decide_policy,
    evaluate_automatic_action,
    evaluate_policy,
    evaluate_situation,
    evaluate_situations,
)
from apps.approvals.rules.matching import (
    ANY_ROLE,
    NON_PRODUCTION_KINDS,
    PRODUCTION,
    Assessment,
    ChangeTarget,
    EnvironmentScope,
    ReachLike,
    Situation,
    get_environment_scopes,
    is_production,
)
from apps.approvals.rules.minimums import build_any_of
from apps.approvals.rules.precedence import merge_requirements, satisfies
from apps.approvals.rules.procedures import Procedure, list_procedures, register_procedure_provider
from apps.approvals.rules.redeployments import find_requiring_redeployment_approval, requires_redeployment_approval
from apps.approvals.rules.removed_approvers import (
    APPROVER_REMOVAL_COOLDOWN,
    describe_waiting_period,
    enforce_removal_cooldown,
    find_recent_removal,
    is_team_of_one,
)
from apps.approvals.rules.reviewed_values import NAME_LABELS, ReviewedValues, load_reviewed_values
from apps.approvals.rules.self_approval import (
    OTHER_REQUESTER_ID,
    explain_missing_self_approval,
    explain_self_approval_cooldown,
    find_self_approver_id,
    may_self_approve,
    may_self_approve_request,
    suggest_self_approval,
)
from apps.approvals.rules.self_approvers import SelfApprovers
from apps.approvals.rules.slots import (
    ApprovalRequirement,
    EscalationTerms,
    describe_repeated_roles,
    describe_requirement,
    exclude_own_permission_groups,
    expand_slots,
    find_unfillable_slots,
    format_approvers,
    merge_roles,
)
from apps.approvals.rules.variants import UNREVIEWED_CAUSE
from apps.approvals.rules.vocabulary import (
    DATA_LOSS,
    DECISIONS,
    DESTRUCTIVE,
    ENVIRONMENT_KINDS,
    EXTERNALLY_VISIBLE,
    IMPACTS,
    INCIDENT_IMPACTS,
    MANY_USERS,
    PRIVACY,
    REDEPLOY_KIND,
    RESTORE,
    SEVERITIES,
    START_KIND,
    GateApproval,
    get_incident_impacts,
    normalise_severity,
)
