"""What the deploy gate needs to know about a release."""

from apps.releases.gate.fixes import get_fix_block, get_fix_path
from apps.releases.gate.identification import Identification, IdentificationState, identify
from apps.releases.gate.lookup import (
    find_latest_match,
    find_verdicts,
    is_build_rollback,
    is_release,
    resolve_release_name,
)
from apps.releases.gate.promotion import (
    Requirement,
    RequirementState,
    check_requirement,
    has_served,
    list_configuration_warnings,
    list_failure_warnings,
    was_live_before,
)
from apps.releases.gate.redeployment import (
    evaluate_redeployment_policy,
    get_pin_block_reason,
    list_blocking_rollbacks,
    list_hold_warnings,
    list_root_causes,
)
