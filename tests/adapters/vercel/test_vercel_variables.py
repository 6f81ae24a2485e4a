"""Vercel environment variables: compared without disclosure and restored from an earlier build."""

from dataclasses import replace
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.vercel import variables
from rollback_portal.adapters.vercel.provider import Vercel
from rollback_portal.sdk.capabilities.variables import SupportsVariables, diff_variables
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    Availability,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    ProviderError,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_with
from tests.simulators import accounts

# Seeded deployments. NAME is the only variable whose value differs between them.
LIVE, PREVIOUS = "dpl_7Qm2xVtR", "dpl_4Hc9nWbK"
NAME, SECRET, SENSITIVE = "SHARE_SIGNING_KEY_ID", "canary-value-of-a-variable", "MAIL_API_KEY"
RESTORE_VARIABLE = ActionCall("roll_back_variable", {"variable": NAME, "deployment": PREVIOUS})
UNCHANGED_CHECK = ActionCall("variables_unchanged", {"deployment": PREVIOUS})
FINGERPRINT_KEY = b"key of a test"
STUB_ACCESS = ConnectionConfig("", {"project_id": "prj_1"}, {"token": "vercel-token"})


@pytest.fixture
def vercel() -> Vercel:
    """The adapter."""
    adapter = get_provider("vercel")
    assert isinstance(adapter, Vercel)
    return adapter


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("vercel")


@pytest.fixture
def account(simulators: Simulators) -> accounts.Vercel:
    """A direct API client for the same account, for out-of-band changes."""
    return accounts.Vercel(simulators)


def get_variable(account: accounts.Vercel, name: str, target: str = "production") -> dict[str, Any]:
    """Return a variable as Vercel lists it, decrypted."""
    env_rows = account("GET", f"/v10/projects/prj_portal/env?decrypt=true&target={target}").json()["envs"]
    return next(variable for variable in env_rows if variable["key"] == name)


def set_variable(account: accounts.Vercel, name: str, value: str) -> None:
    """Change a variable out of band."""
    path = f"/v9/projects/prj_portal/env/{get_variable(account, name)['id']}"
    assert account("PATCH", path, {"value": value}).status == 200


def test_snapshot_has_metadata_but_no_values(vercel: Vercel, access: ConnectionConfig) -> None:
    assert isinstance(vercel, SupportsVariables)
    snapshot = {variable.name: variable for variable in vercel.variables(access, FINGERPRINT_KEY)}
    assert list(snapshot) == ["MAIL_API_KEY", "PUBLIC_API_URL", "SHARE_SIGNING_KEY_ID"]
    # MAIL_API_KEY is sensitive, so its value cannot be read.
    assert [variable.readable for variable in snapshot.values()] == [False, True, True]
    assert all(variable.changed_at for variable in snapshot.values())
    # The domain is part of the value of PUBLIC_API_URL.
    assert "motion-mavericks.example" not in repr(snapshot)


def test_deleted_variable_is_recreated_under_sensitive_policy(
    vercel: Vercel,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    account: accounts.Vercel,
    simulators: Simulators,
) -> None:
    account("DELETE", f"/v9/projects/prj_portal/env/{get_variable(account, NAME)['id']}")
    # The team's policy makes every new variable sensitive.
    simulators.update_settings("vercel", sensitive_policy="on")
    assert vercel.observe(access, RESTORE_VARIABLE, attempt_context).state is ObservedState.OTHER
    assert vercel.apply(access, RESTORE_VARIABLE, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert vercel.verify(access, RESTORE_VARIABLE, attempt_context).status is VerificationStatus.SATISFIED


def test_visibility_field_takes_precedence_over_type() -> None:
    row = {"id": "env_1", "key": "A", "target": "production", "type": "encrypted"}
    parsed_variables = [
        variables._parse_variable({**row, **overrides})
        for overrides in ({}, {"visibility": "secret"}, {"visibility": "config"})
    ]
    # Only "secret" visibility makes an encrypted variable unreadable.
    assert [variable.readable for variable in parsed_variables if variable] == [True, False, True]


def test_reauthentication_challenge_is_explained(vercel: Vercel, serve: Serve) -> None:
    server = serve(respond_with(403, {"error": {"code": "challenge_required", "message": "Challenge required"}}))
    with pytest.raises(ProviderError, match="requires a recent interactive sign-in"):
        vercel.variables(replace(STUB_ACCESS, base_url=server.url), FINGERPRINT_KEY)


@pytest.mark.parametrize("pulled", ["empty", "absent"])
def test_changes_between_builds_and_current_state_are_listed(
    pulled: str, vercel: Vercel, access: ConnectionConfig, account: accounts.Vercel, simulators: Simulators
) -> None:
    # Vercel returns sensitive values as empty strings or leaves them out.
    simulators.update_settings("vercel", sensitive_in_pull=pulled)
    before, live = vercel.variables(access, FINGERPRINT_KEY, PREVIOUS), vercel.variables(access, FINGERPRINT_KEY, LIVE)
    assert [(change.name, change.kind) for change in diff_variables(before, live)] == [(NAME, "changed")]
    assert diff_variables(live, vercel.variables(access, FINGERPRINT_KEY)) == []
    simulators.advance(60)
    set_variable(account, SENSITIVE, "another")
    new_variable = {"key": "NEW_ONE", "value": "1", "type": "plain", "target": ["production"]}
    account("POST", "/v10/projects/prj_portal/env", new_variable)
    current_changes = diff_variables(live, vercel.variables(access, FINGERPRINT_KEY))
    assert [(change.name, change.kind) for change in current_changes] == [(SENSITIVE, "changed"), ("NEW_ONE", "added")]


def test_diff_falls_back_to_timestamps_without_build_variables(
    vercel: Vercel, access: ConnectionConfig, account: accounts.Vercel, simulators: Simulators
) -> None:
    # Make Vercel withhold the variables of past builds; the old value (`before`) is then unknown.
    simulators.update_settings("vercel", tells_deployment_env=False)
    differences = diff_variables(
        vercel.variables(access, FINGERPRINT_KEY, PREVIOUS), vercel.variables(access, FINGERPRINT_KEY)
    )
    assert [(change.name, change.kind, change.before) for change in differences] == [(NAME, "changed", "")]


def test_every_page_of_variables_is_read(vercel: Vercel, access: ConnectionConfig, simulators: Simulators) -> None:
    all_variables = vercel.variables(access, FINGERPRINT_KEY)
    # One variable per page.
    simulators.update_settings("vercel", env_page=1)
    assert vercel.variables(access, FINGERPRINT_KEY) == all_variables


def test_system_and_branch_variables_are_excluded(vercel: Vercel, serve: Serve) -> None:
    rows = [
        {"id": "e1", "key": "A", "type": "plain", "target": "production", "updatedAt": 1755090000000},
        {"id": "e2", "key": "B", "type": "plain", "target": ["production"], "gitBranch": "main"},
        {"id": "e3", "key": "C", "type": "plain", "target": ["preview"]},
        {"id": "e4", "key": "VERCEL_URL", "type": "system", "target": ["production"]},
        {"odd": True},
        None,
    ]
    pulled = {"env": {"A": "1", "VERCEL": "1", "VERCEL_OIDC_TOKEN": "x"}, "buildEnv": None}
    routes = {
        "GET /v10/projects/prj_1/env": respond_with(200, {"envs": rows}),
        "GET /v3/env/pull/prj_1/production": respond_with(200, pulled),
    }
    config = replace(STUB_ACCESS, base_url=serve(respond_by_route(routes)).url)
    assert [(variable.name, variable.readable) for variable in vercel.variables(config, FINGERPRINT_KEY)] == [
        ("A", True)
    ]


def test_values_are_fetched_individually_when_pull_is_forbidden(vercel: Vercel, serve: Serve) -> None:
    rows = [{"id": "e1", "key": "A", "type": "encrypted", "target": ["production"], "value": "cipher"}]
    routes = {
        "GET /v10/projects/prj_1/env": respond_with(200, {"envs": rows}),
        "GET /v3/env/pull/prj_1/production": respond_with(403, {"error": {"code": "forbidden"}}),
        "GET /v1/projects/prj_1/env/e1": respond_with(200, {"id": "e1", "key": "A", "value": "clear"}),
    }
    config = replace(STUB_ACCESS, base_url=serve(respond_by_route(routes)).url)
    (variable,) = vercel.variables(config, FINGERPRINT_KEY)
    assert variable.readable
    # Fingerprints are keyed, so they cannot be compared with guessed values.
    assert vercel.variables(config, b"another key")[0].fingerprint != variable.fingerprint


def test_restore_never_discloses_value(
    vercel: Vercel,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    account: accounts.Vercel,
    simulators: Simulators,
    log: list[str],
) -> None:
    # Build a deployment with the secret value, overwrite the variable, then restore it from that build.
    set_variable(account, NAME, SECRET)
    pushed = simulators.run_action("vercel", "push", project="prj_portal", version="v2.31.1")
    set_variable(account, NAME, "wrong-value-after-it")
    call = ActionCall("roll_back_variable", {"variable": NAME, "deployment": pushed["deployment"]})
    outputs: list[Any] = [vercel.observe(access, call), vercel.apply(access, call, attempt_context)]
    outputs += [vercel.verify(access, call, attempt_context), vercel.observe(access, call)]
    outputs.append(vercel.run_check(access, ActionCall("variables_unchanged", {"deployment": PREVIOUS})))
    # outputs[2] is the result of verify().
    assert outputs[2].status is VerificationStatus.SATISFIED
    assert get_variable(account, NAME)["value"] == SECRET
    for text in (SECRET, "wrong-value-after-it"):
        assert text not in repr(outputs)
        assert text not in "\n".join(log)


def test_restored_variable_is_live_only_after_redeploy(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # The default check compares the earlier build with the project's settings; this one with the live build.
    live_check = ActionCall("variables_unchanged", {"deployment": PREVIOUS, "compared_with": "live"})
    assert vercel.run_check(access, UNCHANGED_CHECK).passed is False
    vercel.apply(access, RESTORE_VARIABLE, attempt_context)
    assert vercel.run_check(access, UNCHANGED_CHECK).passed is True
    assert vercel.run_check(access, live_check).passed is False
    vercel.apply(access, ActionCall("redeploy", {"deployment": LIVE}), attempt_context)
    simulators.advance(30)
    assert vercel.run_check(access, live_check).passed is True


def test_redeploy_with_stale_variables_is_detected(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # Make redeploys reuse the original build's variables instead of the current ones.
    simulators.update_settings("vercel", redeploy_env="original")
    vercel.apply(access, RESTORE_VARIABLE, attempt_context)
    vercel.apply(access, ActionCall("redeploy", {"deployment": LIVE}), attempt_context)
    simulators.advance(30)
    result = vercel.run_check(
        access, ActionCall("variables_unchanged", {"deployment": PREVIOUS, "compared_with": "live"})
    )
    assert result.passed is False
    assert NAME in result.message


def test_inverse_uses_live_build_only_if_it_had_the_value(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, account: accounts.Vercel
) -> None:
    observation = vercel.observe(access, RESTORE_VARIABLE)
    assert vercel.inverse_of(RESTORE_VARIABLE, observation) == ActionCall(
        "roll_back_variable", {"variable": NAME, "deployment": LIVE}
    )
    set_variable(account, NAME, "a value that no build has")
    assert vercel.inverse_of(RESTORE_VARIABLE, vercel.observe(access, RESTORE_VARIABLE)) is None


def test_out_of_band_change_is_drift(
    vercel: Vercel, access: ConnectionConfig, account: accounts.Vercel, simulators: Simulators
) -> None:
    baseline = vercel.observe(access, RESTORE_VARIABLE)
    simulators.advance(5)
    set_variable(account, NAME, "changed outside the portal")
    assert vercel.observe(access, RESTORE_VARIABLE).identity != baseline.identity


def test_sensitive_variable_needs_operator(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("roll_back_variable", {"variable": SENSITIVE, "deployment": PREVIOUS})
    assert vercel.observe(access, call).state is ObservedState.UNREADABLE
    outcome = vercel.apply(access, call, attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert "cannot read or restore its value" in outcome.message
    assert "Nothing was sent" in outcome.message
    assert simulators.journal("vercel") == []


def test_build_without_readable_variables_needs_operator(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # Make Vercel withhold the variables of past builds.
    simulators.update_settings("vercel", tells_deployment_env=False)
    outcome = vercel.apply(access, RESTORE_VARIABLE, attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert simulators.journal("vercel") == []


def test_deleted_variable_is_recreated_for_production(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, account: accounts.Vercel
) -> None:
    account("DELETE", f"/v9/projects/prj_portal/env/{get_variable(account, NAME)['id']}")
    observation = vercel.observe(access, RESTORE_VARIABLE)
    assert (observation.state, observation.identity["variable"]) == (ObservedState.OTHER, "absent")
    assert vercel.apply(access, RESTORE_VARIABLE, attempt_context).kind is OutcomeKind.SUCCEEDED
    variable = get_variable(account, NAME)
    assert (variable["value"], variable["target"], variable["type"]) == ("1", ["production"], "encrypted")


def test_deleted_sensitive_variable_needs_operator(
    vercel: Vercel,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    account: accounts.Vercel,
    simulators: Simulators,
) -> None:
    account("DELETE", f"/v9/projects/prj_portal/env/{get_variable(account, SENSITIVE)['id']}")
    before = simulators.journal("vercel")
    call = ActionCall("roll_back_variable", {"variable": SENSITIVE, "deployment": PREVIOUS})
    assert vercel.observe(access, call).state is ObservedState.UNREADABLE
    outcome = vercel.apply(access, call, attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert "sensitive or empty in that build" in outcome.message
    assert simulators.journal("vercel") == before
    assert not next(
        variable for variable in vercel.variables(access, FINGERPRINT_KEY, PREVIOUS) if variable.name == SENSITIVE
    ).readable


def test_variable_missing_from_build_is_rejected(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    outcome = vercel.apply(
        access, ActionCall("roll_back_variable", {"variable": "NOPE", "deployment": PREVIOUS}), attempt_context
    )
    assert outcome.kind is OutcomeKind.REJECTED
    assert "built without" in outcome.message
    assert simulators.journal("vercel") == []


def test_environments_that_share_the_value_are_named(
    vercel: Vercel, access: ConnectionConfig, account: accounts.Vercel, simulators: Simulators
) -> None:
    set_variable(account, "PUBLIC_API_URL", "https://wrong.example")
    observation = vercel.observe(
        access, ActionCall("roll_back_variable", {"variable": "PUBLIC_API_URL", "deployment": PREVIOUS})
    )
    assert "shared with preview" in observation.summary


def test_201_with_failed_entries_is_rejected(vercel: Vercel, serve: Serve, attempt_context: AttemptContext) -> None:
    failure_body = {"created": [], "failed": [{"error": {"code": "ENV_CONFLICT", "message": f"{SECRET} exists"}}]}
    routes = {
        "GET /v10/projects/prj_1/env": respond_with(200, {"envs": []}),
        f"GET /v3/env/pull/{PREVIOUS}": respond_with(200, {"env": {NAME: SECRET}}),
        "GET /v3/env/pull/prj_1/production": respond_with(200, {"env": {}}),
        "POST /v10/projects/prj_1/env": respond_with(201, failure_body),
    }
    outcome = vercel.apply(
        replace(STUB_ACCESS, base_url=serve(respond_by_route(routes)).url), RESTORE_VARIABLE, attempt_context
    )
    assert outcome.kind is OutcomeKind.REJECTED
    assert SECRET not in outcome.message


@pytest.mark.parametrize("status", [400, 402, 409, 429, 500])
def test_value_echoed_in_error_is_redacted(
    status: int, vercel: Vercel, serve: Serve, attempt_context: AttemptContext
) -> None:
    routes = {
        "GET /v10/projects/prj_1/env": respond_with(200, {"envs": []}),
        f"GET /v3/env/pull/{PREVIOUS}": respond_with(200, {"env": {NAME: SECRET}}),
        "GET /v3/env/pull/prj_1/production": respond_with(200, {"env": {}}),
        "POST /v10/projects/prj_1/env": respond_with(status, {"error": {"message": f"bad value {SECRET}"}}),
    }
    outcome = vercel.apply(
        replace(STUB_ACCESS, base_url=serve(respond_by_route(routes)).url), RESTORE_VARIABLE, attempt_context
    )
    assert SECRET not in repr(outcome)
    # A 402 is explained as a plan limit, without its status code.
    assert str(status) in outcome.message or status == 402


@pytest.mark.parametrize("status", [201, 400])
@pytest.mark.parametrize("value", [SECRET * 20, f"{SECRET}\n{SECRET}"], ids=["long", "multi-line"])
def test_echoed_value_is_redacted_before_the_error_is_shortened(status, value, vercel, serve, attempt_context) -> None:
    error = {"error": {"message": f"bad value {value}"}}
    routes = {
        "GET /v10/projects/prj_1/env": respond_with(200, {"envs": []}),
        f"GET /v3/env/pull/{PREVIOUS}": respond_with(200, {"env": {NAME: value}}),
        "GET /v3/env/pull/prj_1/production": respond_with(200, {"env": {}}),
        "POST /v10/projects/prj_1/env": respond_with(status, {"failed": [error]} if status == 201 else error),
    }
    access = replace(STUB_ACCESS, base_url=serve(respond_by_route(routes)).url)
    outcome = vercel.apply(access, RESTORE_VARIABLE, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert SECRET not in repr(outcome)


def test_check_lists_differences_and_flags_unreadable_values(
    vercel: Vercel, access: ConnectionConfig, account: accounts.Vercel, simulators: Simulators
) -> None:
    simulators.advance(60)
    set_variable(account, SENSITIVE, "changed")
    result = vercel.run_check(access, UNCHANGED_CHECK)
    assert result.passed is False
    assert {text.partition(":")[0]: mark for mark, text in result.readings} == {NAME: "failed", SENSITIVE: "unknown"}


def test_unreadable_check_is_inconclusive(vercel: Vercel, serve: Serve) -> None:
    server = serve(respond_by_route({}))
    # None means that the result is unknown.
    assert vercel.run_check(replace(STUB_ACCESS, base_url=server.url), UNCHANGED_CHECK).passed is None


def test_variables_hidden_from_the_token_are_unknown_and_not_deleted(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("vercel", hides_production_env=True)

    plan = vercel.resolve_parameters(access, ActionCall("rollback", {"deployment": PREVIOUS}))
    assert not plan.refusals
    assert any(variables.HIDDEN_VARIABLES_MESSAGE in text for _, text in plan.notes)
    assert vercel.run_check(access, UNCHANGED_CHECK).passed is None
    assert vercel.check_availability(access, RESTORE_VARIABLE).status is Availability.UNAVAILABLE
    assert vercel.apply(access, RESTORE_VARIABLE, attempt_context).kind is not OutcomeKind.SUCCEEDED
    assert simulators.journal("vercel") == []
