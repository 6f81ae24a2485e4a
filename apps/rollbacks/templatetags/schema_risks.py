"""Shows schema warnings and their setup on the pages of apps that cannot import this one."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from uuid import UUID

from django import template

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.databases import setup
from apps.deployments.models import Deployment, Environment
from apps.providers.models import Connection
from apps.releases.targets import Target
from apps.releases.views import HistoryRow
from apps.rollbacks.planning.schema_compatibility import assess_targets
from apps.rollbacks.planning.target_choice import TargetChoice, choose_target
from apps.rollbacks.planning.target_risk import RiskCode
from apps.rollbacks.planning.undo import describe_worse_attempt

register = template.Library()


@register.simple_tag
def history_schema_risks(
    history: Iterable[HistoryRow], environment: Environment, person: Person
) -> dict[UUID, list[str]]:
    """Warn about past deployments that may not run on the current database schema. Returns lists by deployment ID."""
    targets = [row.target.deployment for row in history if not row.target.is_live]
    current_release = environment.rollback_source()  # the one that a rollback would replace
    verdicts = assess_targets(targets, current_release)
    warnings = {deployment_id: verdict.loss for deployment_id, verdict in verdicts.items()}  # "" if there is no risk
    if any(warnings.values()) and not may(person, SEE_INTERNAL, environment):  # a warning names database objects
        warnings = {pk: RiskCode.SCHEMA_INCOMPATIBLE.label for pk, warning in warnings.items() if warning}
    return {deployment_id: [warning] for deployment_id, warning in warnings.items() if warning}


@register.simple_tag
def history_worse_attempts(history: Iterable[HistoryRow], environment: Environment) -> dict[UUID, list[str]]:
    """Warn about eligible deployments to which a rollback made things worse. Returns lists by deployment ID."""
    targets = [row.target for row in history]
    if not any(_was_in_rollback(target.deployment) for target in targets):  # saves a query
        return {}
    target_ids = set(environment.rollbacks.made_worse().values_list("target", flat=True))
    eligible = [target.deployment for target in targets if target.eligibility.is_eligible]
    return {row.pk: [warning] for row in eligible if row.pk in target_ids and (warning := describe_worse_attempt(row))}


def _was_in_rollback(deployment: Deployment) -> bool:
    return bool(deployment.rolled_back_by) or deployment.went_live_at not in (None, deployment.served_at)


@register.simple_tag
def default_target(environment: Environment, candidates: Sequence[Target]) -> TargetChoice:
    return choose_target(environment, candidates=candidates)


@register.inclusion_tag("rollbacks/_schema_offer.html")
def schema_offer(person: Person, connection: Connection, use_count: int) -> dict[str, object]:
    """Offer to read the schema through an unused connection, or lead to the connection that can."""
    role = setup.get_schema_role(connection)
    if role and not use_count:
        return {"connection": connection, "role": role, "environments": setup.get_vacant_environments(role, person)}
    return {"connection": connection, "role_sql": setup.ROLE_SQL} if setup.needs_sql_connection(connection) else {}
