"""Which releases caused an incident, or may have."""

from apps.incidents.causes.failures import get_failure_start
from apps.incidents.causes.release_evidence import get_causes, list_impacts, select_impact_end
from apps.incidents.causes.suspects import (
    MAX_SUSPECT_AGE,
    START_TIME_TOLERANCE,
    Suspect,
    describe_changes,
    get_go_live,
    suspected_rollout,
)
