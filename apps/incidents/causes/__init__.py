"""Which releases caused an incident, or may have."""

from apps.incidents.causes.failures import (
    MAX_DETECTION_DELAY,
    PresentFailure,
    get_failure_start,
    get_failure_start_before,
    get_present_failure,
    is_named_for_present_failure,
)
from apps.incidents.causes.ranking import list_causes, rank_suspects
from apps.incidents.causes.release_evidence import get_causes, list_impacts, select_impact_end, select_naming_time
from apps.incidents.causes.suspects import (
    LIVE,
    MAX_SUSPECT_AGE,
    START_TIME_TOLERANCE,
    GoLive,
    Suspect,
    describe_changes,
    get_go_live,
    suspected_rollout,
)
