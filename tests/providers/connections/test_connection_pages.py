"""Connection pages: a connection is checked on save and its credentials are never displayed."""

from typing import Any

import pytest
from django.test import Client

from apps.accounts.models import Organisation
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.models import Connection
from rollback_portal.simulators import Simulators
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.providers.support.connection_pages import page_text
from tests.support.clients import sign_in

pytestmark = pytest.mark.usefixtures("allow_loopback")

SECRET = "token-that-nobody-may-see"


@pytest.fixture
def team(db: None, settings: Any) -> Organisation:
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    return OrganisationFactory()


@pytest.fixture
def admin(team: Organisation) -> Client:
    return sign_in(PersonFactory(organisation=team, roles=["admin"]))


def build_form_data(simulators: Simulators, **overrides: str) -> dict[str, str]:
    """Return valid form data for connecting to the Vercel simulator."""
    account = simulators.account("vercel")
    fields = {f"settings_{name}": value for name, value in account["settings"].items()}
    fields |= {f"credentials_{name}": value for name, value in account["credentials"].items()}
    return {"name": "Vercel portal", "base_url": simulators.get_url("vercel"), **fields, **overrides}


def test_every_provider_is_offered(admin: Client) -> None:
    html = page_text(admin.get("/connections/new/"))

    assert [provider.name for provider in registry.list_providers() if provider.name not in html] == []


def test_tile_has_logo_or_category_icon(admin: Client) -> None:
    tiles = {tile.provider.slug: tile for tile in admin.get("/connections/new/").context["tiles"]}
    assert tiles["vercel"].logo_url.endswith("#vercel")
    assert (tiles["launchdarkly"].logo_url, tiles["launchdarkly"].category.icon) == ("", "flag")


def test_getting_started_searches_all_providers(admin: Client) -> None:
    assert [tile.provider.slug for tile in admin.get("/start/?q=launchdarkly").context["tiles"]] == ["launchdarkly"]


def test_every_credential_declares_source_and_scope(admin: Client) -> None:
    fields = [field for provider in registry.list_providers() for field in provider.credentials]
    assert [field.label for field in fields if not field.source] == []
    assert {field.name for field in fields if not field.scope} <= {
        "webhook_secret", "signing_secret", "signing_key", "signing_key_id",  # signing keys
        "app_id", "certificate", "environment", "management_email", "tenant", "username",  # not access tokens
        "kubeconfig", "context", "client_certificate", "client_key", "access_key_id", "session_token",
    }  # fmt: skip
    token_field, html = registry.get_provider("vercel").credentials[0], page_text(admin.get("/connections/new/vercel/"))
    assert token_field.source in html
    assert token_field.scope in html


def test_providers_can_be_searched_by_capability(admin: Client) -> None:
    html = page_text(admin.get("/connections/new/?q=RESTORE+database"))
    assert "Neon" in html
    assert "Supabase" in html
    assert "Slack" not in html
    assert "No providers match" in page_text(admin.get("/connections/new/?q=carrier+pigeon"))


def test_connection_is_checked_on_creation(admin: Client, simulators: Simulators) -> None:
    response = admin.post("/connections/new/vercel/", build_form_data(simulators), follow=True)

    assert response.status_code == 200
    assert "Connected" in page_text(response)
    assert "Authenticated. Found project" in page_text(response)
    assert Connection.objects.get().check_ok is True


def test_connection_with_wrong_token_is_saved_and_can_be_fixed(
    admin: Client, team: Organisation, simulators: Simulators
) -> None:
    create_response = admin.post(
        "/connections/new/vercel/", build_form_data(simulators, credentials_token="wrong-token"), follow=True
    )
    assert "Check failed" in page_text(create_response)
    assert "wrong-token" not in page_text(create_response)
    connection = Connection.objects.get()

    token = simulators.account("vercel")["credentials"]["token"]
    response = admin.post(f"/connections/{connection.pk}/credentials/", {"credentials_token": token}, follow=True)

    assert "Connected" in page_text(response)
    assert credentials.load_config(Connection.objects.get()).credentials == {"token": token}


@pytest.fixture
def webhook_connection(admin: Client, simulators: Simulators) -> Connection:
    """A connection that also has a webhook secret."""
    admin.post("/connections/new/vercel/", build_form_data(simulators, credentials_webhook_secret=SECRET))
    return Connection.objects.get()


def get_credentials(connection: Connection) -> Any:
    return credentials.load_config(Connection.objects.get(pk=connection.pk)).credentials


def test_replacing_token_keeps_other_credentials(admin: Client, webhook_connection: Connection) -> None:
    url = f"/connections/{webhook_connection.pk}/"
    assert "Leave a field blank to keep its current value" in page_text(admin.get(url))

    admin.post(f"{url}credentials/", {"credentials_token": "new", "credentials_webhook_secret": ""})

    assert get_credentials(webhook_connection) == {"token": "new", "webhook_secret": SECRET}


def test_optional_credential_can_be_removed(admin: Client, webhook_connection: Connection) -> None:
    token = get_credentials(webhook_connection)["token"]
    url = f"/connections/{webhook_connection.pk}/"
    assert "Remove stored value: Webhook secret" in page_text(admin.get(url))
    assert "Remove stored value: Access token" not in page_text(admin.get(url))

    # The token is required, so the request to remove it is ignored.
    admin.post(f"{url}credentials/", {"remove_webhook_secret": "on", "remove_token": "on"})

    assert get_credentials(webhook_connection) == {"token": token}


def test_empty_credentials_form_is_rejected(admin: Client, webhook_connection: Connection) -> None:
    response = admin.post(f"/connections/{webhook_connection.pk}/credentials/", {"credentials_token": ""})

    assert response.status_code == 422
    assert "Enter at least one credential" in page_text(response)
    assert Connection.objects.get().version == webhook_connection.version


def test_undecryptable_credentials_must_all_be_reentered(
    admin: Client, webhook_connection: Connection, settings: Any
) -> None:
    # A valid key, but not the one that encrypted the credentials.
    settings.ENCRYPTION_KEYS = ["MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="]
    url = f"/connections/{webhook_connection.pk}/"
    assert "Leave a field blank to keep its current value" not in page_text(admin.get(url))

    assert admin.post(f"{url}credentials/", {"credentials_webhook_secret": "new"}).status_code == 422
    admin.post(f"{url}credentials/", {"credentials_token": "new"})

    assert get_credentials(webhook_connection) == {"token": "new"}


def test_invalid_form_does_not_echo_credentials(admin: Client) -> None:
    response = admin.post("/connections/new/vercel/", {"name": "", "credentials_token": SECRET})

    assert response.status_code == 422
    assert SECRET not in page_text(response)
    assert not Connection.objects.exists()


def test_private_url_shows_field_error(admin: Client, simulators: Simulators, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "")

    response = admin.post("/connections/new/vercel/", build_form_data(simulators))

    assert response.status_code == 422
    assert 'id="id_base_url_error"' in page_text(response)
    assert "Address not allowed" in page_text(response)


def test_headers_are_entered_as_json(admin: Client) -> None:
    form_data = {"name": "Own site", "base_url": "http://127.0.0.1:1", "credentials_headers": "not json"}

    assert "Invalid JSON" in page_text(admin.post("/connections/new/http/", form_data))
    admin.post("/connections/new/http/", {**form_data, "credentials_headers": '{"X-Key": "abc"}'})

    assert credentials.load_config(Connection.objects.get()).credentials == {"headers": {"X-Key": "abc"}}


def test_check_now_updates_connection_status(admin: Client, team: Organisation, simulators: Simulators) -> None:
    connection = ConnectionFactory(organisation=team, simulators=simulators)
    url = f"/connections/{connection.pk}/"
    assert "Not checked yet" in page_text(admin.get(url))

    assert "Connected" in page_text(admin.post(f"{url}checks/", follow=True))


def test_other_organisation_connections_return_404(admin: Client) -> None:
    foreign = ConnectionFactory()

    assert admin.get(f"/connections/{foreign.pk}/").status_code == 404
    assert admin.post(f"/connections/{foreign.pk}/checks/").status_code == 404
    assert admin.post(f"/connections/{foreign.pk}/credentials/", {}).status_code == 404
    assert foreign.name not in page_text(admin.get("/connections/"))


def test_commander_can_check_but_not_manage_connections(team: Organisation, simulators: Simulators) -> None:
    commander = sign_in(PersonFactory(organisation=team, roles=["incident-commander"]))
    connection = ConnectionFactory(organisation=team, simulators=simulators)

    assert commander.post(f"/connections/{connection.pk}/checks/").status_code == 302
    assert commander.get("/connections/new/").status_code == 403
    assert commander.post("/connections/new/vercel/", {}).status_code == 403
    url = f"/connections/{connection.pk}/credentials/"
    assert commander.post(url, {"credentials_token": SECRET}).status_code == 403
    assert "Replace and check credentials" not in page_text(commander.get(f"/connections/{connection.pk}/"))


def test_stakeholder_cannot_list_connections(team: Organisation) -> None:
    stakeholder = sign_in(PersonFactory(organisation=team, roles=["stakeholder"]))

    assert stakeholder.get("/connections/").status_code == 403


def test_edited_connection_is_updated_and_rechecked(admin: Client, simulators: Simulators) -> None:
    account = simulators.account("vercel")
    connection = ConnectionFactory(
        organisation=Organisation.objects.get(), provider="vercel", settings={"project_id": "prj_old"}
    )
    settings_fields = {f"settings_{name}": value for name, value in account["settings"].items()}
    admin.post(
        f"/connections/{connection.pk}/change/",
        {"name": "Vercel shop", "base_url": simulators.get_url("vercel"), **settings_fields},
    )
    connection.refresh_from_db()
    assert (connection.name, connection.settings["project_id"], connection.version) == ("Vercel shop", "prj_portal", 2)
    assert connection.checked_at is not None
    assert "updated the connection “Vercel shop”" in page_text(admin.get("/audit/"))


def test_removed_connection_is_hidden_and_its_credentials_erased(admin: Client) -> None:
    connection = ConnectionFactory(organisation=Organisation.objects.get(), name="Old Slack")
    shop = ServiceFactory(organisation=connection.organisation)
    environment = EnvironmentFactory(service=shop, connections={"hosting": connection})
    # A connection cannot be removed while an environment uses it.
    assert "uses “Old Slack” as its hosting connection" in page_text(
        admin.post(f"/connections/{connection.pk}/removal/")
    )
    environment.connections.all().delete()
    admin.post(f"/connections/{connection.pk}/removal/")
    connection.refresh_from_db()
    assert connection.encrypted_credentials == ""
    # Ignore the success message, which names the connection.
    assert "Old Slack" not in page_text(admin.get("/connections/")).replace("“Old Slack” removed", "")
    assert admin.get(f"/connections/{connection.pk}/").status_code == 404
    assert ConnectionFactory(organisation=connection.organisation, name="Old Slack").pk, "the name can be reused"
