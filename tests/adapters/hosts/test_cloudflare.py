"""Cloudflare adapter: secrets and `force`, bindings, migrations, gradual deployments, Pages and the token."""

import json
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from rollback_portal.adapters.cloudflare.provider import Cloudflare
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    VerificationStatus,
)
from rollback_portal.sdk.next_actions import Effect, NextAction
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import BAD_VERSION, GOOD_VERSION
from tests.adapters.conftest import Connect
from tests.adapters.interfaces.cloudflare_types import find_violations
from tests.adapters.interfaces.recording import Exchange, record_exchanges

CLOUDFLARE = Cloudflare()


@pytest.fixture(autouse=True)
def validate_exchanges() -> Iterator[None]:
    exchanges: list[Exchange] = []
    with record_exchanges(exchanges):
        yield
    assert {violation for exchange in exchanges for violation in find_violations(exchange)} == set()


@pytest.fixture
def worker(connect: Connect) -> ConnectionConfig:
    return connect("cloudflare")


@pytest.fixture
def pages(connect: Connect, simulators: Simulators) -> ConnectionConfig:
    simulators.update_settings("cloudflare", products=["pages"])
    return connect("cloudflare", settings={"product": "pages"})


def build_call(simulators: Simulators, version: str, action: str = "rollback", **parameters: Any) -> ActionCall:
    reference = simulators.run_action("cloudflare", "report")["references"][version]
    return ActionCall(action, {"deployment": reference, **parameters})


def add_release(simulators: Simulators, version: str, **fields: Any) -> None:
    simulators.run_action("cloudflare", "add_release", version=version, **fields)


def get_serving(simulators: Simulators) -> Any:
    return simulators.run_action("cloudflare", "report")["serving"]


@pytest.mark.parametrize("product", ["workers", "pages"])
def test_changed_variables_are_a_risk_without_their_values(
    connect: Connect, simulators: Simulators, product: str
) -> None:
    simulators.update_settings("cloudflare", products=[product])
    access = connect("cloudflare", settings={"product": product})
    resolved = CLOUDFLARE.resolve_parameters(access, build_call(simulators, GOOD_VERSION))
    [risk] = resolved.risks
    assert "Changed: API_KEY. Removed: NEW_CHECKOUT." in risk
    assert "simulated-key" not in repr(resolved)
    assert resolved.parameters == {}


def test_rotated_secret_plans_force_as_a_risk_and_the_undo_keeps_it(
    worker: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    add_release(simulators, "v1.3.0", secret="STRIPE_KEY", triggered_by="secret")
    add_release(simulators, "v1.4.0", secret="STRIPE_KEY", triggered_by="secret")
    resolved = CLOUDFLARE.resolve_parameters(worker, build_call(simulators, "v1.3.0"))
    assert resolved.parameters == {"force": True}
    assert "STRIPE_KEY" in resolved.risks[0]

    call = build_call(simulators, "v1.3.0", **resolved.parameters)
    undo = CLOUDFLARE.inverse_of(call, CLOUDFLARE.observe(worker, call))
    assert CLOUDFLARE.apply(worker, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert undo
    assert CLOUDFLARE.apply(worker, undo, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert get_serving(simulators) == {"v1.4.0": 100}


def test_secret_change_before_the_target_needs_no_force(worker: ConnectionConfig, simulators: Simulators) -> None:
    add_release(simulators, "v1.3.0", secret="STRIPE_KEY", triggered_by="secret")
    add_release(simulators, "v1.4.0")
    resolved = CLOUDFLARE.resolve_parameters(worker, build_call(simulators, "v1.3.0"))
    assert (resolved.parameters, list(resolved.risks)) == ({}, [])


def test_force_in_the_step_is_always_a_risk_and_false_is_never_overridden(
    worker: ConnectionConfig, simulators: Simulators
) -> None:
    add_release(simulators, "v1.3.0")
    assert CLOUDFLARE.resolve_parameters(worker, build_call(simulators, BAD_VERSION, force=True)).risks
    add_release(simulators, "v1.4.0", secret="STRIPE_KEY")
    resolved = CLOUDFLARE.resolve_parameters(worker, build_call(simulators, "v1.3.0", force=False))
    assert resolved.refusals
    assert resolved.parameters == {}


def test_unplanned_secret_change_is_rejected_without_a_second_request(
    worker: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    add_release(simulators, "v1.3.0", secret="STRIPE_KEY")
    add_release(simulators, "v1.4.0", secret="STRIPE_KEY")
    outcome = CLOUDFLARE.apply(worker, build_call(simulators, "v1.3.0"), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "STRIPE_KEY" in outcome.message
    assert "“force”" in outcome.message
    assert len(simulators.journal("cloudflare")) == 1
    assert get_serving(simulators) == {"v1.4.0": 100}


def test_durable_object_migration_blocks_the_plan_even_with_force(
    worker: ConnectionConfig, simulators: Simulators
) -> None:
    add_release(simulators, "v1.3.0", migration_tag="v2")
    add_release(simulators, "v1.4.0")
    assert CLOUDFLARE.resolve_parameters(worker, build_call(simulators, GOOD_VERSION, force=True)).refusals
    assert not CLOUDFLARE.resolve_parameters(worker, build_call(simulators, "v1.3.0")).refusals


def test_rollback_to_the_larger_share_ends_a_gradual_deployment(
    worker: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    add_release(simulators, "v1.3.0", deploy=False)
    assert CLOUDFLARE.deployments(worker).deployments[0].served_production is False
    simulators.run_action("cloudflare", "split", version="v1.3.0", percent=10)
    call = build_call(simulators, BAD_VERSION)
    assert CLOUDFLARE.live(worker).reference == ""
    assert CLOUDFLARE.observe(worker, call).state is ObservedState.OTHER
    CLOUDFLARE.apply(worker, call, attempt_context)
    assert get_serving(simulators) == {BAD_VERSION: 100}


def test_live_version_is_listed_when_it_is_no_longer_deployable(
    worker: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.run_action("cloudflare", "delete_release", version=BAD_VERSION)
    live = CLOUDFLARE.live(worker)
    assert (live.deployments[0].reference, live.deployments[0].is_candidate) == (live.reference, False)


def test_pages_rolls_back_once_and_rolls_forward(
    pages: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    for action, version in (("rollback", GOOD_VERSION), ("rollback", GOOD_VERSION), ("promote", BAD_VERSION)):
        call = build_call(simulators, version, action)
        assert CLOUDFLARE.apply(pages, call, attempt_context).kind is OutcomeKind.SUCCEEDED
        assert CLOUDFLARE.observe(pages, call).state is ObservedState.DESIRED
        assert get_serving(simulators) == {version: 100}
    assert len(simulators.journal("cloudflare")) == 2


@pytest.mark.parametrize("fields", [{"environment": "preview"}, {"status": "failure"}, {"status": "active"}])
def test_only_successful_production_pages_deployments_are_targets(
    pages: ConnectionConfig, simulators: Simulators, fields: dict[str, str]
) -> None:
    add_release(simulators, "v2.0.0", deploy=False, **fields)
    assert CLOUDFLARE.resolve_parameters(pages, build_call(simulators, "v2.0.0", "promote")).refusals
    assert CLOUDFLARE.observe(pages, build_call(simulators, BAD_VERSION)).state is ObservedState.DESIRED
    assert ("build" in {finding.code for finding in CLOUDFLARE.check_connection(pages)}) == (
        fields == {"status": "active"}
    )


def test_pages_plan_names_secrets_that_cannot_be_compared(pages: ConnectionConfig, simulators: Simulators) -> None:
    add_release(simulators, "v1.3.0", secret="STRIPE_KEY")
    add_release(simulators, "v1.4.0", secret="STRIPE_KEY")
    assert "STRIPE_KEY" in dict(CLOUDFLARE.resolve_parameters(pages, build_call(simulators, "v1.3.0")).notes)["warning"]


@pytest.mark.parametrize("product", ["workers", "pages"])
def test_discovery_needs_access_to_only_one_product(
    worker: ConnectionConfig, simulators: Simulators, product: str
) -> None:
    simulators.update_settings("cloudflare", products=[product], domains=["shop.example.com"])
    [project] = CLOUDFLARE.discover_resources(worker)
    assert (project.settings["product"], project.url) == (product, "https://shop.example.com")
    simulators.update_settings("cloudflare", products=[])
    with pytest.raises(AccessDeniedError):
        CLOUDFLARE.discover_resources(worker)


def test_connection_check_warns_about_the_token(worker: ConnectionConfig, simulators: Simulators) -> None:
    codes = {"token_owner", "expiry", "rate_limit"}
    assert codes.isdisjoint(finding.code for finding in CLOUDFLARE.check_connection(worker) if finding.level != "ok")
    simulators.update_settings("cloudflare", owner="user", token_days=3, remaining_requests=40)
    assert codes <= {finding.code for finding in CLOUDFLARE.check_connection(worker) if finding.level == "warning"}


def test_validation_rejects_unknown_missing_and_mistyped_fields() -> None:
    body = {"versions": [{"version_id": "1", "percentage": "100"}], "code_update_strategy": {"mode": "now"}}
    url = "/accounts/1/workers/scripts/shop/deployments?forced=true"
    exchange = Exchange("POST", url, json.dumps(body).encode(), 200, b'{"result": {"id": 1, "status": "live"}}')
    assert set(find_violations(exchange)) >= {
        "request.forced is unknown",
        "request.strategy is missing",
        "request.versions[].percentage is invalid",
        "request.code_update_strategy.mode is invalid",
        "result.status is unknown",
        "result.id is invalid",
        "result.versions is missing",
    }


def test_rollback_updates_active_durable_objects_immediately(
    worker: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.update_settings("cloudflare", durable_objects=True)
    call = build_call(simulators, GOOD_VERSION)
    CLOUDFLARE.apply(worker, call, attempt_context)
    assert CLOUDFLARE.verify(worker, call, attempt_context).status is VerificationStatus.SATISFIED
    assert get_serving(simulators) == {GOOD_VERSION: 100}


def test_plan_warns_about_durable_objects_and_containers(worker: ConnectionConfig, simulators: Simulators) -> None:
    call = build_call(simulators, GOOD_VERSION)
    assert "container images" in CLOUDFLARE.list_lasting_effects(call)[0]
    assert "warning" not in dict(CLOUDFLARE.resolve_parameters(worker, call).notes)
    simulators.update_settings("cloudflare", durable_objects=True)
    assert "containers" in dict(CLOUDFLARE.resolve_parameters(worker, call).notes)["warning"]


def test_outside_rollback_is_not_confirmed_during_a_deferred_update(
    worker: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("cloudflare", durable_objects=True)
    simulators.run_action("cloudflare", "switch", version=GOOD_VERSION)
    rollback = build_call(simulators, GOOD_VERSION)
    drain = build_call(simulators, BAD_VERSION, "drain_release")
    assert BAD_VERSION in get_serving(simulators)
    assert {CLOUDFLARE.observe(worker, call).state for call in (rollback, drain)} == {ObservedState.OTHER}
    simulators.advance(CLOUDFLARE.resolve_parameters(worker, rollback).rollout_seconds + 1)
    assert get_serving(simulators) == {GOOD_VERSION: 100}
    assert {CLOUDFLARE.observe(worker, call).state for call in (rollback, drain)} == {ObservedState.DESIRED}


@pytest.mark.parametrize(("version", "effect"), [(GOOD_VERSION, Effect.FAILS), (BAD_VERSION, Effect.KEEPS)])
def test_secret_change_fails_unless_the_target_is_the_newest_version(
    worker: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext, version: str, effect: Effect
) -> None:
    call = build_call(simulators, version)
    consequences = CLOUDFLARE.resolve_parameters(worker, call).next_actions
    effects = {entry.action: entry.effect for entry in consequences}
    assert effects[NextAction.SECRET_CHANGE] is effect
    warnings = " ".join(entry.advice for entry in consequences if entry.effect.is_dangerous)
    assert ("wrangler-action" in warnings) is (effect is Effect.FAILS)
    CLOUDFLARE.apply(worker, call, attempt_context)
    result = simulators.run_action("cloudflare", "perform_next_action", next_action=NextAction.SECRET_CHANGE)
    assert bool(result["error"]) is (effect is Effect.FAILS)


def test_skipped_pages_builds_do_not_hide_the_target(pages: ConnectionConfig, simulators: Simulators) -> None:
    for number in range(25):
        add_release(simulators, f"v2.0.{number}", deploy=False, status="skipped")
    resolved = CLOUDFLARE.resolve_parameters(pages, build_call(simulators, GOOD_VERSION))
    assert not resolved.refusals
    assert [entry.action for entry in resolved.next_actions] == list(NextAction)


def test_pages_plan_mentions_cached_files(pages: ConnectionConfig, simulators: Simulators) -> None:
    notes = CLOUDFLARE.resolve_parameters(pages, build_call(simulators, GOOD_VERSION)).notes
    assert any("purge its cache" in text for _, text in notes)


def test_replaced_pages_rollback_names_the_live_deployment(
    pages: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    call = build_call(simulators, GOOD_VERSION)
    outcome = CLOUDFLARE.apply(pages, call, attempt_context)
    add_release(simulators, "v2.0.0")
    verification = CLOUDFLARE.verify(pages, call, replace(attempt_context, accepted_evidence=outcome.evidence))
    newest = CLOUDFLARE.deployments(pages).deployments[0]
    assert verification.status is VerificationStatus.NOT_YET
    assert f"{newest.version} serves all traffic" in verification.message


@pytest.mark.parametrize("stale_fields", [[], ["canonical_deployment"], ["aliases"]])
def test_pages_round_trip_is_verified_by_either_field(pages, simulators, attempt_context, stale_fields):
    simulators.update_settings("cloudflare", domains=["shop.example"], stale_fields=stale_fields)
    for action, version in (("rollback", GOOD_VERSION), ("promote", BAD_VERSION)):
        call = build_call(simulators, version, action)
        CLOUDFLARE.apply(pages, call, attempt_context)
        assert CLOUDFLARE.verify(pages, call, attempt_context).status is VerificationStatus.SATISFIED
        assert get_serving(simulators) == {version: 100}


def test_pages_rollback_that_no_field_shows_is_not_verified(pages, simulators, attempt_context):
    simulators.update_settings("cloudflare", stale_fields=["canonical_deployment"])
    call = build_call(simulators, GOOD_VERSION)
    assert CLOUDFLARE.apply(pages, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert CLOUDFLARE.verify(pages, call, attempt_context).status is VerificationStatus.NOT_YET
