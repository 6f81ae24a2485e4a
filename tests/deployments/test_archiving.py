"""Archiving and restoring services and environments."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any

import pytest
from django.db import connection, transaction
from django.test import Client
from django.utils import timezone

from apps.accounts.models import Person
from apps.checks.probe import claim_due_environments
from apps.core.exceptions import ApplicationError
from apps.core.pickers.widgets import PickerWidget
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import Environment
from apps.deployments.production.account_usage import reaches_production
from apps.deployments.services import archiving, lifecycle
from apps.deployments.services.archive_guard import ArchivedError
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.releases.overview import get_production_environments
from apps.releases.tracking import poll_schedule
from apps.status_pages.status_page import public_page
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from apps.web.pickers.registry import get_picker
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in

SCOPE = {"service": "portal", "environment": "production"}


def post(client: Client, path: str, **body: Any) -> Any:
    return client.post(f"/api/v1{path}", body, content_type="application/json")


def declare(environment: Environment) -> Incident:
    scope = {"service": environment.service, "environment": environment}
    return incidents.declare(environment.organisation, by=SYSTEM, title="Down", severity="P1", **scope)


def test_archived_service_refuses_new_work_and_keeps_its_history(
    production: Environment, ada: Person, ivo: Person
) -> None:
    admin, commander = make_api_client(ada), make_api_client(ivo)
    DeploymentFactory(environment=production)
    incident = declare(production)
    assert post(admin, "/services/portal/archive").json()["blockers"] == [incident.reference]
    incidents.resolve(incident, by=ivo, anyway=True)
    assert post(commander, "/services/portal/archive").status_code == 403

    assert post(admin, "/services/portal/archive").json()["environments"][0]["archived_at"]

    for response in (
        post(commander, "/incidents", title="Down", severity="P1", **SCOPE),
        post(commander, f"/incidents/{incident.pk}/reopening", reason="Again"),
        post(commander, "/deployments", reference="dpl_new", version="v9", **SCOPE),
        post(admin, "/alert-rules", severity="P1", labels={"a": "b"}, **SCOPE),
        post(admin, "/services/portal/environments", name="staging"),
        post(admin, "/services/portal/environments/production/restore"),
    ):
        assert (response.status_code, response.json()["code"]) == (409, "archived")
    gate = commander.get("/api/v1/gate", {**SCOPE, "version": "v9"}).json()
    assert not gate["pass"]
    assert "is archived" in gate["reasons"][0]
    assert admin.get("/api/v1/services").json()["items"] == []
    assert len(admin.get("/api/v1/services?include_archived=true").json()["items"]) == 1
    for path in ("incidents", "deployments"):
        assert len(commander.get(f"/api/v1/{path}?service=portal").json()["items"]) == 1
    assert incident.reference in sign_in(ivo).get("/incidents/?service=portal").content.decode()


def test_restore_leaves_environments_that_were_archived_earlier(production: Environment, ada: Person) -> None:
    admin = make_api_client(ada)
    EnvironmentFactory(service=production.service, name="staging", kind="staging")

    for path in ("environments/staging/archive", "archive", "archive", "restore", "restore"):
        assert post(admin, f"/services/portal/{path}").status_code == 200

    assert list(Environment.objects.active()) == [production]
    kinds = Event.objects.filter(kind__regex="archived|restored").values_list("kind", flat=True)
    assert sorted(kinds) == ["environment.archived", "service.archived", "service.restored"]


def test_archived_environment_is_not_listed_or_polled_until_restored(production: Environment, ada: Person) -> None:
    organisation, hosting = production.organisation, ConnectionFactory(organisation=production.organisation)
    lifecycle.change_environment(production, by=ada, public_url="http://127.0.0.1:9", connections={"hosting": hosting})
    page = public_page.configure(organisation, by=ada, open=True, intro="", names={production.pk: "Portal"})

    def count_uses() -> list[int]:
        return [
            get_production_environments(organisation).count(),
            len(get_picker("environments", ada).plain_choices),
            len(public_page.build_page(page).components),
            len(poll_schedule.claim_due("next_poll_at", timedelta(seconds=30))),
            len(claim_due_environments(timezone.now(), 10)),
        ]

    archiving.archive_environment(production, by=ada)
    assert count_uses() == [0] * 5
    public_page.configure(organisation, by=ada, open=True, intro="", names={})
    archiving.restore_environment(production, by=ada)
    assert count_uses() == [1] * 5


def test_form_keeps_an_archived_scope_selected(production: Environment, ada: Person) -> None:
    archiving.archive_environment(production, by=ada)
    widget, value = PickerWidget(), f"environment:{production.pk}"
    widget.picker = get_picker("places", ada)

    assert f'<option value="{value}" selected>' in widget.render("where", value)


def test_archiving_keeps_freezes_and_production_accounts(production: Environment, ada: Person) -> None:
    connections = {"hosting": ConnectionFactory(organisation=production.organisation)}
    lifecycle.change_environment(production, by=ada, connections=connections)
    start_freeze(
        production.organisation, by=SYSTEM, stops="rollbacks", scope="environment", environment=production, reason="Why"
    )

    archiving.archive_environment(production, by=ada)
    staging = EnvironmentFactory(service=production.service, name="staging", kind="staging", connections=connections)

    staging = Environment.objects.get(pk=staging.pk)
    assert reaches_production(staging)
    assert staging.freeze_switch.frozen_connections == [str(connections["hosting"].pk)]


def test_pages_confirm_archive_list_and_restore(production: Environment, ada: Person, ivo: Person) -> None:
    dependent = ServiceFactory(organisation=production.organisation, slug="billing")
    production.service.dependents.create(organisation=production.organisation, service=dependent)
    browser, incident = sign_in(ada), declare(production)

    blocked = browser.post("/services/portal/archive/")
    assert (blocked.status_code, list(blocked.context["dependents"])) == (409, [dependent])
    incidents.resolve(incident, by=ivo, anyway=True)
    archived = browser.post("/services/portal/archive/", follow=True)

    assert "/services/portal/restore/" in archived.content.decode()
    assert "/services/portal/" not in browser.get("/services/").content.decode()
    assert "/services/portal/" in browser.get("/archived-services/").content.decode()
    browser.post("/services/portal/restore/")
    assert list(Environment.objects.active()) == [production]


def run_in_thread(action: Any) -> None:
    try:
        action()
    finally:
        connection.close()


def is_waiting_for_a_lock() -> bool:
    with connection.cursor() as cursor:
        cursor.execute("SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))")
        return cursor.rowcount > 0


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("archive_first", [True, False])
def test_archiving_and_declaring_exclude_each_other(archive_first: bool) -> None:
    environment = EnvironmentFactory()
    actions = [lambda: archiving.archive_service(environment.service, by=SYSTEM), lambda: declare(environment)]
    first, second = actions if archive_first else reversed(actions)

    with ThreadPoolExecutor(1) as executor, transaction.atomic():
        first()
        future = executor.submit(run_in_thread, second)
        while not (future.done() or is_waiting_for_a_lock()):
            pass

    assert isinstance(future.exception(), ArchivedError if archive_first else ApplicationError)
    assert Environment.objects.archived().exists() is not Incident.objects.exists()
