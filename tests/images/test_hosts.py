"""The images that each hosting adapter reports, and the lookups that go through a provider's own API."""

import json
from dataclasses import replace
from datetime import timedelta

import pytest

from apps.deployments.models import ImageReport, ImageState
from apps.providers.connections.credentials import load_config
from apps.providers.registry import get_provider
from apps.releases.targets.image_checks import check_due_images, check_environment
from apps.releases.targets.image_lookup import ImageLookup
from apps.releases.targets.probe import probe_targets
from rollback_portal.adapters.aws_ecs import releases as ecs_releases
from rollback_portal.adapters.cloud_run.revisions import build_release
from rollback_portal.adapters.kubernetes.groups import releases as group_releases
from rollback_portal.adapters.kubernetes.helm import records as helm_records
from rollback_portal.adapters.kubernetes.helm import releases as helm_releases
from rollback_portal.adapters.kubernetes.workloads.resources import HELM, WorkloadRef
from rollback_portal.sdk import ConnectionConfig, ContainerImage, HostedDeployment
from rollback_portal.sdk.image_names import parse_image
from rollback_portal.simulators.shared.hosts import GOOD_VERSION
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.adapters.hosts.catalogue import HOSTS
from tests.adapters.hosts.driver import HostDriver
from tests.adapters.hosts.environments import create_hosted_environment
from tests.adapters.support.kubernetes_groups import build_member
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in


def build_driver(simulators, slug):
    return HostDriver(next(host for host in HOSTS if host.slug == slug), simulators)


def get_good_release(driver):
    releases = driver.host.provider.deployments(driver.access).deployments
    return next(release for release in releases if driver.get_reference(GOOD_VERSION) in release.references)


def build_resource(kind, name, pod_spec):
    spec = {"template": {"spec": pod_spec}}
    api_version = "batch/v1" if kind.endswith("Job") else "apps/v1"
    spec = {"jobTemplate": {"spec": spec}} if kind == "CronJob" else spec
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec}


@pytest.mark.parametrize(("slug", "delete_action"), [("aws_ecs", "delete_image"), ("fly", "delete_release")])
def test_hosting_connection_looks_up_its_own_images(db, simulators, slug, delete_action):
    driver = build_driver(simulators, slug)
    environment = create_hosted_environment(OrganisationFactory(), driver)
    probe_targets(environment)
    check_due_images()
    assert environment.deployments.get(version=GOOD_VERSION).image_report.state == "present"
    driver.control(delete_action, version=GOOD_VERSION)
    check_environment(environment)
    assert environment.deployments.get(version=GOOD_VERSION).has_missing_image


def test_ecr_connection_serves_other_hosts(db, simulators):
    driver = build_driver(simulators, "aws_ecs")
    image = parse_image(get_good_release(driver).images[0].name)
    environment = EnvironmentFactory()
    connection = ConnectionFactory(
        organisation=environment.organisation,
        provider="aws_ecr",
        base_url=driver.access.base_url,
        settings={"region": driver.access.settings["region"]},
        credentials=driver.access.credentials,
    )
    assert [finding.level for finding in get_provider("aws_ecr").check_connection(load_config(connection))] == ["ok"]
    assert ImageLookup(environment).look_up(image, timedelta()).state == "present"
    driver.control("delete_image", version=GOOD_VERSION)
    assert ImageLookup(environment).look_up(image, timedelta()).state == "missing"


def test_ecs_reports_the_recorded_digest_and_sidecars():
    web = {"name": "web", "image": "shop/web:1"}
    definition = {"containerDefinitions": [{"name": "log", "image": "fluent-bit:3"}, web]}
    images = ecs_releases._list_images(definition, web, "sha256:abc")
    assert images == (ContainerImage("shop/web:1@sha256:abc"), ContainerImage("fluent-bit:3"))


def test_cloud_run_reports_its_ingress_container_first():
    containers = [{"image": "proxy:1"}, {"image": "web:1", "ports": [{"containerPort": 8080}]}]
    release = build_release(ConnectionConfig("", {}, {}), {"name": "revisions/web-1", "containers": containers})
    assert [image.name for image in release.images] == ["web:1", "proxy:1"]


def test_render_reports_only_prebuilt_images(simulators):
    driver = build_driver(simulators, "render")
    assert get_good_release(driver).images == ()
    driver.configure(image_tag="version")
    assert [parse_image(image.name).tag for image in get_good_release(driver).images] == [GOOD_VERSION]


def test_helm_reports_the_images_of_every_object():
    resources = [
        build_resource("StatefulSet", "cache", {"containers": [{"image": "redis"}]}),
        build_resource(
            "Deployment", "shop", {"containers": [{"image": "shop:1"}], "initContainers": [{"image": "init:1"}]}
        ),
        build_resource("CronJob", "report", {"containers": [{"image": "report:1", "imagePullPolicy": "Always"}]}),
        build_resource("Job", "seed", {"containers": [{"image": "shop:1"}]}),
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "shop"}, "spec": {}},
    ]
    record = {"version": 1, "manifest": "\n---\n".join(map(json.dumps, resources))}
    ref = WorkloadRef(HELM, "shop", "shop")
    revision = helm_records._summarise_record(record, ref)
    (release,) = helm_releases._list_hosted_deployments(ref, [revision])
    assert release.images == (
        ContainerImage("shop:1", may_be_cached=True),
        ContainerImage("redis"),
        ContainerImage("init:1", may_be_cached=True),
        ContainerImage("report:1"),
    )
    same_tag = replace(revision, number=2, status="deployed", fingerprint="other")
    earlier_release = helm_releases._list_hosted_deployments(ref, [same_tag, revision])[1]
    assert [image.pins_digest for image in earlier_release.images] == [True, False, False, False]


def test_group_reports_each_members_revision_for_the_release():
    primary = build_member("web", {1: "app:1.0", 2: "app:1.1"})
    members = [build_member("worker", {4: "worker:1.0", 5: "worker:1.1"}), build_member("cache", {1: "redis:7.2"})]
    hosted = HostedDeployment("1", None, True, None, images=(ContainerImage("app:1.0"),))
    images = group_releases._add_member_images(hosted, primary, members).images
    assert [image.name for image in images] == ["app:1.0", "worker:1.0"]


def test_summary_abbreviates_a_digest():
    report = ImageReport(ImageState.MISSING, f"registry.example/shop@sha256:{'0123456789abcdef' * 4}")
    assert " registry.example/shop@sha256:0123456789ab " in report.summary


def test_registry_connection_is_shown_as_in_use_without_a_role(db):
    connection = ConnectionFactory(provider="oci_registry", base_url="https://images.example", settings={})
    administrator = PersonFactory(organisation=connection.organisation, roles=["admin"])
    assert "Applies to all environments" in sign_in(administrator).get(f"/connections/{connection.pk}/").text
