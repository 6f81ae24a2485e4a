"""Releases around a breaking migration, and a playbook that reverses it."""

from apps.deployments.models import Deployment
from apps.deployments.services import lifecycle
from apps.incidents.causes import get_present_failure
from apps.incidents.models import Incident
from apps.rollbacks.planning import TargetPolicy, choose_target
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import DeploymentFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING

DROP_NOTE = {"id": "0042_drop_note", "kind": "destructive", "reversible": True, "down": ""}
RISK = "v2.30.4 may fail against the current database, which still has migration 0042_drop_note applied."
WITH_DOWN_MIGRATION = ONLY_HOSTING.replace("only-hosting", "down").replace("Only hosting", "Down") + (
    """\
  - name: Reverse the migration
    use: database.run_script
    with: {script: "ALTER TABLE orders ADD note text", no_copy_reason: It changes no rows.}
    only_if: release.reversible_migrations
"""
)


def migrate_with_live_release(scenario, **fields):
    Deployment.objects.filter(pk=scenario.bad.pk).update(migrations=[DROP_NOTE | fields])


def add_release_between(scenario, version="v2.30.5", hours_ago=50, **fields):
    """Add a release that has the breaking migration, and no evidence of its health."""
    deployment = DeploymentFactory(
        environment=scenario.environment, version=version, hours_ago=hours_ago, migrations=[DROP_NOTE]
    )
    Deployment.objects.filter(pk=deployment.pk).update(confirmed=True, **fields)
    return deployment


def connect_database(scenario):
    connection = ConnectionFactory(organisation=scenario.organisation, provider="supabase", simulators=scenario.outside)
    lifecycle.change_environment(scenario.environment, by=SYSTEM, connections={"database": connection})


def choose(scenario, policy=TargetPolicy.REVIEWED):
    incident = Incident.objects.with_related().get(pk=scenario.incident.pk)
    return choose_target(incident.environment, get_present_failure(incident), policy)
