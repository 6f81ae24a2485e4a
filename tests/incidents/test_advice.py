"""The incident page advises a rollback only with evidence, and never a second one for the same fault."""

from datetime import timedelta

import pytest
from django.urls import reverse

from apps.accounts import grants
from apps.accounts.permission_codes import PROPOSE, SEE, SEE_INTERNAL
from apps.deployments.models import Deployment, Environment
from apps.health.models import Condition
from apps.incidents import lifecycle
from apps.incidents.impact import add_environments
from apps.incidents.models import Incident
from apps.releases.targets import store_mismatches
from apps.rollbacks.diagnosis import diagnose
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.deployments.factories import EnvironmentFactory
from tests.health.support.evidence import deploy, record_rounds, seconds_ago
from tests.incidents.factories import IncidentFactory, create_live_deployment
from tests.incidents.support.suspects import get_recent_changes, start_story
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


def read_panel(browser, incident):
    return browser.get(incident.get_absolute_url()).context["situation"].panel


def read_title(browser, incident):
    step = read_panel(browser, incident).report.next_step
    return step and step.title


def read_warning(story):
    """Return what a person's plan for a rollback to v1 would tell its approvers."""
    changes = get_recent_changes(story.reload()).with_replacement(story.incident.environment)
    return changes.describe_caution(story.get("v1"), story.incident.environment.live)


def test_failed_release_is_rolled_back_unless_the_target_does_not_fit_the_server(story, browser):
    story.fail()
    assert (read_title(browser, story.incident), read_warning(story)) == ("Roll back to v1", "")

    mismatch = "The port of web is 8001 now, but was 8000 in v1."
    story.environment.refresh_from_db()
    store_mismatches(story.environment, story.get("v1"), [mismatch])
    panel = read_panel(browser, story.incident).decision
    assert (panel.header.title, panel.primary) == ("Deploy a fix", None)
    assert mismatch in panel.note
    assert "Roll back" in [action.label for action in panel.secondary]


def test_advice_to_resolve_says_that_background_jobs_are_not_checked(story, browser):
    Environment.objects.update(has_workers=True)
    Condition.objects.update(since=seconds_ago(3500))
    story.roll_back("v2", "v1", ago=3400, stored_outcome=HELPED)
    page = browser.get(reverse("releases:service", args=[story.environment.service.slug])).text
    assert "Resolve the incident" in page
    assert Environment.objects.get(pk=story.environment.pk).jobs_caveat in page


def test_no_rollback_of_a_restored_release_is_advised_in_a_later_incident(story, browser):
    story.roll_back("v2", "v1", ago=3400, stored_outcome=HELPED)
    lifecycle.resolve(story.incident, by=SYSTEM, anyway=True)
    record_rounds(story.environment, "." * 10 + "x" * 5)
    incident = IncidentFactory(environment=story.environment, started_at=seconds_ago(50))
    assert read_title(browser, incident) is None

    lifecycle.identify(incident, by=SYSTEM, suspect=story.get("v1"))
    assert read_title(browser, incident) == "Roll back to v0"


def test_verified_fix_is_rolled_back_only_if_a_person_blames_it(story, browser):
    fix = story.deploy("v3", ago=1000)
    story.verify(ago=400)
    record_rounds(story.environment, "." * 20)
    assert (read_title(browser, story.incident), read_warning(story)) == (None, "v2 is no longer live.")

    lifecycle.identify(story.incident, by=SYSTEM, suspect=fix)
    assert read_panel(browser, story.incident).report.next_step.advice == "roll_back"
    assert read_warning(story) == ""


def test_fix_with_an_inconclusive_verdict_is_not_rolled_back_unless_it_fails(story, browser):
    story.fail()
    fix = story.deploy("v3", ago=0)
    Deployment.objects.filter(pk=fix.pk).update(verification_state="inconclusive")
    assert read_title(browser, story.incident) is None

    story.fail()
    assert read_title(browser, story.incident) == "Roll back to v1"


@pytest.fixture
def other(story):
    other = EnvironmentFactory(service=story.environment.service, name="eu")
    create_live_deployment(other, "v0", 60 * 24 * 30, good=True)
    create_live_deployment(other, "v1", 60 * 24, good=True)
    add_environments(story.incident, [other], by=SYSTEM)
    return other


def test_environments_that_a_fix_has_recovered_are_not_rolled_back(story, other, browser):
    deploy(other, "v2", ago=3600)
    assert read_panel(browser, story.incident).decision.secondary[-1].label == "Roll back 2 environments"
    for environment in (story.environment, other):
        deploy(environment, "v3", ago=1000)
        record_rounds(environment, "." * 20)
    assert read_title(browser, story.incident) is None


def test_viewer_of_one_environment_is_advised_only_about_it(story, other):
    deploy(other, "v2", ago=3600)
    role = RoleFactory(organisation=other.organisation)
    role.group = grants.create_group(role)
    role.save()
    grant(role, SEE, SEE_INTERNAL, PROPOSE, environment=story.environment)
    viewer = PersonFactory(organisation=other.organisation, roles=[role.slug])
    assert read_title(sign_in(viewer, force=True), story.incident) == "Roll back to v1"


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
    assert "v2 may be at fault" in browser.get(reverse("rollbacks:advice", args=[story.incident.pk])).text
