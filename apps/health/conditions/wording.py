"""One template for each kind of condition. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from apps.health.conditions import check_wording
from apps.health.conditions.signals import SIGNAL_TEMPLATES
from apps.health.models import Condition, ConditionKind

# These kinds can stay open without being seen, so their templates also have a past tense.
MEASURED_TEMPLATES: Mapping[str, Callable[[Condition, bool], str]] = {
    ConditionKind.CHECKS: check_wording.describe_checks,
    ConditionKind.CERTIFICATE: check_wording.describe_edge_failure,
    ConditionKind.CONNECTION: check_wording.describe_edge_failure,
    ConditionKind.PROCESS: check_wording.describe_process,
}


def describe_condition(condition: Condition, *, is_current: bool = True) -> str:
    """Return the fact as a sentence that names its subject. The caller adds its time, in the reader's zone."""
    if condition.kind in MEASURED_TEMPLATES:
        return MEASURED_TEMPLATES[condition.kind](condition, is_current and condition.is_open)
    return SIGNAL_TEMPLATES[condition.kind](condition)
