"""What can steer the response to a failed verification, and what its pages offer to each user."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.urls import reverse
from django.utils import timezone
from django.utils.html import escape

from apps.accounts.models import Role
from apps.deployments.models import Deployment
from apps.deployments.services import lifecycle
from apps.detection import events
from apps.detection.failed_releases import rollback_offers
from apps.detection.pre_approvals import conflict_of_interest
from apps.health.models import ProbeRound
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.providers.connections import lifecycle as connections
from apps.releases.tracking.merging import merge_deployments
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.support.automatic_rollback import poll_watch_now, pre_approve
from tests.detection.support.failed_verification import add_person, add_scoped_person, fail, submit_proposal
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in


@pytest.fixture
@shared_rows()
def failed_release(db):
    environment = EnvironmentFactory()
    DeploymentFactory(environment=environment, version="v1", hours_ago=5, good=True)
    return fail(DeploymentFactory(environment=environment, version="v2"))


def get_service_page(person, deployment):
    return sign_in(person).get(reverse("releases:service", args=[deployment.service.slug]))


def get_failure_page(person, deployment_id):
    return sign_in(person).get(reverse("detection:failed_verification", args=[deployment_id]))


def assert_started_automatically(expected):
    assert (Rollback.objects.get().state != "awaiting_approval") is expected
    assert Event.objects.filter(kind=events.AUTO_START_DENIED.name).exists() is not expected


@pytest.mark.parametrize(
    ("setting", "starts"),
    [("public_url", False), ("version_endpoint", False), ("connections", False), ("verification_minutes", True)],
)
def test_failure_after_a_change_to_what_is_measured_needs_approval(calm_scenario, watch, pre_approval, setting, starts):
    environment = calm_scenario.environment
    metrics = ConnectionFactory(
        organisation=calm_scenario.organisation, simulators=calm_scenario.outside, provider="sentry"
    )
    values = {
        "public_url": f"{environment.public_url}/broken",
        "version_endpoint": {"path": "/broken", "header": "x-deployment-id"},
        "connections": {"errors": metrics},
        "verification_minutes": 2,
    }
    lifecycle.change_environment(environment, by=add_person(environment, "admin"), **{setting: values[setting]})

    fail(calm_scenario.bad)
    poll_watch_now(watch)

    assert_started_automatically(starts)


def test_user_who_retargets_a_metrics_connection_is_involved(calm_scenario, watch):
    environment = calm_scenario.environment
    connection = ConnectionFactory(
        organisation=calm_scenario.organisation, simulators=calm_scenario.outside, provider="sentry"
    )
    environment.connections.create(organisation=calm_scenario.organisation, role="errors", connection=connection)
    editor = add_person(environment, "admin")

    connections.update(connection, by=editor, settings={**connection.settings, "project": "other"})

    assert str(editor.pk) in conflict_of_interest.find_involved_in_verification(watch)


@pytest.mark.parametrize(("outage_seconds", "starts"), [(40, True), (900, False)])
def test_outage_that_began_well_before_the_release_needs_approval(
    calm_scenario, watch, pre_approval, outage_seconds, starts
):
    went_live_at = calm_scenario.environment.live_since
    ProbeRound.objects.bulk_create(
        ProbeRound(
            organisation=calm_scenario.organisation,
            environment=calm_scenario.environment,
            at=went_live_at - timedelta(seconds=seconds),
            requests=1,
            failures=int(seconds <= outage_seconds),
            slowest_ms=5,
        )
        for seconds in range(10, 1800, 10)
    )

    fail(calm_scenario.bad)
    poll_watch_now(watch)

    assert_started_automatically(starts)


@pytest.mark.core
@pytest.mark.parametrize("is_automatic", [False, True])
def test_incident_that_was_left_open_does_not_hide_a_later_verified_release(calm_scenario, watch, is_automatic):
    environment = calm_scenario.environment
    incident = incidents.declare(
        calm_scenario.organisation,
        by=calm_scenario.rae,
        title="Fixed, but never resolved",
        severity="P1",
        service=environment.service,
        environment=environment,
    )
    last_week = timezone.now() - timedelta(days=7)
    Incident.objects.filter(pk=incident.pk).update(started_at=last_week, declared_at=last_week)
    Deployment.objects.filter(pk=calm_scenario.good.pk).update(verification_state="verified")
    if is_automatic:
        pre_approve(calm_scenario, watch)
        fail(calm_scenario.bad)
        poll_watch_now(watch)
    else:
        submit_proposal(fail(calm_scenario.bad), calm_scenario.rae, watch.playbook.slug)

    assert Rollback.objects.get().target == calm_scenario.good


def test_failure_and_its_link_survive_a_merge(failed_release):
    environment = failed_release.environment
    survivor = Deployment.objects.create(
        organisation=environment.organisation,
        service=environment.service,
        environment=environment,
        reference="dpl_host",
        version="dpl_host",
        deployed_at=failed_release.deployed_at,
        discovered=True,
    )
    with transaction.atomic():
        assert merge_deployments(survivor, failed_release)
    person = add_person(environment)

    offer = f'?environment={environment.pk}">Roll back'
    assert offer in get_service_page(person, survivor).text
    assert offer in get_failure_page(person, failed_release.pk).text


def test_pages_name_the_source_and_the_target(failed_release):
    person = add_person(failed_release.environment)
    assert "Roll back to v1" in get_service_page(person, failed_release).text
    assert get_failure_page(person, failed_release.pk).context["state"].decision.changes.transitions[0].target == "v1"


def test_offer_opens_the_proposal_with_the_registered_playbook(calm_scenario, watch):
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(playbook=watch.playbook.slug)
    page = get_failure_page(calm_scenario.rae, fail(calm_scenario.bad).pk)
    url = f"/rollbacks/new/?environment={calm_scenario.environment.pk}&playbook={watch.playbook.slug}"

    proposal = sign_in(calm_scenario.rae).get(url)

    assert escape(url) in page.text
    assert proposal.context["selected_playbook"].playbook == watch.playbook
    assert proposal.context["selected_target"].deployment == calm_scenario.good
    assert not Rollback.objects.exists()


def test_each_role_gets_the_offer_or_a_refusal(failed_release):
    environment = failed_release.environment
    roles = Role.objects.filter(organisation=environment.organisation)
    roles_by_permissions = {frozenset(role.permission_codes): role for role in roles}
    for role in roles_by_permissions.values():
        person = add_person(environment, role.slug)
        may_roll_back = bool(rollback_offers.may_roll_back(person, environment))
        offer = f'?environment={environment.pk}">Roll back'
        assert (offer in get_service_page(person, failed_release).text) is may_roll_back, role
        assert get_failure_page(person, failed_release.pk).status_code in (200, 403), role


def test_failure_is_hidden_from_a_user_of_another_environment(failed_release):
    staging = EnvironmentFactory(service=failed_release.service, name="staging", kind="staging")
    person = add_scoped_person(staging, ["see", "see_internal", "propose"])
    query = {"service": staging.service.slug, "environment": "production", "version": "v2"}

    assert failed_release.verification_reason not in get_service_page(person, failed_release).text
    assert get_failure_page(person, failed_release.pk).status_code == 404
    assert make_api_client(person).get("/api/v1/verification", query).status_code in (404, 422)
