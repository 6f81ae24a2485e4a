"""A survivor continues with the rollbacks, updates and follow-ups of its duplicates, without widening access."""

import pytest
from django.utils import timezone
from django.utils.html import escape

from apps.accounts.permissions import get_internal_visibility
from apps.checklists import lifecycle as checklists
from apps.checklists.models import ChecklistKind
from apps.dashboard.situation import Situation
from apps.detection.models import IncidentDetection
from apps.incidents import lifecycle
from apps.incidents.impact import scope
from apps.incidents.lifecycle import merging
from apps.metrics.definitions import FALSE_ALARM_RATE
from apps.metrics.report import get_incident_metrics
from apps.rollbacks import incident_progress
from apps.rollbacks.advice.fallback_playbook import find_fallback
from apps.rollbacks.advice.reproposal import find_reproposal
from apps.rollbacks.lifecycle import cancel
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.progress.chart import build_chart
from apps.status_pages.updates.incident_status import build_status
from apps.status_pages.updates.lifecycle import post_update
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory, create_production_environment, create_responder_for
from tests.rollbacks.conftest import ONLY_HOSTING, scenario

__all__ = ["scenario"]


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


def declare_in_other_service(organisation):
    return IncidentFactory(environment=create_production_environment(organisation, slug="api"))


def list_milestone_names(incident, **options):
    return [entry.milestone for entry in build_status(incident, **options).timeline]


def test_closing_does_not_name_hidden_follow_ups(incident, ian):
    duplicate = declare_in_other_service(incident.organisation)
    checklists.add_item(duplicate, ChecklistKind.TASKS, by=ian, text="canary", due_at=timezone.now())
    checklists.add_item(incident, ChecklistKind.TASKS, by=ian, text="Rotate the key", due_at=timezone.now())
    lifecycle.resolve(merging.merge(duplicate, incident, by=ian), by=ian)

    with raises_code("promises_open") as raised:
        lifecycle.close(incident, by=create_responder_for(incident.service))
    assert raised.value.extra["open"] == ["Rotate the key"]
    assert "canary" not in raised.value.message
    with raises_code("promises_open") as raised:
        lifecycle.close(incident, by=ian)
    assert "canary" in raised.value.extra["open"]

    lifecycle.close(incident, by=ian, reason="Tracked elsewhere")
    details = incident.events.get(kind="incident.closed").details
    assert details["left_open"] == ["Rotate the key"]
    assert details["left_open_count"] == 2


@pytest.mark.parametrize("survivor_minutes", [0, 5, 60])
def test_earlier_update_deadline_applies(survivor_minutes, incident, ian):
    duplicate = IncidentFactory(environment=incident.environment)
    own = post_update(incident, by=ian, audience="stakeholder", text="Down", next_update_minutes=survivor_minutes)
    inherited = post_update(duplicate, by=ian, audience="stakeholder", text="Down", next_update_minutes=30)
    expected = own if survivor_minutes == 5 else inherited
    assert merging.merge(duplicate, incident, by=ian).next_update_at == expected.next_update_at


def test_update_card_shows_a_duplicate_only_to_its_readers(incident, ian, browser_for):
    duplicate = declare_in_other_service(incident.organisation)
    update = post_update(duplicate, by=ian, audience="internal", text="canary")
    merging.merge(duplicate, incident, by=ian)
    for person in (ian, create_responder_for(incident.service)):
        page = browser_for(person).get(incident.get_absolute_url(), {"tab": "updates"}).content.decode()
        card = page.partition('id="status-updates"')[2].partition("</section>")[0]
        assert ("canary" in card) == (person == ian)
        assert str(update.pk) not in card  # it cannot be edited


@pytest.mark.parametrize(("own_verdict", "has_false_positive"), [(None, True), (True, False)])
def test_verdict_of_a_duplicate_counts_until_the_survivor_has_one(own_verdict, has_false_positive, incident, ian):
    duplicate = IncidentFactory(environment=incident.environment)
    IncidentDetection.objects.create(organisation=ian.organisation, incident=duplicate, severity="P1", confirmed=False)
    IncidentDetection.objects.create(
        organisation=ian.organisation, incident=incident, severity="P1", confirmed=own_verdict
    )
    survivor = merging.merge(duplicate, incident, by=ian)
    [rate] = [result.value for result in get_incident_metrics(survivor) if result.metric == FALSE_ALARM_RATE]
    assert (rate > 0) == has_false_positive


def test_chart_of_a_run_does_not_mark_later_runs(scenario):
    run = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.run(cancel(run, by=scenario.rae, reason="Wrong target"))
    markers = build_chart(scenario.incident, run=run).marks
    assert markers == build_chart(scenario.incident).marks

    scenario.approve(scenario.propose(ONLY_HOSTING))

    assert build_chart(scenario.incident, run=run).marks == markers != build_chart(scenario.incident).marks


def test_rollback_of_a_duplicate_is_shown_for_its_environment_only(scenario):
    survivor = IncidentFactory(environment=scenario.environment)
    scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    survivor = merging.merge(scenario.incident, survivor, by=scenario.rae)
    assert "finished" in list_milestone_names(survivor)
    assert list_milestone_names(survivor).count("declared") == 1
    assert "finished" not in list_milestone_names(survivor, anonymous=True)
    assert "rollback.succeeded" in [mark["kind"] for mark in build_chart(survivor).marks]
    assert incident_progress.forecast_recovery(survivor)

    other = merging.merge(survivor, declare_in_other_service(scenario.organisation), by=scenario.rae)
    assert "finished" not in list_milestone_names(other)
    assert [mark["kind"] for mark in build_chart(other).marks] == ["incident.declared"]
    assert incident_progress.forecast_recovery(other) is None


def test_failed_rollback_of_a_duplicate_is_retried_in_its_own_environment(scenario, browser_for):
    run = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422, times=9)
    assert scenario.run(run).state == "failed"
    survivor = merging.merge(scenario.incident, declare_in_other_service(scenario.organisation), by=scenario.rae)

    run = Rollback.objects.get(pk=run.pk)
    fallback = find_fallback(run, {**load_plan(run), "if_it_fails": "only-hosting"}, run.steps.all())
    browser = browser_for(scenario.rae)
    assert browser.get(fallback.url, follow=True).context["environment"] == scenario.environment
    proposal_url = find_reproposal(run, load_plan(run)).url
    assert escape(proposal_url) in browser.get(survivor.get_absolute_url()).text
    form = browser.get(proposal_url, follow=True).context
    assert form["incident"] == survivor
    assert form["environment"] == scenario.environment

    responder = create_responder_for(survivor.service)
    restricted = scope.copy_for_viewer(survivor, get_internal_visibility(responder))
    assert Situation(restricted, responder).current_run is None
