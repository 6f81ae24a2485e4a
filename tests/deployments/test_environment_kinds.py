"""Environment kinds: leaving production needs approval, and an unknown kind counts as production."""

from __future__ import annotations

import pytest
from django.test import Client

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment
from apps.deployments.services import lifecycle
from apps.releases.overview import get_production_environments, summarize_environments
from apps.releases.tracking.registration import register_deployment
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.support.clients import make_api_client, sign_in

ENVIRONMENTS_URL = "/api/v1/services/portal/environments"
KNOWN_KINDS = "production, staging, preview or development"


@pytest.fixture
def admin(ada: Person) -> Client:
    """The administrator's API client."""
    return make_api_client(ada)


def test_kind_is_normalised_for_case_and_whitespace(production: Environment, admin: Client) -> None:
    response = admin.post(ENVIRONMENTS_URL, {"name": "twin", "kind": " PRODUCTION "}, "application/json")
    assert (response.status_code, response.json()["kind"]) == (201, "production")


@pytest.mark.parametrize("kind", ["Prod", "live", "", "production staging"])
def test_unknown_kind_is_rejected_with_valid_choices(kind: str, production: Environment, admin: Client) -> None:
    response = admin.post(ENVIRONMENTS_URL, {"name": "twin", "kind": kind}, "application/json")
    assert response.status_code == 422
    assert response.json()["field"] == "kind"
    assert KNOWN_KINDS in response.json()["detail"]
    assert production.service.environments.count() == 1


def test_lifecycle_function_validates_kind(production: Environment, ada: Person) -> None:
    with pytest.raises(InvalidInputError, match=KNOWN_KINDS):
        lifecycle.create_environment(production.service, by=ada, name="twin", kind="prod")


def test_staging_can_become_production_through_api_and_page(
    production: Environment, ada: Person, admin: Client
) -> None:
    # Environment "one" is changed through the API (200), and "two" through the form (302).
    for name, change in {
        "one": lambda: admin.patch(f"{ENVIRONMENTS_URL}/one", {"kind": "Production"}, "application/json"),
        "two": lambda: sign_in(ada).post("/services/portal/two/change/", {"kind": "production"}),
    }.items():
        environment = EnvironmentFactory(service=production.service, name=name, kind="staging")
        assert change().status_code in (200, 302)
        environment.refresh_from_db()
        assert environment.is_production
        event = Event.objects.filter(kind="environment.changed", subject_id=environment.pk).get()
        assert "kind changed from staging to production" in event.text


def test_changing_kind_from_production_requires_approval(production: Environment, ada: Person, admin: Client) -> None:
    carl = PersonFactory(organisation=ada.organisation, name="Carl", roles=["cto"])
    assert (
        admin.patch(f"{ENVIRONMENTS_URL}/{production.name}", {"kind": "staging"}, "application/json").status_code == 200
    )
    page = sign_in(ada).post(f"/services/portal/{production.name}/change/", {"kind": "staging"}, follow=True)
    assert "Requires one more approval from: Carl" in page.content.decode()
    production.refresh_from_db()
    assert production.is_production
    approval_request = ApprovalRequest.objects.get(kind="control.change")
    cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=carl)
    production.refresh_from_db()
    assert production.kind == "staging"


def test_unknown_legacy_kind_counts_as_production(production: Environment, ada: Person) -> None:
    old, trials = (EnvironmentFactory(service=production.service, name=name) for name in ("old", "trials"))
    Environment.objects.filter(pk=old.pk).update(kind="Live ")
    Environment.objects.filter(pk=trials.pk).update(kind="Staging")
    assert {
        line.environment for line in summarize_environments(get_production_environments(production.organisation))
    } == {production, old}
    page = sign_in(ada).get("/services/portal/old/change/").content.decode()
    assert '<option value="production" selected>' in page
    assert sign_in(ada).get("/services/portal/").status_code == 200


def test_stakeholder_sees_no_release_details(production: Environment, sam: Person) -> None:
    register_deployment(production, by=SYSTEM, reference="dpl_secret", version="v7.7.7")
    page, api = sign_in(sam), make_api_client(sam)
    bodies = [page.get(path).content.decode() for path in ("/services/", "/services/portal/")]
    bodies += [api.get(f"/api/v1{path}").content.decode() for path in ("/services", "/services/portal")]
    # Matches both the slug "portal" and the name "Portal".
    assert all("ortal" in text for text in bodies)
    assert not [text for text in bodies if "v7.7.7" in text or "dpl_secret" in text]
    assert api.get("/api/v1/deployments").status_code == 403
