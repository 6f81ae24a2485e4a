"""Service and freeze pages, used with plain HTML forms."""

import socket
from typing import Any

import pytest
from django.test import Client
from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import Deployment, Environment, Freeze, FreezeSwitch, Pin, Service
from apps.releases.overview import get_production_environments, summarize_environments
from apps.releases.tracking.live_release import record_went_live
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in

pytestmark = pytest.mark.core


@pytest.fixture
def admin(ada: Person) -> Client:
    """A browser session for the administrator, Ada."""
    return sign_in(ada)


@pytest.fixture
def commander(ivo: Person) -> Client:
    """A browser session for the incident commander, Ivo."""
    return sign_in(ivo)


def get_text(response: Any) -> str:
    """Return the response's HTML with whitespace collapsed."""
    return " ".join(response.content.decode().split())


def test_service_and_environment_can_be_created_by_form(mavericks: Organisation, admin: Client) -> None:
    hosting = ConnectionFactory(organisation=mavericks, name="Vercel portal")

    create_response = admin.post("/services/new/", {"name": "Portal", "slug": "portal", "rto_minutes": 60})
    assert create_response["Location"] == "/services/portal/environments/new/"
    assert "Vercel portal" in get_text(admin.get(create_response["Location"]))
    environment_response = admin.post(
        create_response["Location"],
        {
            "name": "production",
            "kind": "production",
            "public_url": "https://portal.example",
            "serving_path": "/api/health",
            "serving_json": "version",
            "connections_hosting": str(hosting.pk),
            "monitoring_continuous": "True",
        },
    )

    assert environment_response["Location"] == "/services/portal/"
    environment = Environment.objects.get()
    assert environment.version_endpoint == {"path": "/api/health", "json": "version"}
    assert environment.connections.get().connection == hosting
    assert "Vercel portal" in get_text(admin.get("/services/portal/"))


def test_new_environment_form_asks_whether_it_scales_to_zero(production: Environment, admin: Client) -> None:
    page, values = "/services/portal/environments/new/", {"name": "staging", "kind": "staging"}
    question = admin.get(page).context["form"]["monitoring_continuous"]
    assert [choice.data["selected"] for choice in question] == [False, False]
    assert admin.post(page, values).context["form"].has_error("monitoring_continuous", "required")

    admin.post(page, {**values, "monitoring_continuous": "False"})

    assert {row.name: row.monitoring.is_continuous for row in Environment.objects.all()} == {
        "production": True,
        "staging": False,
    }


def test_connection_can_be_added_later_by_form(production: Environment, admin: Client) -> None:
    later = ConnectionFactory(organisation=production.organisation, name="Vercel portal")
    page = "/services/portal/production/change/"

    assert "Vercel portal" in get_text(admin.get(page))
    response = admin.post(page, {"public_url": "https://portal.example", "connections_hosting": str(later.pk)})

    assert response["Location"] == "/services/portal/"
    assert production.connections.get().connection == later
    assert admin.post(page, {"public_url": "ftp://x"}).status_code == 422


def test_form_shows_field_errors(mavericks: Organisation, admin: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    ServiceFactory(organisation=mavericks, slug="portal")

    duplicate_response = admin.post("/services/new/", {"name": "Portal", "slug": "portal", "rto_minutes": 60})
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}"
        form_data = {"name": "production", "kind": "production", "public_url": url, "monitoring_continuous": "True"}
        private_url_response = admin.post("/services/portal/environments/new/", form_data)

    assert duplicate_response.status_code == 422
    assert "slug “portal” already exists" in get_text(duplicate_response)
    assert private_url_response.status_code == 422
    assert 'id="id_public_url_error"' in get_text(private_url_response)
    assert "Address not allowed" in get_text(private_url_response)
    assert Service.objects.count() == 1


def test_form_excludes_other_tenants_connections(production: Environment, admin: Client, mallory: Person) -> None:
    ConnectionFactory(organisation=production.organisation)
    foreign = ConnectionFactory(organisation=mallory.organisation, name="Their account")
    page = "/services/portal/environments/new/"

    values = {"name": "staging", "kind": "staging", "monitoring_continuous": "True"}
    response = admin.post(page, {**values, "connections_hosting": str(foreign.pk)})

    assert "Their account" not in get_text(admin.get(page))
    assert response.status_code == 422
    assert Environment.objects.count() == 1


def test_list_shows_live_release_and_rollback_target(production: Environment, commander: Client) -> None:
    DeploymentFactory(environment=production, version="v2.30.4", hours_ago=90, good=True)
    DeploymentFactory(environment=production, version="v2.31.0", hours_ago=1)

    page = get_text(commander.get("/services/"))

    assert "v2.31.0" in page
    assert "v2.30.4" in page


def test_list_query_count_is_bounded(mavericks: Organisation, django_assert_max_num_queries: Any) -> None:
    for _ in range(5):
        environment = EnvironmentFactory(service=ServiceFactory(organisation=mavericks))
        DeploymentFactory(environment=environment, hours_ago=3, good=True)
        DeploymentFactory(environment=environment)

    with django_assert_max_num_queries(4):
        lines = summarize_environments(get_production_environments(mavericks))

    assert len(lines) == 5
    assert all(line.rollback_target for line in lines)


def test_rollback_target_prefers_deployment_still_available_at_host(production: Environment) -> None:
    older = DeploymentFactory(environment=production, version="v1", hours_ago=90, good=True)
    unavailable = DeploymentFactory(environment=production, version="v2", hours_ago=50, good=True)
    DeploymentFactory(environment=production, version="v3")
    Deployment.objects.filter(pk=unavailable.pk).update(usable=False)

    assert summarize_environments(get_production_environments(production.organisation))[0].rollback_target == older


def test_return_to_a_rolled_back_release_is_not_called_a_rollback(production: Environment, commander: Client) -> None:
    faulty = DeploymentFactory(environment=production, version="v2")
    record_went_live(production, faulty, by=SYSTEM, pinned=True)
    Deployment.objects.filter(pk=faulty.pk).update(rolled_back_by="RB-1")

    assert "Production was returned to v2" in get_text(commander.get("/services/portal/"))


def test_page_shows_production_is_pinned(production: Environment, commander: Client) -> None:
    old = DeploymentFactory(environment=production, version="v2.30.4", hours_ago=90, good=True)
    DeploymentFactory(environment=production, version="v2.31.0")
    record_went_live(production, old, by=SYSTEM, pinned=True)

    page = get_text(commander.get("/services/portal/"))
    assert "Production was rolled back to v2.30.4" in page
    assert "Could not determine whether auto-promotion is off at the hosting provider." in page

    production.pins.update(is_enforced_by_provider=True)
    page = get_text(commander.get("/services/portal/"))
    assert "Releases to production are blocked." in page
    assert "until someone rolls forward" in page
    assert f'href="/rollbacks/roll-forward/{production.pk}/"' in page


def test_deployment_is_registered_and_marked_good_by_forms(production: Environment, commander: Client) -> None:
    registered = commander.post(
        "/services/portal/production/deployments/new/",
        {
            "version": "v1",
            "reference": "dpl_1",
            "deployed_at": "2026-08-18T14:02",
            "good": "",
            "migrations": "0042 destructive irreversible",
            "flags": "share\n\nfast",
        },
    )
    assert registered.status_code == 302, get_text(registered)
    release = Deployment.objects.get()
    # An empty "good" field is stored as None: not yet marked good or bad.
    assert (release.good, release.flags) == (None, ["share", "fast"])
    assert release.migrations[0]["reversible"] is False

    status_url = f"/services/portal/production/deployments/{release.pk}/status/"
    # A reason is required.
    assert commander.post(status_url, {"good": "yes"}).status_code == 422
    commander.post(status_url, {"good": "yes", "reason": "Four quiet days"})

    release.refresh_from_db()
    assert release.good is True


def test_form_reports_no_migrations_only_with_the_checkbox(production: Environment, commander: Client) -> None:
    page = "/services/portal/production/deployments/new/"
    commander.post(page, {"version": "v1", "reference": "dpl_1"})
    commander.post(page, {"version": "v2", "reference": "dpl_2", "has_no_migrations": "on"})
    contradiction = {"migrations": "0042 additive reversible", "has_no_migrations": "on"}
    assert commander.post(page, {"version": "v3", "reference": "dpl_3", **contradiction}).status_code == 422
    reports = {deployment.version: deployment.has_migration_report for deployment in production.deployments.all()}
    assert reports == {"v1": False, "v2": True}


def test_unparseable_migration_shows_field_error(production: Environment, commander: Client) -> None:
    page = "/services/portal/production/deployments/new/"

    response = commander.post(page, {"version": "v1", "reference": "dpl_1", "migrations": "drop tokens"})

    assert response.status_code == 422
    assert "Each line must contain an ID" in get_text(response)


def test_other_tenants_and_stakeholders_cannot_make_changes(
    production: Environment, mallory: Person, sam: Person
) -> None:
    stranger, stakeholder = sign_in(mallory), sign_in(sam)

    assert stranger.get("/services/portal/").status_code == 404
    assert stranger.post("/services/portal/production/sync/").status_code == 404
    assert stranger.get("/services/portal/production/deployments/new/").status_code == 404
    assert stakeholder.get("/services/portal/").status_code == 200
    assert stranger.get("/services/portal/production/change/").status_code == 404
    assert stakeholder.get("/services/portal/production/change/").status_code == 403
    assert stakeholder.get("/services/new/").status_code == 403
    assert stakeholder.get("/services/portal/production/deployments/new/").status_code == 403
    assert stakeholder.get("/freezes/").status_code == 403


def test_stakeholder_sees_freeze_but_not_reason(production: Environment, ivo: Person, sam: Person) -> None:
    start_freeze(ivo.organisation, by=ivo, stops="deployments", scope="organisation", reason="The token leak")

    assert "The token leak" in get_text(sign_in(ivo).get("/services/portal/"))
    page = get_text(sign_in(sam).get("/services/portal/"))
    assert "Deployments frozen" in page
    assert "The token leak" not in page


def test_freeze_needs_one_person_and_lifting_needs_two(
    production: Environment, admin: Client, commander: Client
) -> None:
    where = f"environment:{production.pk}"
    commander.post("/freezes/", {"stops": "rollbacks", "scope": where, "reason": "Look first"})
    freeze = Freeze.objects.get()
    assert FreezeSwitch.objects.get().frozen

    commander.post(f"/freezes/{freeze.pk}/lifting/", {"reason": "Looked"})
    requester_html, approver_html = get_text(commander.get("/freezes/")), get_text(admin.get("/freezes/"))
    assert "You cannot approve your own request" in requester_html
    assert "Approve: Lift the freeze on rollbacks for portal production" in approver_html
    approval_request = Freeze.objects.get().approval_request
    vote = {"decision": "approve", "content_hash": approval_request.content_hash}
    admin.post(f"/approvals/{approval_request.pk}/votes/", vote)

    assert not FreezeSwitch.objects.get().frozen
    assert "No active freezes" in get_text(admin.get("/freezes/"))


def test_freeze_page_lists_releases_blocked_by_a_rollback(production: Environment, admin: Client) -> None:
    deployment = DeploymentFactory(environment=production)
    pin = Pin.objects.create(
        organisation=production.organisation, environment=production, deployment=deployment, since=timezone.now()
    )
    assert 'id="blocked-releases"' in admin.get("/freezes/").content.decode()
    Pin.objects.filter(pk=pin.pk).update(lifted_at=timezone.now())
    assert 'id="blocked-releases"' not in admin.get("/freezes/").content.decode()


def test_organisation_admin_is_not_offered_global_freeze(production: Environment, ada: Person) -> None:
    assert "All organisations" not in get_text(sign_in(ada).get("/freezes/new/"))
    response = sign_in(ada).post("/freezes/", {"stops": "rollbacks", "scope": "all", "reason": "x"})

    assert response.status_code == 422
    assert not Freeze.objects.exists()


def test_get_requests_have_no_side_effects(production: Environment, admin: Client) -> None:
    for path in ("/services/new/", "/freezes/", "/services/portal/", "/services/"):
        before = Service.objects.count(), Freeze.objects.count()
        assert admin.get(path).status_code == 200
        assert (Service.objects.count(), Freeze.objects.count()) == before
    assert admin.get("/services/portal/production/sync/").status_code == 405
