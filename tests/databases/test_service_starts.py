"""Starting and restarting a Compose project's containers: who is offered it, what the plan says, and refusals."""

from html import unescape

import pytest
from django.utils import timezone

from apps.core.exceptions import ApplicationError
from apps.playbooks import library
from apps.playbooks.models import Playbook
from apps.playbooks.shipped import publish_applicable
from apps.readiness.deploy_gate import evaluate_gate
from apps.rollbacks import proposals
from apps.rollbacks.advice import list_remedies
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_effects
from apps.rollbacks.planning.available_playbooks import list_available
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.switches import predict_automatic_refusal
from rollback_portal.runner.recovery_protocol import ALLOW_RESTART_COMMAND
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.databases.compose_host import connect_host, create_team, get_run, team, unconnected_team
from tests.databases.restore_requests import BUSY, StartingHost, request
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in

__all__ = ["team", "unconnected_team"]


def stop(team, *services, **options):
    team.host = StartingHost(**options)
    team.deploy("v1", is_good=True)
    team.deploy("v2", is_good=True)
    team.host.stopped = set(services)
    team.sync()
    team.declare()


def get_page(person, url):
    response = sign_in(person, force=True).get(url)
    assert response.status_code == 200
    return unescape(response.text)


def list_labels(team, person=None):
    return [remedy.label for remedy in list_remedies(team.environment, person or team.commander, team.incident)]


def test_stopped_database_is_started_from_the_incident_and_no_release_changes(team):
    stop(team, "web", "db")
    assert list_labels(team) == ["Start db", "Start web", "Restart a service"]
    url = list_remedies(team.environment, team.commander, team.incident)[0].url
    page = get_page(team.commander, team.incident.get_absolute_url())
    assert url in page
    assert ALLOW_RESTART_COMMAND not in page
    form = get_page(team.commander, url)
    assert "Start db" in form
    assert 'type="hidden" name="target"' in form  # no release is offered
    assert "Not running" in get_page(team.commander, f"{url}&choices=service")

    sign_in(team.commander, force=True).post(url, {"playbook": "start-service", "input-service": "db"})
    run = Rollback.objects.get()
    plan = load_plan(run)
    assert (run.title, run.state) == ("Start db on Shop production", "awaiting_approval")
    assert (plan["losses"], plan["stays"], plan.get("risks"), plan.get("schema")) == ([], [], None, None)
    assert team.vote(run, team.commander).status_code == 403
    run = team.approve_and_run(run)
    assert (run.state, get_effects(run).result) == ("succeeded", "Started db")
    assert team.host.changes == [("start_service", "db")]
    environment = team.environment
    assert environment.live.version == "v2"
    assert all(evaluate_gate(environment.service, environment, version).passes for version in ("v2", "v3"))
    assert set(environment.deployments.values_list("good", "rolled_back_by")) == {(True, "")}
    assert team.request_undo(run).json()["code"] == "undo_unavailable"
    assert f"/rollbacks/{run.pk}/undo" not in get_page(team.commander, run.get_absolute_url())
    assert list_labels(team) == ["Start web", "Restart a service"]


def test_team_of_one_starts_alone_and_accepts_the_outage_of_a_restart(transactional_db, fast_engine, monkeypatch):
    team = connect_host(create_team(is_alone=True), monkeypatch)
    stop(team, "db")
    assert request(team, "restart", "web").json()["code"] == "nobody_can_approve"
    enable_break_glass(team.runner.organisation, by=team.commander, covers_fix=False, covers_data_loss=False)
    assert team.advance(get_run(request(team, "start", "db"))).state == "succeeded"
    refusal = request(team, "restart", "web")
    assert refusal.status_code == 422, refusal.text
    (risk,) = refusal.json()["risks"]
    run = get_run(request(team, "restart", "web", accepts=[risk]))
    assert run.title == "Restart web on Shop production"
    assert "outage of web" in risk
    run = team.advance(run)
    assert (run.state, get_effects(run).result) == ("succeeded", "Restarted web")
    assert team.host.changes == [("start_service", "db"), ("restart_service", "web")]


def test_without_consent_only_a_container_s_problem_shows_how_to_give_it(team):
    stop(team, allows_restart=False)
    assert ALLOW_RESTART_COMMAND not in get_page(team.commander, team.incident.get_absolute_url())
    team.host.stopped.add("db")
    team.sync()
    assert list_labels(team) == []
    assert ALLOW_RESTART_COMMAND in get_page(team.commander, team.incident.get_absolute_url())
    assert ALLOW_RESTART_COMMAND in request(team, "start", "db").text
    assert not Rollback.objects.exists()


def test_only_a_responder_proposes_it_and_it_is_no_way_to_roll_back(team):
    stop(team, "db")
    environment = team.environment
    stakeholder = PersonFactory(organisation=environment.organisation, roles=["stakeholder"])
    assert list_labels(team, stakeholder) == []
    assert request(team, "start", "db", stakeholder).status_code == 403

    revision = Playbook.objects.get(slug="start-service").published
    assert predict_automatic_refusal(library.get_definition(revision), environment, None, environment.live)
    with pytest.raises(ApplicationError) as refusal:
        proposals.prepare(
            team.incident,
            by=team.commander,
            revision=revision,
            target=environment.live,
            inputs={"service": "db"},
            automatic=True,
        )
    assert refusal.value.code == "needs_person"

    Playbook.objects.exclude(slug__endswith="-service").update(retired_at=timezone.now(), retirement_reason="Unused")
    assert list_available(environment, "rollback") == []
    assert not library.has_rollback_playbook(environment, None)
    assert "Start a service" not in get_page(team.commander, f"/rollbacks/new/?incident={team.incident.pk}")
    assert list_labels(team) == ["Start db", "Restart a service"]


def test_other_hosts_do_not_get_the_playbooks(db):
    environment = EnvironmentFactory()
    hosting = ConnectionFactory(organisation=environment.organisation, provider="vercel")
    EnvironmentFactory(service=environment.service, name="eu", connections={"hosting": hosting})
    publish_applicable(environment.organisation)
    slugs = set(Playbook.objects.filter(organisation=environment.organisation).values_list("slug", flat=True))
    assert "instant-rollback" in slugs
    assert not slugs & {"start-service", "restart-service"}


def test_switch_on_the_server_refuses_the_plan_and_fails_the_step_without_effect(team):
    stop(team, "db")
    assert "Choose a listed service" in request(team, "start", "migrate").text
    run = get_run(request(team, "start", "db"))
    team.host.is_switching = True
    assert "A rollback or restore is running" in request(team, "restart", "db").text
    run = team.approve_and_run(run)
    step = run.steps.get()
    assert (step.state, step.applied_at, team.host.changes) == ("failed", None, [])
    assert f"{BUSY} Nothing was changed." in step.message
    assert not get_effects(run).primary.may_have_happened
    assert list_labels(team) == ["Restart a service"]


@pytest.mark.parametrize(("is_unhealthy", "outcome"), [(False, "already_done"), (True, "partial")])
def test_running_service_counts_as_started_only_if_it_is_healthy(team, is_unhealthy, outcome):
    stop(team, is_unhealthy=is_unhealthy)
    run = team.approve_and_run(get_run(request(team, "start", "db")))
    assert get_effects(run).primary.outcome == outcome
    assert len(team.host.changes) == is_unhealthy
