"""Restores and service starts with merged incidents, archived or disconnected environments, and several projects."""

from apps.deployments.models import Environment
from apps.providers.models import Connection, Runner
from apps.providers.runners.channel import DatabaseChannel
from apps.rollbacks.diagnosis import diagnose
from apps.rollbacks.models import RollbackGroup
from apps.rollbacks.proposals.undo import withdraw_obsolete_undos
from tests.accounts.factories import PersonFactory
from tests.databases.compose_host import get_run, team, unconnected_team
from tests.databases.restore_requests import (
    NAMED_RESTORE,
    NEW_DATA,
    StartingHost,
    get_error_code,
    get_page,
    list_actions,
    request,
)
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client

__all__ = ["team", "unconnected_team"]

ENVIRONMENT_PATH = "/services/shop/environments/production"
SEND_TO_RUNNER = DatabaseChannel.run


def create_admin(team):
    return PersonFactory(organisation=team.runner.organisation, roles=["admin"])


def set_connections(team, **connections):
    client, body = make_api_client(create_admin(team)), {"connections": connections}
    response = client.patch(f"/api/v1{ENVIRONMENT_PATH}", body, content_type="application/json")
    assert response.status_code == 200, response.text


def test_merge_waits_for_the_restore_and_its_undo_belongs_to_the_survivor(team):
    team.break_production()
    run = team.propose()
    merge_path = f"/incidents/{team.incident.pk}/merge"
    team.declare()
    assert get_error_code(team.post(merge_path, into=str(team.incident.pk))) == "merge_blocked"
    run = team.approve_and_run(run)
    assert team.post(merge_path, into=str(team.incident.pk)).status_code == 200
    assert f"/rollbacks/{run.pk}/undo" in get_page(team.commander, team.incident.get_absolute_url())
    assert team.request_undo(run, PersonFactory(roles=["admin"])).status_code == 404
    undo = team.approve_and_run(get_run(team.request_undo(run)))
    assert (undo.incident, undo.state, team.host.tables) == (team.incident, "succeeded", NEW_DATA)


def test_archived_service_keeps_its_safety_copy_and_allows_no_run(team):
    team.host = StartingHost()
    team.break_production()
    admin, run = create_admin(team), team.propose()
    assert get_error_code(team.post("/services/shop/archive", admin)) == "in_use"
    run = team.approve_and_run(run)
    team.post(f"/incidents/{team.incident.pk}/resolution", anyway=True)
    assert "Reopen it to undo the restore." in team.request_undo(run).text
    assert team.post("/services/shop/archive", admin).status_code == 200
    page = get_page(team.commander, run.get_absolute_url())
    assert "data-safety-copy" in page
    assert f"/rollbacks/{run.pk}/undo" not in page
    refusals = (team.request_undo(run), team.request_restore(), request(team, "start", "db"))
    assert list(map(get_error_code, refusals)) == ["undo_unavailable", "archived", "archived"]


def test_undo_ends_with_the_hosting_connection_but_not_with_another(team, provider_simulators):
    team.host = StartingHost()
    team.break_production()
    run = team.approve_and_run(team.propose())
    get_run(team.request_undo(run))
    hosting = Connection.objects.get(provider="compose")
    chat = ConnectionFactory(organisation=team.runner.organisation, simulators=provider_simulators, provider="slack")
    set_connections(team, hosting=str(hosting.pk), chat=str(chat.pk))
    assert withdraw_obsolete_undos() == 0
    assert team.environment.host_state.restartable_services

    set_connections(team, hosting=None)
    assert withdraw_obsolete_undos() == 1
    assert team.environment.host_state.restartable_services is None
    assert f"/rollbacks/{run.pk}/undo" not in get_page(team.commander, run.get_absolute_url())
    assert "no longer reports restore points" in team.request_undo(run).text


def test_revoked_runner_refuses_a_restore_and_says_so_once(team, monkeypatch):
    team.break_production()
    team.post(f"/runners/{team.runner.pk}/revocation", create_admin(team))
    monkeypatch.setattr(DatabaseChannel, "run", SEND_TO_RUNNER)
    assert team.request_restore().json()["detail"].count("is revoked") == 1


def test_only_the_project_with_points_is_restored_and_never_in_a_group(team, monkeypatch):
    eu_host = StartingHost(has_points=False, allows_restart=False)
    hosts = {"shop": team.host, "eu": eu_host}
    monkeypatch.setattr(DatabaseChannel, "run", lambda _, job, attempt=None: hosts[job.target].run(job, attempt))
    Runner.objects.update(environments=["production", "eu"])
    hosting = ConnectionFactory(
        organisation=team.runner.organisation, provider="compose", settings={"target": "eu"}, runner=team.runner.pk
    )
    eu = EnvironmentFactory(
        service=team.environment.service, name="eu", kind="production", public_url="", connections={"hosting": hosting}
    )
    team.other_hosts = {"eu": eu_host}
    for version, dropped_table in (("v1", ""), ("v2", "sessions")):
        eu_host.build(version)
        eu_host.current = version
        eu_host.tables.pop(dropped_table, None)
        team.deploy(version, drops=dropped_table, is_good=version == "v1")
        eu.deployments.filter(version="v1").update(good=True)
    team.declare()
    team.post(f"/incidents/{team.incident.pk}/environments", service="shop", environment="eu")
    team.publish(NAMED_RESTORE)
    advice = {row.name: diagnose(row, team.incident).report.next_step.advice for row in Environment.objects.all()}
    assert advice == {"production": "restore_database", "eu": "deploy_fix"}

    assert "Shop eu reports no restore points" in team.request_restore(environment="eu").text
    assert team.request_restore(environment="eu", playbook="named", restore_database=False).status_code == 422
    assert get_error_code(team.request_restore(target=str(eu.deployments.get(version="v1").pk))) == "unknown_reference"
    assert request(team, "start", "db", environment="eu").status_code == 422

    members = [{"service": "shop", "environment": name, "target": "v1"} for name in advice]
    assert team.post(f"/incidents/{team.incident.pk}/rollback-groups", stages=[members]).status_code == 201
    group = RollbackGroup.objects.get()
    assert not any("restore_release" in list_actions(member) for member in group.members.all())
    team.post(f"/rollback-groups/{group.pk}/cancellation", reason="It does not fit")
    assert team.approve_and_run(team.propose()).state == "succeeded"
    assert (team.host.changes, eu_host.changes) == (["restore"], [])
