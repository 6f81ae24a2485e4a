"""What is stored about the variables and the database of a switch between two releases.

The recommendation, the proposal and the approval all word it here, so that they cannot disagree.
"""

from __future__ import annotations

from apps.releases.tracking import DeploymentChange
from apps.rollbacks.planning.formatting import DATABASE_AT_RISK, DATABASE_COMPATIBLE, NO_DATABASE
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict
from apps.web.decision_panel import UNKNOWN, Facet
from rollback_portal.text import format_count

EARLIER_VALUES = Facet("Earlier values")
SAME_IN_BOTH = Facet("Same in both", "muted")
CHANGED_BY_PLAYBOOK = Facet("Changed by the playbook", "warning")


def describe_variables(change: DeploymentChange) -> Facet | None:
    """State how the releases differ, if the host reports it. Whether a switch restores them depends on the host."""
    if change.is_configuration_changed is None:
        return None
    if change.variables:
        return describe_differences(len(change.variables))
    return Facet("Some differ") if change.is_configuration_changed else SAME_IN_BOTH


def describe_differences(count: int) -> Facet:
    return Facet(format_count(count, "differs", "differ"))


def describe_schema(verdict: SchemaVerdict | None) -> Facet:
    """State whether the target fits the database. A known incompatibility outranks missing facts."""
    if verdict is None:
        return UNKNOWN
    if not verdict.is_satisfied:
        return Facet(DATABASE_AT_RISK.label, "warning")
    if verdict.steps or verdict.breaking_migrations:
        return CHANGED_BY_PLAYBOOK
    if verdict.has_no_database:
        return Facet(NO_DATABASE.label)
    return Facet(DATABASE_COMPATIBLE.label) if verdict.has_evidence and not verdict.unknown_reason else UNKNOWN
