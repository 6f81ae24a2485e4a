"""Shows schema warnings and their setup on the pages of apps that cannot import this one."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from uuid import UUID

from django import template

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import has_permission
from apps.databases import setup
from apps.databases.evidence import group_databases
from apps.deployments.models import Environment
from apps.providers.models import Connection
from apps.releases.targets import Target, get_history
from apps.releases.views import HistoryPage
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.schema_compatibility import assess_targets
from apps.rollbacks.planning.target_choice import TargetChoice, choose_target
from apps.rollbacks.planning.target_risk import RiskCode
from apps.rollbacks.planning.undo import describe_worse_attempt

register = template.Library()


@register.simple_tag
def history_schema_risks(histories: Sequence[HistoryPage], person: Person) -> dict[UUID, list[str]]:
    """Warn about past deployments that may not run on the current database schema. Returns lists by deployment ID."""
    databases = group_databases([history.environment.pk for history in histories])
    warnings = {}
    for history in histories:
        environment = history.environment
        targets = [row.target.deployment for row in history.rows if not row.target.is_live]
        if not databases.get(environment.pk):  # only a reported migration can then be a risk
            targets = [target for target in targets if get_history(target).has_later_migrations]
        for pk, verdict in assess_targets(targets, environment.rollback_source()).items():
            if verdict.loss:  # it names database objects
                is_visible = has_permission(person, SEE_INTERNAL, environment)
                warnings[pk] = [verdict.loss if is_visible else RiskCode.SCHEMA_INCOMPATIBLE.label]
    return warnings


@register.simple_tag
def history_worse_attempts(histories: Iterable[HistoryPage]) -> dict[UUID, list[str]]:
    """Warn about eligible deployments to which a rollback made things worse. Returns lists by deployment ID."""
    eligible = [row.target.deployment for page in histories for row in page.rows if row.target.eligibility.is_eligible]
    runs = Rollback.objects.made_worse().filter(target__in=[row for row in eligible if get_history(row).was_run_target])
    target_ids = set(runs.values_list("target", flat=True))
    return {row.pk: [warning] for row in eligible if row.pk in target_ids and (warning := describe_worse_attempt(row))}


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
