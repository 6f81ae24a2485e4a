"""The main team's history is consistent, lies in the past and notifies no one."""

from datetime import timedelta
from typing import Any

import pytest
from django.test import Client
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permissions import FULL_VISIBILITY
from apps.approvals.models import Rule
from apps.approvals.requests.queries import list_awaiting_vote
from apps.approvals.rules.overlaps import find_overlaps
from apps.communications.runs.message_history import match_reports
from apps.demo import scenarios, seed
from apps.demo.history import data
from apps.deployments.models import Deployment, Environment
from apps.detection.models import Alert
from apps.drills import reminders
from apps.drills.models import Drill
from apps.drills.pickers import get_drill_environments
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.notifications.outbox import match_keys
from apps.paging.models import Page
from apps.postmortems.models import Postmortem
from apps.postmortems.staleness import find_out_of_date
from apps.providers.models import Runner
from apps.readiness.checking import run_check
from apps.readiness.current import get_readiness
from apps.readiness.target_suggestions import accept_suggestion
from apps.releases.tracking.live_release import get_active_pin
from apps.rollbacks.groups import proposals
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.outcomes.effects import get_effects
from apps.rollbacks.progress.chart import build_chart
from apps.rollbacks.views import run_page
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from rollback_portal.runner.system.state import load_identity
from rollback_portal.simulators import Simulators
from tests.support.targets import get_default_target


def list_not_ready() -> list[Environment]:
    for environment in Environment.objects.all():
        run_check(environment)
    return list(Environment.objects.filter(readiness__state="not_ready"))


@pytest.mark.django_db(transaction=True)
def test_history_is_seeded_once_and_has_no_side_effects(
    demo_password: str, default_simulators: Simulators, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings.SIMULATORS_URL = f"http://127.0.0.1:{default_simulators.port}"
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    monkeypatch.setattr(seed, "TEAMS", (seed.MAIN_TEAM,))
    seed.seed()
    seed.seed()
    consume_events()
    reminders.send_reminders()

    open_incident = Incident.objects.active().get(service__slug="portal")
    opening = Rollback.objects.get(service__slug=data.SCENARIO_SERVICE.slug)
    past_runs = Rollback.objects.exclude(pk=opening.pk)
    open_incidents = [open_incident, opening.incident]
    assert open_incident.next_update_at == open_incident.declared_at + timedelta(minutes=30)
    assert open_incident.environment.live.version == "v2.31.0"
    assert open_incident.number == Incident.objects.count() - 1 == len(data.INCIDENTS) + len(data.DRILLS) + 1
    outage_pages = Page.objects.unresolved()
    assert [page.state for page in outage_pages] == ["acknowledged"] * len(open_incidents)
    about_the_past = Notification.objects.exclude(incident__in=open_incidents).exclude(page__in=outage_pages)
    about_the_past = about_the_past.exclude(match_keys(["assignment"]))  # the backup approver's role is current
    for incident in open_incidents:
        about_the_past = about_the_past.exclude(match_reports(incident.environment.failures.all()))
    assert list(about_the_past.values_list("deduplication_key", "text")) == []
    assert default_simulators.effects() == []
    assert default_simulators.state("vercel")["simulation"]["plan"] == "hobby"
    assert verify_chain(open_incident.organisation_id).fault is None

    past_events = Event.objects.exclude(incident=None).exclude(incident__in=open_incidents)
    assert not past_events.filter(occurred_at__gt=timezone.now() - timedelta(days=7)).exists()
    assert set(Postmortem.objects.values_list("state", flat=True)) == {"published"}
    assert find_out_of_date(Incident.objects.all()) == set()
    assert Drill.objects.filter(state="held").count() == len(data.DRILLS)
    assert set(past_runs.values_list("state", flat=True)) == {"succeeded", "failed"}
    for run in past_runs:
        assert run.incident.declared_at < run.proposed_at < run.approved_at < run.finished_at < run.incident.resolved_at
        assert run.approval_request.votes.exists()
        assert [effect.kind for effect in get_effects(run)] == ["release"]
        assert run.revision.playbook.last_used_at >= run.finished_at
        assert run.revision.playbook.review_due_at is None
    assert not any(overlap.is_tie for overlap in find_overlaps(list(Rule.objects.all())))
    assert str(get_drill_environments(opening.requester, "portal-release-rollback").rows.get()) == "Client app staging"

    opening.approved_at = timezone.now()
    chart = run_page._zoom_to_run(build_chart(opening.incident, opening.previous), opening)
    assert (chart.points[0][1], chart.points[-1][1], chart.marks[0]["label"]) == (0, 100, opening.previous.version)

    for service in data.SERVICES:
        environment = Environment.objects.get(service__slug=service.slug, name="production")
        releases = [release.version for release in data.RELEASES if release.service == service.slug]
        assert (environment.live.version, get_active_pin(environment)) == (releases[-1], None)
        assert environment.public_url == f"{default_simulators.get_url('site')}/{service.slug}"
        assert environment.connections.count() == 2

    # Verdicts come from replayed samples. The only marks are a user's, on the known bad release.
    assert set(Deployment.objects.exclude(good=None).values_list("version", flat=True)) == {data.KNOWN_BAD_VERSION}
    failed_versions = set(Deployment.objects.filter(verification_state="failed").values_list("version", flat=True))
    assert failed_versions == {"v2.31.0", *Rollback.objects.values_list("previous__version", flat=True)}
    assert not Deployment.objects.filter(verification_state__in=["", "pending"]).exists()
    assert not Deployment.objects.filter(live_periods__observations__samples=None, rolled_back_by__gt="").exists()
    target = get_default_target(open_incident.environment, open_incident.started_at, allow_unverified=False)
    assert (target.version, target.verification_state) == ("v2.30.4", "verified")

    assert Alert.objects.exclude(incident=None).count() == len(data.INCIDENTS)
    assert Alert.objects.firing().get().incident is None
    assert load_identity(settings.DATA_DIR / "runner").id == str(Runner.objects.get().pk)

    group = RollbackGroup.objects.get()
    assert (open_incident.reference, group.state, group.members.count()) == ("INC-13", "succeeded", 3)
    assert group.proposed_at < group.approved_at < group.finished_at < group.incident.resolved_at

    # Exactly one environment is not ready, until a visitor registers its earlier release as known good.
    (not_ready,) = list_not_ready()
    assert str(not_ready) == "Review player eu"
    commander = Person.objects.get(email__startswith="incident-commander@")
    fix = get_readiness(not_ready, FULL_VISIBILITY).problems[0].fix
    assert fix.label == "Use v1.18.1 as the target"
    accept_suggestion(not_ready, fix.reference, by=commander)
    assert list_not_ready() == []

    # A visitor can try a coordinated rollback of the known bad release.
    regions = list(Environment.objects.filter(service__slug="uploads"))
    assert {(region.live.version, region.live.good) for region in regions} == {(data.KNOWN_BAD_VERSION, False)}
    service = regions[0].service
    incident = incidents.declare(
        service.organisation,
        by=commander,
        title="Uploads stall",
        severity="P2",
        service=service,
        environment=regions[0],
    )
    stages = [[proposals.MemberRequest(region)] for region in regions]
    new_group = proposals.propose(proposals.prepare(incident, by=commander, stages=stages))
    assert set(new_group.members.values_list("target__version", flat=True)) == {"v3.7.1"}

    assert_scenarios_can_be_repeated(opening, commander, monkeypatch)


def assert_scenarios_can_be_repeated(opening: Rollback, commander: Person, monkeypatch: pytest.MonkeyPatch) -> None:
    """Part of the test above, because seeding is slow."""
    waiting = Rollback.objects.filter(environment=opening.environment, state="awaiting_approval")
    client = Client(HTTP_HOST="localhost")
    with monkeypatch.context() as late_arrival:
        late_arrival.setattr(scenarios, "MAX_OPENING_AGE", timedelta(0))
        client.post("/demo/sign-in/", {"account": commander.email})
    assert waiting.get() != opening

    for kind in [kind for kind in scenarios.SCENARIOS if kind != scenarios.RESTORE_POINT]:  # that needs the runner
        response = client.post(f"/demo/scenarios/{kind}/")
        assert response.status_code == 302, response.context["reason"]
        run = waiting.get()
        assert response["Location"] == run.get_absolute_url()
        assert [effect.kind for effect in get_effects(run).main] == [kind]
        assert run.approval_request in list_awaiting_vote(commander)
        assert run.approval_request.slots.filter(roles=["founder"]).exists() is (kind == "data")
        assert Incident.objects.active().get(environment=run.environment) == run.incident
