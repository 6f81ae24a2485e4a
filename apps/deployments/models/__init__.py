"""Models for services, environments, releases, deployments and freezes, and the values that they store."""

from apps.deployments.models.configuration import format_variables
from apps.deployments.models.connection_roles import NOTIFICATION_ROLES, READ_ONLY_ROLES, ROLES
from apps.deployments.models.environment_kinds import non_production_filter, parse_kind
from apps.deployments.models.environments import Environment, EnvironmentConnection
from apps.deployments.models.fix_blocks import FixBlock
from apps.deployments.models.freeze_schedule import REPEAT_INTERVALS, Occurrence, Schedule, ScheduleInput, is_valid_zone
from apps.deployments.models.freezes import Freeze, FreezeOrigin, FreezeQuerySet, FreezeState, FreezeSwitch
from apps.deployments.models.history import LivePeriod, ProductionAccount
from apps.deployments.models.host_state import (
    HOST_EVENT_KEY,
    MAX_HOST_REPORT_AGE,
    POLL_INTERVAL,
    QUOTA_POLL_KEY,
    UNFIT_KEY,
    HostState,
)
from apps.deployments.models.images import (
    HAS_MISSING_IMAGE,
    MAX_MISSING_AGE,
    MAX_RESULT_AGE,
    ImageFinding,
    ImageReport,
    ImageState,
    RegistryImage,
)
from apps.deployments.models.live_sources import (
    SOURCE_HOST,
    SOURCE_PUBLIC_URL,
    SOURCE_REGISTRATION,
    SOURCE_RUN,
    list_crashing_processes,
)
from apps.deployments.models.monitoring import (
    DEFAULT_ERROR_THRESHOLD_PERCENT,
    DEFAULT_INTERVAL_SECONDS,
    IDLE_INTERVAL,
    MAX_INTERVAL_SECONDS,
    MAX_PATH_LENGTH,
    MAX_PATHS,
    MAX_REQUIRED_TEXT_LENGTH,
    MAX_WARM_UP_SECONDS,
    MIN_INTERVAL_SECONDS,
    MONITORING_SOURCE,
    PREVIOUS_THRESHOLD_KEY,
    UNCONFIRMED_PATHS_KEY,
    MonitoredPath,
    Monitoring,
    MonitoringChange,
)
from apps.deployments.models.monitoring_headers import MonitoringHeaders
from apps.deployments.models.pins import Pin, prefetch_open_pins
from apps.deployments.models.releases import Deployment, Release
from apps.deployments.models.run_purposes import (
    BACKWARD_PURPOSES,
    PURPOSE_FIELDS,
    RECOVERY_PURPOSES,
    REMEDY_PURPOSES,
    RunPurpose,
    build_purpose_filter,
)
from apps.deployments.models.scheduling import ReleaseWindow, Reservation
from apps.deployments.models.services import Dependency, Service, ServiceComponent
from apps.deployments.models.verification import (
    DEFAULT_VERIFICATION_MINUTES,
    HAS_FAILED_VERIFICATION,
    HAS_PASSED_VERIFICATION,
    MAX_VERIFICATION_MINUTES,
    PUBLIC_URL_SOURCE,
    QUEUED_REASON,
    SINGLE_PAGE_LABEL,
    Verification,
    VerificationState,
    add_coverage,
)
from apps.deployments.models.versions import SHORT_COMMIT_LENGTH, list_spellings, strip_v_prefix
