"""The portal lists its own changes, and can turn on the flags that it turned off."""

from datetime import timedelta

import pytest

from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.releases.tracking import get_active_pin
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import add_run_changes, get_effects
from apps.rollbacks.outcomes.flags import list_restorable_flags
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory
from tests.incidents.support.suspects import get_recent_changes
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.claims import read_text
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.flags import COMPENSATING_PLAYBOOK, FLAGS_OFF_STEP, FLAGS_ONLY
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

ONE_FLAG = FLAGS_ONLY.replace('"{release.flags}"', "[new-share-links]").replace("flags-only", "one-flag")
HTTP_BODY = "path: /admin/feature-flags, json: {splitViewLayout: {enabled: false}, smartReplies: {enabled: false}}"
HTTP_STEP = f"{{name: Disable, use: flags.set, with: {{method: PATCH, {HTTP_BODY}, observed: {{{HTTP_BODY}}}}}"


def run_playbook(scenario, text=FLAGS_ONLY):
    return scenario.run(scenario.approve(scenario.propose(text)))


def declare_next_incident(scenario):
    lifecycle.resolve(scenario.incident, by=scenario.rae, anyway=True)
    environment = scenario.environment
    scenario.incident = lifecycle.declare(
        scenario.organisation,
        by=scenario.rae,
        title="Links fail again",
        severity="P1",
        service=environment.service,
        environment=environment,
    )
    return Incident.objects.get(pk=scenario.incident.pk)


def list_run_changes(incident):
    changes = add_run_changes(get_recent_changes(incident), incident).changes
    return [change.text for change in changes if change.run_url]


def turn_back_on(scenario, run):
    browser = sign_in(scenario.rae)
    assert "Turn back on" in read_text(browser, run.get_absolute_url())
    for _ in range(2):  # a double submit creates one run
        assert browser.post(f"/rollbacks/{run.pk}/flag-restorations/").status_code == 302
    return Rollback.objects.get(restores_flags_of=run.pk)


def test_later_incident_and_its_plan_know_that_the_flags_are_off(scenario):
    run = run_playbook(scenario)
    incident = declare_next_incident(scenario)
    browser = sign_in(scenario.rae)
    row = f"Turned off new-share-links and share-signing-v2. {run.reference}"
    page = read_text(browser, f"{incident.get_absolute_url()}?details=all")
    assert f"{row} Turn back on" in page
    repeat = scenario.propose(ONE_FLAG)
    for url in (repeat.get_absolute_url(), f"/rollbacks/new/?incident={incident.pk}&playbook=one-flag"):
        page = read_text(browser, url)
        assert "new-share-links Already off" in page
        assert "Every flag in this plan is already off" in page


def test_restoration_belongs_to_the_open_incident_it_was_requested_from(scenario):
    run = run_playbook(scenario)
    incident = declare_next_incident(scenario)
    unrelated = IncidentFactory(environment=EnvironmentFactory(service=run.service, name="us"))
    proposal = proposals.prepare_flag_restoration(run, by=scenario.rae, incident_id=unrelated.pk)
    assert proposal.proposal_input.incident == run.incident

    browser = sign_in(scenario.rae)
    assert f'name="incident" value="{incident.pk}"' in browser.get(f"{incident.get_absolute_url()}?details=all").text
    browser.post(f"/rollbacks/{run.pk}/flag-restorations/", {"incident": incident.pk})
    restoration = scenario.run(scenario.approve(Rollback.objects.get(restores_flags_of=run.pk)))
    assert (restoration.state, restoration.incident) == ("succeeded", incident)


def test_only_flags_that_were_on_are_restored(scenario):
    waiting = scenario.propose(FLAGS_ONLY)  # planned while both flags are on
    first = run_playbook(scenario, ONE_FLAG)
    run = scenario.run(scenario.approve(waiting))
    lifecycle.resolve(scenario.incident, by=scenario.rae, anyway=True)
    url = f"/api/v1/rollbacks/{run.pk}/flag-restorations"
    assert make_api_client(scenario.mallory).post(url).status_code == 403
    assert make_api_client(scenario.rae).post(url).json()["state"] == "awaiting_approval"
    restoration = Rollback.objects.get(restores_flags_of=run.pk)
    proposals.replan(restoration, *proposals.prepare_replan(restoration, by=scenario.rae))
    restoration = scenario.run(scenario.approve(restoration))
    assert get_effects(restoration).result == "Turned on share-signing-v2"
    assert [flag.name for flag in list_restorable_flags(first)] == ["new-share-links"]
    assert make_api_client(scenario.rae).post(url).status_code == 409
    assert Incident.objects.get().state == "resolved"


def test_restoring_flags_does_not_unblock_releases(scenario):
    run = run_playbook(scenario, f"{ONLY_HOSTING}  - {FLAGS_OFF_STEP}}}\n")
    incident = declare_next_incident(scenario)
    flags_row = "Turned off new-share-links and share-signing-v2."
    assert list_run_changes(incident) == ["Rolled back to v2.30.4.", flags_row]
    incident.started_at += timedelta(days=31)
    assert list_run_changes(incident) == [flags_row]
    assert scenario.run(scenario.approve(turn_back_on(scenario, run))).state == "succeeded"
    assert list_run_changes(incident) == []
    assert get_active_pin(scenario.environment)


def test_failed_run_lists_only_what_it_applied(scenario):
    scenario.outside.inject_fault("status", slug="launchdarkly", status=422, path="share-signing-v2", times=9)
    run = run_playbook(scenario)
    assert run.state == "failed"
    assert list_run_changes(declare_next_incident(scenario)) == ["Turned off new-share-links."]
    assert get_effects(turn_back_on(scenario, run)).summary == "Turn on new-share-links"


def test_undone_change_is_not_listed(scenario):
    assert list_restorable_flags(run_playbook(scenario, COMPENSATING_PLAYBOOK)) == []
    assert list_run_changes(declare_next_incident(scenario)) == []


def test_restoration_has_the_playbooks_current_gates(scenario):
    run = run_playbook(scenario)
    scenario.publish(FLAGS_ONLY.replace("use:", "approvals: {any_of: [founder]}, use:"))
    assert [step.kind for step in turn_back_on(scenario, run).steps.all()] == ["gate", "action"]


def test_team_of_one_restores_flags_over_http(scenario):
    connection = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside, provider="http")
    scenario.environment.connections.filter(role="flags").update(connection=connection)
    make_team_of_one(scenario)
    run = scenario.run(scenario.start(scenario.propose(FLAGS_ONLY.replace(FLAGS_OFF_STEP, HTTP_STEP))))
    assert dict(get_effects(run).primary.items) == {"smartReplies": "Already off", "splitViewLayout": "On → Off"}
    lifecycle.resolve(scenario.incident, by=scenario.rae, anyway=True)
    assert scenario.run(scenario.start(turn_back_on(scenario, run))).state == "succeeded"
    flags = scenario.outside.describe()["http"]["objects"]["flags"]
    assert (flags["splitViewLayout"], flags["smartReplies"]) == ({"enabled": True}, {"enabled": False})


def test_restoration_in_production_ignores_a_revision_for_drills(scenario):
    run = run_playbook(scenario)
    scenario.publish(FLAGS_ONLY.replace("steps:", "drill_only: true\nsteps:"))
    assert turn_back_on(scenario, run).revision == run.revision
