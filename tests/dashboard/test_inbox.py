"""Who sees what under "Needs you", and in which order."""

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.permissions import FULL_VISIBILITY, get_internal_visibility
from apps.checklists.lifecycle import add_item, create_checklist
from apps.checklists.models import ChecklistKind
from apps.dashboard.inbox import build_inbox
from apps.dashboard.overview import BAD_RELEASE, Overview
from apps.incidents import lifecycle
from apps.incidents.lifecycle.merging import merge
from apps.incidents.models import Incident
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from apps.rollbacks import commands
from apps.rollbacks.diagnosis import diagnose
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.dashboard.support import create_page
from tests.detection.support.failed_verification import add_scoped_person, fail
from tests.incidents.factories import IncidentFactory, record_probe_round
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.outcomes import make_worse
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback
from tests.story_model.markup import parse_html
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

INBOX_URL = "/now/pending-actions/"


@pytest.fixture
def incident(regions):
    return IncidentFactory(environment=regions[0], severity="P2")


@pytest.fixture
def engineer(regions):
    return PersonFactory(organisation=regions[0].organisation, roles=["on-call-engineer"])


def load_inbox(person):
    return build_inbox(Overview(person.organisation_id, get_internal_visibility(person)), person, [])


def list_titles(person, action):
    inbox = load_inbox(person)
    return [task.title for task in inbox.tasks + inbox.folded_tasks if task.action == action]


def test_rows_are_ordered_by_urgency(scenario):
    scenario.propose(ONLY_HOSTING)
    IncidentFactory(environment=scenario.environment, title="Checkout is down", severity="P0")
    create_page(IncidentFactory(environment=scenario.environment, title="Uploads fail"))
    Incident.objects.update(next_update_at=timezone.now() - timedelta(minutes=1))

    html = sign_in(scenario.ava).get(INBOX_URL).text

    texts = ["Uploads fail", "Checkout is down", "Review rollback", "Post update"]
    assert sorted(texts, key=html.index) == texts


def test_incident_has_one_row_until_it_is_acknowledged_and_commanded(incident, engineer):
    page = create_page(incident)
    create_page(incident)
    browser = sign_in(engineer)
    assert [(row.page, row.can_take_command) for row in load_inbox(engineer).incidents] == [(page, True)]
    assert load_inbox(engineer).count == 1

    assert browser.post(reverse("paging:acknowledge_page", args=[page.pk])).url == incident.get_absolute_url()
    assert [(row.page, row.can_take_command) for row in load_inbox(engineer).incidents] == [(None, True)]

    lifecycle.take_command(incident, by=engineer)
    assert "Nothing is waiting for you." in browser.get(INBOX_URL).text


@pytest.mark.parametrize("role", ["auditor", "stakeholder"])
def test_observer_is_not_asked_to_respond(incident, role):
    create_page(incident)

    assert load_inbox(PersonFactory(organisation=incident.organisation, roles=[role])).count == 0


def test_responder_sees_only_pages_and_incidents_in_their_scope(incident, regions):
    eu, us, _ = regions
    create_page(incident, us)
    create_page(IncidentFactory(environment=us), eu)

    inbox = load_inbox(add_scoped_person(eu, ["see", "see_internal", "declare"]))

    assert [(row.incident, row.page) for row in inbox.incidents] == [(incident, None)]


def test_second_responder_to_take_command_does_not_displace_the_first(incident, engineer, commander):
    url = reverse("incidents:update_commander", args=[incident.pk])
    browser = sign_in(commander)
    assert 'name="if_unassigned"' in browser.get(INBOX_URL).text
    sign_in(engineer).post(url, {"if_unassigned": "1"})

    response = browser.post(url, {"if_unassigned": "1"}, follow=True)

    assert f"{engineer.name} is already the incident commander." in response.text
    assert Incident.objects.get().commander == engineer
    browser.post(url)
    assert Incident.objects.get().commander == commander


def test_backlog_is_folded_but_pages_are_not(regions, engineer):
    incidents = IncidentFactory.create_batch(6, environment=regions[0], severity="P2")
    for incident in incidents[:4]:
        create_page(incident)

    inbox = load_inbox(engineer)

    assert (len(inbox.incidents), inbox.folded_count, inbox.count) == (4, 2, 6)


def test_manual_step_links_to_its_run(scenario):
    playbook = ONLY_HOSTING.replace("steps:", "steps:\n  - {name: Drain the queue, human: Wait until it is empty.}")
    run = scenario.run(scenario.approve(scenario.propose(playbook)))

    task = load_inbox(scenario.rae).tasks[0]

    assert (task.title, task.state, task.url) == ("Manual step: Drain the queue", "open", run.get_absolute_url())


def test_blamed_release_stays_after_cancellation_and_resolution(scenario):
    run = scenario.propose(ONLY_HOSTING)
    lifecycle.identify(scenario.incident, by=scenario.rae, suspect=run.previous)
    assert list_titles(scenario.rae, "View run") == [f"Open {run.reference}"]

    commands.cancel(run, by=scenario.rae, reason="Not now")
    assert list_titles(scenario.rae, "View next step") == ["Decide what to do"]

    lifecycle.resolve(scenario.incident, by=scenario.rae, note="Worked around", anyway=True)
    assert any(str(scenario.environment) in task.title + task.subject for task in load_inbox(scenario.rae).tasks)
    assert Overview(run.organisation_id, FULL_VISIBILITY).stored_ranks[run.environment_id] == BAD_RELEASE


def test_outage_stays_listed_with_its_subject_once_an_incident_is_declared(regions, engineer):
    record_probe_round(regions[0], failures=10)
    (observation,) = diagnose(regions[0]).report.observed
    (task,) = load_inbox(engineer).tasks
    assert (task.action, list(task.observations)) == ("Declare incident", [observation])

    incident = IncidentFactory(environment=regions[0], severity="P2")

    (task,) = load_inbox(engineer).tasks
    assert (task.url, observation in task.observations) == (incident.get_absolute_url(), True)
    page = parse_html(sign_in(engineer).get("/").text)
    assert "Declare incident" not in page.find(id="now-waiting").text
    for element_id in ("now-waiting", f"environment-{regions[0].pk}"):
        assert observation.text.replace("`", "") in page.find(id=element_id).text


def test_undo_leads_and_is_the_only_primary_button(scenario):
    run = finish_hosting_rollback(scenario, create_approved_run(scenario))
    make_worse(run)
    fail(scenario.good)
    create_page(scenario.incident)

    html = sign_in(scenario.rae).get(INBOX_URL).text

    assert parse_html(html).find("h3").text == f"Undo {run.reference}"
    assert html.count("button-primary") == 1
    assert html.index("button-primary") < html.index(">Acknowledge<")


def test_update_is_the_commanders_unless_they_cannot_post_it_or_are_late(incident, commander, engineer):
    founder = PersonFactory(organisation=incident.organisation, roles=["founder"])
    lifecycle.take_command(incident, by=engineer)
    assert list_titles(founder, "Post update")

    lifecycle.take_command(incident, by=commander)
    assert list_titles(commander, "Post update")
    assert not list_titles(founder, "Post update")

    Incident.objects.update(next_update_at=timezone.now() - timedelta(minutes=1))
    assert list_titles(founder, "Post update")


def test_follow_ups_fall_to_the_commander_only_if_no_one_else_can_do_them(incident, commander, engineer):
    lifecycle.take_command(incident, by=commander)
    roles = ["on-call-engineer"] * 11 + ["cto", "incident-commander", ""]
    items = [{"text": "Check the logs", "role": role, "due_at": timezone.now()} for role in roles]
    create_checklist(incident, None, "Afterwards", items, by=SYSTEM)
    add_item(incident, ChecklistKind.TASKS, by=commander, text="Call the vendor", owner=engineer)

    assert list_titles(engineer, "View task") == ["Call the vendor"]
    assert list_titles(engineer, "View") == ["11 follow-ups"]
    assert list_titles(commander, "View task") == []
    assert list_titles(commander, "View") == ["3 follow-ups"]

    deactivate_person(engineer, by=SYSTEM)
    assert list_titles(commander, "View") == ["15 follow-ups"]


def test_task_follows_its_incident_into_a_merge(incident, commander, engineer):
    duplicate = IncidentFactory(environment=incident.environment, severity="P2")
    item = add_item(duplicate, ChecklistKind.TASKS, by=commander, text="Call the vendor", owner=engineer)

    merge(duplicate, incident, by=commander)

    assert (
        load_inbox(engineer).tasks[0].url == f"{incident.get_absolute_url()}?tab=follow-ups&at={item.pk}#item-{item.pk}"
    )


def test_each_change_reloads_open_overviews(incident, engineer):
    for change in (
        lambda: create_page(incident),
        lambda: create_page(incident),
        lambda: record_probe_round(incident.environment, failures=10),
        lambda: lifecycle.take_command(incident, by=engineer),
        lambda: add_item(incident, ChecklistKind.TASKS, by=engineer, text="Call the vendor", owner=engineer),
    ):
        digest = Overview(incident.organisation_id, FULL_VISIBILITY).inbox_digest
        change()
        assert Overview(incident.organisation_id, FULL_VISIBILITY).inbox_digest != digest


def test_unknown_readiness_is_listed_for_those_who_can_fix_it(regions, commander, store_check):
    def list_unknown(person):
        return [task.subject for task in list_all_tasks(person) if task.title == "Rollback readiness is unknown"]

    def list_all_tasks(person):
        inbox = load_inbox(person)
        return inbox.tasks + inbox.folded_tasks

    eu, us, _ = regions  # the third has not been checked yet
    admin = PersonFactory(organisation=commander.organisation, roles=["admin"])
    for environment, action in ((eu, FixAction.ADD_CONNECTION), (us, FixAction.RECORD_NO_DATABASE)):
        fix = Fix("Connect the database.", "/connections/", action)
        store_check(environment, CheckResult(CheckName.SCHEMA, ReadinessState.UNKNOWN, "No schema.", "schema", fix))

    assert str(eu) in list_unknown(admin)
    assert list_unknown(commander) == [str(us)]

    EnvironmentReadiness.objects.update(first_requested_at=timezone.now())
    assert list_unknown(admin) == list_unknown(commander) == []
