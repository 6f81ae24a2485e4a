"""Lifecycle of services, environments and deployments: validation, live releases and pins."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.deployments.models import Environment, Pin
from apps.deployments.services import lifecycle
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.tracking.live_release import record_went_live
from apps.releases.tracking.registration import register_deployment
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.errors import raises_code
from tests.providers.factories import ConnectionFactory


def test_admin_creates_service_with_audit_event(mavericks: Organisation, ada: Person) -> None:
    service = lifecycle.create_service(mavericks, by=ada, slug="portal", name="Portal", rto_minutes=30)

    assert (service.slug, service.rto_minutes) == ("portal", 30)
    assert Event.objects.get(kind="service.created").text == "Ada added the service Portal."


def test_non_admin_cannot_create_service(mavericks: Organisation, ivo: Person) -> None:
    with pytest.raises(ForbiddenError, match="manage users, services and connections"):
        lifecycle.create_service(mavericks, by=ivo, slug="portal", name="Portal")


@pytest.mark.parametrize("slug", ["", "Portal", "a b", "new", "-a", "a/b", "x" * 61, "a\x00"])
def test_invalid_slug_is_rejected(mavericks: Organisation, slug: str) -> None:
    with pytest.raises(InvalidInputError) as exc_info:
        lifecycle.create_service(mavericks, by=SYSTEM, slug=slug, name="Portal")

    assert exc_info.value.extra["field"] == "slug"


def test_two_services_cannot_share_a_slug(mavericks: Organisation) -> None:
    ServiceFactory(organisation=mavericks, slug="portal")

    with raises_code("already_there"):
        ServiceFactory(organisation=mavericks, slug="portal")


def test_environment_stores_connections_by_role(mavericks: Organisation, ada: Person) -> None:
    hosting = ConnectionFactory(organisation=mavericks)
    service = ServiceFactory(organisation=mavericks)

    environment = lifecycle.create_environment(
        service,
        by=ada,
        name="production",
        public_url="https://portal.example/",
        version_endpoint={"path": "/api/health", "json": "version"},
        connections={"hosting": hosting},
    )

    assert environment.public_url == "https://portal.example"
    assert [(link.role, link.connection) for link in environment.connections.all()] == [("hosting", hosting)]
    assert environment.freeze_switch.frozen is False


def test_connection_cannot_fill_role_unsupported_by_provider(mavericks: Organisation) -> None:
    hosting = ConnectionFactory(organisation=mavericks)

    with pytest.raises(InvalidInputError, match="does not support the flags role") as exc_info:
        EnvironmentFactory(service=ServiceFactory(organisation=mavericks), connections={"flags": hosting})

    assert exc_info.value.extra["field"] == "connections.flags"
    assert not Environment.objects.exists()


@pytest.mark.parametrize(
    ("serving", "field"),
    [
        ({"path": "health", "header": "x-version"}, "version_endpoint.path"),
        ({"path": "/health"}, "version_endpoint"),
        ({"path": "/health", "header": "x-version", "json": "version"}, "version_endpoint"),
        ({"path": "/health", "header": "x version"}, "version_endpoint.header"),
        ({"path": "/health", "body": "version"}, "version_endpoint.body"),
    ],
)
def test_invalid_version_source_reports_field(mavericks: Organisation, serving: dict[str, str], field: str) -> None:
    with pytest.raises(InvalidInputError) as exc_info:
        EnvironmentFactory(service=ServiceFactory(organisation=mavericks), version_endpoint=serving)

    assert exc_info.value.extra["field"] == field


def test_public_url_on_private_network_is_rejected(mavericks: Organisation, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "")

    with pytest.raises(InvalidInputError, match="Address not allowed") as exc_info:
        EnvironmentFactory(service=ServiceFactory(organisation=mavericks), public_url="http://127.0.0.1:8080")

    assert exc_info.value.extra["field"] == "public_url"


def test_environment_connections_can_be_added_replaced_and_removed(production: Environment, ada: Person) -> None:
    first_connection, second_connection = (
        ConnectionFactory(organisation=production.organisation, name=name) for name in ("One", "Two")
    )
    change = lifecycle.change_environment

    change(production, by=ada, connections={"hosting": first_connection})
    change(production, by=ada, public_url="https://portal.example", connections={"hosting": second_connection})
    assert production.connections.get().connection == second_connection
    change(production, by=ada, connections={"hosting": None})
    # This call changes nothing, so it adds no audit event.
    change(production, by=ada, connections={"hosting": None}, version_endpoint={})

    production.refresh_from_db()
    assert (production.public_url, production.connections.count()) == ("https://portal.example", 0)
    events = Event.objects.filter(kind="environment.changed").order_by("occurred_at")
    assert [event.text.partition(": ")[2] for event in events] == [
        "hosting connection set to “One”.",
        "public URL https://portal.example, hosting connection set to “Two”.",
        "hosting connection removed.",
    ]


def test_newest_deployment_is_live(production: Environment) -> None:
    old = DeploymentFactory(environment=production, hours_ago=48)
    new = DeploymentFactory(environment=production, hours_ago=1)
    production.refresh_from_db()

    assert production.live == new
    assert production.live_since == new.deployed_at
    old.refresh_from_db()
    assert old.served_at == old.deployed_at


def test_older_deployment_registered_later_does_not_go_live(production: Environment) -> None:
    new = DeploymentFactory(environment=production, hours_ago=1, version="v2")
    old = DeploymentFactory(environment=production, hours_ago=48, version="v1")
    production.refresh_from_db()

    assert production.live == new
    assert old.served_at is None
    assert "not live: v2 is newer" in Event.objects.filter(subject_id=str(old.pk)).get().text


def test_new_deployment_does_not_go_live_while_production_is_pinned(production: Environment) -> None:
    good = DeploymentFactory(environment=production, hours_ago=48, version="v1")
    DeploymentFactory(environment=production, hours_ago=2, version="v2")
    record_went_live(production, good, by=SYSTEM, pinned=True)

    fix = DeploymentFactory(environment=production, version="v3")

    production.refresh_from_db()
    assert production.live == good
    assert "production remains on v1" in Event.objects.filter(subject_id=str(fix.pk)).get().text


def test_rolling_forward_lifts_pin(production: Environment) -> None:
    good = DeploymentFactory(environment=production, hours_ago=48)
    record_went_live(production, good, by=SYSTEM, pinned=True)
    fix = DeploymentFactory(environment=production)

    record_went_live(production, fix, by=SYSTEM, pinned=False)

    production.refresh_from_db()
    assert production.live == fix
    assert not Pin.objects.filter(lifted_at=None).exists()
    assert Event.objects.filter(kind="environment.unpinned").exists()


def test_second_rollback_moves_pin(production: Environment) -> None:
    older, newer = (DeploymentFactory(environment=production, hours_ago=hours) for hours in (48, 24))
    record_went_live(production, newer, by=SYSTEM, pinned=True)

    record_went_live(production, older, by=SYSTEM, pinned=True)

    assert Pin.objects.get(lifted_at=None).deployment == older


def test_deployment_from_another_environment_cannot_go_live(production: Environment) -> None:
    elsewhere = DeploymentFactory(environment=EnvironmentFactory(service=production.service, name="staging"))

    with pytest.raises(InvalidInputError):
        record_went_live(production, elsewhere, by=SYSTEM, pinned=False)


def test_duplicate_reference_is_rejected(production: Environment) -> None:
    DeploymentFactory(environment=production, reference="dpl_x")

    with raises_code("already_there") as exc_info:
        DeploymentFactory(environment=production, reference="dpl_x")

    assert exc_info.value.status == 409


def test_stakeholder_cannot_register_deployments(production: Environment, sam: Person) -> None:
    with pytest.raises(ForbiddenError, match="register deployments"):
        register_deployment(production, by=sam, reference="dpl_1", version="v1")


def test_deployment_stores_flags_migrations_and_env_changes(production: Environment) -> None:
    migration = {"id": "0042", "kind": "destructive", "reversible": False}

    release = DeploymentFactory(
        environment=production,
        flags=["new-share", "new-share", "fast"],
        migrations=[migration],
        env_changes=["API_URL", {"name": "TOKEN", "hash": "ab12"}],
    )

    assert release.flags == ["new-share", "fast"]
    assert release.migrations == [{**migration, "down": ""}]
    assert release.env_changes == ["API_URL", {"name": "TOKEN"}]


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        ({"reference": "x" * 201}, "reference"),
        ({"version": "v" * 101}, "version"),
        ({"commit": "c" * 65}, "commit"),
        ({"flags": ["x" * 101]}, "flags"),
        ({"flags": ["x"] * 201}, "flags"),
        ({"migrations": [{"id": "1", "kind": "odd", "reversible": True}]}, "migrations.0.kind"),
        ({"migrations": [{"id": "1", "kind": "additive"}]}, "migrations.0.reversible"),
        ({"env_changes": [{"name": "TOKEN", "value": "secret"}]}, "env_changes.0.value"),
        ({"deployed_at": timezone.now() + timedelta(days=1)}, "deployed_at"),  # still ahead after a long run
    ],
)
def test_invalid_deployment_reports_field(production: Environment, fields: dict[str, object], field: str) -> None:
    with pytest.raises(InvalidInputError) as exc_info:
        DeploymentFactory(environment=production, **fields)

    assert exc_info.value.extra["field"] == field


def test_marking_deployment_good_or_bad_requires_permission_and_logs_reason(
    production: Environment, ivo: Person, sam: Person
) -> None:
    release = DeploymentFactory(environment=production, version="v1")

    assert mark_good(release, by=ivo, reason="Four quiet days").good is True
    assert mark_unfit(release, by=ivo, reason="Leaks tokens").good is False
    assert Event.objects.filter(kind="deployment.marked_unfit").get().text.endswith("Leaks tokens")
    with pytest.raises(ForbiddenError):
        mark_good(release, by=sam, reason="I like it")
