"""Restarting, scaling and pausing a workload, and restoring its configuration."""

from __future__ import annotations

import base64
import json

from rollback_portal.sdk.contract import ActionCall, ObservedState, OutcomeKind
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.adapters.cluster.next_deployment import assert_next_apply_succeeds, kubectl_apply


def test_scale_up_is_verified_and_inverse_restores_replica_count(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE)
    scale_up = ActionCall("scale", {"replicas": 4})
    before = shop.provider.observe(shop.access, scale_up)
    assert shop.apply(scale_up).kind is OutcomeKind.SUCCEEDED
    assert (
        shop.wait_for_verification(scale_up).message
        == "All 4 pods of deployment/web are ready on the current revision."
    )
    assert shop.provider.inverse_of(scale_up, before) == ActionCall("scale", {"replicas": 2})
    assert_next_apply_succeeds(shop)


def test_restarted_pods_run_the_same_release(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    restart = ActionCall("restart", {})
    assert shop.provider.observe(shop.access, restart, shop.attempt_context).state is ObservedState.OTHER
    assert shop.apply(restart).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(restart)
    assert shop.provider.observe(shop.access, restart, shop.attempt_context).state is ObservedState.DESIRED
    assert shop.provider.live(shop.access).reference == "2"
    deployments = shop.provider.deployments(shop.access).deployments
    # The restart created revision 3, which is listed as an alias of revision 2.
    assert [(deployment.reference, deployment.version, deployment.aliases) for deployment in deployments] == [
        ("2", "2.31.0", ("3",)),
        ("1", "2.30.4", ()),
    ]
    assert_next_apply_succeeds(shop)


def test_paused_rollout_holds_next_release_until_resumed(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE)
    pause, resume = ActionCall("pause_rollout", {}), ActionCall("resume_rollout", {})
    assert shop.apply(pause).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(pause)
    shop.kubectl("set", "image", "deployment/web", f"web={BAD_IMAGE}")
    assert shop.provider.live(shop.access).reference == "1"
    pinned = shop.provider.pinned(shop.access)
    assert pinned
    assert pinned.reason == "The rollout of deployment/web is paused."
    assert shop.apply(resume).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(resume)
    assert shop.provider.live(shop.access).reference == "2"
    assert shop.provider.pinned(shop.access) is None


def test_edited_config_map_is_restored_and_backed_up(shop: Shop) -> None:
    for command in (
        "create role rollback-portal-settings --verb=get,list,create,patch --resource=configmaps,secrets",
        "create rolebinding rollback-portal-settings --role=rollback-portal-settings "
        f"--serviceaccount={shop.namespace}:rollback-portal",
    ):
        shop.kubectl(*command.split())
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}, "data": {"theme": "light"}}
    shop.kubectl("apply", "--filename=-", stdin=json.dumps(settings))
    shop.kubectl("patch", "configmap/web", "--patch", '{"data": {"theme": "dark", "sale": "yes"}}')
    restore = shop.plan_call("roll_back_configuration", configuration="configmap/web")
    # Notes are (level, text) pairs.
    assert shop.provider.resolve_parameters(shop.access, restore).notes[0][1].endswith("Changed keys: sale, theme.")
    assert shop.apply(restore).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(restore)
    copies = json.loads(shop.kubectl("get", "configmaps", "--selector=rollback-portal/copy-of=web", "--output=json"))
    assert [config_map["data"] for config_map in copies["items"]] == [{"theme": "dark", "sale": "yes"}]
    second_restore = shop.plan_call("roll_back_configuration", configuration="cm/web")
    assert second_restore.parameters["copy"] == copies["items"][0]["metadata"]["name"], (
        "with no drift from the last applied configuration, the backup is the source"
    )
    kubectl_apply(shop, {**settings, "data": {"theme": "blue"}})


def test_secret_is_restored_from_copy_without_disclosure(shop: Shop) -> None:
    for command in (
        "create role rollback-portal-settings --verb=get,list,create,patch --resource=configmaps,secrets",
        "create rolebinding rollback-portal-settings --role=rollback-portal-settings "
        f"--serviceaccount={shop.namespace}:rollback-portal",
        "create secret generic web --from-literal=key=newer",
        "create secret generic web-of-october --from-literal=key=older",
    ):
        shop.kubectl(*command.split())
    restore = shop.plan_call("roll_back_configuration", configuration="secret/web", copy="web-of-october")
    # Notes are (level, text) pairs. The text names the changed key but not its value.
    note = shop.provider.resolve_parameters(shop.access, restore).notes[0][1]
    assert note == "web will be restored from web-of-october. Changed keys: key."
    assert shop.apply(restore).kind is OutcomeKind.SUCCEEDED
    shop.wait_for_verification(restore)
    copies = json.loads(shop.kubectl("get", "secrets", "--selector=rollback-portal/copy-of=web", "--output=json"))
    assert [secret["data"]["key"] for secret in copies["items"]] == [base64.b64encode(b"newer").decode()]
    kubectl_apply(shop, {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "web"}, "data": {"key": "Zml4"}})
