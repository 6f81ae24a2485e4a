from apps.rollbacks.verification.effectiveness import (
    describe_ineffective,
    find_effectiveness_event,
    get_unassessed_runs,
)
from apps.rollbacks.verification.provider_checks import is_provider_check
