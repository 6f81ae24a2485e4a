"""Plants a canary in every credential, exercises everything that uses it and checks for leaks (row 57)."""

from __future__ import annotations

import json
import logging
import traceback
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from typing import Any
from urllib.parse import quote

import pytest
from celery.signals import before_task_publish
from django.db import connection as database

from apps.providers import registry
from apps.providers.connections import credentials, lifecycle
from apps.providers.models import Connection
from apps.rollbacks import wake
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Provider,
)
from rollback_portal.sdk.redaction import MASK, extract_secrets, redact
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.server.registry import SIMULATOR_MODULES
from tests.adapters.conftest import allow_loopback, attempt_context, connect, log
from tests.adapters.contract.cast import ACTION_CASES, CHECK_CASES
from tests.rollbacks.conftest import PLAYBOOK, Scenario, scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["allow_loopback", "attempt_context", "connect", "log", "scenario"]

CHECK_STEP = """
  - name: The flags are off
    check: {use: flags.flag_state, with: {flags: [new-share-links], state: "off"}}
"""
UNREACHABLE_URL = "http://127.0.0.1:9"


def make_canary(slug: str, name: str) -> str:
    """Return a unique string with characters that different encodings escape differently."""
    return f"canary-{slug}-{name}-Zx81/Qp+77~never-shown"


def build_canary_credentials(provider: Provider) -> dict[str, Any]:
    """Return a canary for every credential that the provider declares."""
    canaries: dict[str, Any] = {}
    for field in provider.credentials:
        secret = make_canary(provider.slug, field.name)
        canaries[field.name] = {"Authorization": f"Bearer {secret}"} if field.kind == "json" else secret
    return canaries


def assert_no_leak(text: str, credentials: Mapping[str, Any], location: str) -> None:
    """Fail if `text` contains any secret of the credentials, in any encoding."""
    secrets = [secret for secret in extract_secrets(credentials) if len(secret) >= 12]
    redacted = redact(text, secrets)
    if redacted != text:
        masked_lines = [line[:500] for line in redacted.splitlines() if MASK in line]
        raise AssertionError(f"{location} leaks a credential: {masked_lines}")


def capture_output(adapter_call: Callable[[], Any]) -> str:
    """Return the repr of an adapter call's result, or its traceback."""
    try:
        return repr(adapter_call())
    except Exception:
        return traceback.format_exc()


def exercise_provider(provider: Provider, access: ConnectionConfig, attempt: AttemptContext) -> Iterator[str]:
    """Call every operation of the provider and yield the output."""
    yield capture_output(lambda: provider.check_connection(access))
    for use in ACTION_CASES:
        if use.slug == provider.slug:
            yield from _exercise_action(provider, access, use.call, attempt)
    for check in CHECK_CASES:
        if check.slug == provider.slug:
            yield capture_output(lambda call=check.call: provider.run_check(access, call))


def _exercise_action(
    provider: Provider, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext
) -> Iterator[str]:
    """Call each provider method for one action and yield its result or traceback."""
    unreadable = Observation(ObservedState.UNREADABLE, "")
    yield capture_output(lambda: provider.validate_action(call))
    yield capture_output(lambda: provider.preview_data_loss(access, call))
    yield capture_output(lambda: provider.observe(access, call, attempt))
    yield capture_output(lambda: provider.apply(access, call, attempt))
    yield capture_output(lambda: provider.verify(access, call, attempt))
    yield capture_output(lambda: provider.inverse_of(call, unreadable))
    yield capture_output(lambda: (provider.list_lasting_effects(call), provider.link(access, call)))


@pytest.mark.parametrize(
    "encode", [str, lambda text: text.encode().hex(), lambda text: quote(text, safe=""), json.dumps]
)
def test_leaked_canary_is_detected_in_every_encoding(encode: Callable[[str], str]) -> None:
    known_credentials = {"token": make_canary("any", "token")}
    assert_no_leak("a rollback of the portal", known_credentials, "clean text")
    with pytest.raises(AssertionError, match="canary text leaks a credential"):
        assert_no_leak(
            f"first line\nbefore {encode(known_credentials['token'])} after", known_credentials, "canary text"
        )


@pytest.mark.parametrize("slug", registry.BUILT_IN_PROVIDERS)
def test_adapter_does_not_leak_valid_credentials(
    slug: str,
    simulators: Simulators,
    connect: Any,
    attempt_context: AttemptContext,
    log: list[str],
    caplog: pytest.LogCaptureFixture,
) -> None:
    if slug not in SIMULATOR_MODULES:
        pytest.skip("no simulator; covered by the rejected-credentials test below")
    caplog.set_level(logging.DEBUG)
    provider, access = registry.get_provider(slug), connect(slug)
    output = "\n".join(exercise_provider(provider, access, replace(attempt_context, deadline_seconds=5)))
    assert log or not provider.actions, "the adapter sent no requests"
    assert_no_leak("\n".join([output, *log, caplog.text]), access.credentials, provider.name)


@pytest.mark.parametrize("slug", registry.BUILT_IN_PROVIDERS)
def test_adapter_does_not_leak_rejected_credentials(
    slug: str,
    simulators: Simulators,
    allow_loopback: None,
    attempt_context: AttemptContext,
    log: list[str],
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.DEBUG)
    provider = registry.get_provider(slug)
    simulator_info = simulators.account(slug) if slug in SIMULATOR_MODULES else {}
    base_url = simulators.get_url(slug) if simulator_info else UNREACHABLE_URL
    access = ConnectionConfig(base_url, simulator_info.get("settings", {}), build_canary_credentials(provider))
    assert all(field.name in access.credentials for field in provider.credentials)
    output = "\n".join(exercise_provider(provider, access, replace(attempt_context, deadline_seconds=5)))
    assert_no_leak("\n".join([output, *log, caplog.text]), access.credentials, provider.name)


@pytest.fixture
def broker_messages() -> Iterator[list[str]]:
    """Collect every message to the broker, with its headers."""
    messages: list[str] = []

    def capture(body: Any = None, headers: Any = None, **kwargs: Any) -> None:
        messages.append(repr((body, headers, kwargs.get("properties"))))

    before_task_publish.connect(capture, weak=False)
    yield messages
    before_task_publish.disconnect(capture)


def test_full_rollback_leaks_no_credentials(
    scenario: Scenario, broker_messages: list[str], caplog: pytest.LogCaptureFixture, capfd: pytest.CaptureFixture[str]
) -> None:
    caplog.set_level(logging.DEBUG)
    credentials = plant_webhook_secrets(scenario)
    run = scenario.run(scenario.approve(scenario.propose(PLAYBOOK + CHECK_STEP)))
    assert run.state == "succeeded", [(step.state, step.message) for step in run.steps.all()]
    assert_no_leak_anywhere(scenario, run, credentials, broker_messages, caplog.text)
    out, err = capfd.readouterr()
    assert_no_leak(out + err, credentials, "the output of the process")


def test_credentials_echoed_by_provider_are_not_leaked(
    scenario: Scenario, broker_messages: list[str], caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    credentials = plant_webhook_secrets(scenario)
    run = scenario.approve(scenario.propose(PLAYBOOK))
    # Each provider responds with an error that echoes its credentials.
    for slug, provider_credentials in credentials.items():
        echoed_secrets = " and ".join(extract_secrets(provider_credentials))
        body = f'{{"error": {{"message": "bad {echoed_secrets}"}}, "message": "bad {echoed_secrets}"}}'
        scenario.outside.inject_fault("status", slug=slug, status=400, body=body, times=9)
    run = scenario.run(run)
    assert run.state in {"failed", "needs_operator"}
    assert any("bad" in step.message for step in run.steps.all()), (
        "the provider's error should be shown, with the secret redacted"
    )
    assert_no_leak_anywhere(scenario, run, credentials, broker_messages, caplog.text)


def plant_webhook_secrets(scenario: Scenario) -> dict[str, Any]:
    """Give every connection the webhook secret it can have; return all credentials by provider."""
    credentials_by_provider = {}
    for connection in Connection.objects.filter(organisation=scenario.organisation):
        provider, provider_credentials = (
            registry.get_provider(connection.provider),
            dict(credentials.load_config(connection).credentials),
        )
        optional_fields = [
            field.name
            for field in provider.credentials
            if field.name not in provider_credentials and field.kind == "text"
        ]
        provider_credentials |= {name: make_canary(provider.slug, name) for name in optional_fields if "secret" in name}
        lifecycle.replace_credentials(connection, by=SYSTEM, credentials=provider_credentials)
        credentials_by_provider[provider.slug] = provider_credentials
    assert len(credentials_by_provider) == 5
    return credentials_by_provider


def assert_no_leak_anywhere(
    scenario: Scenario, run: Rollback, credentials: dict[str, Any], broker_messages: list[str], log_text: str
) -> None:
    """Check every table row, every page and API response about the run, the broker messages and the log."""
    wake.hint_sender.pending.join()
    assert broker_messages, "no broker messages were sent"
    assert_no_leak("\n".join(broker_messages), credentials, "a message to the broker")
    assert_no_leak(log_text, credentials, "the log")
    for table, text in _dump_tables():
        assert_no_leak(text, credentials, f"the table {table}")
    for url, text in _fetch_pages(scenario, run):
        assert_no_leak(text, credentials, url)


def _dump_tables() -> Iterator[tuple[str, str]]:
    """Yield (table name, all its rows as text) for every table."""
    with database.cursor() as cursor:
        for table in database.introspection.table_names(cursor):
            cursor.execute(f'SELECT t::text FROM "{table}" t')
            yield table, "\n".join(row[0] for row in cursor.fetchall())


def _fetch_pages(scenario: Scenario, run: Rollback) -> Iterator[tuple[str, str]]:
    """Yield (URL, response headers and body) for the pages and API endpoints that show the run or its connections."""
    browser_client, api_client, run_path = (
        sign_in(scenario.ava, force=True),
        make_api_client(scenario.rae),
        f"/rollbacks/{run.pk}",
    )
    connections = [f"/connections/{connection.pk}/" for connection in Connection.objects.all()]
    run_pages = [f"{run_path}/{suffix}" for suffix in ("", "plan/", "progress/", "actions/", "changes/", "steps/1/")]
    pages = [*run_pages, "/rollbacks/log/?format=json", f"/incidents/{run.incident_id}/", "/connections/", *connections]
    operations = [
        "/rollbacks",
        f"{run_path}",
        f"{run_path}/steps/1",
        "/connections",
        "/providers",
        f"/incidents/{run.incident_id}",
    ]
    for client, urls in ((browser_client, pages), (api_client, [f"/api/v1{suffix}" for suffix in operations])):
        for url in urls:
            response = client.get(url)
            assert response.status_code == 200, (url, response.status_code)
            yield url, f"{response.headers}\n{response.content.decode()}"
