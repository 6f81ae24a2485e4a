"""Behind a faulty proxy, adapters never raise or report false success, and messages name the provider."""

from dataclasses import replace

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.http import preflight
from rollback_portal.sdk import api_client
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, OutcomeKind
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.contract.cast import ACTION_CASES, ONE_CHECK_PER_PROVIDER, ActionCase, CheckCase
from tests.adapters.support.faulty_proxy import FAULTS, build_proxy, is_mutating_request, rate_limit_fault

pytestmark = pytest.mark.usefixtures("no_retry_backoff")
# The plain HTTP `request` action treats any 2xx as success; one with a success condition does not.
ONE_CASE_PER_PROVIDER = list(
    {case.slug: case for case in reversed(ACTION_CASES) if case.call.action != "request"}.values()
)
CONNECTION_NAME = "The flag service"
# Each provider handles a proxy error page itself; the shared HTTP module handles the other faults.
COMMON_FAULT = "bad gateway"
ACTION_FAULT_CASES = [
    *((case, COMMON_FAULT) for case in ONE_CASE_PER_PROVIDER),
    *((case, fault) for case in ONE_CASE_PER_PROVIDER if case.slug == "launchdarkly" for fault in FAULTS),
]
CHECK_FAULT_CASES = [
    *((case, COMMON_FAULT) for case in ONE_CHECK_PER_PROVIDER),
    *((case, fault) for case in ONE_CHECK_PER_PROVIDER if case.slug == "datadog" for fault in FAULTS),
]


def get_param_id(value: ActionCase | CheckCase | str) -> str:
    """Return the test ID for a parameter: the provider slug or the fault name."""
    return value if isinstance(value, str) else value.slug


def connect_via_proxy(connect: Connect, case: ActionCase | CheckCase, proxy_url: str) -> ConnectionConfig:
    """Return a connection config that reaches the simulator through the proxy."""
    access = connect(case.slug, settings=getattr(case, "settings", {}), credentials=case.credentials)
    base_url = f"{proxy_url}/{case.slug}"
    settings = {name: base_url if value == access.base_url else value for name, value in access.settings.items()}
    return replace(access, base_url=base_url, settings=settings, name=CONNECTION_NAME)


def mentions_provider(slug: str, text: str) -> bool:
    """Return True if the text identifies the provider. Convex is deployed through GitHub."""
    return any(name in text for name in (get_provider(slug).name, CONNECTION_NAME, "/health", "GitHub Actions"))


@pytest.mark.parametrize(("case", "fault"), ACTION_FAULT_CASES, ids=get_param_id)
def test_action_hit_by_proxy_fault_never_reports_success(
    case: ActionCase,
    fault: str,
    connect: Connect,
    serve: Serve,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    for name, params in case.setup_actions:
        simulators.run_action(case.slug, name, **params)
    inject_fault, reaches_provider = FAULTS[fault]
    server = serve(
        build_proxy(simulators.port, lambda raw_request: is_mutating_request(case.slug, raw_request), inject_fault)
    )
    access = connect_via_proxy(connect, case, server.url)
    outcome = get_provider(case.slug).apply(access, case.call, replace(attempt_context, deadline_seconds=0.8))
    changed = bool(simulators.effects(case.slug))
    assert changed is reaches_provider
    # After the other faults, the adapter cannot tell whether the provider applied the change.
    expected = OutcomeKind.REJECTED if fault == "internal redirect" else OutcomeKind.AMBIGUOUS
    assert outcome.kind is expected, outcome.message
    assert mentions_provider(case.slug, outcome.message)
    # The outcome contains no credentials, so redaction changes nothing.
    assert redact(repr(outcome), extract_secrets(access.credentials)) == repr(outcome)


@pytest.mark.parametrize("case", ONE_CASE_PER_PROVIDER, ids=get_param_id)
def test_provider_specific_rate_limit_yields_retry_later(
    case: ActionCase, connect: Connect, serve: Serve, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    for name, params in case.setup_actions:
        simulators.run_action(case.slug, name, **params)
    server = serve(
        build_proxy(
            simulators.port,
            lambda raw_request: is_mutating_request(case.slug, raw_request),
            rate_limit_fault(case.slug),
        )
    )
    outcome = get_provider(case.slug).apply(connect_via_proxy(connect, case, server.url), case.call, attempt_context)
    assert outcome.kind is OutcomeKind.RETRY_LATER, outcome.message
    assert 10 <= (outcome.retry_after_seconds or 0) <= 60, outcome
    assert mentions_provider(case.slug, outcome.message)
    assert simulators.effects(case.slug) == []


@pytest.mark.parametrize(("case", "fault"), CHECK_FAULT_CASES, ids=get_param_id)
def test_check_hit_by_proxy_fault_never_passes(
    case: CheckCase, fault: str, connect: Connect, serve: Serve, simulators: Simulators, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(api_client, "READ_TIMEOUT_SECONDS", 0.4)
    monkeypatch.setattr(preflight, "CHECK_TIMEOUT_SECONDS", 0.4)
    server = serve(build_proxy(simulators.port, lambda raw_request: True, FAULTS[fault][0]))
    access, adapter = connect_via_proxy(connect, case, server.url), get_provider(case.slug)
    result = adapter.run_check(access, ActionCall(case.call.action, case.call.parameters))
    # `holds` may be False (failed) or None (could not be evaluated).
    assert result.passed is not True, result.message
    assert mentions_provider(case.slug, result.message)
    findings = adapter.check_connection(access)
    if case.slug == "http":
        return  # any response is fine: the content of the root URL is unknown
    assert {finding.level for finding in findings} & {"error", "warning"}
    assert any(mentions_provider(case.slug, finding.message) for finding in findings)
