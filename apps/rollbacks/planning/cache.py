"""The stored facts that selecting steps and approvers needs, loaded once for several playbooks or severities."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache, cached_property, partial
from uuid import UUID

from apps.approvals.models import Rule
from apps.approvals.rules import (
    START_KIND,
    Assessment,
    Configuration,
    EnvironmentScope,
    ReviewedValues,
    Situation,
    get_environment_scopes,
    is_team_of_one,
    load_reviewed_values,
)
from apps.deployments.models import Deployment, Environment
from apps.deployments.production import list_reached_environments
from apps.incidents.models import Incident
from apps.providers.models import Connection
from apps.rollbacks.planning.applicable_steps import get_reverted_changes
from apps.rollbacks.planning.incident_assessments import list_assessments
from apps.rollbacks.planning.new_releases import was_live
from apps.rollbacks.planning.production_reach import get_production_roles
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict, assess_targets


class PlanningCache:
    """Lazy lookups for these playbooks in one environment. Never invalidated, so keep it for one page or check."""

    def __init__(self, environment: Environment, playbook_slugs: Sequence[str]) -> None:
        self.environment = environment
        self.playbook_slugs = playbook_slugs
        self.get_reverted_changes = cache(get_reverted_changes)
        self.was_live = cache(partial(was_live, query_host=False))
        self._list_assessments = cache(list_assessments)
        self._verdicts: dict[Deployment | None, dict[UUID, SchemaVerdict]] = {}

    @cached_property
    def configuration(self) -> Configuration:
        scopes = get_environment_scopes(self.environment)
        situations = [Situation(START_KIND, procedure=slug, scopes=scopes) for slug in self.playbook_slugs]
        return Configuration.load(self.environment.organisation_id, situations)

    @cached_property
    def rule_versions(self) -> list[Rule]:
        return [*self.configuration.live_rules, *self.configuration.approved_rules]

    @cached_property
    def connections(self) -> dict[str, Connection]:
        return {link.role: link.connection for link in self.environment.connections.select_related("connection")}

    @cached_property
    def production_roles(self) -> frozenset[str]:
        return get_production_roles(self.environment)

    @cached_property
    def reached_environments(self) -> dict[str, list[EnvironmentScope]]:
        return list_reached_environments(self.environment, self.rule_versions)

    @cached_property
    def reviewed_values(self) -> ReviewedValues:
        return load_reviewed_values(self.environment)

    @cached_property
    def is_team_of_one(self) -> bool:
        return is_team_of_one(self.environment.organisation_id)

    def list_assessments(
        self, incident: Incident, requester_id: UUID | None, *, reaches_production: bool
    ) -> tuple[Assessment, ...]:
        # In production the answer is the same either way, so both cases share an entry.
        reaches_production = reaches_production or self.environment.is_production
        return self._list_assessments(incident, self.environment, requester_id, reaches_production=reaches_production)

    def assess_targets(self, targets: Sequence[Deployment], live: Deployment | None) -> dict[UUID, SchemaVerdict]:
        verdicts = self._verdicts.setdefault(live, {})
        verdicts |= assess_targets([target for target in targets if target.pk not in verdicts], live)
        return {target.pk: verdicts[target.pk] for target in targets}
