"""One template for each kind of condition. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from apps.health.models import Condition, ConditionKind

TEMPLATES: Mapping[str, Callable[[Condition], str]] = {}


def describe_condition(condition: Condition) -> str:
    """Return the fact as a sentence that names its subject. The caller adds its time, in the reader's zone."""
    template = TEMPLATES.get(condition.kind)
    return template(condition) if template else f"{ConditionKind(condition.kind).label}: {condition.subject}."
