"""Further verification attempts: what starts one, and what it must not change until it has a verdict."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.deployments import events
from apps.deployments.models import SOURCE_HOST, Deployment, Environment
from apps.deployments.services.locks import lock_environment
from apps.detection.pre_approvals import conflict_of_interest
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.targets.candidates import list_targets, select_proposal_target
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.tracking.live_release import set_live
from apps.releases.tracking.merging import merge_deployments
from apps.releases.tracking.reverification import verify_again
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.support.automatic_rollback import poll_watch_now, pre_approve
from tests.detection.support.failed_verification import add_person, fail
from tests.support.clients import make_api_client, sign_in
from tests.support.targets import get_default_target


@pytest.fixture
@shared_rows()
def environment(db):
    return EnvironmentFactory()


@pytest.fixture
@shared_rows()
def engineer(environment):
    return add_person(environment, "incident-commander")


def update(deployment, **fields):
    Deployment.objects.filter(pk=deployment.pk).update(**fields)
    deployment.refresh_from_db()
    return deployment


def set_verified(deployment, **fields):
    return update(deployment, verification_state="verified", verification_coverage="home page only", **fields)


def post(person, path, body=None, *scopes):
    return make_api_client(person, *scopes).post(f"/api/v1{path}", body or "", content_type="application/json")


def register(person, environment, **fields):
    where = {"service": environment.service.slug, "environment": environment.name}
    return post(person, "/deployments", {**where, "version": "v1.0.0", **fields})


def list_requests():
    return list(Event.objects.filter(kind=events.VERIFICATION_REQUESTED.name))


def test_request_queues_one_attempt_and_keeps_the_release_known_good(environment, engineer):
    live = set_verified(DeploymentFactory(environment=environment))
    attempt = live.verification_attempt

    responses = [post(engineer, f"/deployments/{live.pk}/verification", body) for body in ({"reason": "New key"}, None)]

    assert [response.status_code for response in responses] == [202, 202]
    assert responses[0].json()["verification"]["state"] == "pending"
    assert responses[0].json()["target_status"]["state"] == "verified"
    assert Deployment.objects.get().verification_attempt == attempt + 1
    assert [(event.actor, event.details["reason"]) for event in list_requests()] == [(engineer, "New key")]


def test_request_is_refused_without_permission_or_a_live_deployment(environment, engineer):
    replaced = set_verified(DeploymentFactory(environment=environment, version="v1", hours_ago=2))
    live = set_verified(DeploymentFactory(environment=environment, version="v2"))
    path = f"/deployments/{live.pk}/verification"

    assert post(add_person(environment, "stakeholder"), path).status_code == 403
    assert post(engineer, path, None, "read").status_code == 403
    assert post(add_person(EnvironmentFactory(), "incident-commander"), path).status_code == 404
    assert post(engineer, path, {"reason": "x" * 501}).status_code == 422
    response = post(engineer, f"/deployments/{replaced.pk}/verification")
    assert (response.status_code, response.json()["code"]) == (409, "not_live")
    Environment.objects.filter(pk=environment.pk).update(archived_at=timezone.now())
    response = post(engineer, path)
    assert (response.status_code, response.json()["code"]) == (409, "archived")
    assert list_requests() == []


def test_service_page_offers_another_attempt(environment, engineer):
    live = set_verified(DeploymentFactory(environment=environment))
    url = reverse("releases:verify_deployment", args=[environment.service.slug, environment.name, live.pk])
    browser = sign_in(engineer)

    assert url in browser.get(reverse("releases:service", args=[environment.service.slug])).text
    assert url not in browser.post(url, follow=True).text
    assert Deployment.objects.get().verification.state == "pending"


@pytest.mark.parametrize("is_rolled_back_for_incident", [False, True])
def test_verified_release_that_goes_live_again_is_observed_again(environment, is_rolled_back_for_incident):
    first = DeploymentFactory(environment=environment, version="v1", hours_ago=0.1)
    set_verified(first, rolled_back_for_incident=is_rolled_back_for_incident)
    DeploymentFactory(environment=environment, version="v2")

    with transaction.atomic():
        set_live(lock_environment(environment), first, since=timezone.now(), source=SOURCE_HOST)

    assert first.verification.state == "pending"
    assert get_eligibility(first).is_known_good is not is_rolled_back_for_incident


@pytest.mark.parametrize(
    ("state", "fields", "minutes_later", "is_new_attempt"),
    [
        ("inconclusive", {}, 5, True),
        ("verified", {}, None, True),
        ("pending", {}, 5, True),
        ("verified", {"reference": "dpl_1"}, 5, True),
        ("verified", {"reference": "dpl_1"}, None, False),
        ("verified", {}, 0, False),
        ("verified", {"migrations": []}, 5, False),
    ],
)
def test_pipeline_deploys_the_live_version_again(environment, engineer, state, fields, minutes_later, is_new_attempt):
    deployed_at = timezone.now() - timedelta(minutes=10)
    register(engineer, environment, deployed_at=deployed_at, reference=fields.get("reference", ""))
    live = update(Deployment.objects.get(), verification_state=state, registered_at=deployed_at)
    if minutes_later is not None:
        fields = {**fields, "deployed_at": deployed_at + timedelta(minutes=minutes_later)}

    for _ in range(2):  # the second request is a retry
        assert register(engineer, environment, **fields).status_code in (201, 409)

    stored = Deployment.objects.get()
    assert stored.verification_attempt == live.verification_attempt + is_new_attempt
    assert stored.verification_state == ("pending" if is_new_attempt else state)


def test_pipeline_deploys_a_version_again_that_the_host_lists_only_once(calm_scenario):
    environment = calm_scenario.environment
    register(calm_scenario.rae, environment, version=calm_scenario.bad.version)
    live = update(calm_scenario.bad, verification_state="inconclusive")

    response = register(calm_scenario.rae, environment, version=live.version, deployed_at=timezone.now()).json()

    assert (response["id"], response["confirmed"]) == (str(live.pk), True)
    assert response["verification"]["state"] == "pending"


def test_first_registration_of_a_polled_deployment_is_not_another_attempt(environment, engineer):
    live = set_verified(DeploymentFactory(environment=environment, version="v1.0.0", hours_ago=1), discovered=True)
    assert register(engineer, environment).json()["id"] == str(live.pk)
    assert Deployment.objects.get().verification.state == "verified"


def test_adverse_evidence_excludes_a_target_until_a_user_marks_it_as_good(environment, engineer):
    set_verified(DeploymentFactory(environment=environment, version="v1", hours_ago=9))
    doubtful = DeploymentFactory(environment=environment, version="v2", hours_ago=5, good=True)
    update(doubtful, verification_state="inconclusive", adverse_evidence_at=timezone.now(), confirmed=True)
    DeploymentFactory(environment=environment, version="v3")
    environment.refresh_from_db()

    assert get_eligibility(doubtful).status == "possibly_faulty"
    assert get_default_target(environment).version == "v1"
    assert select_proposal_target([row for row in list_targets(environment) if row.deployment == doubtful]) is None

    mark_good(doubtful, by=engineer, reason="The database was down")
    assert get_default_target(environment) == doubtful


def test_merge_keeps_the_evidence_of_the_row_that_was_live_last(environment):
    survivor = set_verified(DeploymentFactory(environment=environment, hours_ago=2), passed_verification=True)
    duplicate = DeploymentFactory(environment=environment)
    update(duplicate, verification_state="inconclusive", adverse_evidence_at=timezone.now())
    with transaction.atomic():
        assert merge_deployments(survivor, duplicate)
    assert get_eligibility(survivor).status == "possibly_faulty"


def test_pass_shows_its_coverage_until_the_release_is_found_to_be_bad(environment, engineer):
    live = set_verified(DeploymentFactory(environment=environment))
    browser = sign_in(engineer)
    path = reverse("releases:service", args=[environment.service.slug])
    response = make_api_client(engineer).get(f"/api/v1/deployments/{live.pk}").json()
    assert response["verification"]["coverage"] == "home page only"
    assert "home page only" in response["target_status"]["reason"]
    assert "Coverage: home page only" in browser.get(path).text

    mark_unfit(live, by=engineer, reason="Loses orders")
    page = browser.get(path).text
    assert "Known bad" in page
    assert ">Verified" not in page


@pytest.mark.parametrize("fails_again", [False, True])
def test_request_does_not_stop_a_due_automatic_rollback(calm_scenario, watch, pre_approval, fails_again):
    verify_again(fail(calm_scenario.bad), by=add_person(calm_scenario.environment, "incident-commander"))
    assert get_eligibility(calm_scenario.bad).status == "verification_failed"
    if fails_again:
        fail(calm_scenario.bad)

    poll_watch_now(watch)

    assert Rollback.objects.get().state != "awaiting_approval"


def test_failure_of_a_requested_attempt_needs_approval(calm_scenario, watch, pre_approval):
    requester = add_person(calm_scenario.environment, "incident-commander")
    verify_again(set_verified(calm_scenario.bad), by=requester)

    fail(calm_scenario.bad)
    watch.environment.live.refresh_from_db()
    assert str(requester.pk) in conflict_of_interest.find_involved_in_verification(watch)
    poll_watch_now(watch)

    assert Rollback.objects.get().state == "awaiting_approval"


def test_request_does_not_renew_a_failure_that_predates_the_pre_approval(calm_scenario, watch):
    fail(calm_scenario.bad)
    pre_approve(calm_scenario, watch)
    verify_again(calm_scenario.bad, by=add_person(calm_scenario.environment, "incident-commander"))

    fail(calm_scenario.bad)
    poll_watch_now(watch)

    assert not Rollback.objects.exists()


def test_failure_of_a_restored_release_needs_approval(calm_scenario, watch, pre_approval):
    replaced = DeploymentFactory(environment=calm_scenario.environment, version="v0.0.1", hours_ago=500)
    update(replaced, rolled_back_by="RB-1 because of INC-1", rolled_back_to=calm_scenario.bad)

    fail(calm_scenario.bad)
    poll_watch_now(watch)

    assert Rollback.objects.get().state == "awaiting_approval"
