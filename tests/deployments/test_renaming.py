"""Renaming services and environments: former slugs and names keep resolving and stay reserved."""

from typing import Any
from unittest.mock import Mock

import pytest
from django.db import IntegrityError, transaction
from django.test import Client

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.votes import require_acceptance
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment, Service
from apps.deployments.services.description import change_service
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.library import get_definition
from apps.releases.importing import deployment_import
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from apps.web.pickers.registry import get_picker
from rollback_portal.client.lookup import resolve_environment
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.support.clients import make_api_client, sign_in

FORMER = {"service": "portal", "environment": "production"}
PLAYBOOK = """
version: 1
slug: for-{slug}
name: For {slug}
fits: {{services: [{slug}]}}
steps:
  - {{name: Roll back, use: hosting.rollback, with: {{deployment: "{{target.reference}}"}}}}
"""


def send(client: Client, method: str, path: str, **body: Any) -> Any:
    return getattr(client, method)(f"/api/v1{path}", body, content_type="application/json")


@pytest.fixture
def admin(ada: Person) -> Client:
    return make_api_client(ada)


@pytest.fixture
def renamed(production: Environment, admin: Client) -> Environment:
    """Return portal production after it became shop eu."""
    assert send(admin, "patch", "/services/portal", slug="shop", name="Shop").json()["former_slugs"] == ["portal"]
    response = send(admin, "patch", "/services/portal/environments/production", name="eu")
    assert response.json()["former_names"] == ["production"]
    return Environment.objects.get(pk=production.pk)


def test_api_accepts_former_names(renamed: Environment, admin: Client, ivo: Person) -> None:
    commander = make_api_client(ivo)

    deployment = send(commander, "post", "/deployments", reference="dpl_1", version="v1", **FORMER).json()
    incident = send(commander, "post", "/incidents", title="Down", severity="P1", **FORMER).json()
    alert_rule = send(admin, "post", "/alert-rules", severity="P1", labels={"service": "portal"}, **FORMER).json()

    for resource in (deployment, incident, alert_rule):
        assert (resource["service"], resource["environment"]) == ("shop", "eu")
    assert admin.get("/api/v1/services/portal").json()["slug"] == "shop"
    assert commander.get("/api/v1/gate", {**FORMER, "version": "v2"}).status_code == 200
    for path in ("incidents", "deployments"):
        assert len(commander.get(f"/api/v1/{path}?service=portal").json()["items"]) == 1
    assert Event.objects.filter(kind__in=["service.renamed", "environment.renamed"]).count() == 2


def test_pages_redirect_only_users_who_can_see_the_service(renamed: Environment, ada: Person, mallory: Person) -> None:
    browser = sign_in(ada)

    assert browser.get("/services/portal/?a=b").url == "/services/shop/?a=b"
    assert browser.get("/services/portal/production/change/").url == "/services/shop/eu/change/"
    assert sign_in(mallory).get("/services/portal/").status_code == 404


def test_pickers_and_search_find_former_names(renamed: Environment, ada: Person, admin: Client) -> None:
    assert get_picker("services", ada).resolve_instance("portal") == renamed.service
    assert get_picker("environments", ada).resolve_instance("portal production") == renamed
    assert "/services/shop/" in admin.get("/api/v1/search?q=portal").content.decode()


def test_cli_and_imports_accept_former_names(renamed: Environment, admin: Client) -> None:
    portal = Mock(paginate=lambda path: admin.get(f"/api/v1{path}").json()["items"])

    assert resolve_environment(portal, "portal", None) == ("shop", "eu")
    assert resolve_environment(portal, None, "production") == ("shop", "eu")
    assert deployment_import._resolve_environment(FORMER, [renamed], None) == renamed


def test_releases_api_accepts_a_former_slug(renamed: Environment, admin: Client) -> None:
    DeploymentFactory(environment=renamed, version="v1.2.0")

    release = admin.get("/api/v1/services/portal/releases/1.2.0").json()
    assert (release["service"], release["deployments"][0]["environment"]) == ("shop", "eu")


def test_former_names_are_reserved_for_their_owner(renamed: Environment, admin: Client) -> None:
    other_service = ServiceFactory(organisation=renamed.organisation, slug="api")
    EnvironmentFactory(service=renamed.service, name="us")

    assert send(admin, "post", "/services", slug="portal", name="Portal").status_code == 409
    assert send(admin, "patch", "/services/api", slug="portal").status_code == 409
    assert send(admin, "patch", "/services/api", slug="Not a slug").status_code == 422
    assert send(admin, "post", "/services/shop/environments", name="production").status_code == 409
    assert send(admin, "patch", "/services/shop/environments/us", name="production").status_code == 409
    with pytest.raises(IntegrityError), transaction.atomic():  # the trigger former_slugs_stay_reserved
        Service.objects.filter(pk=other_service.pk).update(slug="portal")
    assert ServiceFactory(slug="portal").organisation != renamed.organisation
    assert send(admin, "patch", "/services/shop", slug="portal").json()["former_slugs"] == ["shop"]


def test_forms_rename_and_keep_the_input_on_a_conflict(production: Environment, ada: Person) -> None:
    ServiceFactory(organisation=production.organisation, slug="api")
    browser, fields = sign_in(ada), {"name": "Shop", "rto_minutes": "60"}

    conflict = browser.post("/services/portal/change/", {**fields, "slug": "api"})
    assert (conflict.status_code, list(conflict.context["form"].errors)) == (422, ["slug"])
    assert browser.post("/services/portal/change/", {**fields, "slug": "shop"}).url == "/services/shop/"
    browser.post("/services/portal/production/change/", {"name": "eu"})
    assert Environment.objects.get(pk=production.pk).name == "eu"


def test_rename_neither_escapes_nor_captures_a_playbook(production: Environment, admin: Client) -> None:
    drafts = [
        playbooks.create_draft(production.organisation, by=SYSTEM, content=PLAYBOOK.format(slug=slug))
        for slug in ("portal", "sandbox")
    ]
    for draft in drafts:
        playbooks.publish(draft, by=SYSTEM, comment="For the test")

    assert send(admin, "patch", "/services/portal", slug="sandbox").json()["code"] == "in_use"
    service = change_service(production.service, by=SYSTEM, slug="shop")
    assert [get_definition(draft).applies_to.includes_service(service.known_slugs) for draft in drafts] == [True, False]


def test_typed_confirmation_accepts_the_old_and_the_new_slug(renamed: Environment) -> None:
    approval_request = ApprovalRequest(environment=renamed, confirmation_text="portal")

    for slug in ("portal", "Shop"):
        require_acceptance(approval_request, [], slug)
    with pytest.raises(InvalidInputError):
        require_acceptance(approval_request, [], "api")
