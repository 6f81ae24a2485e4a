"""Render adapter: rollback deploys as aliases, auto-deploy, image tags and the instance count."""

from dataclasses import replace

import pytest

from rollback_portal.adapters.render.deploys import get_image_tag
from rollback_portal.adapters.render.provider import Render
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, OutcomeKind, VerificationStatus
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared.hosts import GOOD_VERSION
from tests.adapters.conftest import Connect

RENDER = Render()


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    return connect("render")


@pytest.fixture
def call(simulators: Simulators) -> ActionCall:
    return ActionCall("rollback", {"deployment": simulators.run_action("render", "report")["references"][GOOD_VERSION]})


@pytest.mark.parametrize(
    ("has_events", "shares_commit", "is_recognised"), [(True, True, True), (False, False, True), (False, True, False)]
)
def test_rollback_deploy_is_an_alias_only_if_its_target_is_certain(
    access: ConnectionConfig,
    call: ActionCall,
    simulators: Simulators,
    has_events: bool,
    shares_commit: bool,
    is_recognised: bool,
) -> None:
    simulators.update_settings("render", has_deploy_events=has_events)
    if shares_commit:
        simulators.run_action("render", "reuse_commit", version=GOOD_VERSION)
    simulators.run_action("render", "switch", version=GOOD_VERSION)
    simulators.advance(60)
    live = RENDER.live(access)
    assert (live.reference == call.parameters["deployment"]) is is_recognised
    assert len(live.deployments) == (3 if is_recognised else 4)


def test_health_path_is_reported(access: ConnectionConfig) -> None:
    assert RENDER.live(access).health_path == "/"


def test_variables_and_a_lower_instance_count_are_risks(
    access: ConnectionConfig, call: ActionCall, simulators: Simulators
) -> None:
    (variables_risk,) = RENDER.resolve_parameters(access, call).risks
    assert "secrets" in variables_risk
    simulators.update_settings("render", plan="starter")
    simulators.run_action("render", "scale", instances=3)
    simulators.run_action("render", "scale", instances=8)
    assert "from 8 instances to 1" in RENDER.resolve_parameters(access, call).risks[-1]


def test_roll_forward_restores_the_trigger_that_discovery_found(
    access: ConnectionConfig, call: ActionCall, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.update_settings("render", auto_deploy_trigger="checksPass")
    assert "auto_deploy" in {finding.code for finding in RENDER.check_connection(access)}
    access = replace(access, settings=RENDER.discover_resources(access)[0].settings)
    assert "auto_deploy" not in {finding.code for finding in RENDER.check_connection(access)}
    RENDER.apply(access, call, attempt_context)
    simulators.advance(60)
    RENDER.apply(access, replace(call, action="promote"), attempt_context)
    assert [effect.get("trigger") for effect in simulators.effects("render")] == ["off", None, "checksPass"]


@pytest.mark.parametrize(
    ("image_tag", "status"), [("version", VerificationStatus.SATISFIED), ("latest", VerificationStatus.VIOLATED)]
)
def test_image_rollback_is_verified_by_digest_and_sets_no_hold(
    access: ConnectionConfig,
    call: ActionCall,
    simulators: Simulators,
    attempt_context: AttemptContext,
    image_tag: str,
    status: VerificationStatus,
) -> None:
    simulators.update_settings("render", image_tag=image_tag)
    assert "docker.io/example/shop" in RENDER.resolve_parameters(access, call).risks[-1]
    assert RENDER.apply(access, ActionCall("hold_releases", {}), attempt_context).kind is OutcomeKind.REJECTED
    RENDER.apply(access, call, attempt_context)
    simulators.advance(60)
    assert RENDER.verify(access, call, attempt_context).status is status
    assert [effect["kind"] for effect in simulators.effects("render")] == ["rollback"]


@pytest.mark.parametrize(
    ("image", "tag"), [("registry:5000/shop", "latest"), ("registry:5000/shop:v2", "v2"), ("shop:v2@sha256:ab", "")]
)
def test_image_tag(image: str, tag: str) -> None:
    assert get_image_tag({"image": {"ref": image}}) == tag


def test_failed_deploy_fails_verification(
    access: ConnectionConfig, call: ActionCall, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.run_action("render", "fail_next_rollout")
    RENDER.apply(access, call, attempt_context)
    simulators.advance(60)
    assert RENDER.verify(access, call, attempt_context).status is VerificationStatus.VIOLATED


def test_deleted_build_is_a_partial_change(
    access: ConnectionConfig, call: ActionCall, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.run_action("render", "delete_release", version=GOOD_VERSION)
    outcome = RENDER.apply(access, call, attempt_context)
    assert (outcome.kind, outcome.partial) == (OutcomeKind.REJECTED, True)


def test_suspended_service_has_no_live_release_and_blocks_the_plan(
    access: ConnectionConfig, call: ActionCall, simulators: Simulators
) -> None:
    simulators.update_settings("render", suspended=True)
    assert RENDER.live(access).reference == ""
    assert RENDER.resolve_parameters(access, call).refusals


@pytest.mark.parametrize(
    ("overrides", "push_count", "is_retained"), [({}, 1, True), ({}, 2, False), ({"plan": "starter"}, 2, True)]
)
def test_plan_warns_if_a_free_instance_cannot_reach_the_target(
    access: ConnectionConfig,
    call: ActionCall,
    simulators: Simulators,
    attempt_context: AttemptContext,
    overrides: dict[str, str],
    push_count: int,
    is_retained: bool,
) -> None:
    simulators.update_settings("render", rollout_seconds=0, **overrides)
    for number in range(push_count):
        simulators.run_action("render", "push", version=f"v2.0.{number}")
    assert ("warning" not in dict(RENDER.resolve_parameters(access, call).notes)) is is_retained
    assert (RENDER.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED) is is_retained


@pytest.mark.parametrize("trigger", ["rollback", "api"])
def test_rollback_is_verified_with_either_trigger(access, call, simulators, attempt_context, trigger):
    simulators.update_settings("render", triggers={"deploy": "api", "rollback": trigger})
    RENDER.apply(access, call, attempt_context)
    simulators.advance(60)
    assert RENDER.verify(access, call, attempt_context).status is VerificationStatus.SATISFIED


def test_rebuild_through_the_api_is_not_a_rollback(access, simulators):
    simulators.update_settings("render", triggers={"deploy": "api"})
    simulators.run_action("render", "reuse_commit", version=GOOD_VERSION)
    assert [release.aliases for release in RENDER.live(access).deployments] == [(), (), ()]
