"""Rolling a workload back to a retained revision with Kubernetes' real controllers."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

import pytest

from rollback_portal.sdk.contract import ActionCall, Availability, ObservedState, OutcomeKind
from rollback_portal.sdk.next_actions import Effect, NextAction
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.adapters.cluster.kubelet import MERGE_PATCH
from tests.adapters.cluster.next_deployment import assert_next_apply_succeeds
from tests.support.waiting import wait_until


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_workload_rolls_back_and_forward(shop: Shop, kind: str) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE, kind=kind)
    assert shop.provider.live(shop.access).reference == "2"
    rollback = shop.plan_call("rollback", deployment="1")
    before = shop.provider.observe(shop.access, rollback)
    assert before.state is ObservedState.OTHER
    assert shop.apply(rollback).kind is OutcomeKind.SUCCEEDED
    assert shop.get_image() == GOOD_IMAGE
    assert (
        shop.wait_for_verification(rollback).message
        == f"All 2 pods of {kind.lower()}/web are ready on revision 1 ({GOOD_IMAGE})."
    )
    assert shop.provider.observe(shop.access, rollback).state is ObservedState.DESIRED
    assert shop.provider.live(shop.access).reference == "1", "a renumbered revision is still the same release"
    roll_forward = shop.provider.inverse_of(rollback, before)
    assert roll_forward
    assert shop.apply(roll_forward).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(roll_forward)
    assert shop.get_image() == BAD_IMAGE
    assert shop.provider.live(shop.access).reference == "2"
    assert_next_apply_succeeds(shop, kind)


@pytest.mark.parametrize(
    "text", ["a && b < c > d", "café 🚀", 'a\u2028\u2029\t\n\b\f\x1b\x7f"\\/'], ids=["shell", "Unicode", "escapes"]
)
def test_template_with_escaped_characters_rolls_back(shop: Shop, text: str) -> None:
    shop.deploy(GOOD_IMAGE, replicas=1)
    container = {"name": "web", "image": BAD_IMAGE, "args": [text]}
    patch = {"spec": {"template": {"spec": {"containers": [container]}}}}
    shop.cluster.request("PATCH", shop.build_path(name="web"), patch, MERGE_PATCH)
    shop.wait_for_rollout()
    assert shop.apply(shop.plan_call("rollback", deployment="1")).kind is OutcomeKind.SUCCEEDED
    assert shop.get_image() == GOOD_IMAGE


def test_next_actions_have_the_declared_effects(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    call = shop.plan_call("rollback", deployment="1")
    effects = {entry.action: entry.effect for entry in shop.provider.resolve_parameters(shop.access, call).next_actions}
    assert effects[NextAction.GIT_DEPLOY] is Effect.NOT_APPLICABLE
    shop.apply(call)

    shop.kubectl("scale", "deployment/web", "--replicas=3")
    assert (effects[NextAction.SCALE_UP], shop.get_image()) == (Effect.KEEPS, GOOD_IMAGE)
    shop.kubectl("create", "secret", "generic", "web", "--from-literal=API_KEY=rotated")
    shop.kubectl("rollout", "restart", "deployment/web")
    assert (effects[NextAction.SECRET_CHANGE], shop.get_image()) == (Effect.KEEPS, GOOD_IMAGE)
    assert effects[NextAction.CLI_DEPLOY] is Effect.REPLACES
    assert_next_apply_succeeds(shop, replicas=3)


def test_time_limits_follow_the_deployment(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE)
    patch = '{"spec": {"replicas": 3, "minReadySeconds": 100, "progressDeadlineSeconds": 900}}'
    shop.kubectl("patch", "deployment/web", "--patch", patch)
    for call in (
        ActionCall("rollback", {"deployment": "1"}),
        ActionCall("restart", {}),
        ActionCall("resume_rollout", {}),
    ):
        resolved = shop.provider.resolve_parameters(shop.access, call)
        assert (resolved.rollout_seconds, resolved.progress_deadline_seconds) == (300, 900), call.action


def test_read_only_role_gets_a_manual_procedure_that_works(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    provider, call = shop.provider, shop.build_call("rollback", "1")
    shop.kubectl("label", "deployment/web", "team=shop")
    group = replace(shop.access, settings={**shop.access.settings, "workload": "team=shop"})

    def get_statuses() -> set[Availability]:
        return {provider.check_availability(access, call).status for access in (shop.access, group)}

    assert get_statuses() == {Availability.AVAILABLE}
    patch = '[{"op": "replace", "path": "/rules/0/verbs", "value": ["get", "list"]}]'
    shop.kubectl("patch", "role", "rollback-portal", "--type=json", "--patch", patch)
    wait_until(lambda: get_statuses() == {Availability.UNAVAILABLE}, description="the read-only Role")
    [finding] = [finding for finding in provider.check_connection(shop.access) if finding.availability]
    assert finding.availability["rollback"] is Availability.UNAVAILABLE
    assert not provider.resolve_parameters(shop.access, call).refusals

    procedure = provider.get_manual_procedure(shop.access, call)
    assert procedure
    for arguments in re.findall(r"`kubectl ([^`]+)`", " ".join(procedure.instructions)):
        shop.cluster.kubectl(*shlex.split(arguments))
    assert shop.get_image() == GOOD_IMAGE
