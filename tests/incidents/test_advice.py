"""The incident page, the comparison of options, the proposal form and the API give the same advice."""

from datetime import timedelta

import pytest
from django.urls import reverse

from apps.accounts import grants
from apps.accounts.permission_codes import PROPOSE, SEE, SEE_INTERNAL
from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment, Environment
from apps.incidents import lifecycle
from apps.incidents.impact import add_environments, observations
from apps.incidents.impact.observations import Observation
from apps.incidents.impact.recovery import record_recoveries
from apps.incidents.models import Incident
from apps.releases.targets import store_mismatches
from apps.rollbacks.diagnosis import diagnose
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.response import respond
from tests.health.support.evidence import deploy, record_rounds, seconds_ago
from tests.incidents.factories import IncidentFactory, create_live_deployment
from tests.incidents.support.suspects import start_story
from tests.support.clients import sign_in

HELPED = {"verdict": "better", "reason": "The errors stopped.", "paths": [], "has_ended": False, "is_repaired": False}


@pytest.fixture
def story(environment):
    create_live_deployment(environment, "v0", 60 * 24 * 901, good=True)
    story = start_story(environment)
    story.history.revision("back-again")
    Deployment.objects.filter(version="v1").update(good=True, verification_state="verified")
    return story


@pytest.fixture
def browser(story):
    return sign_in(PersonFactory(organisation=story.environment.organisation, roles=["incident-commander"]), force=True)


def read_step(browser, incident):
    return browser.get(incident.get_absolute_url()).context["situation"].next


def read_objections(browser, incident):
    """Return the reasons against a rollback on the page that compares options, and on the proposal form."""
    advice = browser.get(reverse("rollbacks:advice", args=[incident.pk])).context["incident_advice"]
    form = browser.get(reverse("rollbacks:new"), {"incident": incident.pk}).context
    risks = [f"{risk.headline} {risk.detail}" for risk in form["panel"].risks.items if risk.code == "suggested_action"]
    return [advice.contrary_suggestion and advice.contrary_suggestion.reason, " ".join(risks) or None]


def has_primary_option(browser, incident):
    return "button-primary" in browser.get(reverse("rollbacks:advice_poll", args=[incident.pk])).text


def assert_no_rollback_is_advised(browser, incident, title, reason):
    step = read_step(browser, incident)
    assert (step.panel.header.title, step.target) == (title, None)
    objections = read_objections(browser, incident)
    assert all(reason in (objection or "") for objection in objections), objections
    assert not has_primary_option(browser, incident)


def record_recovery(incident, environment):
    breach = Observation(seconds_ago(3500), seconds_ago(100), breached_sources=frozenset({PUBLIC_URL_SOURCE}))
    observations.save(incident, environment.pk, breach)


def test_failing_suspect_is_rolled_back(story, browser):
    record_rounds(story.environment, "x" * 20)
    respond(story.environment)
    assert read_step(browser, story.incident).target.deployment.version == "v1"
    assert read_objections(browser, story.incident) == [None, None]
    assert has_primary_option(browser, story.incident)


def test_no_option_is_primary_if_the_target_does_not_fit_the_server(story, browser):
    record_rounds(story.environment, "x" * 20)
    respond(story.environment)
    story.environment.refresh_from_db()
    store_mismatches(story.environment, story.get("v1"), ["The port of web is 8001 now, but was 8000 in v1."])
    assert read_step(browser, story.incident).panel.header.title == "Review the risks first"
    assert "Propose rollback to v1" in browser.get(reverse("rollbacks:advice", args=[story.incident.pk])).text
    assert not has_primary_option(browser, story.incident)


def test_advice_to_monitor_says_that_background_jobs_are_not_checked(story, browser):
    Environment.objects.update(has_workers=True)
    story.deploy("v3", ago=1000)
    record_rounds(story.environment, "." * 20)
    record_recovery(story.incident, story.environment)
    step = read_step(browser, story.incident)
    assert step.panel.header.title == "Monitor the recovery"
    assert Environment.objects.get(pk=story.environment.pk).jobs_caveat in step.panel.why.detail


def test_no_page_advises_a_second_rollback_after_one_that_worked(story, browser):
    story.roll_back("v2", "v1", ago=3400, stored_outcome=HELPED)
    record_rounds(story.environment, "." * 20)
    record_recovery(story.incident, story.environment)
    assert_no_rollback_is_advised(browser, story.incident, "Monitor the recovery", "v2 is no longer live")


def test_no_page_advises_rolling_back_a_restored_release_in_a_later_incident(story, browser):
    story.roll_back("v2", "v1", ago=3400, stored_outcome=HELPED)
    lifecycle.resolve(story.incident, by=SYSTEM, anyway=True)
    record_rounds(story.environment, "." * 10 + "x" * 5)
    incident = IncidentFactory(environment=story.environment, started_at=seconds_ago(50))
    assert_no_rollback_is_advised(browser, incident, "Find the cause", "v1 was healthy after its rollback")

    lifecycle.identify(incident, by=SYSTEM, suspect=story.get("v1"))
    assert read_step(browser, incident).target.deployment.version == "v0"
    assert read_objections(browser, incident) == [None, None]


def test_no_page_advises_a_rollback_for_an_outage_of_a_verified_release(story, browser):
    Environment.objects.update(public_url="https://portal.example.com")
    story.verify(ago=3595)
    record_rounds(story.environment, "x" * 20)
    respond(story.environment)
    assert_no_rollback_is_advised(browser, story.incident, "Find the cause", "Check the service")


def test_advice_does_not_skip_the_releases_since_the_suspect(story, browser):
    story.deploy("v3", ago=2000)
    story.deploy("v4", ago=1000)
    story.verify(ago=400)
    record_rounds(story.environment, "." * 20)
    reason = "v2 is no longer live. Check that the problem is gone on v4."
    assert_no_rollback_is_advised(browser, story.incident, "Confirm the recovery", reason)


def test_verified_fix_is_rolled_back_only_if_a_person_blames_it(story, browser):
    fix = story.deploy("v3", ago=1000)
    story.verify(ago=400)
    record_rounds(story.environment, "." * 20)
    assert_no_rollback_is_advised(browser, story.incident, "Confirm the recovery", "v2 is no longer live")
    assert read_step(browser, story.incident).panel.secondary[0].url

    lifecycle.identify(story.incident, by=SYSTEM, suspect=fix)
    assert read_step(browser, story.incident).target


def test_fix_with_an_inconclusive_verdict_is_not_rolled_back_unless_it_fails(story, browser):
    story.fail()
    fix = story.deploy("v3", ago=0)
    Deployment.objects.filter(pk=fix.pk).update(verification_state="inconclusive")
    assert read_step(browser, story.incident).panel.header.title == "Confirm the recovery"

    story.fail()
    assert read_step(browser, story.incident).panel.header.title == f"Roll back {story.environment} to v1"


@pytest.mark.parametrize("checks", [".....", "xxxxx"], ids=["serving", "failing"])
def test_stuck_rollout_after_a_rollback_that_worked_keeps_its_target(story, browser, checks):
    story.roll_back("v2", "v1", ago=3400, stored_outcome=HELPED)
    record_rounds(story.environment, "." * 15 + checks)
    record_recovery(story.incident, story.environment)
    story.register("v3", ago=700)
    story.report_rollout("v1", "v3", "The image cannot be pulled.")
    record_recoveries()
    respond(story.environment)
    step = read_step(browser, story.incident)
    assert step.panel.header.title == f"Roll back {story.environment} to v1"
    assert read_objections(browser, story.incident) == [None, None]


@pytest.fixture
def other(story):
    other = EnvironmentFactory(service=story.environment.service, name="eu")
    create_live_deployment(other, "v0", 60 * 24 * 30, good=True)
    create_live_deployment(other, "v1", 60 * 24, good=True)
    add_environments(story.incident, [other], by=SYSTEM)
    return other


def test_environments_that_a_fix_has_recovered_are_not_rolled_back(story, other, browser):
    deploy(other, "v2", ago=3600)
    assert read_step(browser, story.incident).panel.primary.label == "Roll back 2 environments"
    for environment in (story.environment, other):
        deploy(environment, "v3", ago=1000)
        record_rounds(environment, "." * 20)
        record_recovery(story.incident, environment)
    assert read_step(browser, story.incident).panel.header.title == "Monitor the recovery"


def test_viewer_of_one_environment_is_advised_only_about_it(story, other):
    deploy(other, "v2", ago=3600)
    role = RoleFactory(organisation=other.organisation)
    role.group = grants.create_group(role)
    role.save()
    grant(role, SEE, SEE_INTERNAL, PROPOSE, environment=story.environment)
    viewer = PersonFactory(organisation=other.organisation, roles=[role.slug])
    assert (
        read_step(sign_in(viewer, force=True), story.incident).panel.header.title
        == f"Roll back {story.environment} to v1"
    )


def test_named_release_is_also_the_suspect_where_it_was_promoted_later(story, other):
    deploy(other, "v2", ago=600)
    lifecycle.identify(story.incident, by=SYSTEM, suspect=story.get("v2"))
    assert diagnose(other, story.reload()).choice.deployment.version == "v1"


def test_release_that_nothing_blames_stays_the_target_after_a_later_deployment(environment):
    create_live_deployment(environment, "v0", 60 * 24 * 60, good=True)
    create_live_deployment(environment, "v1", 60 * 24 * 30, good=True)
    incident = IncidentFactory(environment=environment, started_at=seconds_ago(3600))
    Incident.objects.update(declared_at=incident.started_at + timedelta(minutes=1))
    deploy(environment, "v2", ago=600)
    assert diagnose(environment, Incident.objects.get()).choice.deployment.version == "v1"


def test_comparison_says_why_there_is_no_target(story, browser):
    Deployment.objects.filter(version__in=["v0", "v1"]).update(good=False)
    Deployment.objects.filter(version="v2").update(good=True)
    story.deploy("v3", ago=1000)
    assert "v2 is the suspected cause" in browser.get(reverse("rollbacks:advice", args=[story.incident.pk])).text
