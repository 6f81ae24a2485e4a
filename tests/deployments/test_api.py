"""The REST API for services, deployments and freezes."""

from typing import Any

import pytest
from django.test import Client

from apps.accounts.models import Organisation, Person
from apps.deployments.models import Deployment, Environment, Freeze, Service
from tests.accounts.factories import TokenFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client

RELEASE = {"service": "portal", "environment": "production", "reference": "dpl_1", "version": "v1"}


def post(client: Client, path: str, body: dict[str, Any], **headers: str) -> Any:
    """POST JSON to a path under /api/v1."""
    return client.post(f"/api/v1{path}", body, content_type="application/json", headers=headers)


@pytest.fixture
def admin(ada: Person) -> Client:
    """An API client for the administrator, Ada."""
    return make_api_client(ada)


@pytest.fixture
def commander(ivo: Person) -> Client:
    """An API client for the incident commander, Ivo."""
    return make_api_client(ivo)


@pytest.mark.parametrize(
    ("report", "is_reported"), [({}, False), ({"migrations": None}, False), ({"migrations": []}, True)]
)
def test_only_an_explicit_list_reports_migrations(production, commander, report, is_reported):
    deployment = post(commander, "/deployments", {**RELEASE, **report}).json()
    assert deployment["migrations"] == []
    assert deployment["migrations_reported"] is is_reported


@pytest.mark.core
def test_missing_migration_report_can_be_added_but_not_replaced(production, commander):
    migration = {"id": "0042", "kind": "destructive", "reversible": True}
    assert post(commander, "/deployments", {**RELEASE, "flags": ["share"]}).status_code == 201
    assert post(commander, "/deployments", RELEASE).status_code == 409
    assert post(commander, "/deployments", {**RELEASE, "version": "v2", "migrations": []}).status_code == 409
    assert post(commander, "/deployments", {**RELEASE, "migrations": [migration]}).status_code == 201
    assert post(commander, "/deployments", {**RELEASE, "migrations": []}).status_code == 409
    deployment = Deployment.objects.get()
    assert [stored["id"] for stored in deployment.migrations] == ["0042"]
    assert deployment.flags == ["share"]


def test_create_and_read_service_and_environment(mavericks: Organisation, admin: Client) -> None:
    hosting = ConnectionFactory(organisation=mavericks)

    create_response = post(admin, "/services", {"slug": "portal", "name": "Portal", "rto_minutes": 30})
    environment_response = post(
        admin,
        "/services/portal/environments",
        {
            "name": "production",
            "kind": "production",
            "public_url": "https://portal.example",
            "version_endpoint": {"path": "/api/health", "json": "version"},
            "connections": {"hosting": str(hosting.pk)},
        },
    )

    assert create_response.status_code == 201, create_response.content
    assert environment_response.status_code == 201, environment_response.content
    service_json = admin.get("/api/v1/services/portal").json()
    assert service_json["environments"] == [environment_response.json()]
    assert environment_response.json()["connections"] == {"hosting": str(hosting.pk)}
    assert environment_response.json()["version_endpoint"] == {"path": "/api/health", "json": "version"}
    assert environment_response.json()["live"] is None
    assert service_json["html_url"].endswith("/services/portal/")


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"colour": "red"}, "colour"),
        ({"kind": None}, "kind"),
        ({"name": "Production"}, "name"),
        ({"public_url": "ftp://x.example"}, "public_url"),
        ({"version_endpoint": {"path": "/h"}}, "version_endpoint"),
        ({"version_endpoint": {"path": "/h", "json": "v", "body": "x"}}, "version_endpoint.body"),
        ({"connections": {"lunch": "x"}}, "connections.lunch"),
    ],
)
def test_invalid_environment_reports_field(
    production: Environment, admin: Client, change: dict[str, Any], field: str
) -> None:
    response = post(admin, "/services/portal/environments", {"name": "staging", **change})

    assert (response.status_code, response.json()["field"]) == (422, field)
    assert response["Content-Type"] == "application/problem+json"


def test_patch_environment_keeps_other_fields(production: Environment, admin: Client) -> None:
    hosting = ConnectionFactory(organisation=production.organisation)
    page = "/api/v1/services/portal/environments/production"

    def change(body: dict[str, Any]) -> Any:
        return admin.patch(page, body, content_type="application/json")

    change({"public_url": "https://portal.example"})
    changed = change({"connections": {"hosting": str(hosting.pk)}}).json()
    assert (changed["public_url"], changed["connections"]) == (
        "https://portal.example",
        {"hosting": str(hosting.pk)},
    )
    assert change({"connections": {"hosting": None}}).json()["connections"] == {}
    # The name cannot be changed, and an unknown environment ("productions") is not found.
    assert change({"name": "Not a slug"}).status_code == 422
    assert admin.patch(f"{page}s", {}, content_type="application/json").status_code == 404


def test_deployment_verdict_requires_reason(production: Environment, commander: Client, mallory: Person) -> None:
    release = DeploymentFactory(environment=production)

    response = post(commander, f"/deployments/{release.pk}/status", {"good": True, "reason": "Four quiet days"})

    assert (response.status_code, response.json()["good"]) == (201, True)
    assert commander.get(f"/api/v1/deployments/{release.pk}").json() == response.json()
    assert post(commander, f"/deployments/{release.pk}/status", {"good": True, "reason": ""}).status_code == 422
    # Mallory belongs to another organisation.
    assert make_api_client(mallory).get(f"/api/v1/deployments/{release.pk}").status_code == 404


def test_foreign_and_unknown_connections_look_the_same(production: Environment, mallory: Person, admin: Client) -> None:
    foreign = ConnectionFactory(organisation=mallory.organisation)
    responses = [
        post(admin, "/services/portal/environments", {"name": "staging", "connections": {"hosting": key}})
        for key in (str(foreign.pk), "01900000-0000-7000-8000-000000000000", "nonsense", "a\x00")
    ]

    assert {response.status_code for response in responses} == {422}
    # The NUL byte case is only required to return 422; the other three bodies must be identical.
    bodies = [response.json() for response in responses[:3]]
    assert all(body == bodies[0] for body in bodies)
    assert bodies[0]["code"] == "unknown_reference"


def test_other_tenants_services_return_404(mavericks: Organisation, mallory: Person, admin: Client) -> None:
    ServiceFactory(organisation=mallory.organisation, slug="theirs")

    foreign, unknown = admin.get("/api/v1/services/theirs"), admin.get("/api/v1/services/nothing")

    assert (foreign.status_code, unknown.status_code) == (404, 404)
    assert foreign.content == unknown.content
    assert admin.get("/api/v1/services").json() == {"items": [], "next": None}
    response = post(admin, "/services/theirs/environments", {"name": "staging"})
    assert response.status_code == 404


def test_pipeline_can_register_deployment(production: Environment, mavericks: Organisation) -> None:
    token = TokenFactory(person=None, organisation=mavericks, scopes=["write"])
    pipeline = Client(headers=token.header)

    response = post(
        pipeline,
        "/deployments",
        {
            **RELEASE,
            "commit": "9c1b2f0",
            "deployed_at": "2026-08-18T03:58:20Z",
            "good": True,
            "flags": ["share"],
            "migrations": [{"id": "0042", "kind": "destructive", "reversible": False}],
            "env_changes": ["API_URL"],
        },
    )

    assert response.status_code == 201, response.content
    deployment_json = response.json()
    assert (deployment_json["live"], deployment_json["flags"], deployment_json["good"]) == (True, ["share"], True)
    assert deployment_json["deployed_at"] == "2026-08-18T03:58:20Z"
    rows = pipeline.get("/api/v1/deployments").json()["items"]
    assert [row["id"] for row in rows] == [deployment_json["id"]]


def test_repeated_request_is_replayed_only_with_idempotency_key(production: Environment, commander: Client) -> None:
    key = {"Idempotency-Key": "release-1"}
    first_response = post(commander, "/deployments", RELEASE, **key)

    assert post(commander, "/deployments", RELEASE, **key).json() == first_response.json()
    # The same key with a different body is invalid; without a key, the repeat is a duplicate deployment.
    assert post(commander, "/deployments", {**RELEASE, "version": "v2"}, **key).status_code == 422
    assert post(commander, "/deployments", RELEASE).status_code == 409
    assert Deployment.objects.count() == 1


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"service": "nothing"}, "service"),
        ({"environment": "nothing"}, "environment"),
        ({"reference": "x" * 201}, "reference"),
        ({"deployed_at": "yesterday"}, "deployed_at"),
        ({"deployed_at": "2026-08-18T03:58:20"}, "deployed_at"),
        ({"migrations": [{"id": "1", "kind": "odd", "reversible": True}]}, "migrations.0.kind"),
        ({"flags": "share"}, "flags"),
        ({"playbook": "nothing"}, "playbook"),
        ({"organisation": "other"}, "organisation"),
    ],
)
def test_invalid_deployment_reports_field(
    production: Environment, commander: Client, change: dict[str, Any], field: str
) -> None:
    response = post(commander, "/deployments", {**RELEASE, **change})

    assert (response.status_code, response.json().get("field")) == (422, field), response.content
    assert not Deployment.objects.exists()


def test_other_tenant_cannot_register_deployment(production: Environment, mallory: Person) -> None:
    response = post(make_api_client(mallory), "/deployments", RELEASE)

    assert (response.status_code, response.json()["code"]) == (422, "unknown_reference")


def test_list_query_count_is_bounded(
    mavericks: Organisation, admin: Client, django_assert_max_num_queries: Any
) -> None:
    for _ in range(6):
        environment = EnvironmentFactory(service=ServiceFactory(organisation=mavericks))
        DeploymentFactory(environment=environment, hours_ago=2)
        DeploymentFactory(environment=environment)

    for path in ("/services", "/deployments"):
        with django_assert_max_num_queries(10):
            assert len(admin.get(f"/api/v1{path}").json()["items"]) >= 6


def test_deployments_are_filtered_by_service_and_environment(production: Environment, admin: Client) -> None:
    deployment = DeploymentFactory(environment=production)
    DeploymentFactory(environment=EnvironmentFactory(service=production.service, name="staging"))

    body = admin.get("/api/v1/deployments", {"service": "portal", "environment": "production"}).json()

    assert [row["id"] for row in body["items"]] == [str(deployment.pk)]
    # An unknown service and an unknown filter are both rejected.
    assert admin.get("/api/v1/deployments", {"service": "nothing"}).status_code == 422
    assert admin.get("/api/v1/deployments", {"colour": "red"}).status_code == 422


def test_freeze_needs_one_person_and_lifting_needs_two(
    production: Environment, admin: Client, commander: Client
) -> None:
    create_response = post(
        commander,
        "/freezes",
        {
            "stops": "rollbacks",
            "scope": "environment",
            "service": "portal",
            "environment": "production",
            "reason": "Look first",
        },
    )
    assert create_response.status_code == 201, create_response.content
    assert (create_response.json()["scope"], create_response.json()["active"]) == ("environment", True)
    rows = admin.get("/api/v1/freezes", {"active": "true"}).json()["items"]
    assert [(row["service"], row["environment"]) for row in rows] == [("portal", "production")]
    lift_response = post(commander, f"/freezes/{create_response.json()['id']}/lifting", {"reason": "Looked"})
    assert lift_response.status_code == 202, lift_response.content

    approval_response = post(admin, f"/approvals/{lift_response.json()['approval']}/votes", {"decision": "approve"})

    assert approval_response.status_code == 201, approval_response.content
    lifted = admin.get("/api/v1/freezes").json()["items"][0]
    assert (lifted["active"], lifted["lifted_by"], lifted["approval"]) == (False, "Ada", None)
    assert admin.get("/api/v1/freezes", {"active": "true"}).json()["items"] == []
    repeat_response = post(commander, f"/freezes/{create_response.json()['id']}/lifting", {"reason": "Looked"})
    assert (repeat_response.status_code, repeat_response.json()["state"]) == (409, "lifted")


def test_freeze_requires_token_scope_and_permission(production: Environment, ivo: Person, sam: Person) -> None:
    body = {"stops": "rollbacks", "scope": "organisation", "reason": "Look first"}

    # In order: a token without the needed scope, a stakeholder (create, list), and a non-operator freezing everything.
    assert post(make_api_client(ivo, "write"), "/freezes", body).json()["code"] == "scope_missing"
    assert post(make_api_client(sam), "/freezes", body).status_code == 403
    assert make_api_client(sam).get("/api/v1/freezes").status_code == 403
    assert post(make_api_client(ivo), "/freezes", {**body, "scope": "all"}).status_code == 403
    assert not Freeze.objects.exists()


def test_other_tenants_freeze_returns_404(production: Environment, commander: Client, mallory: Person) -> None:
    body = {"stops": "rollbacks", "scope": "organisation", "reason": "Look first"}
    foreign_freeze_id = post(make_api_client(mallory), "/freezes", body).json()["id"]

    response = post(commander, f"/freezes/{foreign_freeze_id}/lifting", {"reason": "Looked"})

    assert response.status_code == 404


def test_only_admins_can_create_services(mavericks: Organisation, commander: Client) -> None:
    response = post(commander, "/services", {"slug": "portal", "name": "Portal"})

    assert (response.status_code, Service.objects.exists()) == (403, False)
