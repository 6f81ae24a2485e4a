"""What a lookup's result means for readiness, proposals, pages and the API."""

import re
from datetime import timedelta
from html import unescape

import pytest
from django.utils import timezone

from apps.deployments.models import Deployment, RegistryImage
from apps.providers.models import Connection, Runner
from apps.readiness.checking import run_check
from apps.readiness.evaluation import evaluate
from apps.readiness.models import EnvironmentReadiness
from apps.releases.targets import image_checks
from apps.releases.targets.image_checks import check_due_images, get_due_deployments
from apps.releases.targets.image_lookup import ImageLookup
from apps.releases.targets.probe import probe_targets
from apps.rollbacks.models import Rollback
from apps.timeline.consumers import consume_events
from rollback_portal.sdk import http_client
from rollback_portal.sdk.capabilities.images import RateLimitedError
from rollback_portal.sdk.image_names import parse_image
from rollback_portal.sdk.shared.oci.client import AnonymousClient
from rollback_portal.sdk.shared.oci.session import DOCKER_HUB_URL
from tests.adapters.support.raw import respond_with
from tests.deployments.factories import EnvironmentFactory
from tests.images.docker_registry import OCI_MANIFEST, PASSWORD, USERNAME
from tests.images.shop import READINESS_PATH
from tests.images.support.targets import release, shop
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in
from tests.support.targets import get_default_target
from tests.timeline.consuming import consuming_events

__all__ = ["release", "shop"]

MANIFEST_RESPONSE = respond_with(200, headers={"Content-Type": OCI_MANIFEST})
HOUR = timedelta(hours=1)


def connect_registry(shop, url, password=PASSWORD, **settings):
    fields = {"base_url": url, "settings": {"username": USERNAME, **settings}, "credentials": {"password": password}}
    return ConnectionFactory(organisation=shop.organisation, provider="oci_registry", **fields)


def list_image_results(shop):
    return [result for result in evaluate(shop.environment, is_requested=True) if result.name == "images"]


def test_deleting_the_previous_image_on_release_is_reported_before_the_incident(shop, release, registry, repository):
    """Replays a public incident: each deployment deleted the previous image, so there was nothing to return to."""
    previous = release("1.0.0")
    release("1.1.0")
    assert shop.check_images() == ["ready"]
    assert shop.get_deployment("1.0.0")["usable"] is True

    registry.delete(repository, previous)
    shop.run_next_checks()
    consume_events()
    assert EnvironmentReadiness.objects.get().first_requested_at, "the background check asks for an evaluation"
    run_check(shop.environment)
    readiness = shop.client.get(f"/api/v1{READINESS_PATH}").json()
    (check,) = [check for check in readiness["checks"] if check["name"] == "images"]
    assert readiness["state"] == check["state"] == "not_ready"
    assert f"{repository}:1.0.0" in check["message"]
    assert shop.get_deployment("1.0.0")["usable"] is False
    assert "To 1.0.0 (unavailable" in shop.get_page("/services/")

    incident_id = shop.declare_incident()
    assert shop.propose(incident_id).json()["code"] == "no_known_good_target"
    assert shop.propose(incident_id, target="1.0.0").json()["code"] == "target_gone"

    registry.push(repository, "1.0.0")
    assert shop.check_images() == ["ready"]
    assert shop.propose(incident_id).status_code == 201


def test_replaced_release_is_checked_again_within_five_minutes(shop, release):
    release("1.0.0")
    release("1.1.0")
    shop.check_readiness()
    now = timezone.now()
    assert Deployment.objects.get(version="1.0.0").next_image_check_at < now + timedelta(minutes=5)
    assert Deployment.objects.get(version="1.1.0").next_image_check_at > now + timedelta(minutes=50)
    assert not get_due_deployments().exists()


def test_older_release_becomes_the_default_everywhere(shop, release, registry, repository):
    release("1.0.0")
    previous = release("1.1.0")
    release("1.2.0")
    registry.delete(repository, previous)
    assert sorted(shop.check_images()) == ["at_risk", "ready"]
    assert shop.check_readiness()["state"] == "at_risk"
    assert get_default_target(shop.environment, query_host=False, allow_unverified=False).version == "1.0.0"
    services_page = shop.get_page("/services/")
    assert "To 1.0.0" in services_page
    assert "To 1.1.0" not in services_page
    assert shop.propose().json()["target"]["version"] == "1.0.0"


@pytest.mark.parametrize("is_finding_recent", [True, False])
def test_failed_lookup_does_not_make_a_deleted_image_the_default(
    shop, release, registry, repository, monkeypatch, is_finding_recent
):
    release("1.0.0")
    previous = release("1.1.0")
    release("1.2.0")
    registry.delete(repository, previous)
    shop.run_next_checks()
    if not is_finding_recent:
        RegistryImage.objects.update(checked_at=timezone.now() - 2 * HOUR)

    def refuse(*args):
        raise RateLimitedError("Too many requests.", retry_seconds=None)

    with monkeypatch.context() as patch:
        patch.setattr(AnonymousClient, "check_image", refuse)
        for _ in range(2):
            shop.run_next_checks()
        assert shop.get_deployment("1.1.0")["usable"] is (False if is_finding_recent else None)
        (target_check,) = [check for check in shop.check_readiness()["checks"] if check["name"] == "target"]
        assert "1.0.0" in target_check["message"]
        assert "To 1.1.0" not in shop.get_page("/services/")

    registry.push(repository, "1.1.0", build="1.1.0")
    shop.run_next_checks()
    assert get_default_target(shop.environment, query_host=False).version == "1.1.0"


def test_tag_that_was_overwritten_before_the_first_lookup_is_a_risk(shop, release, registry, repository):
    release("1.0.0")
    release("1.1.0")
    RegistryImage.objects.all().delete()
    registry.push(repository, "1.0.0", build="other code")
    assert shop.check_images() == ["at_risk"]


def test_reason_overrides_a_missing_image_and_approvers_are_warned(shop, release, registry, repository):
    previous = release("1.0.0")
    release("1.1.0")
    registry.delete(repository, previous)
    shop.run_next_checks()
    incident_id = shop.declare_incident()
    form_url = f"/rollbacks/new/?incident={incident_id}&playbook=instant-rollback"
    target_id = re.search(
        r'name="target" value="([^"]+)"[^>]*>\s*<span class="version">1.0.0', shop.get_page(form_url)
    )[1]
    assert 'name="reason"' in shop.get_page(f"{form_url}&target={target_id}")
    response = shop.propose(incident_id, target="1.0.0", reason="Cached on every node")
    assert response.status_code == 201, response.text
    page = sign_in(shop.approver).get(f"/rollbacks/{response.json()['id']}/").text
    assert f"{repository}:1.0.0 is missing" in page
    assert "Cached on every node" in page


def test_stale_result_does_not_block(shop, release, registry, repository):
    previous = release("1.0.0")
    release("1.1.0")
    registry.delete(repository, previous)
    shop.run_next_checks()
    Deployment.objects.filter(version="1.0.0").update(image_missing_until=timezone.now() - timedelta(minutes=1))
    assert shop.get_deployment("1.0.0")["usable"] is None
    registry.push(repository, "1.0.0")
    assert shop.propose().status_code == 201


def test_proposal_finds_an_image_that_was_deleted_since_the_last_check(shop, release, registry, repository):
    release("1.0.0")
    previous = release("1.1.0")
    release("1.2.0")
    registry.delete(repository, previous)
    incident_id = shop.declare_incident()
    assert shop.propose(incident_id, target="1.1.0").json()["code"] == "target_gone"
    assert get_default_target(shop.environment, timezone.now()).version == "1.0.0"


@pytest.mark.parametrize(
    ("strategy", "is_deleted", "risk_count"),
    [("Recreate", True, 1), ("Recreate", False, 0), ("RollingUpdate", True, 0)],
)
def test_missing_image_is_a_risk_if_every_pod_stops_first(
    shop, release, registry, repository, strategy, is_deleted, risk_count
):
    shop.cluster.deployment["spec"]["strategy"] = {"type": strategy}
    previous = release("1.0.0")
    release("1.1.0")
    if is_deleted:
        registry.delete(repository, previous)
    response = shop.propose(target="1.0.0", reason="Cached on every node")
    assert len(Rollback.objects.get(pk=response.json()["id"]).approval_request.risks) == risk_count


def test_old_confirmation_no_longer_counts(shop, release):
    release("1.0.0")
    deployment = Deployment.objects.get()
    deployment.stored_image_report["checked_at"] = (timezone.now() - 4 * HOUR).isoformat()
    deployment.save()
    assert shop.get_deployment("1.0.0")["usable"] is None


def test_sync_finds_an_image_that_was_pushed_again(shop, release, registry, repository):
    previous = release("1.0.0")
    release("1.1.0")
    registry.delete(repository, previous)
    shop.run_next_checks()
    registry.push(repository, "1.0.0")
    assert sign_in(shop.engineer).post("/services/shop/production/sync/").status_code == 302
    assert shop.get_deployment("1.0.0")["usable"] is True


def test_missing_image_of_an_init_container_blocks(shop, release, registry, repository):
    proxy = registry.push(f"{repository}-proxy", "1")
    proxy_name = f"{registry.host}/{repository}-proxy:1"
    release("1.0.0", init_containers=[{"name": "proxy", "image": proxy_name}])
    release("1.1.0")
    assert shop.get_deployment("1.0.0")["images"] == [f"{registry.host}/{repository}:1.0.0", proxy_name]
    registry.delete(f"{repository}-proxy", proxy)
    assert shop.check_images() == ["not_ready"]
    assert shop.propose().status_code == 422


@pytest.mark.parametrize(
    ("policy", "state", "status"),
    [("IfNotPresent", "at_risk", 201), ("Always", "not_ready", 422), ("Never", "ready", 201)],
)
def test_sidecar_that_nodes_still_run_blocks_only_if_it_must_be_pulled(
    shop, release, registry, repository, policy, state, status
):
    sidecar = {"name": "proxy", "image": f"{registry.host}/{repository}:deleted", "imagePullPolicy": policy}
    release("1.0.0", sidecars=[sidecar])
    release("1.1.0", sidecars=[sidecar])
    assert shop.check_images()[0] == state
    assert shop.propose().status_code == status


def test_missing_image_of_the_live_release_is_a_risk(shop, release, registry, repository):
    release("1.0.0")
    registry.delete(repository, release("1.1.0"))
    assert sorted(shop.check_images()) == ["at_risk", "ready"]


def test_moving_tag_is_checked_by_the_digest_that_a_rollback_pins(shop, release, registry, repository):
    previous = release("1.0.0", tag="latest")
    release("1.1.0", tag="latest")
    assert shop.check_images() == ["ready"]
    registry.delete(repository, previous)
    assert shop.check_images() == ["not_ready"]


def test_overwritten_version_tag_is_a_risk(shop, release, registry, repository):
    release("1.0.0")
    release("1.1.0")
    registry.push(repository, "1.0.0", build="other code")
    assert shop.check_images() == ["at_risk"]
    assert shop.propose().status_code == 201


def test_nothing_is_called_available_without_access(shop, release, basic_registry):
    release("1.0.0", basic_registry.host)
    release("1.1.0", basic_registry.host)
    (result,) = list_image_results(shop)
    assert result.state == "unknown"
    assert "Container registry" in shop.get_page(result.fix.url)
    deployment = shop.get_deployment("1.0.0")
    assert deployment["usable"] is None
    assert "available" not in deployment["usable_reason"].lower()
    incident_id = shop.declare_incident()
    assert "data-next-step" not in shop.get_page(f"/incidents/{incident_id}/"), "it has no evidence"
    paths = ["/", "/services/", "/services/shop/", f"/rollbacks/new/?incident={incident_id}"]
    for path in paths:
        page = unescape(shop.get_page(path))
        assert "image not confirmed" in page or deployment["usable_reason"] in page, path
    paths.append(f"/rollbacks/{shop.propose(incident_id).json()['id']}/")
    for path in paths:
        assert not re.search(r"\bAvailable\b|> available<", shop.get_page(path)), path


def test_new_connection_is_used_at_once(shop, release, basic_registry):
    release("1.0.0", basic_registry.host)
    release("1.1.0", basic_registry.host)
    with consuming_events():
        rejected = connect_registry(shop, basic_registry.url, "another-password")
    assert [result.cause for result in list_image_results(shop)] == [f"credentials:{rejected.pk}"]
    with consuming_events():
        connect_registry(shop, basic_registry.url)
    check_due_images()
    assert shop.get_deployment("1.0.0")["usable"] is True


def test_credentials_go_only_to_their_own_registry(shop, release, basic_registry, serve):
    other_registry = serve(respond_with(401, headers={"WWW-Authenticate": 'Basic realm="x"'}))
    connection = connect_registry(shop, basic_registry.url)
    release("1.0.0", f"127.0.0.1:{other_registry.port}")
    Connection.objects.filter(pk=connection.pk).update(base_url=other_registry.url)  # withholds the password
    shop.run_next_checks()
    assert other_registry.requests
    assert not any("authorization" in request.headers for request in other_registry.requests)
    assert set(RegistryImage.objects.values_list("state", flat=True)) == {"no_access"}


def test_other_organisation_shares_neither_credentials_nor_results(shop, release, basic_registry, repository):
    connect_registry(shop, basic_registry.url)
    release("1.0.0", basic_registry.host)
    image = parse_image(f"{basic_registry.host}/{repository}:1.0.0")
    assert ImageLookup(shop.environment).look_up(image, HOUR).state == "present"
    assert ImageLookup(EnvironmentFactory()).look_up(image, HOUR).state == "no_access"


def test_runner_is_used_only_in_its_environments(shop, forbidden_server):
    runner = Runner.objects.create(organisation=shop.organisation, name="Office", environments=["staging"])
    ConnectionFactory(
        organisation=shop.organisation, provider="oci_registry", base_url=forbidden_server.url, runner=runner.pk
    )
    result = ImageLookup(shop.environment).look_up(parse_image(f"127.0.0.1:{forbidden_server.port}/web"), HOUR)
    assert result.state == "no_access"
    assert "not allowed" in result.detail
    assert forbidden_server.requests == []


def test_environments_share_results(shop, serve):
    server = serve(MANIFEST_RESPONSE)
    staging = EnvironmentFactory(service=shop.environment.service, name="staging")
    image = parse_image(f"127.0.0.1:{server.port}/web:1")
    states = [ImageLookup(environment).look_up(image, HOUR).state for environment in (shop.environment, staging)]
    assert states == ["present", "present"]
    assert len(server.requests) == 1


@pytest.mark.parametrize(("status", "state", "request_count"), [(429, "rate_limited", 1), (503, "error", 2)])
def test_failing_registry_gets_one_request_and_a_manual_check_respects_its_rate_limit(
    shop, serve, status, state, request_count
):
    server = serve(respond_with(status))
    images = [parse_image(f"127.0.0.1:{server.port}/web:{number}") for number in range(3)]
    for refresh in (False, True):
        lookup = ImageLookup(shop.environment, refresh=refresh)
        assert {lookup.look_up(image, HOUR).state for image in images} == {state}
    assert len(server.requests) == request_count


def test_pages_never_contact_the_registry_and_its_outage_blocks_no_proposal(shop, release, serve):
    server = serve(respond_with(503))
    release("1.0.0", f"127.0.0.1:{server.port}")
    release("1.1.0", f"127.0.0.1:{server.port}")
    RegistryImage.objects.all().delete()
    server.requests.clear()
    incident_id = shop.declare_incident()
    shop.get_page("/services/shop/")
    shop.get_page(f"/rollbacks/new/?incident={incident_id}&playbook=instant-rollback")
    assert server.requests == []
    assert shop.propose(incident_id).status_code == 201
    assert len(server.requests) == 1


def test_image_is_unconfirmed_until_its_first_check(shop, release):
    release("1.0.0")
    Deployment.objects.update(images=[], stored_image_report=None, next_image_check_at=None)  # as before the upgrade
    probe_targets(shop.environment)
    assert shop.get_deployment("1.0.0")["usable"] is None
    check_due_images()
    assert shop.get_deployment("1.0.0")["usable"] is True


def test_invalid_image_name_is_unknown(shop):
    shop.deploy("1.0.0", "${IMAGE}:1.0.0")
    shop.deploy("1.1.0", "${IMAGE}:1.1.0", "sha256:" + "1" * 64)
    assert shop.check_images() == ["unknown"]


def test_archived_environment_is_not_checked(shop, release):
    release("1.0.0")
    Deployment.objects.update(next_image_check_at=timezone.now() - HOUR)
    assert get_due_deployments().exists()
    assert shop.post("/services/shop/environments/production/archive").status_code < 300
    assert not get_due_deployments().exists()


@pytest.mark.parametrize("is_enabled", [False, True])
def test_public_registries_are_contacted_only_if_enabled(db, settings, monkeypatch, is_enabled):
    assert settings.PUBLIC_REGISTRY_CHECKS is False, "the test suite must not contact real registries"
    settings.PUBLIC_REGISTRY_CHECKS = is_enabled
    urls = []

    def send(request, *args, **kwargs):
        urls.append(request.url)
        return http_client.Response("hub", 200, {"content-type": OCI_MANIFEST}, b"", 0)

    monkeypatch.setattr(http_client, "send", send)
    result = ImageLookup(EnvironmentFactory()).look_up(parse_image("nginx:1.27"), HOUR)
    assert result.state == ("present" if is_enabled else "no_access")
    assert urls == ([f"{DOCKER_HUB_URL}/v2/library/nginx/manifests/1.27"] if is_enabled else [])


def test_backlog_is_paced_and_older_releases_are_checked_less_often(shop, release, monkeypatch):
    monkeypatch.setattr(image_checks, "RECENT_DEPLOYMENT_COUNT", 2)
    monkeypatch.setattr(image_checks, "REPLACED_PERIOD", timedelta())
    for version in ("1.0.0", "1.1.0", "1.2.0"):
        release(version)
    monkeypatch.setattr(image_checks, "MAX_DEPLOYMENTS_PER_PASS", 2)
    shop.run_next_checks()
    assert [deployment.version for deployment in get_due_deployments()] == ["1.0.0"]
    check_due_images()
    postponed = Deployment.objects.filter(next_image_check_at__gt=timezone.now() + 2 * HOUR)
    assert [deployment.version for deployment in postponed] == ["1.0.0"]
