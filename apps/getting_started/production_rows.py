"""The connected production environments that the onboarding page lists."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from apps.deployments.models import Environment, EnvironmentConnection
from apps.deployments.services import find_unmonitored_url
from apps.getting_started.stages import ACTIONABLE_LEVELS
from apps.health.samples import list_latest_rounds
from apps.providers.connections import parse_findings
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from apps.releases.tracking import get_live_status
from rollback_portal.sdk.contract import Finding

POLLED_CODES = ("live", "targets")  # the page has these facts about a runner's target from a newer source


@dataclass(frozen=True)
class ProductionRow:
    """An environment with its hosting connection. `probe_problem` is from the last check of its URL."""

    environment: Environment
    connection: Connection
    probe_problem: str

    @property
    def is_runner_hosted(self) -> bool:
        """Whether a runner lists and switches the releases."""
        return self.connection.runner_id is not None and get_provider(self.connection.provider).requires_runner

    @property
    def is_live_in_doubt(self) -> bool:
        return get_live_status(self.environment).is_in_doubt

    @property
    def unmonitored_url(self) -> str:
        """The URL in the hosting runner's file if the environment has none, or ""."""
        return find_unmonitored_url(self.environment) if self.is_runner_hosted else ""

    @property
    def findings(self) -> list[Finding]:
        """The errors and warnings of the connection's last check."""
        # Once polling has found the live release, it supersedes what the check said about a runner's releases.
        has_polled_releases = self.is_runner_hosted and self.environment.live
        ignored_codes = POLLED_CODES if has_polled_releases else ()
        findings = parse_findings(self.connection.findings)
        return [
            finding for finding in findings if finding.level in ACTIONABLE_LEVELS and finding.code not in ignored_codes
        ]


def build_production_rows(environments: Sequence[Environment]) -> list[ProductionRow]:
    """Return a row for each environment that has a hosting connection."""
    links = EnvironmentConnection.objects.filter(environment__in=environments, role="hosting")
    connections = {link.environment_id: link.connection for link in links.select_related("connection")}
    probe_problems = {latest.environment_id: latest.problem for latest in list_latest_rounds(environments)}
    return [
        ProductionRow(environment, connections[environment.pk], probe_problems.get(environment.pk, ""))
        for environment in environments
        if environment.pk in connections
    ]
