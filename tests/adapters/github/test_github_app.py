"""GitHub App authentication: installation tokens are cached, renewed, redacted and evicted on rejection."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest

from rollback_portal.adapters.github import app_auth
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
    ProviderError,
)
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.simulators import Simulators
from tests.adapters.support.hub import access, apply_successfully, get_finding_levels, hub

__all__ = ["access", "hub"]
BRANCH = ActionCall("create_branch", {"branch": "hotfix/PP-12", "source": "v2.30.4"})


@pytest.fixture
def app_access(access: ConnectionConfig, simulators: Simulators) -> ConnectionConfig:
    """Connection config for the installed app, with the token cache cleared."""
    app_auth._token_cache.clear()
    app_details: dict[str, Any] = simulators.account("github")["objects"]["app"]
    credentials = {"private_key": app_details["private_key"]}
    return replace(access, settings={**access.settings, "app_id": app_details["app_id"]}, credentials=credentials)


def count_token_exchanges(log: list[str]) -> int:
    return sum("POST" in line and "access_tokens" in line for line in log)


def test_installation_token_is_cached_until_shortly_before_expiry(
    hub: Provider,
    app_access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    log: list[str],
    monkeypatch: Any,
) -> None:
    apply_successfully(hub, app_access, BRANCH, attempt_context)
    assert hub.observe(app_access, BRANCH, attempt_context).state is ObservedState.DESIRED
    assert count_token_exchanges(log) == 1
    token, expires_at, _ = next(iter(app_auth._token_cache.values()))
    # The token lasts one hour; move both clocks to 200 seconds before it expires.
    monkeypatch.setattr(app_auth.time, "time", lambda: expires_at - 200)
    simulators.advance(3400)
    assert hub.observe(app_access, BRANCH, attempt_context).state is ObservedState.DESIRED
    assert count_token_exchanges(log) == 2
    new_token = next(iter(app_auth._token_cache.values()))[0]
    assert new_token != token
    # Neither the tokens nor the private key appear in the log or the request journal.
    secrets = (token, new_token, *extract_secrets(app_access.credentials))
    assert redact("\n".join(log), secrets) == "\n".join(log)
    (entry,) = simulators.journal("github")
    assert token not in str(entry)


@pytest.mark.usefixtures("team_plan")
def test_preflight_requests_new_token_and_names_app(
    hub: Provider, app_access: ConnectionConfig, log: list[str]
) -> None:
    for _ in range(2):
        findings = hub.check_connection(app_access)
        assert "a GitHub App private key" in findings[0].message
        assert get_finding_levels(findings, "freeze") == set()
        assert get_finding_levels(findings, "rights") == {"ok"}, (
            "GitHub reports push=false for every app, which must be ignored"
        )
    assert count_token_exchanges(log) == 2


@pytest.mark.usefixtures("team_plan")
def test_preflight_names_missing_app_permissions(
    hub: Provider, app_access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("github", rights="write")
    (missing_permissions,) = [
        finding
        for finding in hub.check_connection(app_access)
        if finding.message.startswith("The app is missing write permission")
    ]
    assert (missing_permissions.level, "administration (freezes)" in missing_permissions.message) == ("warning", True)
    simulators.update_settings("github", rights="read")
    assert get_finding_levels(hub.check_connection(app_access), "rights") == {"error"}


@pytest.mark.parametrize(("is_granted", "levels"), [(True, set()), (False, {"warning"})])
def test_preflight_warns_of_app_that_cannot_change_workflows(
    hub: Provider, app_access: ConnectionConfig, simulators: Simulators, is_granted: bool, levels: set[str]
) -> None:
    simulators.update_settings("github", may_change_workflows=is_granted)
    assert get_finding_levels(hub.check_connection(app_access), "workflow-files") == levels


def test_rejected_token_is_evicted_from_cache(
    hub: Provider, app_access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    hub.observe(app_access, BRANCH, attempt_context)
    simulators.inject_fault("status", slug="github", status=403)
    assert hub.apply(app_access, BRANCH, attempt_context).kind is OutcomeKind.REJECTED
    assert app_auth._token_cache == {}


RESET = ActionCall("reset_branch", {"branch": "main", "commit": "4f1c2d9"})
STATUS = ActionCall("commit_status", {})
READS: dict[str, Callable[[Provider, ConnectionConfig, AttemptContext], Any]] = {
    "observe": lambda hub, app_access, attempt: hub.observe(app_access, BRANCH, attempt),
    "apply": lambda hub, app_access, attempt: hub.apply(app_access, BRANCH, attempt),
    "check": lambda hub, app_access, attempt: hub.run_check(app_access, STATUS),
    "data loss preview": lambda hub, app_access, attempt: hub.preview_data_loss(app_access, RESET),
}


@pytest.mark.parametrize("read", READS.values(), ids=READS)
def test_revoked_token_is_evicted_on_first_rejected_read(
    read: Callable[[Provider, ConnectionConfig, AttemptContext], Any],
    hub: Provider,
    app_access: ConnectionConfig,
    attempt_context: AttemptContext,
) -> None:
    hub.observe(app_access, BRANCH, attempt_context)
    # Replace the cached token with one that GitHub does not accept.
    ((cache_key, token),) = app_auth._token_cache.items()
    app_auth._token_cache[cache_key] = token._replace(value="ghs_withdrawn")
    with suppress(ProviderError):
        read(hub, app_access, attempt_context)
    assert app_auth._token_cache == {}


@pytest.mark.parametrize(
    ("settings_overrides", "credentials", "message"),
    [
        ({"app_id": ""}, {}, "requires an app ID"),
        ({"app_id": "7"}, {}, "or check the app ID"),
        ({"repository": "acme/other"}, {}, "is not installed on acme/other"),
        ({}, {"private_key": "-----BEGIN RSA PRIVATE KEY-----\nnonsense"}, "Invalid GitHub App private key"),
    ],
)
def test_app_authentication_failure_is_reported_without_mutation(
    hub: Provider,
    app_access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    settings_overrides: dict[str, str],
    credentials: dict[str, str],
    message: str,
) -> None:
    invalid_access = replace(
        app_access,
        settings={**app_access.settings, **settings_overrides},
        credentials={**app_access.credentials, **credentials},
    )
    (finding,) = hub.check_connection(invalid_access)
    assert (finding.level, message in finding.message) == ("error", True), finding.message
    assert hub.observe(invalid_access, BRANCH).state is ObservedState.UNREADABLE
    assert hub.apply(invalid_access, BRANCH, attempt_context).kind in (OutcomeKind.NOT_SENT, OutcomeKind.REJECTED)
    assert simulators.journal("github") == []
