"""Stored secrets are sent only to the destination that they were entered or approved for."""

import hashlib
import hmac
import json
from importlib import import_module
from uuid import uuid4

import pytest
from cryptography.fernet import Fernet
from django.db import connection as database

from apps.accounts.dual_control import list_pending_changes
from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle as approval_requests
from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.getting_started.discovery import discover_resources
from apps.providers import registry
from apps.providers.connections import credential_release, key_rotation, lifecycle, webhooks
from apps.providers.connections.credentials import CredentialsWithheldError, get_withheld_reason, load_config
from apps.providers.models import Connection, RunnerJob
from apps.providers.runners import lifecycle as runners
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.distribution import VERSION
from rollback_portal.sdk.runners import Job, JobKind, JobStatus
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.adapters.support.raw import respond_with
from tests.conventions.sources import ROOT
from tests.db_snapshots import shared_rows
from tests.providers.factories import ConnectionFactory
from tests.runners.records import create_enrolled_runner, set_last_seen
from tests.support.clients import make_api_client, sign_in

migration = import_module("apps.providers.migrations.0007_credentials_destination")
pytestmark = [pytest.mark.core, pytest.mark.django_db, pytest.mark.usefixtures("allow_loopback")]

# Nothing is sent to these URLs: the tests that make requests start their own servers.
OLD_URL, NEW_URL = "http://127.0.0.1:1/shop", "http://127.0.0.1:2/shop"
HEADERS = {"headers": {"Authorization": "Bearer old-secret"}}
NEW_HEADERS = {"headers": {"Authorization": "Bearer new-secret"}}


@pytest.fixture
@shared_rows()
def admin():
    return PersonFactory(organisation=OrganisationFactory(), roles=["admin"])


@pytest.fixture
@shared_rows()
def approver(admin):
    return PersonFactory(organisation=admin.organisation, roles=["founder"])


@pytest.fixture
@shared_rows()
def connection(admin):
    return ConnectionFactory(organisation=admin.organisation, provider="http", base_url=OLD_URL, credentials=HEADERS)


def is_withheld(connection):
    try:
        load_config(Connection.objects.get(pk=connection.pk))
    except CredentialsWithheldError:
        return True
    return False


def decide(approver, decision="approve"):
    request = ApprovalRequest.objects.get(state="open")
    approval_requests.cast_vote(request, Ballot(decision, request.content_hash, note="Seen"), by=approver)


def patch(person, connection, **body):
    response = make_api_client(person).patch(f"/api/v1/connections/{connection.pk}", body, "application/json")
    assert response.status_code == 200, response.content
    return response.json()


def connect(admin, provider, settings, credentials, **fields):
    """Create a connection, with a valid-looking value for each required setting that `settings` omits."""
    adapter = registry.get_provider(provider)
    required = {field.name: "shop" for field in adapter.settings if field.required}
    if adapter.address_schemes:
        fields.setdefault("base_url", f"{adapter.address_schemes[0]}://127.0.0.1:1")
    return ConnectionFactory(
        organisation=admin.organisation,
        provider=provider,
        settings=required | settings,
        credentials=credentials,
        **fields,
    )


def enrol(runner, by):
    return runners.enrol(runners.renew_enrolment_token(runner, by=by)[1], hostname="other", version=VERSION)[0]


def test_new_server_receives_nothing_until_a_second_user_approves(admin, approver, connection, serve):
    server = serve(respond_with(200, {}))
    body = patch(admin, connection, base_url=server.url)
    assert (body["base_url"], len(body["waits_for"])) == (server.url, 1)
    findings = lifecycle.run_connection_check(connection, by=admin).findings
    assert findings == [{"level": "error", "message": body["withheld_reason"], "code": "credentials-withheld"}]
    assert server.requests == []
    assert ApprovalRequest.objects.get().rule_reason == f"URL: {server.url}"

    decide(approver)
    assert Connection.objects.get().findings == []
    assert lifecycle.run_connection_check(connection, by=admin).check_ok
    assert "old-secret" in str(server.requests)
    kinds = set(Event.objects.values_list("kind", flat=True))
    assert {"connection.credentials_withheld", "connection.credentials_released"} <= kinds


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("http://127.0.0.1:1/other", True),
        ("http://127.0.0.1:1/shop/tenant", True),
        ("http://127.0.0.1:1/Shop", True),
        ("https://127.0.0.1:1/shop", True),
        ("http://127.0.0.1:1/shop/", False),
    ],
)
def test_scheme_and_path_are_part_of_the_destination(admin, approver, connection, url, expected):
    lifecycle.update(connection, by=admin, name="Renamed", base_url=url)
    assert is_withheld(connection) is expected


MAIL = {"sender": "ops@example.com"}
AZURE = dict.fromkeys(("azure_tenant_id", "azure_client_id", "subscription_id"), "11111111-1111-1111-1111-111111111111")
AWS_KEY = {"access_key_id": "AKIAIOSFODNN7EXAMPLE", "secret_access_key": "secret"}


@pytest.mark.parametrize(
    ("provider", "initial", "credentials", "change"),
    [
        ("sql", {}, {"password": "secret"}, {"history_host": "127.0.0.2"}),
        ("sql", {}, {"password": "secret"}, {"tls": "disable"}),
        ("sql", {}, {"password": "secret"}, {"ca_certificate": "another"}),
        ("mail", MAIL, {"password": "secret"}, {"encryption": "none"}),
        ("mail", MAIL, {"client_secret": "secret"}, {"token_url": NEW_URL}),
        ("mail", MAIL, {"client_secret": "secret"}, {"authentication": "google"}),
        ("convex", {}, {"deploy_key": "secret"}, {"pipeline_url": NEW_URL}),
        ("command", {}, {"key": "secret"}, {"place": "other"}),
        ("aws_ecs", {"region": "us-east-1"}, AWS_KEY, {"region": "cn-north-1"}),
        ("azure_app_service", AZURE, {"azure_client_secret": "secret"}, {"azure_cloud": "china"}),
    ],
)
def test_settings_that_choose_the_recipient_withhold_secrets(admin, approver, provider, initial, credentials, change):
    connection = connect(admin, provider, initial, credentials)
    lifecycle.update(connection, by=admin, settings=connection.settings | change)
    assert is_withheld(connection)
    lifecycle.update(connection, by=admin, settings=connection.settings)
    assert not is_withheld(connection)
    assert list_pending_changes(connection) == []


def test_setting_in_the_default_url_is_part_of_the_destination(admin, approver):
    connection = connect(admin, "convex", {}, {"deploy_key": "secret"}, base_url="")
    lifecycle.update(connection, by=admin, settings={"deployment": "shop", "pipeline_ref": "main"})
    assert not is_withheld(connection)
    lifecycle.update(connection, by=admin, settings={"deployment": "other"})
    assert is_withheld(connection)


@pytest.mark.parametrize("credentials", [{}, {"webhook_secret": "inbound"}])
def test_connection_that_sends_no_secret_moves_freely(admin, approver, credentials):
    connection = connect(admin, "alertmanager", {}, credentials)
    body = patch(admin, connection, base_url=NEW_URL)
    assert (body["withheld_reason"], body["waits_for"]) == ("", [])


def test_team_of_one_moves_its_secrets(admin, connection):
    assert patch(admin, connection, base_url=NEW_URL)["withheld_reason"] == ""
    assert load_config(Connection.objects.get()).credentials == HEADERS


def test_patch_with_credentials_needs_no_approval(admin, approver, connection):
    patch(admin, connection, base_url=NEW_URL, credentials=NEW_HEADERS)
    assert load_config(Connection.objects.get()).credentials == NEW_HEADERS
    assert not ApprovalRequest.objects.exists()


def test_entering_credentials_releases_the_connection_and_withdraws_the_request(admin, approver, connection):
    lifecycle.update(connection, by=admin, base_url=NEW_URL)
    lifecycle.replace_credentials(connection, by=admin, credentials=NEW_HEADERS, retained_names={"headers"})
    assert (is_withheld(connection), ApprovalRequest.objects.get().state) == (False, "void")
    lifecycle.update(connection, by=admin, base_url=OLD_URL)
    assert is_withheld(connection)


def test_entering_some_secrets_does_not_release_the_others(admin, approver):
    connection = connect(admin, "datadog", {}, {"api_key": "a", "app_key": "b", "webhook_secret": "c"})
    lifecycle.update(connection, by=admin, base_url=NEW_URL)
    names = {"api_key", "app_key", "webhook_secret"}
    with pytest.raises(InvalidInputError) as error:
        lifecycle.replace_credentials(connection, by=admin, credentials={"api_key": "new"}, retained_names=names)
    assert error.value.extra["field"] == "credentials.app_key"
    lifecycle.replace_credentials(connection, by=admin, credentials={"webhook_secret": "new"}, retained_names=names)
    assert (is_withheld(connection), len(list_pending_changes(connection))) == (True, 1)
    lifecycle.replace_credentials(
        connection, by=admin, credentials={"api_key": "new", "app_key": "new"}, retained_names=names
    )
    assert load_config(Connection.objects.get()).credentials == dict.fromkeys(names, "new")


def migrate_again():
    """Drop the column, as in the previous version, and apply the migration's SQL to the stored rows."""
    with database.cursor() as cursor:
        cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")
        cursor.execute("ALTER TABLE providers_connection DROP credentials_destination")
        cursor.execute("ALTER TABLE providers_connection ADD credentials_destination jsonb")
        cursor.execute(migration.BINDING_FUNCTIONS)
        cursor.execute(migration.BIND_EXISTING)
        cursor.execute(migration.DROP_BINDING_FUNCTIONS)


@pytest.mark.parametrize("is_migrated", [False, True])
def test_new_ca_certificate_withholds_the_retained_token(admin, approver, is_migrated):
    connection = connect(admin, "kubernetes", {}, {"token": "secret", "certificate": "first"})
    if is_migrated:
        migrate_again()
    for certificate, expected in (("second", True), ("", True), ("first", False)):
        lifecycle.replace_credentials(
            connection, by=admin, credentials={"certificate": certificate}, retained_names={"token"}
        )
        assert (is_withheld(connection), bool(list_pending_changes(connection))) == (expected, expected)


def test_approval_covers_only_the_destination_that_was_shown(admin, approver, connection):
    lifecycle.update(connection, by=admin, base_url=NEW_URL)
    lifecycle.update(connection, by=admin, base_url=f"{NEW_URL}/second")
    assert ApprovalRequest.objects.get(state="open").rule_reason == f"URL: {NEW_URL}/second"
    Connection.objects.update(base_url=f"{NEW_URL}/third")  # without a new request
    with pytest.raises(ApplicationError) as error:
        decide(approver)
    assert (error.value.code, is_withheld(connection)) == ("destination_changed", True)


def test_page_offers_a_new_request_after_a_rejection(admin, approver, connection):
    lifecycle.update(connection, by=admin, base_url=NEW_URL)
    decide(approver, "reject")
    browser, url = sign_in(admin), f"/connections/{connection.pk}/"
    assert "Credentials withheld" in browser.get("/connections/").content.decode()
    page = browser.get(url).content.decode()
    assert f"Previously: {OLD_URL}" in page
    assert "Request approval</button>" in page
    with pytest.raises(ForbiddenError):
        credential_release.request_release(
            connection, by=PersonFactory(organisation=admin.organisation, roles=["stakeholder"])
        )
    assert len(browser.post(f"{url}credential-releases/", follow=True).context["pending_releases"]) == 1
    decide(approver)
    response = make_api_client(admin).post(f"/api/v1/connections/{connection.pk}/credential-releases")
    assert (response.status_code, response.json()["code"]) == (409, "not_withheld")


def test_move_is_saved_and_withheld_when_no_one_can_approve(admin, approver, connection):
    Person.objects.filter(pk=approver.pk).update(name=admin.name)  # a suspected duplicate account
    body = patch(admin, connection, base_url=NEW_URL)
    assert (bool(body["withheld_reason"]), body["waits_for"]) == (True, [])
    response = make_api_client(admin).post(f"/api/v1/connections/{connection.pk}/credential-releases")
    assert response.json()["code"] == "nobody_else"


def test_webhooks_are_still_verified(admin, approver):
    connection = connect(admin, "vercel", {}, {"token": "secret", "webhook_secret": "inbound"})
    lifecycle.update(connection, by=admin, base_url=NEW_URL)
    body = b'{"id":"evt_1","type":"deployment.rollback"}'
    headers = {"x-vercel-signature": hmac.new(b"inbound", body, hashlib.sha1).hexdigest()}
    assert is_withheld(connection)
    assert webhooks.receive("vercel", str(connection.pk), headers, body).is_new


def test_runner_and_its_machine_are_part_of_the_destination(admin, approver, connection):
    runner = create_enrolled_runner(admin.organisation)
    lifecycle.update(connection, by=admin, runner=runner.pk)
    assert is_withheld(connection)
    decide(approver)
    earlier_channel = load_config(Connection.objects.get()).runner

    set_last_seen(enrol(runner, admin), seconds_ago=0)
    assert is_withheld(connection)
    assert earlier_channel.run(Job(JobKind.HTTP, "shop", "GET", read_only=True)).status is JobStatus.REJECTED
    assert not RunnerJob.objects.exists()
    decide(approver)
    assert not is_withheld(connection)


@pytest.mark.parametrize("is_same_issuer", [True, False])
def test_first_enrolment_is_a_move_only_with_another_users_token(admin, approver, is_same_issuer):
    runner, _ = runners.create_runner(admin.organisation, by=admin, name="web-1", environments=["production"])
    connection = connect(admin, "http", {}, HEADERS, runner=runner.pk)
    enrol(runner, admin if is_same_issuer else PersonFactory(organisation=admin.organisation, roles=["admin"]))
    assert is_withheld(connection) is not is_same_issuer


def test_enrolment_does_not_release_an_earlier_move(admin, approver):
    runner = create_enrolled_runner(admin.organisation)
    connection = connect(admin, "http", {}, HEADERS, runner=runner.pk)
    lifecycle.update(connection, by=admin, base_url=NEW_URL)
    enrol(runner, SYSTEM)
    assert is_withheld(connection)


def test_migration_binds_existing_connections(admin, approver, connection):
    runner = create_enrolled_runner(admin.organisation)
    routed = connect(admin, "http", {}, HEADERS, runner=runner.pk)
    mail = connect(admin, "mail", MAIL | {"token_url": OLD_URL}, {"password": "secret"})
    migrate_again()
    assert [is_withheld(row) for row in (connection, routed, mail)] == [False] * 3

    lifecycle.update(connection, by=admin, base_url=NEW_URL)
    enrol(runner, admin)
    mail = lifecycle.update(mail, by=admin, settings={"sender": "new@example.com", "token_url": NEW_URL})
    assert [is_withheld(row) for row in (connection, routed, mail)] == [True] * 3
    assert Connection.objects.get(pk=mail.pk).credentials_destination["settings"] == {"token_url": OLD_URL}


def test_key_rotation_and_a_lost_key_keep_the_binding(admin, approver, settings):
    old_key, new_key = Fernet.generate_key().decode(), Fernet.generate_key().decode()
    settings.ENCRYPTION_KEYS = [old_key]
    unmoved, moved = (connect(admin, "http", {}, HEADERS) for _ in range(2))
    settings.ENCRYPTION_KEYS = [new_key]
    assert get_withheld_reason(lifecycle.update(moved, by=admin, base_url=NEW_URL)) == ""  # unreadable instead
    settings.ENCRYPTION_KEYS = [new_key, old_key]
    assert key_rotation.reencrypt_all() == 2
    settings.ENCRYPTION_KEYS = [new_key]
    assert (is_withheld(unmoved), is_withheld(moved)) == (False, True)


def test_only_reviewed_modules_read_credentials_without_the_destination_check():
    sources = {str(path.relative_to(ROOT / "apps")): path.read_text() for path in (ROOT / "apps").rglob("*.py")}
    readers = {name for name, text in sources.items() if "read_credentials" in text or "load_offline_config" in text}
    assert readers == {
        "communications/incidents/routes.py",
        "demo/connections.py",
        "notifications/audiences.py",  # compares channels in memory, and sends nothing
        "notifications/people/chat_accounts.py",
        "providers/connections/__init__.py",
        "providers/connections/ambient_credentials.py",
        "providers/connections/credential_release.py",
        "providers/connections/credentials.py",
        "providers/connections/lifecycle.py",
        "providers/connections/listeners.py",
        "providers/connections/target_accounts.py",
        "providers/connections/webhooks.py",
        "providers/views/connections.py",
        "providers/views/forms.py",
    }


FEDERATED = {"cloud_credentials": json.dumps({"tenant": str(uuid4()), "appId": str(uuid4())})}
CLUSTER_URL, OTHER_CLUSTER_URL = "https://127.0.0.1:1", "https://127.0.0.1:2"


@pytest.fixture
def connect_cluster(admin, monkeypatch):
    """Creates Kubernetes connections in an organisation that may use the portal's cloud identity."""
    monkeypatch.setenv("CLOUD_IDENTITY_ORGANISATIONS", admin.organisation.slug)

    def create(base_url, credentials=FEDERATED):
        fields = {"settings": {"namespace": "shop", "workload": "deployment/web"}, "credentials": credentials}
        name = f"Cluster {Connection.objects.count()}"
        return lifecycle.add_connection(
            admin.organisation, by=admin, name=name, provider="kubernetes", base_url=base_url, **fields
        )

    return create


def test_portal_identity_is_approved_once_for_each_cluster(admin, approver, connect_cluster):
    production = connect_cluster(CLUSTER_URL)
    assert is_withheld(production)
    decide(approver)
    assert not is_withheld(production)
    assert not is_withheld(connect_cluster(CLUSTER_URL))
    assert is_withheld(connect_cluster(OTHER_CLUSTER_URL))
    assert is_withheld(connect_cluster(OTHER_CLUSTER_URL)), "a withheld connection approves nothing"

    assert patch(admin, production, base_url=OTHER_CLUSTER_URL, credentials=FEDERATED)["withheld_reason"]
    with pytest.raises(InvalidInputError, match="second user"):
        discover_resources(
            registry.get_provider("kubernetes"), FEDERATED, OTHER_CLUSTER_URL, organisation_id=admin.organisation_id
        )


def test_portal_identity_cannot_be_added_behind_a_token(admin, approver, connect_cluster):
    connection = connect_cluster(CLUSTER_URL, {**FEDERATED, "token": "takes-precedence"})
    assert not is_withheld(connection)
    lifecycle.replace_credentials(connection, by=admin, credentials={}, retained_names=list(FEDERATED))
    assert is_withheld(connection)


def test_team_of_one_uses_the_portal_identity_without_approval(connect_cluster):
    assert not is_withheld(connect_cluster(CLUSTER_URL))
