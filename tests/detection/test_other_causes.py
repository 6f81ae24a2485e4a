"""A failure that the code did not cause, from the trigger to the proposal and the deploy gate."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.db.models import F
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY
from apps.approvals.rule_lifecycle import create_rule
from apps.chat.proposal_form import build_proposal_form
from apps.communications.approvals.approval_messages import ApprovalMessage
from apps.core.exceptions import ApplicationError
from apps.databases import reading
from apps.databases.models import SchemaSource
from apps.deployments.models import Dependency, Deployment, Environment
from apps.detection import events
from apps.incidents.models import Incident
from apps.readiness.deploy_gate import evaluate_gate
from apps.rollbacks import lifecycle
from apps.rollbacks.diagnosis import diagnose
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import find_suggestion_finding
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.client.impact import iter_impact_lines
from tests.accounts.factories import PersonFactory
from tests.databases.conftest import ADD_COUPON, allow_loopback, postgres, scratch_connection
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.detection.support.failed_verification import fail
from tests.detection.support.other_causes import database, trigger
from tests.detection.support.response import respond
from tests.incidents.factories import IncidentFactory
from tests.incidents.support.suspects import get_recent_changes
from tests.rollbacks.conftest import ONLY_HOSTING, get_deployment_id
from tests.rollbacks.support.rolled_back_releases import list_preselected_targets, post_proposal
from tests.support.clients import make_api_client, sign_in
from tests.support.targets import find_form_target

__all__ = ["allow_loopback", "database", "postgres", "scratch_connection"]


def get_changes(scenario, rollback):
    return make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()["recent_changes"]


def assert_waits(scenario, rollback, action):
    assert rollback.state == "awaiting_approval"
    assert get_changes(scenario, rollback)["suggested_action"] == action
    assert Event.objects.filter(kind=events.AUTO_START_DENIED.name, incident=rollback.incident_id).count() == 1


def get_panel(scenario):
    return sign_in(scenario.rae).get(Incident.objects.active().get().get_absolute_url()).context["situation"].panel


def test_database_outage_makes_an_automatic_rollback_wait_and_says_why(calm_scenario, watch, database):
    database.disconnect()

    rollback = trigger(calm_scenario, watch)

    assert_waits(calm_scenario, rollback, "fix_dependency")
    changes = get_changes(calm_scenario, rollback)
    assert [change["kind"] for change in changes["changes"]] == ["code", "flags", "dependency"]
    outage = changes["changes"][-1]["text"]
    browser = sign_in(calm_scenario.ava)
    assert outage in browser.get(rollback.get_absolute_url()).text
    assert outage in browser.get(rollback.incident.get_absolute_url()).text
    assert outage in ApprovalMessage([rollback.approval_request]).render(FULL_VISIBILITY)
    assert outage in "\n".join(iter_impact_lines({"recent_changes": changes}))
    assert get_panel(calm_scenario).report.next_step.run_id == rollback.pk
    lifecycle.cancel(rollback, by=calm_scenario.rae, reason="The database is down")
    panel = get_panel(calm_scenario)
    assert (panel.report.next_step, panel.decision.primary) == (None, None)


def test_outage_that_starts_while_a_proposal_waits_is_shown_until_it_ends(calm_scenario, watch, database):
    file_reports(calm_scenario)
    poll_watch_now(watch)
    rollback, browser = Rollback.objects.get(), sign_in(calm_scenario.rae)

    for change, is_down in ((database.disconnect, True), (database.reconnect, False)):
        change()
        reading.read_now(calm_scenario.environment)
        respond(calm_scenario.environment)

        assert diagnose(Environment.objects.get(pk=rollback.environment_id)).report.next_step.advice == "follow_run"
        for url in ("/", "/services/portal/", rollback.get_absolute_url()):
            assert ("refuses connections" in browser.get(url).text) is is_down, url
    assert Rollback.objects.get().state == "awaiting_approval"


def test_failed_verification_waits_for_a_person_during_a_database_outage(calm_scenario, watch, database):
    pre_approve(calm_scenario, watch)
    fail(calm_scenario.bad)
    database.disconnect()
    poll_watch_now(watch)
    assert_waits(calm_scenario, Rollback.objects.get(), "fix_dependency")


def test_waiver_starts_nothing_during_a_database_outage(calm_scenario, watch, database):
    create_rule(calm_scenario.organisation, by=SYSTEM, rule_input={"name": "Waiver", "kinds": ["rollback.start"]})
    database.disconnect()
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert Rollback.objects.get().state == "awaiting_approval"


def test_database_that_has_just_recovered_still_makes_it_wait(calm_scenario, watch, database):
    database.disconnect()
    reading.read_now(calm_scenario.environment)
    database.reconnect()
    assert_waits(calm_scenario, trigger(calm_scenario, watch), "fix_dependency")


def test_report_from_an_outage_of_the_database_never_prompts_a_rollback(calm_scenario, database):
    incident = IncidentFactory(environment=calm_scenario.environment)
    for change in (database.disconnect, database.reconnect):
        change()
        reading.read_now(calm_scenario.environment)
        assert diagnose(calm_scenario.environment, incident).report.next_step is None


def test_earlier_outage_does_not_make_it_wait(calm_scenario, watch, database):
    an_hour_ago = timezone.now() - timedelta(hours=1)
    for change in (database.disconnect, database.reconnect):
        change()
        reading.read_now(calm_scenario.environment)
    assert calm_scenario.environment.conditions.filter(kind="dependency").update(since=an_hour_ago, until=an_hour_ago)
    assert trigger(calm_scenario, watch).approved_at


def test_database_that_cannot_be_checked_is_not_failing(calm_scenario, watch, database, monkeypatch):
    def deny(connection):
        raise reading.ProviderError("The runner is offline.")

    monkeypatch.setattr(reading, "_read_catalogue", deny)
    changes = get_changes(calm_scenario, trigger(calm_scenario, watch))
    assert changes["suggested_action"] == "roll_back_code"


def test_rollback_without_a_caution_starts_automatically(calm_scenario, watch):
    rollback = trigger(calm_scenario, watch)
    assert (find_suggestion_finding(rollback.plan.findings)["level"], bool(rollback.approved_at)) == ("ok", True)


def test_nothing_starts_while_a_worker_is_reading_the_database(calm_scenario, watch, database):
    SchemaSource.objects.update(claimed_until=timezone.now() + timedelta(minutes=1))
    assert trigger(calm_scenario, watch) is None
    SchemaSource.objects.update(claimed_until=None)
    poll_watch_now(watch)
    assert Rollback.objects.get().approved_at


def test_compatible_migration_that_runs_before_its_release_is_listed(calm_scenario, watch, database):
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(verification_state="verified")
    database.migrate(ADD_COUPON)
    changes = get_changes(calm_scenario, trigger(calm_scenario, watch))
    assert (changes["changes"][-1]["kind"], changes["suggested_action"]) == ("schema", "roll_back_code")


@pytest.mark.parametrize(("name", "waits"), [("production", True), ("staging", False)])
def test_incident_of_an_upstream_service_counts_in_the_same_tier(calm_scenario, watch, name, waits):
    organisation = calm_scenario.organisation
    upstream = ServiceFactory(organisation=organisation, name="Ledger")
    Dependency.objects.create(organisation=organisation, service=calm_scenario.bad.service, internal_service=upstream)
    IncidentFactory(environment=EnvironmentFactory(service=upstream, name=name, kind=name))

    rollback = trigger(calm_scenario, watch)

    assert (rollback.approved_at is None) is waits
    assert upstream.name not in str(rollback.plan.findings)


def test_old_release_is_not_blamed(calm_scenario, watch):
    age = timedelta(days=10)
    times = {name: F(name) - age for name in ("deployed_at", "served_at", "went_live_at", "already_live_at")}
    Deployment.objects.update(**times)
    rollback = trigger(calm_scenario, watch)
    assert_waits(calm_scenario, rollback, "investigate")


@pytest.fixture
def older_release(calm_scenario):
    """Make the live deployment a change of ALLOWED_HOSTS in the previous one's build, and return an older build."""
    Deployment.objects.update(commit="abc1234", flags=[])
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(
        env_changes=["ALLOWED_HOSTS"], is_configuration_change=True, has_proven_build=True
    )
    reference = get_deployment_id(calm_scenario, "v2.30.3")
    return DeploymentFactory(environment=calm_scenario.environment, reference=reference, hours_ago=200, good=True)


@pytest.mark.parametrize("fails_verification", [False, True])
def test_configuration_is_restored_only_by_a_person(calm_scenario, watch, older_release, fails_verification):
    if fails_verification:
        pre_approve(calm_scenario, watch)
        fail(calm_scenario.bad)
        poll_watch_now(watch)
    rollback = Rollback.objects.get() if fails_verification else trigger(calm_scenario, watch)

    assert_waits(calm_scenario, rollback, "restore_configuration")
    assert rollback.target == calm_scenario.good
    change = get_changes(calm_scenario, rollback)["changes"][-1]
    assert (change["kind"], change["text"]) == ("configuration", "A change to ALLOWED_HOSTS was reported.")
    assert find_form_target(Incident.objects.active().get()).deployment == calm_scenario.good

    assert calm_scenario.run(calm_scenario.approve(rollback)).state == "succeeded"
    kinds = [change.kind for change in get_recent_changes(Incident.objects.active().get()).changes]
    assert kinds.count("configuration") == 1
    environment = Environment.objects.get(pk=rollback.environment_id)
    assert evaluate_gate(environment.service, environment, "v2.30.4", "abc1234").passes


def test_older_build_is_never_the_default_after_a_configuration_change(calm_scenario, watch, older_release):
    Deployment.objects.filter(pk=calm_scenario.good.pk).update(preview_reviewed=False)  # so it is not eligible

    assert trigger(calm_scenario, watch) is None

    assert Event.objects.filter(kind=events.PROPOSAL_FAILED.name).exists()
    assert get_panel(calm_scenario).report.next_step.advice == "deploy_fix"
    calm_scenario.incident = Incident.objects.active().get()
    assert list_preselected_targets(calm_scenario) == []
    assert post_proposal(calm_scenario).json()["code"] == "no_known_good_target"
    findings = post_proposal(calm_scenario, target=str(older_release.pk)).json()["findings"]
    assert (findings[0]["code"], findings[0]["level"]) == ("suggested_action", "warning")


def list_other_forms(scenario, incident):
    """Return the text of the coordinated form, the recovery options and the chat form."""
    browser = sign_in(scenario.rae)
    return [
        browser.get("/rollbacks/groups/new/", {"incident": incident.pk}).text,
        browser.get(reverse("rollbacks:advice", args=[incident.pk])).text,
        repr(build_proposal_form(scenario.rae, incident, {})),
    ]


@pytest.mark.core
def test_other_forms_preselect_no_older_build_after_a_configuration_change(calm_scenario, watch, older_release):
    Deployment.objects.filter(pk=calm_scenario.good.pk).update(preview_reviewed=False)
    trigger(calm_scenario, watch)
    group_form, advice, chat_form = list_other_forms(calm_scenario, Incident.objects.active().get())
    assert "No target selected" in group_form
    assert all("ALLOWED_HOSTS" in text for text in (group_form, advice))
    assert f"initial='{older_release.pk}'" not in chat_form


def test_configuration_that_was_replaced_needs_no_correction(calm_scenario, watch, older_release):
    Deployment.objects.filter(pk=calm_scenario.good.pk).update(preview_reviewed=False)
    trigger(calm_scenario, watch)
    choice = diagnose(Environment.objects.get(), Incident.objects.active().get()).choice

    assert choice.refusal.remedy.startswith("Correct the configuration")
    assert replace(choice, suspect=calm_scenario.good).refusal.remedy == "You can still select a target."


def test_configuration_that_a_run_restored_needs_no_correction(calm_scenario, watch, older_release):
    assert calm_scenario.run(calm_scenario.approve(trigger(calm_scenario, watch))).state == "succeeded"
    # As with Compose, the host reports the configuration of the restored build.
    Deployment.objects.filter(pk=calm_scenario.good.pk).update(
        configuration="digest", served_at=calm_scenario.good.deployed_at
    )
    choice = diagnose(Environment.objects.get(), Incident.objects.active().get()).choice

    assert choice.refusal.remedy == "You can still select a target."


def test_stakeholders_see_no_variable_or_database(calm_scenario, watch, older_release, database):
    pre_approve(calm_scenario, watch)
    fail(calm_scenario.bad)
    database.disconnect()
    poll_watch_now(watch)
    rollback = Rollback.objects.get()
    stakeholder = PersonFactory(organisation=calm_scenario.organisation, roles=["stakeholder"])
    for client, path in [
        (sign_in(stakeholder), rollback.incident.get_absolute_url()),
        (make_api_client(stakeholder), f"/api/v1/incidents/{rollback.incident_id}"),
    ]:
        text = client.get(path, follow=True).text
        assert "failed verification" in text
        assert not [secret for secret in ("ALLOWED_HOSTS", "unreachable") if secret in text]


def test_waiver_does_not_let_one_person_restore_a_configuration(calm_scenario, older_release):
    create_rule(calm_scenario.organisation, by=SYSTEM, rule_input={"name": "Waiver", "kinds": ["rollback.start"]})
    calm_scenario.incident = IncidentFactory(environment=calm_scenario.environment)
    playbook = ONLY_HOSTING.replace("[founder, client-success-lead]", "[]")
    code_rollback = calm_scenario.propose(playbook, older_release)
    assert code_rollback.approval_request.slots.count() == 0

    rollback = calm_scenario.propose(playbook.replace("only-hosting", "restore"))

    with pytest.raises(ApplicationError):
        calm_scenario.start(rollback)
    assert rollback.approval_request.slots.count() == 1
