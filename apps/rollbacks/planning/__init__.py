from apps.rollbacks.planning.approval_rules import (
    build_unsaved_request,
    get_approval_blockers,
    list_operator_roles,
)
from apps.rollbacks.planning.approved_plan import PlannedStep, load_planned_steps, register_mention_resolver
from apps.rollbacks.planning.available_playbooks import (
    PlaybookOptions,
    list_available,
    list_with_missing_roles,
    select_default_playbook,
    select_only_applicable,
)
from apps.rollbacks.planning.backup_choices import BackupListing
from apps.rollbacks.planning.builder import PlanDraft
from apps.rollbacks.planning.cache import PlanningCache
from apps.rollbacks.planning.cautions import Caution, check_edge_outage, find_edge_cause
from apps.rollbacks.planning.changes import Change
from apps.rollbacks.planning.effect_types import Effect, EffectOutcome, Effects
from apps.rollbacks.planning.effects import format_moment, needs_target, selects_target, switches_release
from apps.rollbacks.planning.errors import StepRejectedError
from apps.rollbacks.planning.formatting import as_sentence, list_step_losses
from apps.rollbacks.planning.manual_conversion import find_blocking_manual_step
from apps.rollbacks.planning.new_verdicts import describe_new_verdict
from apps.rollbacks.planning.plan_types import ApprovalTerms, StepSpec, get_playbook_name, load_plan
from apps.rollbacks.planning.preconditions import list_preconditions, may_refuse_proposal, run_checks
from apps.rollbacks.planning.prediction import build_prediction_input, predict_run
from apps.rollbacks.planning.production_reach import (
    get_production_roles,
    list_changing_steps,
    predict_targets,
    would_change,
)
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.planning.provider_state import is_access_failure
from apps.rollbacks.planning.read_policy import ReadPolicy
from apps.rollbacks.planning.recent_changes import RecentChanges, find_suggestion_finding, list_recent_changes
from apps.rollbacks.planning.release_gate import GateAnswer, find_planned_deployment, register_deploy_gate
from apps.rollbacks.planning.remarks import AUTO_START_FINDING_CODE, find_schema_risk, list_joint_remarks, list_remarks
from apps.rollbacks.planning.repair_undo import list_pending_undos
from apps.rollbacks.planning.reviewed_steps import uses_unreviewed_names
from apps.rollbacks.planning.schema_changes import describe_read_time
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict, assess_live_release, assess_target
from apps.rollbacks.planning.schema_conflicts import RecommendedRollback, SchemaConflict, describe_unhandled_risk
from apps.rollbacks.planning.steps import FOLLOW_UP_POSITION, plan_step
from apps.rollbacks.planning.switches import predict_automatic_refusal
from apps.rollbacks.planning.target_check import EXPIRY_WARNING_WINDOW, TARGET_FINDING_PREFIX
from apps.rollbacks.planning.target_choice import (
    RefusalCode,
    TargetChoice,
    TargetPolicy,
    choose_target,
    get_candidate_page,
    has_newer_release,
)
from apps.rollbacks.planning.target_risk import (
    RiskCode,
    find_worst_risks,
    format_option,
    is_stale,
)
from apps.rollbacks.planning.unattended_steps import CACHE_ROLE, DrillSteps
from apps.rollbacks.planning.undo import can_undo, describe_worse_attempt
