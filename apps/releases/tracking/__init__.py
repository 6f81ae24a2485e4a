"""Release tracking: which deployments exist, and which one is live."""

from apps.releases.tracking.configuration import DeploymentChange, compare_deployments, list_reported_variables
from apps.releases.tracking.discovery import infer_version
from apps.releases.tracking.fix_blocks import end_block_of_run, end_fix_blocks
from apps.releases.tracking.host import HostReport, fetch_host_report, get_hosting_connection
from apps.releases.tracking.host_polling import poll_host_now
from apps.releases.tracking.live_history import is_ahead_of
from apps.releases.tracking.live_release import (
    MAX_CLOCK_SKEW,
    filter_marked_by_run,
    get_active_pin,
    lift_pin,
    mark_rolled_back_by_run,
    record_went_live,
    withdraw_marks,
    withdraw_rollback_marks,
)
from apps.releases.tracking.live_status import LiveStatus, get_live_status
from apps.releases.tracking.live_sync import apply_host_report, apply_url_reports
from apps.releases.tracking.local_rollbacks import apply_local_rollback
from apps.releases.tracking.pin_approvals import list_pin_requests
from apps.releases.tracking.pin_sync import get_blocked_deployments
from apps.releases.tracking.poll_events import record_targets_change
from apps.releases.tracking.poll_schedule import get_min_interval
from apps.releases.tracking.quota import load_quota
from apps.releases.tracking.release_changes import ReleaseCause, find_cause, record_build_live, register_cause_resolver
from apps.releases.tracking.serving import check_serving
from apps.releases.tracking.variable_snapshots import diff_snapshots, has_other_configuration
