"""The verification window in the API and the forms, and the verdict in the API."""

import pytest
from django.urls import reverse

from apps.deployments.models import QUEUED_REASON
from tests.deployments.factories import DeploymentFactory
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

ENVIRONMENTS_PATH = "/api/v1/services/portal/environments"
JSON = "application/json"


def test_api_sets_and_changes_the_window(production, ada):
    api = make_api_client(ada)
    assert api.post(ENVIRONMENTS_PATH, {"name": "europe"}, JSON).json()["verification_minutes"] == 30
    assert api.post(ENVIRONMENTS_PATH, {"name": "asia", "verification_minutes": 2}, JSON).status_code == 201

    assert api.patch(f"{ENVIRONMENTS_PATH}/asia", {}, JSON).json()["verification_minutes"] == 2
    assert api.patch(f"{ENVIRONMENTS_PATH}/asia", {"verification_minutes": 1}, JSON).json()["verification_minutes"] == 1


@pytest.mark.parametrize("minutes", [0, -1, 1441, 1.5, True, "soon"])
def test_api_rejects_an_invalid_window(production, ada, minutes):
    response = make_api_client(ada).patch(f"{ENVIRONMENTS_PATH}/production", {"verification_minutes": minutes}, JSON)

    assert response.status_code in (400, 422)
    assert "verification_minutes" in response.content.decode()


def test_form_changes_the_window_and_keeps_it_if_the_field_is_missing(production, ada):
    browser = sign_in(ada)
    path = reverse("deployments:change_environment", args=["portal", "production"])

    assert browser.post(path, {"verification_minutes": 5}).status_code == 302
    assert browser.post(path, {"name": "production"}).status_code == 302

    assert browser.get(path).context["form"]["verification_minutes"].value() == 5


def test_live_deployment_is_pending_in_the_api(production, ada):
    DeploymentFactory(environment=production)

    (deployment,) = make_api_client(ada).get("/api/v1/deployments").json()["items"]

    expected = {"state": "pending", "reason": QUEUED_REASON, "coverage": "", "is_single_page": False}
    assert deployment["verification"] == expected
