"""Releases around a breaking migration, and a playbook that restores the database."""

from datetime import timedelta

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
RESTORE_STEP = """\
  - name: Restore the database
    use: database.restore_to_time
    with: {time: "TIME", manual_backup_taken: true}
    only_if: release.reversible_migrations
"""


def migrate_with_live_release(scenario, **fields):
    Deployment.objects.filter(pk=scenario.bad.pk).update(migrations=[DROP_NOTE | fields])


def add_release_between(scenario, version="v2.30.5", hours_ago=50, **fields):
    """Add a release that has the breaking migration, and no evidence of its health."""
    deployment = DeploymentFactory(
        environment=scenario.environment, version=version, hours_ago=hours_ago, migrations=[DROP_NOTE]
    )
    Deployment.objects.filter(pk=deployment.pk).update(confirmed=True, **fields)
    return deployment


def publish_restore_playbook(scenario, triggers="", offset=-timedelta(hours=1)):
    """Publish the playbook `restore`, which switches the release, and restores only across a reversible migration."""
    connection = ConnectionFactory(organisation=scenario.organisation, provider="supabase", simulators=scenario.outside)
    lifecycle.change_environment(scenario.environment, by=SYSTEM, connections={"database": connection})
    step = RESTORE_STEP.replace("TIME", f"{scenario.bad.deployed_at + offset:%Y-%m-%dT%H:%M:%SZ}")
    text = ONLY_HOSTING.replace("only-hosting", "restore").replace("Only hosting", "Restore")
    return scenario.publish(text.replace("steps:", f"{triggers}steps:") + step)


def choose(scenario, policy=TargetPolicy.REVIEWED):
    incident = Incident.objects.with_related().get(pk=scenario.incident.pk)
    return choose_target(incident.environment, get_present_failure(incident), policy)
