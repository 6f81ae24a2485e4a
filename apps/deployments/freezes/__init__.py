from apps.deployments.freezes.calendar_events import iter_freeze_events
from apps.deployments.freezes.emergency import describe_lift_request
from apps.deployments.freezes.forms import FreezeScheduleForm
from apps.deployments.freezes.kill_switch import format_scope, join_global_freezes, lock_organisation
from apps.deployments.freezes.lifecycle import FREEZE_TARGETS, clean_schedule, freeze_all, start_freeze
from apps.deployments.freezes.lift_policy import (
    LIFT_KIND,
    LiftOptions,
    can_anyone_lift,
    get_lift_warning,
    load_lift_options,
)
from apps.deployments.freezes.lifting import (
    approve_global_lift,
    cancel_own_freeze,
    format_lift_extent,
    format_local_scope,
    lift_as_operator,
    lift_global_freeze,
    lift_remainder_as_operator,
    on_lift_approved,
    select_occurrence,
)
from apps.deployments.freezes.shared_accounts import (
    NARROW_SCOPES,
    SharedAccountBlock,
    attach_shared_connections,
    find_blocks_in_environment,
    find_release_blocks,
    find_shared_blocks,
)
