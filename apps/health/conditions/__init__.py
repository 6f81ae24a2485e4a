"""The one record of what is wrong with an environment: facts with their times, and no prose.

A kind's writer calls `record_conditions` in the transaction that stores the fact. Everything else only reads.
"""

from apps.health.conditions.figures import CheckFigures, EdgeFigures
from apps.health.conditions.freshness import is_current
from apps.health.conditions.processes import record_processes
from apps.health.conditions.rounds import (
    MAX_CERTIFICATE_GAP,
    MAX_LOOKBACK,
    ROUND_KINDS,
    list_routine_rounds,
    store_rounds,
)
from apps.health.conditions.signals import (
    STORE_PREFIX,
    AlertFigures,
    DependencyFigures,
    ReportFigures,
    RolloutFigures,
    SmokeTestFigures,
    TriggerFigures,
    VerificationFigures,
)
from apps.health.conditions.store import (
    Lapse,
    Sighting,
    list_conditions,
    list_open_conditions,
    record_conditions,
    register_lapse_rule,
)
from apps.health.conditions.wording import describe_condition
