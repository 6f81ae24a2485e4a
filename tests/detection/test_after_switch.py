"""A pre-approval covers exactly the after_switch command that its approvers saw."""

import hashlib
from contextlib import nullcontext

import pytest
from django.db import connection, transaction

from apps.core.exceptions import ApplicationError
from apps.deployments.models import EnvironmentConnection
from apps.detection import pre_approvals
from apps.detection.pre_approvals.status import SuspensionCause, load_status
from apps.notifications.models import Notification
from apps.providers.models import Runner
from apps.providers.runners.channel import DatabaseChannel
from rollback_portal.sdk.runners import JobResult, JobStatus
from tests.detection.support.automatic_rollback import pre_approve
from tests.detection.support.pre_approvals import create_proposal
from tests.providers.factories import ConnectionFactory
from tests.runners.records import create_enrolled_runner

COMMAND = {"command": "/srv/shop/after.sh", "changes_data": False, "fingerprint": "first"}
EDITED_COMMAND = {**COMMAND, "fingerprint": "second"}
PREVIOUS_HASH_INPUT = """
SELECT jsonb_build_array(s.slug, e.name, e.kind, e.public_url, e.serving, (
    SELECT jsonb_object_agg(link.role, jsonb_build_array(c.id, c.version, c.base_url, c.settings, c.runner_id))
      FROM deployments_environmentconnection link JOIN providers_connection c ON c.id = link.connection_id
     WHERE link.environment_id = e.id AND can_change_systems(link.role, c.provider)))::text
  FROM deployments_environment e JOIN deployments_service s ON s.id = e.service_id WHERE e.id = %s
"""


@pytest.fixture(autouse=True)
def _host_on_compose(calm_scenario, watch):
    runner = create_enrolled_runner(calm_scenario.organisation)
    hosting = ConnectionFactory(
        organisation=calm_scenario.organisation, provider="compose", settings={"target": "shop"}, runner=runner.pk
    )
    EnvironmentConnection.objects.filter(environment=watch.environment, role="hosting").update(connection=hosting)


def report(command, **description):
    targets = {"shop": {"after_switch": command, **description}, "blog": {"after_switch": description}}
    Runner.objects.update(inventory={"compose": targets})


@pytest.mark.parametrize(
    ("before", "after"), [(COMMAND, EDITED_COMMAND), (None, COMMAND), (COMMAND, None)], ids=["edit", "new", "removal"]
)
def test_change_suspends_the_pre_approval_and_says_so(calm_scenario, watch, before, after):
    report(before)
    pre_approval = pre_approve(calm_scenario, watch)
    facts = {fact.label: fact.text for fact in pre_approvals.list_facts(pre_approval.approval_request)}
    assert ("/srv/shop/after.sh" in facts.get("After the switch", "")) == bool(before)

    report(after)
    pre_approvals.announce_suspension_change(watch)

    assert load_status(watch).cause is SuspensionCause.AFTER_SWITCH_CHANGED
    assert Notification.objects.filter(text__contains="after_switch command or its script changed").exists()
    pre_approve(calm_scenario, watch)
    assert load_status(watch).is_active


@pytest.mark.parametrize("command", [None, COMMAND])
def test_runner_upgrade_or_another_projects_command_suspends_nothing(calm_scenario, watch, command):
    report(command) if command else Runner.objects.update(inventory={"compose": {"shop": {}}})
    pre_approve(calm_scenario, watch)

    report(command, features=["new"], fingerprint="of the blog")

    assert load_status(watch).is_active


def test_portal_upgrade_keeps_the_hash_of_an_environment_without_a_command(watch):
    report(None)
    with connection.cursor() as cursor:
        cursor.execute(PREVIOUS_HASH_INPUT, [watch.environment_id])
        previous_hash = hashlib.sha256(cursor.fetchone()[0].encode()).hexdigest()

    assert pre_approvals.fetch_configuration_hash(watch.environment) == previous_hash


@pytest.mark.parametrize(
    ("planned", "reported", "error"),
    [
        (COMMAND, COMMAND, ""),
        (EDITED_COMMAND, COMMAND, "after_switch command or its script changed"),
        (EDITED_COMMAND, EDITED_COMMAND, "changed"),
    ],
    ids=["unchanged", "edited since the last poll", "edited and reported"],
)
def test_automatic_start_needs_the_approved_command(calm_scenario, watch, monkeypatch, planned, reported, error):
    report(COMMAND)
    pre_approval = pre_approve(calm_scenario, watch)
    report(reported)
    releases = [{"reference": row.reference, "available": True} for row in (calm_scenario.bad, calm_scenario.good)]
    data = {"current": calm_scenario.bad.reference, "detail": "", "releases": releases, "after_switch": planned}
    monkeypatch.setattr(DatabaseChannel, "run", lambda *_: JobResult(JobStatus.FINISHED, exit_code=0, data=data))
    rollback = create_proposal(calm_scenario, watch, pre_approval).rollback

    with pytest.raises(ApplicationError, match=error) if error else nullcontext(), transaction.atomic():
        pre_approvals.grant_start(rollback, pre_approval)

    rollback.refresh_from_db()
    assert (rollback.approved_at is None) == bool(error)
