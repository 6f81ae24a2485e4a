"""Connection pages for monitoring providers. Webhook-only providers need no base URL."""

from typing import Any

import pytest
from django.test import Client

from apps.accounts.models import Organisation
from apps.providers.models import Connection
from rollback_portal.simulators import Simulators
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.providers.support.connection_pages import page_text
from tests.support.clients import sign_in

pytestmark = pytest.mark.usefixtures("allow_loopback")
MONITORING = ("sentry", "prometheus", "posthog", "datadog", "alertmanager", "grafana")


@pytest.fixture
def team(db: None, settings: Any) -> Organisation:
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    return OrganisationFactory()


@pytest.fixture
def admin(team: Organisation) -> Client:
    return sign_in(PersonFactory(organisation=team, roles=["admin"]))


def build_form_data(simulators: Simulators, slug: str) -> dict[str, str]:
    """Return form data for the simulator's account."""
    account = simulators.account(slug)
    fields = {f"settings_{name}": value for name, value in account["settings"].items()}
    fields |= {f"credentials_{name}": value for name, value in account["credentials"].items()}
    return {"name": f"Our {slug}", "base_url": simulators.get_url(slug), **fields}


@pytest.mark.parametrize("slug", MONITORING)
def test_connection_is_checked_on_creation(admin: Client, simulators: Simulators, slug: str) -> None:
    response = admin.post(f"/connections/new/{slug}/", build_form_data(simulators, slug), follow=True)
    assert response.status_code == 200
    page = page_text(response)
    assert "Connected" in page
    for secret in simulators.account(slug)["credentials"].values():
        assert secret not in page
    assert Connection.objects.get().check_ok is True


@pytest.mark.parametrize("slug", ["alertmanager", "grafana"])
def test_webhook_only_provider_needs_no_base_url(admin: Client, simulators: Simulators, slug: str) -> None:
    response = admin.post(
        f"/connections/new/{slug}/", {**build_form_data(simulators, slug), "base_url": ""}, follow=True
    )
    assert "can still send alerts" in page_text(response)
    assert f"/hooks/{slug}/{Connection.objects.get().pk}" in page_text(response)


def test_queried_provider_requires_base_url(admin: Client, simulators: Simulators) -> None:
    response = admin.post("/connections/new/prometheus/", {**build_form_data(simulators, "prometheus"), "base_url": ""})
    assert response.status_code == 422
    assert not Connection.objects.exists()
