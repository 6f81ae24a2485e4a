"""Readiness in the REST API, the CLI and `/metrics`."""

import json
from dataclasses import replace

import pytest
from django.test import Client
from django.utils import timezone
from prometheus_client.parser import text_string_to_metric_families

from apps.deployments.services import archiving, renaming
from apps.readiness import checking
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from rollback_portal.client.readiness import format_result
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.client.support.command_line import run_cli
from tests.deployments.factories import EnvironmentFactory
from tests.readiness.storage.conftest import PASSED, REJECTED_TOKEN, advance_time
from tests.support.clients import make_api_client, sign_in

__all__ = ["run_cli"]

pytestmark = pytest.mark.usefixtures("evaluate")
URL = "/api/v1/services/shop/environments/production/readiness"


def create_client(environment, role, *scopes):
    return make_api_client(PersonFactory(organisation=environment.organisation, roles=[role]), *scopes)


def test_get_returns_the_stored_result_and_post_checks_again(admin, evaluate, settings):
    client = make_api_client(admin)
    unchecked = client.get(URL).json()
    assert (unchecked["state"], unchecked["checked_at"], unchecked["checks"]) == ("unknown", None, [])
    assert unchecked["unknown_reason"]["code"] == "not_checked"
    assert evaluate.environments == []

    evaluate.results = [PASSED, REJECTED_TOKEN]
    response = client.post(URL)
    assert response.status_code == 200
    body = response.json()
    assert body == client.get(URL).json()
    assert (body["state"], body["unknown_reason"], body["recheck_pending"]) == ("not_ready", None, False)
    assert body["checked_at"]
    assert body["checks"] == [
        {"name": "target", "state": "ready", "message": PASSED.message, "fix": None, "code": "", "notes": []},
        {
            "name": "credentials",
            "state": "not_ready",
            "message": REJECTED_TOKEN.message,
            "fix": {"instruction": "Replace the token.", "url": f"{settings.BASE_URL}/connections/"},
            "code": "credentials",
            "notes": [],
        },
    ]


def test_stakeholder_sees_states_without_details(environment, evaluate):
    evaluate.results = [REJECTED_TOKEN]
    checking.run_check(environment)
    response = create_client(environment, "stakeholder").get(URL)
    assert [(check["state"], check["fix"]) for check in response.json()["checks"]] == [("not_ready", None)]
    assert "Billing" not in response.text


@pytest.mark.parametrize(
    ("role", "scope", "status"),
    [
        ("technical-lead", "write", 200),
        ("founder", "write", 200),
        ("technical-lead", "read", 403),
        ("auditor", "write", 403),
        ("stakeholder", "write", 403),
    ],
)
def test_post_requires_a_permission_and_a_scope(environment, evaluate, role, scope, status):
    assert create_client(environment, role, scope).post(URL).status_code == status
    assert len(evaluate.environments) == (status == 200)


def test_pipeline_can_check_with_a_service_token(environment):
    token = TokenFactory(person=None, organisation=environment.organisation, scopes=["write"])
    assert Client(headers=token.header).post(URL).json()["checks"][0]["message"] == PASSED.message


def test_other_organisation_gets_404(environment):
    client = make_api_client(PersonFactory(roles=["admin"]))
    assert [client.get(URL).status_code, client.post(URL).status_code] == [404, 404]


def test_post_is_rate_limited_per_environment(environment, admin, evaluate, monkeypatch):
    monkeypatch.setattr(checking, "MAX_MANUAL_CHECKS_PER_WINDOW", 2)
    now = timezone.now()
    monkeypatch.setattr(checking, "database_now", lambda: now)  # stay within one window
    client = make_api_client(admin)
    *accepted, rejected = [client.post(URL) for _ in range(3)]
    assert [response.status_code for response in (*accepted, rejected)] == [200, 200, 429]
    assert 0 < int(rejected["Retry-After"]) <= 60
    assert len(evaluate.environments) == 2
    EnvironmentFactory(service=environment.service, name="staging", kind="staging")
    assert client.post(URL.replace("production", "staging")).status_code == 200


def test_former_names_resolve_and_an_archived_environment_is_unknown(environment, admin):
    client = make_api_client(admin)
    checking.run_check(environment)
    renaming.rename_environment(environment, "live", by=admin)
    renaming.rename_service(environment.service, "store", by=admin)
    assert client.get(URL).json()["state"] == "ready"
    archiving.archive_environment(environment, by=admin)
    assert client.get(URL).json()["unknown_reason"]["code"] == "archived"
    response = client.post(URL)
    assert (response.status_code, response.json()["code"]) == (409, "archived")


@pytest.mark.parametrize(("state", "exit_code"), [("ready", 0), ("not_ready", 1), ("unknown", 7), ("at_risk", 9)])
def test_exit_code_follows_the_state(admin, evaluate, run_cli, state, exit_code):
    evaluate.results = [replace(REJECTED_TOKEN, state=state)]
    code, output, _ = run_cli(admin, "readiness", "--check")
    assert code == exit_code
    assert REJECTED_TOKEN.message in output
    assert "Fix: Replace the token." in output


def test_cli_reports_a_stale_result_as_unknown(environment, admin, run_cli):
    checking.run_check(environment)
    assert run_cli(admin, "readiness", scopes=("read",))[0] == 0
    advance_time(hours=1)
    code, output, _ = run_cli(admin, "readiness", "--json", scopes=("read",))
    assert (code, json.loads(output)["unknown_reason"]["code"]) == (7, "not_monitored")


def test_cli_exits_with_the_worst_state_of_all_environments(environment, admin, evaluate, run_cli):
    checking.run_check(environment)
    evaluate.results = [REJECTED_TOKEN]
    checking.run_check(EnvironmentFactory(service__organisation=environment.organisation))
    archiving.archive_environment(EnvironmentFactory(service=environment.service, name="old", kind="staging"), by=admin)
    code, output, _ = run_cli(admin, "readiness", "--all", "--json")
    assert code == 1
    assert sorted(report["state"] for report in json.loads(output)["environments"]) == ["not_ready", "ready"]
    assert run_cli(admin, "readiness", "--all", "--service", "shop")[0] == 0
    assert run_cli(admin, "readiness", "--all", "--service", "missing")[0] == 2
    assert run_cli(admin, "readiness", "--service", "shop", "--environment", "missing")[0] == 3


def test_metrics_report_the_current_state_of_active_environments(environment, admin, client, settings):
    settings.METRICS_TOKEN = "metrics-token"

    def list_active_labels():
        text = client.get("/metrics", headers={"Authorization": "Bearer metrics-token"}).text
        [family] = [
            family for family in text_string_to_metric_families(text) if family.name == "portal_rollback_readiness"
        ]
        return [sample.labels for sample in family.samples if sample.value]

    labels = {
        "organisation": environment.organisation.slug,
        "service": "shop",
        "environment": "production",
        "production": "true",
    }
    assert list_active_labels() == [{**labels, "state": "unknown"}]
    checking.run_check(environment)
    assert list_active_labels() == [{**labels, "state": "ready"}]
    advance_time(hours=1)
    assert list_active_labels() == [{**labels, "state": "unknown"}]
    archiving.archive_environment(environment, by=admin)
    assert list_active_labels() == []


def test_missing_column_comes_before_the_age_of_the_target(admin, environment, evaluate):
    stale = CheckResult(CheckName.TARGET, ReadinessState.AT_RISK, "v1 is 5 releases behind.", "target_stale:1")
    message = "v1 may fail, because orders.note was dropped."
    schema = CheckResult(CheckName.SCHEMA, ReadinessState.AT_RISK, message, "schema_incompatible:1")
    evaluate.results = [stale, schema]
    checking.run_check(environment)

    body = make_api_client(admin).get(URL).json()
    assert [check["code"] for check in body["checks"]] == ["target_stale", "schema_incompatible"]
    assert body["worst_problem"] == body["checks"][1]
    output = format_result({"service": "shop", "environment": "production", **body})
    assert output.index(schema.message) < output.index(stale.message)
    browser = sign_in(admin)
    assert "Schema may be incompatible" in browser.get("/services/").text
    assert message in browser.get("/services/shop/").text
    redacted = create_client(environment, "stakeholder").get(URL)
    assert (redacted.json()["worst_problem"]["name"], redacted.json()["decision_status"]) == ("schema", None)
    assert "orders.note" not in redacted.text

    evaluate.results = [stale, schema, REJECTED_TOKEN]
    checking.run_check(environment)
    assert make_api_client(admin).get(URL).json()["worst_problem"]["name"] == "credentials"
