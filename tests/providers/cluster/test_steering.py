"""A workload is restarted, scaled and paused, and the pods follow."""

from __future__ import annotations

import base64
import json

from rollback_portal.sdk.contract import Call, OutcomeKind, Seen
from tests.providers.cluster.conftest import BAD, GOOD, Shop


def test_a_workload_is_scaled_and_scaled_back(shop: Shop) -> None:
    shop.deploy(GOOD)
    up = Call("scale", {"replicas": 4})
    before = shop.provider.observe(shop.access, up)
    assert shop.apply(up).kind is OutcomeKind.SUCCEEDED
    assert shop.proven(up).message == "All 4 pods of deployment/web run what it is set to and are ready."
    assert shop.provider.inverse_of(up, before) == Call("scale", {"replicas": 2})


def test_restarted_pods_run_the_same_release(shop: Shop) -> None:
    shop.deploy(GOOD, BAD)
    restart = Call("restart", {})
    assert shop.provider.observe(shop.access, restart, shop.sending).seen is Seen.OTHER
    assert shop.apply(restart).kind is OutcomeKind.SUCCEEDED
    shop.proven(restart)
    assert shop.provider.observe(shop.access, restart, shop.sending).seen is Seen.DESIRED
    assert shop.provider.live(shop.access).reference == "2"
    listed = shop.provider.deployments(shop.access).found
    assert [(one.reference, one.version, one.aliases) for one in listed] == [
        ("2", "2.31.0", ("3",)),
        ("1", "2.30.4", ()),
    ]


def test_a_paused_rollout_holds_the_next_release_until_it_goes_on(shop: Shop) -> None:
    shop.deploy(GOOD)
    pause, go_on = Call("pause_rollout", {}), Call("resume_rollout", {})
    assert shop.apply(pause).kind is OutcomeKind.SUCCEEDED
    shop.proven(pause)
    shop.kubectl("set", "image", "deployment/web", f"web={BAD}")
    assert shop.provider.live(shop.access).reference == "1"
    pinned = shop.provider.pinned(shop.access)
    assert pinned
    assert pinned.reason == "The rollout of deployment/web is paused."
    assert shop.apply(go_on).kind is OutcomeKind.SUCCEEDED
    shop.proven(go_on)
    assert shop.provider.live(shop.access).reference == "2"
    assert shop.provider.pinned(shop.access) is None


def test_settings_that_were_changed_by_hand_go_back_and_a_copy_is_kept(shop: Shop) -> None:
    for verb in ("create role rollback-portal-settings --verb=get,list,create,patch --resource=configmaps,secrets",
                 "create rolebinding rollback-portal-settings --role=rollback-portal-settings "
                 f"--serviceaccount={shop.namespace}:rollback-portal"):  # fmt: skip
        shop.kubectl(*verb.split())
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}, "data": {"theme": "light"}}
    shop.kubectl("apply", "--filename=-", given=json.dumps(settings))
    shop.kubectl("patch", "configmap/web", "--patch", '{"data": {"theme": "dark", "sale": "yes"}}')
    back = shop.planned("put_configuration_back", configuration="configmap/web")
    assert shop.provider.settle(shop.access, back).told[0][1].endswith("It changes: sale, theme.")
    assert shop.apply(back).kind is OutcomeKind.SUCCEEDED
    shop.proven(back)
    kept = json.loads(shop.kubectl("get", "configmaps", "--selector=rollback-portal/copy-of=web", "--output=json"))
    assert [one["data"] for one in kept["items"]] == [{"theme": "dark", "sale": "yes"}]
    again = shop.planned("put_configuration_back", configuration="cm/web")
    assert again.parameters["copy"] == kept["items"][0]["metadata"]["name"], "nothing differs from what was applied"


def test_a_secret_goes_back_to_what_a_copy_holds_and_neither_is_told(shop: Shop) -> None:
    for verb in ("create role rollback-portal-settings --verb=get,list,create,patch --resource=configmaps,secrets",
                 "create rolebinding rollback-portal-settings --role=rollback-portal-settings "
                 f"--serviceaccount={shop.namespace}:rollback-portal",
                 "create secret generic web --from-literal=key=newer",
                 "create secret generic web-of-october --from-literal=key=older"):  # fmt: skip
        shop.kubectl(*verb.split())
    back = shop.planned("put_configuration_back", configuration="secret/web", copy="web-of-october")
    told = shop.provider.settle(shop.access, back).told[0][1]
    assert told == "web gets back the content of web-of-october. It changes: key."
    assert shop.apply(back).kind is OutcomeKind.SUCCEEDED
    shop.proven(back)
    copies = json.loads(shop.kubectl("get", "secrets", "--selector=rollback-portal/copy-of=web", "--output=json"))
    assert [one["data"]["key"] for one in copies["items"]] == [base64.b64encode(b"newer").decode()]
