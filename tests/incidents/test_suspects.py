"""One ranking of suspects, and the caution that follows, for an incident's present failure."""

from datetime import timedelta

import pytest

from apps.core.clock import frozen_at
from apps.incidents import lifecycle
from apps.incidents.api.schemas import IncidentResponse
from apps.incidents.causes import PresentFailure, get_failure_start, list_causes
from apps.incidents.impact import add_environments, focus_on_environment
from apps.incidents.impact.recovery import record_recoveries
from apps.incidents.models import Incident
from apps.releases.tracking.live_release import set_live
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.health.support.evidence import deploy, record_rounds, seconds_ago
from tests.incidents.support.suspects import get_recent_changes, list_suspects, rank_suspects_at, start_story
from tests.support.targets import get_default_target


@pytest.fixture
def story(environment):
    return start_story(environment)


def read_causes(story):
    suspects = IncidentResponse.from_model(story.reload()).suspects
    return [(suspect.version, suspect.reason, suspect.confirmed) for suspect in suspects]


def test_timing_names_no_cause_but_a_person_does(story, ian):
    assert read_causes(story) == []
    lifecycle.identify(story.incident, by=ian, suspect=story.get("v2"))
    assert read_causes(story) == [("v2", "v2 was identified as the cause.", True)]


def test_release_that_failed_and_was_replaced_before_the_incident_is_no_cause(environment):
    DeploymentFactory(environment=environment, version="v1", hours_ago=3)
    environment.deployments.filter(version="v1").update(verification_state="failed")
    DeploymentFactory(environment=environment, version="v2", hours_ago=2)
    assert list_causes(environment, PresentFailure(seconds_ago(60), seconds_ago(50))) == []


def test_report_about_a_verified_release_raises_no_caution(story):
    story.verify(ago=3000)
    record_rounds(story.environment, "." * 20)
    record_recoveries()
    assert story.read() == ("v2", "roll_back_code")
    assert get_failure_start(story.incident) == story.incident.started_at


def test_rolled_back_release_stays_the_suspect_also_after_an_undo(story):
    run = story.roll_back("v2", "v1", ago=3400)
    assert story.read()[0] == "v2"
    story.roll_back("v1", "v2", ago=3300, undoes_id=run.pk)
    story.fail()
    assert story.read()[0] == "v2"
    assert get_failure_start(story.incident) == story.incident.started_at


def test_target_that_fixed_the_failure_is_no_suspect(story):
    story.roll_back("v2", "v1", ago=3400, stored_outcome={"verdict": "better"})
    assert [suspect.deployment.version for suspect in list_suspects(story.reload())] == ["v2"]


@pytest.mark.parametrize("remedy", ["rollback", "manual rollback", "verified fix"])
def test_later_outage_without_a_change_has_no_suspect(story, ian, remedy):
    lifecycle.identify(story.incident, by=ian, suspect=story.get("v2"))
    if remedy == "rollback":
        story.roll_back("v2", "v1", ago=3000)
    elif remedy == "manual rollback":
        set_live(story.environment, story.get("v1"), since=seconds_ago(3000), source="run", verifies=False)
    else:
        story.deploy("v3", ago=3000)
        story.verify(ago=2900)
    story.relapse()
    assert story.read() == (None, "investigate")


@pytest.mark.parametrize("is_verified", [False, True])
def test_release_that_relapses_stays_the_suspect_if_it_is_unproven_or_named(story, ian, is_verified):
    if is_verified:
        story.verify(ago=3550)
        lifecycle.identify(story.incident, by=ian, suspect=story.get("v2"))
    story.relapse()
    assert story.read() == ("v2", "roll_back_code")


def test_later_release_that_fails_is_the_suspect_and_a_verified_fix_the_target(story):
    story.roll_back("v2", "v1", ago=3000)
    fix = story.deploy("v3", ago=2000)
    story.verify(ago=1900)
    story.deploy("v4", ago=120)
    story.deploy("v5", ago=100)
    story.fail()
    assert story.read() == ("v5", "roll_back_code")
    assert [suspect.deployment.version for suspect in list_suspects(story.incident)] == ["v5", "v4"]
    assert read_causes(story) == [("v5", "v5 failed verification.", False)]
    assert get_default_target(story.environment, get_failure_start(story.incident)) == fix


def test_later_configuration_change_gets_its_own_caution(story):
    good = story.deploy("v3", ago=2000, commit="abc1234")
    story.verify(ago=1900)
    wrong = story.deploy("v3", ago=100, commit="abc1234", reference="dpl_4", env_changes=["DATABASE_PATH"])
    story.fail()
    changes = get_recent_changes(story.reload())
    assert (changes.suspect.deployment, changes.caution.concern) == (wrong, "restore_configuration")
    assert changes.suspect.reason == "v3 failed verification."
    assert changes.as_finding(good, wrong)["level"] == "ok"


def test_named_suspect_wins_only_for_the_failure_in_which_it_was_named(story, ian):
    story.deploy("v3", ago=100)
    lifecycle.identify(story.incident, by=ian, suspect=story.get("v1"))
    assert story.read()[0] == "v1"
    story.fail()
    assert story.read()[0] == "v3"
    lifecycle.identify(story.incident, by=ian, suspect=story.get("v1"))
    assert story.read()[0] == "v1"


def test_later_failure_in_one_environment_leaves_the_other_alone(story):
    staging = EnvironmentFactory(service=story.environment.service, name="staging", kind="staging")
    deploy(staging, "v2", ago=3700)
    add_environments(story.incident, [staging], by=SYSTEM)
    story.deploy("v3", ago=100)
    story.fail()
    assert story.read()[0] == "v3"
    assert list_suspects(focus_on_environment(story.incident, staging))[0].deployment.version == "v2"


def test_rollout_that_never_finishes_is_the_suspect_also_after_its_rollback(story):
    story.verify(ago=3598)
    story.register("v3", ago=3595)
    story.report_rollout("v2", "v3")
    assert story.read() == ("v3", "roll_back_code")
    assert get_default_target(story.environment, story.incident.started_at) == story.get("v2")
    story.roll_back("v3", "v2", ago=3300)
    assert story.read()[0] == "v3"
    assert list_suspects(story.incident)[0].reason == "The rollout of v3 did not finish."


def test_later_rollout_is_the_suspect_only_once_it_is_stuck(story):
    story.register("v3", ago=100)
    story.report_rollout("v2", "v3")
    assert story.read()[0] == "v2"
    story.report_rollout("v2", "v3", "It crashes.")
    record_recoveries()
    assert story.read() == ("v3", "roll_back_code")


def test_later_rollout_that_is_stuck_although_it_went_live_is_the_suspect(story):
    story.verify(ago=3000)
    stuck = story.register("v3", ago=100)
    set_live(story.environment, stuck, since=seconds_ago(95), source="host")
    story.report_rollout("v3", "v3", "Its migration job has failed.")
    record_recoveries()
    assert story.read() == ("v3", "roll_back_code")
    assert get_failure_start(story.incident) == stuck.deployed_at


def test_resolved_incident_keeps_its_suspect(story):
    Incident.objects.update(started_at=seconds_ago(300), declared_at=seconds_ago(290))
    story.reload()
    story.roll_back("v2", "v1", ago=270)
    with frozen_at(seconds_ago(260)):
        lifecycle.resolve(story.incident, by=SYSTEM)
    before = get_recent_changes(story.reload())
    assert (before.suspect.deployment.version, before.suspect.has_failed) == ("v2", True)

    story.deploy("v3", ago=250)
    story.fail()
    story.roll_back("v3", "v2", ago=100)
    story.register("v4", ago=50)
    story.report_rollout("v2", "v4", "It crashes.")
    after = get_recent_changes(story.reload())
    assert after.suspect == before.suspect


def test_release_seen_just_after_the_start_outranks_any_number_of_others(environment):
    started_at = seconds_ago(1000)
    for minutes in (*range(-6, 0), 0.1, *range(3, 14)):
        deployed_at = started_at + timedelta(minutes=minutes)
        DeploymentFactory(environment=environment, version=f"at {minutes}", deployed_at=deployed_at)
    environment.refresh_from_db()
    versions = [suspect.deployment.version for suspect in rank_suspects_at(environment, started_at)]
    assert versions == ["at 0.1", "at -1", "at -2", "at -3", "at -4"]


def test_restart_ranks_behind_the_deployment_that_it_repeats(environment):
    deployment = DeploymentFactory(environment=environment, version="v1", commit="abc1234", hours_ago=2)
    DeploymentFactory(environment=environment, version="v1", commit="abc1234", hours_ago=1)
    assert rank_suspects_at(environment, seconds_ago(0))[0].deployment == deployment
