"""Contract for all adapters: no repeated mutations, correct outcomes and accurate observations.

Every action is tested for its effect, its validation and recovery after a lost response. Behaviour from shared modules
is tested on one action per provider, and faults that only the HTTP client tells apart on two providers.
"""

from dataclasses import replace

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import get_cause
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect
from tests.adapters.contract.cast import (
    ACTION_CASES,
    CASES_WITH_PREPARATION,
    ONE_ACTION_PER_PROVIDER,
    ActionCase,
)
from tests.adapters.support.raw import RawServer

pytestmark = pytest.mark.usefixtures("no_retry_backoff")

every_action = pytest.mark.parametrize("action_case", ACTION_CASES, ids=str)
every_provider = pytest.mark.parametrize("action_case", ONE_ACTION_PER_PROVIDER, ids=str)
OBSERVABLE_CASES = [case for case in ACTION_CASES if case.observable]
OBSERVABLE_PER_PROVIDER = [case for case in ONE_ACTION_PER_PROVIDER if case.observable]
# One provider that sends a token and one that signs its requests.
HTTP_CLIENT_CASES = [case for case in ONE_ACTION_PER_PROVIDER if case.slug in ("launchdarkly", "aws_lambda")]
# A snapshot import makes one change, but uploads its file first.
MULTI_REQUEST_CASES = [case for case in ACTION_CASES if case.changes > 1 or case.call.action == "import_snapshot"]


@pytest.fixture
def adapter(action_case: ActionCase) -> Provider:
    """The provider under test."""
    return get_provider(action_case.slug)


@pytest.fixture
def access(action_case: ActionCase, connect: Connect, simulators: Simulators) -> ConnectionConfig:
    """Connection config for the case's simulator, after running the case's setup commands."""
    for name, params in action_case.setup_actions:
        simulators.run_action(action_case.slug, name, **params)
    return connect(action_case.slug, credentials=action_case.credentials)


@pytest.fixture
def attempt_context(
    attempt_context: AttemptContext, action_case: ActionCase, adapter: Provider, access: ConnectionConfig
) -> AttemptContext:
    """An attempt with readings from a prior observation, as the engine provides."""
    return replace(
        attempt_context, baseline_readings=adapter.observe(access, action_case.call).readings, run=action_case.run
    )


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
    return replace(attempt, deadline_seconds=1.0 if fault.startswith("hang") else 5.0)


@pytest.mark.usefixtures("check_against_spec")
@every_action
def test_applied_action_is_observed_and_verified(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    log: list[str],
) -> None:
    before = adapter.observe(access, action_case.call, attempt_context)
    outcome = adapter.apply(access, action_case.call, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    assert len(simulators.journal(action_case.slug)) == action_case.changes
    wait_for_effect(simulators, action_case)
    after = adapter.observe(access, action_case.call, attempt_context)
    assert adapter.verify(access, action_case.call, attempt_context).status is VerificationStatus.SATISFIED
    assert len(simulators.journal(action_case.slug)) == action_case.changes, "observing and verifying must not mutate"
    if action_case.observable:
        assert before.state is ObservedState.OTHER
        assert after.state is ObservedState.DESIRED, after.summary
    else:
        assert before.state is after.state is ObservedState.UNREADABLE
    assert_no_secrets(outcome, access)
    assert redact("\n".join(log), extract_secrets(access.credentials)) == "\n".join(log)
    # Request lines in the exchange log start with "→".
    assert any(line.startswith("→") for line in log)


@pytest.mark.usefixtures("check_against_spec")
@pytest.mark.parametrize("action_case", CASES_WITH_PREPARATION, ids=str)
def test_preparatory_request_is_followed_by_main_request(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    # The first apply sends only the preparatory request; the second sends the main one.
    for kind in (OutcomeKind.RETRY_LATER, OutcomeKind.SUCCEEDED):
        assert adapter.apply(access, action_case.call, attempt_context).kind is kind
        wait_for_effect(simulators, action_case)
    assert len(simulators.journal(action_case.slug)) == 2
    assert adapter.verify(access, action_case.call, attempt_context).status is VerificationStatus.SATISFIED


@every_action
def test_observation_is_read_only_and_stable(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    planned = adapter.observe(access, action_case.call)
    # `identity` is the state that drift detection compares; an unobservable action has none.
    assert adapter.observe(access, action_case.call, attempt_context).identity == planned.identity
    assert bool(planned.identity) is action_case.observable
    assert not planned.in_progress
    adapter.verify(access, action_case.call, attempt_context)
    assert simulators.journal(action_case.slug) == []


@pytest.mark.usefixtures("check_against_spec")
@every_provider
def test_preflight_passes_without_side_effects(
    action_case: ActionCase, adapter: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    findings = adapter.check_connection(access)
    assert [finding for finding in findings if finding.level == "error"] == []
    assert findings
    assert simulators.journal(action_case.slug) == []


@every_action
def test_expired_credentials_are_reported_as_structured_cause(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.inject_fault("status", slug=action_case.slug, status=401, reads=None, times=999)
    causes = [get_cause(adapter.apply(access, action_case.call, attempt_context))]
    verification = adapter.verify(access, action_case.call, attempt_context)
    if verification.status is not VerificationStatus.SATISFIED:  # some providers' confirmation is the only evidence
        causes.append(verification.cause)
        if action_case.observable:
            causes.append(adapter.observe(access, action_case.call, attempt_context).cause)
    assert {cause and cause.category for cause in causes} == {ErrorCategory.CREDENTIALS}


@pytest.mark.parametrize("action_case", MULTI_REQUEST_CASES, ids=str)
def test_rejection_after_a_change_is_reported_as_partial(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    effect_count = len(simulators.effects(action_case.slug))
    simulators.inject_fault("status", slug=action_case.slug, status=403, skip=1, times=999)
    outcome = adapter.apply(access, action_case.call, attempt_context)
    has_effect = len(simulators.effects(action_case.slug)) > effect_count
    assert outcome.kind is OutcomeKind.SUCCEEDED or outcome.partial or not has_effect
    assert not (outcome.partial and "Nothing was changed" in outcome.message)


NO_EFFECT_FAULTS = [
    ({"kind": "status", "status": 401}, OutcomeKind.REJECTED),
    ({"kind": "status", "status": 403}, OutcomeKind.REJECTED),
    ({"kind": "status", "status": 422}, OutcomeKind.REJECTED),
    ({"kind": "status", "status": 429, "retry_after": 7}, OutcomeKind.RETRY_LATER),
    ({"kind": "status", "status": 500}, OutcomeKind.AMBIGUOUS),
    ({"kind": "status", "status": 503, "retry_after": 2}, OutcomeKind.AMBIGUOUS),
    ({"kind": "reset_before"}, OutcomeKind.AMBIGUOUS),
    ({"kind": "redirect"}, OutcomeKind.REJECTED),
]


@pytest.mark.parametrize(
    ("action_case", "fault", "kind"),
    [
        *((case, fault, kind) for case in ONE_ACTION_PER_PROVIDER for fault, kind in NO_EFFECT_FAULTS),
        *((case, {"kind": "hang_before"}, OutcomeKind.AMBIGUOUS) for case in HTTP_CLIENT_CASES),
    ],
    ids=lambda param: str(param.get("status", param["kind"]) if isinstance(param, dict) else param),
)
def test_request_without_effect_maps_to_expected_outcome(
    action_case: ActionCase,
    fault: dict[str, object],
    kind: OutcomeKind,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    forbidden_server: RawServer,
) -> None:
    simulators.inject_fault(slug=action_case.slug, location=forbidden_server.url, **fault)
    outcome = adapter.apply(access, action_case.call, with_deadline(attempt_context, str(fault["kind"])))
    assert outcome.kind is kind, outcome.message
    assert simulators.effects(action_case.slug) == []
    assert len(simulators.journal(action_case.slug)) == 1, "a mutating request is never repeated"
    assert forbidden_server.requests == [], "redirects must not be followed"
    if kind is OutcomeKind.RETRY_LATER:
        assert 0 < (outcome.retry_after_seconds or 0) <= fault["retry_after"] + 10  # type: ignore[operator]
    assert_no_secrets(outcome, access)
    if action_case.observable:
        wait_for_effect(simulators, action_case)
        assert adapter.observe(access, action_case.call, attempt_context).state is ObservedState.OTHER


COMMON_RESPONSE_FAULT = "status_after"  # applied to every action
RESPONSE_FAULTS = ["reset_after", "not_json", "error_body"]
HTTP_CLIENT_FAULTS = ["hang_after", "truncate", "html"]


@pytest.mark.parametrize(
    ("action_case", "kind"),
    [
        *((action_case, COMMON_RESPONSE_FAULT) for action_case in OBSERVABLE_CASES),
        *((action_case, kind) for action_case in OBSERVABLE_PER_PROVIDER for kind in RESPONSE_FAULTS),
        *((action_case, kind) for action_case in HTTP_CLIENT_CASES for kind in HTTP_CLIENT_FAULTS),
    ],
    ids=str,
)
def test_corrupted_response_is_ambiguous_and_resolved_by_observation(
    action_case: ActionCase,
    kind: str,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.inject_fault(kind, slug=action_case.slug, path=action_case.last)
    outcome = adapter.apply(access, action_case.call, with_deadline(attempt_context, kind))
    assert outcome.kind is OutcomeKind.AMBIGUOUS, outcome.message
    assert_no_secrets(outcome, access)
    assert len(simulators.journal(action_case.slug)) == action_case.changes
    wait_for_effect(simulators, action_case)
    assert adapter.observe(access, action_case.call, attempt_context).state is ObservedState.DESIRED


@pytest.mark.parametrize(
    ("action_case", "kind"),
    [
        *((case, kind) for case in OBSERVABLE_PER_PROVIDER for kind in ("not_json", "error_body", "reset_before")),
        *((case, "html") for case in HTTP_CLIENT_CASES),
    ],
    ids=str,
)
def test_unreadable_state_is_reported_not_raised(
    action_case: ActionCase,
    kind: str,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.inject_fault(kind, slug=action_case.slug, reads=True, times=3 if kind == "reset_before" else 100)
    observation = adapter.observe(access, action_case.call, attempt_context)
    assert observation.state is ObservedState.UNREADABLE
    assert observation.summary
    assert adapter.verify(access, action_case.call, attempt_context).status is not VerificationStatus.VIOLATED
    assert adapter.check_connection(access)
    assert_no_secrets(observation, access)


@every_provider
def test_revoked_permit_stops_request(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    outcome = adapter.apply(access, action_case.call, replace(attempt_context, permit=lambda: False))
    assert outcome.kind is OutcomeKind.NOT_SENT
    assert simulators.journal(action_case.slug) == []


@every_provider
def test_unreachable_provider_is_reported_as_unreadable(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    unreachable_url: str,
) -> None:
    settings = {name: unreachable_url if value == access.base_url else value for name, value in access.settings.items()}
    unreachable_access = replace(access, base_url=unreachable_url, settings=settings)
    outcome = adapter.apply(unreachable_access, action_case.call, attempt_context)
    assert outcome.kind is not OutcomeKind.SUCCEEDED
    assert outcome.kind is not OutcomeKind.AMBIGUOUS
    assert adapter.observe(unreachable_access, action_case.call, attempt_context).state is ObservedState.UNREADABLE
    assert "error" in {finding.level for finding in adapter.check_connection(unreachable_access)}


@every_provider
def test_disallowed_url_is_never_requested(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv("OUTBOUND_ALLOW")
    outcome = adapter.apply(access, action_case.call, attempt_context)
    assert outcome.kind in (OutcomeKind.NOT_SENT, OutcomeKind.RETRY_LATER)
    assert "Address not allowed" in outcome.message
    assert simulators.journal(action_case.slug) == []


@every_provider
def test_secret_echoed_by_provider_is_redacted(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    log: list[str],
) -> None:
    secrets_text = " and ".join(extract_secrets(access.credentials))
    simulators.inject_fault(
        "status", slug=action_case.slug, status=400, body=f'{{"error": {{"message": "bad {secrets_text}"}}}}', times=9
    )
    text = assert_no_secrets(adapter.apply(access, action_case.call, attempt_context), access)
    simulators.inject_fault(
        "status", slug=action_case.slug, reads=True, status=400, body=f'{{"error": "bad {secrets_text}"}}', times=99
    )
    text += assert_no_secrets(adapter.observe(access, action_case.call, attempt_context), access) + "".join(log)
    assert redact(text, extract_secrets(access.credentials)) == text
    assert "400" in text


@every_action
def test_invalid_call_is_rejected_before_any_request(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    invalid_calls = [
        replace(action_case.call, parameters={**action_case.call.parameters, "surprise": 1}),
        replace(action_case.call, action="dance"),
    ]
    for name in action_case.call.parameters:
        invalid_calls.append(
            replace(action_case.call, parameters={k: v for k, v in action_case.call.parameters.items() if k != name})
        )
        invalid_calls.append(replace(action_case.call, parameters={**action_case.call.parameters, name: 7}))
    for call in invalid_calls:
        if adapter.validate_action(call):
            assert adapter.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
            assert adapter.observe(access, call, attempt_context).state is ObservedState.UNREADABLE
    assert simulators.journal(action_case.slug) == []
    assert (
        sum(bool(adapter.validate_action(call)) for call in invalid_calls) >= 2
    )  # at least the unknown parameter and action


@every_provider
def test_connection_without_credentials_sends_no_request(
    action_case: ActionCase,
    adapter: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    if action_case.slug == "http":
        pytest.skip("the HTTP provider requires no credentials")
    anonymous_access = replace(access, credentials={})
    assert adapter.apply(anonymous_access, action_case.call, attempt_context).kind in (
        OutcomeKind.NOT_SENT,
        OutcomeKind.REJECTED,
        OutcomeKind.RETRY_LATER,
    )
    assert {finding.level for finding in adapter.check_connection(anonymous_access)} == {"error"}
    assert simulators.journal(action_case.slug) == []
