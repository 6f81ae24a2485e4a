"""What an incident affects, how badly and until when."""

from apps.incidents.impact.affected import (
    AffectedNames,
    describe_affected,
    format_component,
    get_affected_names,
    list_component_marks,
)
from apps.incidents.impact.environment_status import (
    OPERATIONAL,
    RECOVERING,
    EnvironmentStatus,
    describe_breaches,
    describe_firing_alerts,
    get_firing_alerts,
    get_overall_health,
    get_statuses_by_incident,
    list_health,
    list_statuses,
)
from apps.incidents.impact.impact_history import (
    ImpactPeriod,
    find_current_start,
    is_published,
    list_periods,
    list_visible_periods,
    sum_duration,
)
from apps.incidents.impact.measured_recovery import (
    BlindSpot,
    MeasuredRecovery,
    assess_recoveries,
    filter_unrecovered,
)
from apps.incidents.impact.new_failures import find_earlier_start, get_new_failure, record_new_outage
from apps.incidents.impact.open_periods import OpenPeriod, get_open_periods
from apps.incidents.impact.reassessments import build_assessment, filter_confirmable, list_account_ids
from apps.incidents.impact.recovery import (
    Recovery,
    get_recovery,
    list_unconfirmed_environments,
    record_environment_changes,
)
from apps.incidents.impact.reports import list_resolution_times
from apps.incidents.impact.scope import (
    MAX_ENVIRONMENTS,
    add_environments,
    build_run_filter,
    copy_for_viewer,
    describe_environments,
    focus_on_environment,
    get_affected_services,
    get_environment_ids,
    get_environments,
    get_runs_with_duplicates,
    list_affected_environments,
    lock_incident,
    require_full_view,
)
from apps.incidents.impact.scope_changes import ImpactChange, mark_affected_again, set_impacts
