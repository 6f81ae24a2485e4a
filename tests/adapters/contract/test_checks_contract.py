"""Contract for all checks: they change nothing and report what they could not read.

Every check case is tested for its result, validation and unreadable responses. Behaviour from shared modules is tested
on one check per provider.
"""

from dataclasses import replace
from typing import Any

import pytest

from apps.providers import registry
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Provider
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.server.registry import SIMULATOR_MODULES as SIMULATED
from tests.adapters.conftest import Connect
from tests.adapters.contract.cast import CHECK_CASES, ONE_CHECK_PER_PROVIDER, CheckCase
from tests.adapters.support.raw import RawServer

pytestmark = pytest.mark.usefixtures("no_retry_backoff")

every_check = pytest.mark.parametrize("check_case", CHECK_CASES, ids=str)
every_provider = pytest.mark.parametrize("check_case", ONE_CHECK_PER_PROVIDER, ids=str)
every_slug = pytest.mark.parametrize("slug", sorted({case.slug for case in CHECK_CASES}))
every_measurement = pytest.mark.parametrize(
    "check_case",
    [case for case in CHECK_CASES if registry.get_provider(case.slug).get_check(case.call.action).is_metric],
    ids=str,
)
HUGE_LIMIT = 1e15  # larger than any real metric value
READING_STATUSES = {"done", "failed", "unknown"}


@pytest.fixture
def adapter(check_case: CheckCase) -> Provider:
    """The provider under test."""
    return registry.get_provider(check_case.slug)


@pytest.fixture
def declared_check(check_case: CheckCase, adapter: Provider) -> Check:
    """The check's declaration."""
    return adapter.get_check(check_case.call.action)


@pytest.fixture
def access(check_case: CheckCase, connect: Connect) -> ConnectionConfig:
    """Connection config for the case's simulator."""
    return connect(check_case.slug, settings=check_case.settings, credentials=check_case.credentials)


def assert_well_formed(result: CheckResult, access: ConnectionConfig, log: list[str]) -> CheckResult:
    """Assert that the result is well formed and that no credential is in it or the log; return it."""
    text = "\n".join([repr(result), *log])
    assert redact(text, extract_secrets(access.credentials)) == text
    assert result.message.strip().endswith((".", "”"))
    assert {status for status, _ in result.readings} <= READING_STATUSES
    return result


def request_was_sent(log: list[str]) -> bool:
    """Return True if the exchange log has a request line; those start with "→"."""
    return any(line.startswith("→") for line in log)


def with_parameters(call: ActionCall, **changes: Any) -> ActionCall:
    """Return the call with parameters overridden; None removes a parameter."""
    parameters = {**call.parameters, **changes}
    return replace(call, parameters={name: value for name, value in parameters.items() if value is not None})


@pytest.mark.usefixtures("check_against_spec")
@every_check
def test_check_returns_expected_result_without_side_effects(
    check_case: CheckCase, adapter: Provider, access: ConnectionConfig, simulators: Simulators, log: list[str]
) -> None:
    result = assert_well_formed(adapter.run_check(access, check_case.call), access, log)
    assert result.passed is check_case.holds, result.message
    assert result.readings
    assert request_was_sent(log)
    second_result = adapter.run_check(access, check_case.call)
    assert second_result.passed == result.passed
    # The time window has advanced slightly.
    assert second_result.value == (result.value and pytest.approx(result.value, rel=0.01))
    assert simulators.effects(check_case.slug) == []
    assert check_case.posts or simulators.journal(check_case.slug) == []


@every_provider
def test_preflight_passes_without_side_effects(
    check_case: CheckCase, adapter: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    findings = adapter.check_connection(access)
    assert [finding for finding in findings if finding.level == "error"] == []
    assert findings
    assert simulators.effects(check_case.slug) == []


FAULTS: list[dict[str, Any]] = [
    {"kind": "status", "status": 401},
    {"kind": "status", "status": 403},
    {"kind": "status", "status": 429, "retry_after": 7},
    {"kind": "status", "status": 503},
    {"kind": "not_json"},
    {"kind": "redirect"},
]
WRONG_SHAPE = {"kind": "error_body"}  # 2xx JSON, which each check parses itself


@pytest.mark.parametrize(
    ("check_case", "fault"),
    [
        *((check_case, WRONG_SHAPE) for check_case in CHECK_CASES),
        *((check_case, fault) for check_case in ONE_CHECK_PER_PROVIDER for fault in FAULTS),
        # The other checks treat HTML like any body that is not JSON.
        *((check_case, {"kind": "html"}) for check_case in ONE_CHECK_PER_PROVIDER if check_case.evaluates_response),
    ],
    ids=lambda param: f"{param['kind']}-{param.get('status', '')}" if isinstance(param, dict) else str(param),
)
def test_unusable_response_never_passes_check(
    check_case: CheckCase,
    fault: dict[str, Any],
    adapter: Provider,
    access: ConnectionConfig,
    simulators: Simulators,
    forbidden_server: RawServer,
    log: list[str],
) -> None:
    simulators.inject_fault(slug=check_case.slug, reads=None, times=100, location=forbidden_server.url, **fault)
    result = assert_well_formed(adapter.run_check(access, check_case.call), access, log)
    # `holds` is None for "unknown". A check that judges the response itself may also report False.
    assert result.passed in ((None, False) if check_case.evaluates_response else (None,)), result.message
    assert result.value is None
    assert forbidden_server.requests == [], "redirects must not be followed"


@every_slug
@pytest.mark.parametrize("fault", [{"kind": "status", "status": 403}, {"kind": "not_json"}], ids=str)
def test_preflight_reports_unusable_response(
    slug: str, fault: dict[str, Any], connect: Connect, simulators: Simulators
) -> None:
    simulators.inject_fault(slug=slug, reads=None, times=100, **fault)
    findings = registry.get_provider(slug).check_connection(connect(slug))
    assert findings
    assert all(finding.message for finding in findings)


@every_provider
def test_connection_reset_is_reported_not_raised(
    check_case: CheckCase, adapter: Provider, access: ConnectionConfig, simulators: Simulators, log: list[str]
) -> None:
    simulators.inject_fault("reset_before", slug=check_case.slug, reads=None, times=100)
    result = assert_well_formed(adapter.run_check(access, check_case.call), access, log)
    # The result is unknown (None), or failed for a check that judges the response itself.
    assert (result.passed, result.value) in ((None, None), (False if check_case.evaluates_response else None, None))
    assert [mark for mark, _ in result.readings] != ["done"]


@every_provider
def test_single_connection_reset_is_retried(
    check_case: CheckCase, adapter: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    if check_case.evaluates_response:
        pytest.skip("the check reports a failed request as its result")
    simulators.inject_fault("reset_before", slug=check_case.slug, reads=None)
    assert adapter.run_check(access, check_case.call).passed is check_case.holds


@every_provider
def test_unreachable_provider_never_passes_check(
    check_case: CheckCase, adapter: Provider, access: ConnectionConfig, unreachable_url: str, log: list[str]
) -> None:
    unreachable_access = replace(access, base_url=unreachable_url)
    result = assert_well_formed(adapter.run_check(unreachable_access, check_case.call), access, log)
    # `holds` is None for "unknown". A check that judges the response itself may also report False.
    assert result.passed in ((None, False) if check_case.evaluates_response else (None,))


@every_slug
def test_preflight_fails_for_unreachable_provider(slug: str, connect: Connect, unreachable_url: str) -> None:
    unreachable_access = replace(connect(slug), base_url=unreachable_url)
    assert "error" in {finding.level for finding in registry.get_provider(slug).check_connection(unreachable_access)}


@every_provider
def test_disallowed_url_is_never_requested(
    check_case: CheckCase,
    adapter: Provider,
    access: ConnectionConfig,
    forbidden_server: RawServer,  # has no pooled connection from earlier tests
    log: list[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv("OUTBOUND_ALLOW")
    result = assert_well_formed(
        adapter.run_check(replace(access, base_url=forbidden_server.url), check_case.call), access, log
    )
    assert result.passed is not True
    assert forbidden_server.requests == []
    assert "Address not allowed" in result.message


@every_provider
def test_secret_echoed_by_provider_is_redacted(
    check_case: CheckCase, adapter: Provider, access: ConnectionConfig, simulators: Simulators, log: list[str]
) -> None:
    secrets_text = " and ".join(extract_secrets(access.credentials))
    body = f'{{"error": {{"message": "bad {secrets_text}"}}, "message": "bad {secrets_text}"}}'
    simulators.inject_fault("status", slug=check_case.slug, reads=None, status=400, body=body, times=100)
    result = assert_well_formed(adapter.run_check(access, check_case.call), access, log)
    assert result.passed is not True
    messages = "\n".join(finding.message for finding in adapter.check_connection(access))
    assert redact(messages, extract_secrets(access.credentials)) == messages


@every_check
def test_invalid_call_is_rejected_before_any_request(
    check_case: CheckCase, adapter: Provider, declared_check: Check, access: ConnectionConfig, log: list[str]
) -> None:
    invalid_calls = [with_parameters(check_case.call, surprise=1), replace(check_case.call, action="dance")]
    for parameter in declared_check.list_parameters():
        if parameter.required:
            invalid_calls.append(with_parameters(check_case.call, **{parameter.name: None}))
        if parameter.kind != "json":
            invalid_calls.append(with_parameters(check_case.call, **{parameter.name: {"not": "this"}}))
    for call in invalid_calls:
        assert adapter.validate_check(call), call
        assert adapter.run_check(access, call).passed is None
    assert not request_was_sent(log)


@every_provider
def test_connection_without_credentials_sends_no_request(
    check_case: CheckCase, adapter: Provider, access: ConnectionConfig, log: list[str]
) -> None:
    if not any(field.required for field in adapter.credentials):
        pytest.skip("the provider requires no credentials")
    anonymous_access = replace(access, credentials={})
    result = adapter.run_check(anonymous_access, check_case.call)
    assert (result.passed, request_was_sent(log)) == (None, False)
    assert "error" in {finding.level for finding in adapter.check_connection(anonymous_access)}


@every_measurement
def test_value_is_compared_with_thresholds(check_case: CheckCase, adapter: Provider, access: ConnectionConfig) -> None:
    passing_result = adapter.run_check(access, with_parameters(check_case.call, above=-HUGE_LIMIT, below=HUGE_LIMIT))
    assert passing_result.value is not None, passing_result.message
    assert passing_result.window_seconds
    assert passing_result.passed is True
    for limits in ({"above": HUGE_LIMIT, "below": None}, {"below": -HUGE_LIMIT, "above": None}):
        failing_result = adapter.run_check(access, with_parameters(check_case.call, **limits))
        assert failing_result.passed is False
        assert failing_result.value == pytest.approx(passing_result.value, rel=0.01)  # counters keep growing


@every_measurement
def test_invalid_window_or_missing_threshold_is_rejected(
    check_case: CheckCase, adapter: Provider, declared_check: Check, access: ConnectionConfig, log: list[str]
) -> None:
    # A window just below the metric's resolution.
    short_window = declared_check.resolution_seconds / 60 * 0.9
    for call in (
        with_parameters(check_case.call, window_minutes=short_window),
        with_parameters(check_case.call, window_minutes=-5),
        with_parameters(check_case.call, below=None, above=None),
    ):
        assert adapter.validate_check(call)
        assert adapter.run_check(access, call).passed is None
    assert not request_was_sent(log)


SLUGS_WITH_CHECKS = [
    provider.slug for provider in registry.list_providers() if provider.checks and provider.slug in SIMULATED
]


@pytest.mark.parametrize("slug", SLUGS_WITH_CHECKS)
def test_every_check_of_simulated_provider_has_contract_case(slug: str) -> None:
    declared = {check.name for check in registry.get_provider(slug).checks}
    assert {case.call.action for case in CHECK_CASES if case.slug == slug} == declared
