"""The setup wizard connects every hosting provider, including those that need several credentials."""

import pytest

from apps.deployments.models import Environment
from apps.providers.connections.cloud_identity import get_external_id
from apps.providers.connections.credentials import load_config
from apps.providers.models import Connection
from apps.providers.registry import get_provider, list_providers
from rollback_portal.sdk.shared.hosting import HostingProvider
from rollback_portal.simulators.shared.hosts import BAD_VERSION
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in

pytestmark = pytest.mark.django_db

HOST_SLUGS = [provider.slug for provider in list_providers() if isinstance(provider, HostingProvider)]


@pytest.fixture
def admin(monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    return PersonFactory(roles=["admin"])


def build_form_values(simulators, slug):
    """Return what a user enters for the simulator's account."""
    account, provider = simulators.account(slug), get_provider(slug)
    values = {"provider": slug, "base_url": simulators.get_url(slug), "is_continuous": "True"}
    if not provider.discovery_settings:
        return {**values, "token": next(iter(account["credentials"].values()))}
    values |= {f"{slug}-settings_{name}": account["settings"].get(name, "") for name in provider.discovery_settings}
    return values | {f"{slug}-credentials_{name}": value for name, value in account["credentials"].items()}


@pytest.mark.parametrize("slug", HOST_SLUGS)
def test_wizard_connects_the_host_and_finds_its_live_release(slug, admin, simulators):
    client, values = sign_in(admin), build_form_values(simulators, slug)

    response = client.post("/start/resources/", values)
    form = response.context["host_form"]
    assert form.errors == {}
    for secret in simulators.account(slug)["credentials"].values():
        assert secret not in response.content.decode()
    assert client.post("/start/connections/", {**values, "resource": form.resources[0].key}).status_code == 302

    assert Connection.objects.get().check_ok
    assert Environment.objects.get().live.reference == simulators.run_action(slug, "report")["references"][BAD_VERSION]


def test_missing_discovery_setting_is_named(admin, simulators):
    values = {**build_form_values(simulators, "aws_ecs"), "aws_ecs-settings_region": ""}

    response = sign_in(admin).post("/start/resources/", values)

    assert response.status_code == 422
    assert "region" in " ".join(response.context["host_form"].non_field_errors()).lower()


@pytest.mark.parametrize("path", ["/start/", "/connections/new/aws_ecs/"])
def test_forms_show_the_organisations_external_id(path, admin):
    assert get_external_id(admin.organisation_id) in sign_in(admin).get(path).content.decode()


def test_only_named_organisations_may_use_the_portals_identity(admin, simulators, monkeypatch):
    named, other = ConnectionFactory(simulators=simulators), ConnectionFactory(simulators=simulators)
    assert not load_config(named).may_use_portal_identity

    monkeypatch.setenv("CLOUD_IDENTITY_ORGANISATIONS", f"unknown, {named.organisation.slug}")

    assert load_config(named).may_use_portal_identity
    assert not load_config(other).may_use_portal_identity
    assert load_config(named).external_id != load_config(other).external_id
