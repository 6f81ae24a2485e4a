from apps.providers.runners.access_check import ACCESS_CODE, ACCESS_CODES, RUNNER_WIDE_CODES
from apps.providers.runners.allowlist import authorise_assignment
from apps.providers.runners.attempt_jobs import (
    collect_result,
    find_latest_job,
    is_result_expected,
    request_stop,
    withdraw_unstarted,
)
from apps.providers.runners.channel import DatabaseChannel, build_discovery_channel
from apps.providers.runners.installation import build_consent_command, build_upgrade_command, is_manual_installation
from apps.providers.runners.job_waiter import borrow_connection
from apps.providers.runners.jobs import RUNNING_STATES
from apps.providers.runners.messages import LocalRollbackReport, ReportedRelease
from apps.providers.runners.outages import (
    claim_outages,
    get_reconnected_runners,
    get_reportable_outages,
    get_runners_in_use,
    get_unnoticed_outages,
    track_outages,
)
from apps.providers.runners.probe_route import PUBLIC_PORTS, ProbeRoute, build_probe_route, is_loopback
from apps.providers.runners.summaries import JobSummary, get_visible_jobs
from apps.providers.runners.versions import (
    MANUAL_UPGRADE,
    describe_outdated,
    describe_unsupported_version,
    describe_upgrade,
    track_version,
)
