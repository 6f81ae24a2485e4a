"""Contract for all adapters: no repeated mutations, correct outcomes and accurate observations.

Every action is tested for its effect, its validation and recovery after a lost response. Behaviour from shared modules
is tested on one action per provider.
"""

from dataclasses import replace

import pytest

from apps.providers.registry import get_provider
from apps.providers.simulation import Simulators
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from rollback_portal.sdk.redaction import extract_secrets, redact
from tests.providers.cast import (
    ACTION_CASES,
    CASES_WITH_PREPARATION,
    EMPTY_RESPONSE_ACTIONS,
    ONE_ACTION_PER_PROVIDER,
    ActionCase,
)
from tests.providers.conftest import Connect
from tests.providers.raw import RawServer

pytestmark = pytest.mark.usefixtures("no_retry_backoff")

every_action = pytest.mark.parametrize("use", ACTION_CASES, ids=str)
every_provider = pytest.mark.parametrize("use", ONE_ACTION_PER_PROVIDER, ids=str)
OBSERVABLE_CASES = [case for case in ACTION_CASES if case.observable]
OBSERVABLE_PER_PROVIDER = [case for case in ONE_ACTION_PER_PROVIDER if case.observable]


@pytest.fixture
def adapter(use: ActionCase) -> Provider:
    """The provider under test."""
    return get_provider(use.slug)


@pytest.fixture
def access(use: ActionCase, connect: Connect, simulators: Simulators) -> ConnectionConfig:
    """Connection config for the case's simulator, after running the case's setup commands."""
    for name, params in use.deeds:
        simulators.run_action(use.slug, name, **params)
    return connect(use.slug, credentials=use.credentials)


@pytest.fixture
def sending(sending: AttemptContext, use: ActionCase, adapter: Provider, access: ConnectionConfig) -> AttemptContext:
    """An attempt with readings from a prior observation, as the engine provides."""
    return replace(sending, baseline_readings=adapter.observe(access, use.call).readings, run=use.run)


def wait_for_effect(simulators: Simulators, case: ActionCase) -> None:
    """Advance the simulator clock until the effect is visible."""
    if case.waits:
        simulators.advance(case.waits)


def assert_no_secrets(result: Outcome | Observation, access: ConnectionConfig) -> str:
    """Assert that the result's repr contains no credential, and return the repr."""
    text = repr(result)
    assert redact(text, extract_secrets(access.credentials)) == text
    return text


def with_deadline(attempt: AttemptContext, fault: str) -> AttemptContext:
    """Return the attempt with a deadline, which is short for faults that hang."""
    return replace(attempt, deadline_seconds=0.25 if fault.startswith("hang") else 5.0)


@pytest.mark.usefixtures("check_against_spec")
@every_action
def test_applied_action_is_observed_and_verified(
    use: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    sending: AttemptContext,
    simulators: Simulators,
    log: list[str],
) -> None:
    before = adapter.observe(access, use.call, sending)
    outcome = adapter.apply(access, use.call, sending)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    assert len(simulators.journal(use.slug)) == use.changes
    wait_for_effect(simulators, use)
    after = adapter.observe(access, use.call, sending)
    assert adapter.verify(access, use.call, sending).proof is VerificationStatus.SATISFIED
    assert len(simulators.journal(use.slug)) == use.changes, "looking must change nothing"
    if use.observable:
        assert before.seen is ObservedState.OTHER
        assert after.seen is ObservedState.DESIRED, after.summary
    else:
        assert before.seen is after.seen is ObservedState.UNREADABLE
    assert_no_secrets(outcome, access)
    assert redact("\n".join(log), extract_secrets(access.credentials)) == "\n".join(log)
    assert any(line.startswith("→") for line in log)


@pytest.mark.usefixtures("check_against_spec")
@pytest.mark.parametrize("case", CASES_WITH_PREPARATION, ids=str)
def test_preparatory_request_is_followed_by_main_request(
    case: ActionCase, adapter: Provider, access: ConnectionConfig, sending: AttemptContext, simulators: Simulators
) -> None:
    for kind in (OutcomeKind.RETRY_LATER, OutcomeKind.SUCCEEDED):
        assert adapter.apply(access, case.call, sending).kind is kind
        wait_for_effect(simulators, case)
    assert len(simulators.journal(case.slug)) == 2
    assert adapter.verify(access, case.call, sending).proof is VerificationStatus.SATISFIED


@every_action
def test_observation_is_read_only_and_stable(
    use: ActionCase, adapter: Provider, access: ConnectionConfig, sending: AttemptContext, simulators: Simulators
) -> None:
    planned = adapter.observe(access, use.call)
    assert adapter.observe(access, use.call, sending).identity == planned.identity
    assert bool(planned.identity) is use.observable
    assert not planned.in_progress
    adapter.verify(access, use.call, sending)
    assert simulators.journal(use.slug) == []


@pytest.mark.usefixtures("check_against_spec")
@every_provider
def test_preflight_passes_without_side_effects(
    use: ActionCase, adapter: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    findings = adapter.check(access)
    assert [finding for finding in findings if finding.level == "error"] == []
    assert findings
    assert simulators.journal(use.slug) == []


NO_EFFECT_FAULTS = [
    ({"kind": "status", "status": 401}, OutcomeKind.REJECTED),
    ({"kind": "status", "status": 403}, OutcomeKind.REJECTED),
    ({"kind": "status", "status": 422}, OutcomeKind.REJECTED),
    ({"kind": "status", "status": 429, "retry_after": 7}, OutcomeKind.RETRY_LATER),
    ({"kind": "status", "status": 500}, OutcomeKind.AMBIGUOUS),
    ({"kind": "status", "status": 503, "retry_after": 2}, OutcomeKind.AMBIGUOUS),
    ({"kind": "reset_before"}, OutcomeKind.AMBIGUOUS),
    ({"kind": "hang_before"}, OutcomeKind.AMBIGUOUS),
    ({"kind": "redirect"}, OutcomeKind.REJECTED),
]


@every_provider
@pytest.mark.parametrize(("fault", "kind"), NO_EFFECT_FAULTS, ids=lambda value: getattr(value, "value", None))
def test_request_without_effect_maps_to_expected_outcome(
    use: ActionCase,
    fault: dict[str, object],
    kind: OutcomeKind,
    adapter: Provider,
    access: ConnectionConfig,
    sending: AttemptContext,
    simulators: Simulators,
    forbidden_server: RawServer,
) -> None:
    simulators.inject_fault(slug=use.slug, location=forbidden_server.url, **fault)
    outcome = adapter.apply(access, use.call, with_deadline(sending, str(fault["kind"])))
    assert outcome.kind is kind, outcome.message
    assert simulators.effects(use.slug) == []
    assert len(simulators.journal(use.slug)) == 1, "a mutating request is never repeated"
    assert forbidden_server.requests == [], "where an answer leads to, nobody follows"
    if kind is OutcomeKind.RETRY_LATER:
        assert 0 < (outcome.retry_after_seconds or 0) <= fault["retry_after"] + 10  # type: ignore[operator]
    assert_no_secrets(outcome, access)
    if use.observable:
        wait_for_effect(simulators, use)
        assert adapter.observe(access, use.call, sending).seen is ObservedState.OTHER


NO_CONTENT_ACTIONS = {("github", "lift_freeze")}
COMMON_RESPONSE_FAULT = "status_after"  # applied to every action
RESPONSE_FAULTS = ["reset_after", "hang_after", "truncate", "html", "not_json", "error_body"]


@pytest.mark.parametrize(
    ("case", "kind"),
    [
        *((case, COMMON_RESPONSE_FAULT) for case in OBSERVABLE_CASES),
        *((case, kind) for case in OBSERVABLE_PER_PROVIDER for kind in RESPONSE_FAULTS),
    ],
    ids=str,
)
def test_corrupted_response_is_ambiguous_and_resolved_by_observation(
    case: ActionCase,
    kind: str,
    adapter: Provider,
    access: ConnectionConfig,
    sending: AttemptContext,
    simulators: Simulators,
) -> None:
    if kind == "truncate" and (case.slug, case.call.action) in EMPTY_RESPONSE_ACTIONS:
        pytest.skip("its answer has no body to cut")
    if kind in ("truncate", "not_json") and (case.slug, case.call.action) in NO_CONTENT_ACTIONS:
        pytest.skip("its answer cannot have a body")
    simulators.inject_fault(kind, slug=case.slug, path=case.last)
    outcome = adapter.apply(access, case.call, with_deadline(sending, kind))
    assert outcome.kind is OutcomeKind.AMBIGUOUS, outcome.message
    assert_no_secrets(outcome, access)
    assert len(simulators.journal(case.slug)) == case.changes
    wait_for_effect(simulators, case)
    assert adapter.observe(access, case.call, sending).seen is ObservedState.DESIRED


@pytest.mark.parametrize("case", OBSERVABLE_PER_PROVIDER, ids=str)
@pytest.mark.parametrize("kind", ["html", "not_json", "error_body", "reset_before"])
def test_unreadable_state_is_reported_not_raised(
    case: ActionCase,
    kind: str,
    adapter: Provider,
    access: ConnectionConfig,
    sending: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.inject_fault(kind, slug=case.slug, reads=True, times=3 if kind == "reset_before" else 100)
    observation = adapter.observe(access, case.call, sending)
    assert observation.seen is ObservedState.UNREADABLE
    assert observation.summary
    assert adapter.verify(access, case.call, sending).proof is not VerificationStatus.VIOLATED
    assert adapter.check(access)
    assert_no_secrets(observation, access)


@every_provider
def test_revoked_permit_stops_request(
    use: ActionCase, adapter: Provider, access: ConnectionConfig, sending: AttemptContext, simulators: Simulators
) -> None:
    outcome = adapter.apply(access, use.call, replace(sending, permit=lambda: False))
    assert outcome.kind is OutcomeKind.NOT_SENT
    assert simulators.journal(use.slug) == []


@every_provider
def test_unreachable_provider_is_reported_as_unreadable(
    use: ActionCase, adapter: Provider, access: ConnectionConfig, sending: AttemptContext, unreachable_url: str
) -> None:
    settings = {name: unreachable_url if value == access.base_url else value for name, value in access.settings.items()}
    unreachable_access = replace(access, base_url=unreachable_url, settings=settings)
    outcome = adapter.apply(unreachable_access, use.call, sending)
    assert outcome.kind is not OutcomeKind.SUCCEEDED
    assert outcome.kind is not OutcomeKind.AMBIGUOUS
    assert adapter.observe(unreachable_access, use.call, sending).seen is ObservedState.UNREADABLE
    assert "error" in {finding.level for finding in adapter.check(unreachable_access)}


@every_provider
def test_disallowed_url_is_never_requested(
    use: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    sending: AttemptContext,
    simulators: Simulators,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv("OUTBOUND_ALLOW")
    outcome = adapter.apply(access, use.call, sending)
    assert outcome.kind in (OutcomeKind.NOT_SENT, OutcomeKind.RETRY_LATER)
    assert "Address not allowed" in outcome.message
    assert simulators.journal(use.slug) == []


@every_provider
def test_secret_echoed_by_provider_is_redacted(
    use: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    sending: AttemptContext,
    simulators: Simulators,
    log: list[str],
) -> None:
    secrets_text = " and ".join(extract_secrets(access.credentials))
    simulators.inject_fault(
        "status", slug=use.slug, status=400, body=f'{{"error": {{"message": "bad {secrets_text}"}}}}', times=9
    )
    text = assert_no_secrets(adapter.apply(access, use.call, sending), access)
    simulators.inject_fault(
        "status", slug=use.slug, reads=True, status=400, body=f'{{"error": "bad {secrets_text}"}}', times=99
    )
    text += assert_no_secrets(adapter.observe(access, use.call, sending), access) + "".join(log)
    assert redact(text, extract_secrets(access.credentials)) == text
    assert "400" in text


@every_action
def test_invalid_call_is_rejected_before_any_request(
    use: ActionCase, adapter: Provider, access: ConnectionConfig, sending: AttemptContext, simulators: Simulators
) -> None:
    invalid_calls = [
        replace(use.call, parameters={**use.call.parameters, "surprise": 1}),
        replace(use.call, action="dance"),
    ]
    for name in use.call.parameters:
        invalid_calls.append(replace(use.call, parameters={k: v for k, v in use.call.parameters.items() if k != name}))
        invalid_calls.append(replace(use.call, parameters={**use.call.parameters, name: 7}))
    for call in invalid_calls:
        if adapter.problems(call):
            assert adapter.apply(access, call, sending).kind is OutcomeKind.REJECTED
            assert adapter.observe(access, call, sending).seen is ObservedState.UNREADABLE
    assert simulators.journal(use.slug) == []
    assert sum(bool(adapter.problems(call)) for call in invalid_calls) >= 2


@every_provider
def test_a_connection_without_credentials_sends_nothing(
    use: ActionCase, adapter: Provider, access: ConnectionConfig, sending: AttemptContext, simulators: Simulators
) -> None:
    if use.slug == "http":
        pytest.skip("its headers are optional")
    anonymous_access = replace(access, credentials={})
    assert adapter.apply(anonymous_access, use.call, sending).kind in (
        OutcomeKind.NOT_SENT,
        OutcomeKind.REJECTED,
        OutcomeKind.RETRY_LATER,
    )
    assert {finding.level for finding in adapter.check(anonymous_access)} == {"error"}
    assert simulators.journal(use.slug) == []
