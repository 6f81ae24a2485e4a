"""Argo Rollouts: a release that reaches people in steps is aborted, and the earlier template put back.

Its own kind of object is in the real API server; what its controller would make and write, the test does.
"""

from __future__ import annotations

import hashlib
from dataclasses import replace
from typing import Any

from rollback_portal.sdk.contract import Call, OutcomeKind, Proof, Seen
from tests.providers.cluster.conftest import BAD, GOOD, Shop, workload
from tests.providers.cluster.kubelet import MERGE

NUMBER, HASH = "rollout.argoproj.io/revision", "rollouts-pod-template-hash"


class Controller:
    """Plays the controller of Argo Rollouts for one Rollout, `rollout/web`."""

    def __init__(self, shop: Shop, **spec: Any) -> None:
        self.cluster, self.namespace = shop.cluster, shop.namespace
        self.home = f"/apis/argoproj.io/v1alpha1/namespaces/{shop.namespace}/rollouts"
        self.sets = f"/apis/apps/v1/namespaces/{shop.namespace}/replicasets"
        made = workload("Rollout", GOOD, 2)
        made["spec"] = {**made["spec"], **spec}
        if "workloadRef" in spec:
            del made["spec"]["template"], made["spec"]["selector"]
        self.cluster.ask("POST", self.home, {**made, "apiVersion": "argoproj.io/v1alpha1"})
        shop.access = replace(shop.access, settings={**shop.access.settings, "workload": "rollout/web"})
        self.notice()

    def read(self) -> dict[str, Any]:
        """Return the Rollout."""
        found: dict[str, Any] = self.cluster.ask("GET", f"{self.home}/web")
        return found

    def release(self, image: str, share: int = 100) -> None:
        """Set the Rollout to an image, and bring it to a share of the people."""
        container = {"name": "web", "image": image}
        template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}}
        self.cluster.ask("PATCH", f"{self.home}/web", {"spec": {"template": template}}, MERGE)
        self.notice(share)

    def notice(self, share: int = 100) -> None:
        """Do what the controller does when it sees a change: find or make the ReplicaSet, and tell how far it is."""
        found = self.read()
        status, holder = found.get("status", {}), found
        if named := found["spec"].get("workloadRef"):
            path = f"/apis/apps/v1/namespaces/{self.namespace}/deployments/{named['name']}"
            holder = self.cluster.ask("GET", path)
        now = self._replica_set(found, holder["spec"]["template"])
        stable = now if share == 100 else status["stableRS"]
        weights = {
            "canary": {"weight": share % 100, "podTemplateHash": now},
            "stable": {"weight": 100 - share % 100, "podTemplateHash": stable},
        }
        told = {
            "observedGeneration": str(found["metadata"]["generation"]), "currentPodHash": now, "stableRS": stable,
            "workloadObservedGeneration": str(holder["metadata"]["generation"]), "canary": {"weights": weights},
            "replicas": 2, "updatedReplicas": 2, "availableReplicas": 2, "abort": None, "promoteFull": None,
            "phase": "Healthy" if share == 100 else "Paused", "message": None if share == 100 else "CanaryPauseStep",
        }  # fmt: skip
        self.cluster.ask("PATCH", f"{self.home}/web/status", {"status": told}, MERGE)

    def _replica_set(self, found: dict[str, Any], template: dict[str, Any]) -> str:
        """Return the hash of the ReplicaSet with the template's image, which has the newest number afterwards."""
        mark = hashlib.sha256(template["spec"]["containers"][0]["image"].encode()).hexdigest()[:9]
        notes = {one["metadata"]["name"]: one["metadata"]["annotations"] for one in self._replica_sets()}
        numbers = {name: int(own[NUMBER]) for name, own in notes.items() if NUMBER in own}  # others are a Deployment's
        name, newest = f"web-{mark}", max(numbers.values(), default=0)
        if name not in numbers:
            labels = {"app": "web", HASH: mark}
            owner = {"apiVersion": found["apiVersion"], "kind": "Rollout", "name": "web", "controller": True}
            metadata = {
                "name": name, "labels": labels, "annotations": {NUMBER: str(newest + 1)},
                "ownerReferences": [{**owner, "uid": found["metadata"]["uid"]}],
            }  # fmt: skip
            marked = {**template, "metadata": {"labels": labels}}
            spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": marked}
            self.cluster.ask("POST", self.sets, {"metadata": metadata, "spec": spec})
        elif numbers[name] < newest:
            told = {NUMBER: str(newest + 1), f"{NUMBER}-history": str(numbers[name])}
            self.cluster.ask("PATCH", f"{self.sets}/{name}", {"metadata": {"annotations": told}}, MERGE)
        return mark

    def _replica_sets(self) -> list[dict[str, Any]]:
        return list(self.cluster.ask("GET", self.sets)["items"])


def test_a_canary_is_aborted_and_not_tried_again(shop: Shop, rollouts: None) -> None:
    argo = Controller(shop)
    argo.release(BAD, share=20)
    live = shop.provider.live(shop.access)
    assert (live.reference, live.moving_to, live.shares) == ("1", "2", {"1": 80, "2": 20})
    listed = shop.provider.deployments(shop.access).found
    assert [(one.reference, one.version) for one in listed] == [("2", "2.31.0"), ("1", "2.30.4")]
    back = shop.planned("rollback", deployment="1")
    told = [text for _, text in shop.provider.settle(shop.access, back).told]
    assert told[1:] == ["This step aborts the release of revision 2, which is under way."]
    before = shop.provider.observe(shop.access, back)
    assert before.seen is Seen.OTHER

    assert shop.provider.apply(shop.access, back, shop.sending).kind is OutcomeKind.RETRY_LATER
    found = argo.read()
    assert found["status"]["abort"] is True
    assert found["spec"]["template"]["spec"]["containers"][0]["image"] == GOOD
    assert shop.provider.verify(shop.access, back, shop.sending).proof is Proof.NOT_YET, "nobody has noticed it yet"
    assert shop.provider.observe(shop.access, back).under_way
    argo.notice()
    assert shop.apply(back).kind is OutcomeKind.SUCCEEDED
    assert shop.proven(back).message == f"All 2 pods of rollout/web run revision 1 ({GOOD}) and are ready."
    assert shop.provider.observe(shop.access, back).seen is Seen.DESIRED
    assert shop.provider.live(shop.access).reference == "1"
    left = shop.provider.observe(shop.access, shop.call("cut_off_pages", "2"))
    assert (left.seen, left.summary) == (
        Seen.DESIRED, "2 pods of revision 2 are left. They get no requests, and Argo Rollouts ends them.",
    )  # fmt: skip
    forward = shop.provider.inverse_of(back, before)
    assert forward
    assert forward.parameters["deployment"] == "2"


def test_a_complete_release_of_a_deployment_that_is_referred_to_goes_back_without_steps(
    shop: Shop, rollouts: None
) -> None:
    shop.deploy(GOOD, replicas=0)
    argo = Controller(shop, workloadRef={"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"})
    shop.kubectl("set", "image", "deployment/web", f"web={BAD}")
    argo.notice()
    assert shop.provider.live(shop.access).reference == "2"
    back = shop.planned("rollback", deployment="1")
    assert shop.provider.apply(shop.access, back, shop.sending).kind is OutcomeKind.RETRY_LATER
    deployment = shop.cluster.ask("GET", shop.path(name="web"))
    assert deployment["spec"]["template"]["spec"]["containers"][0]["image"] == GOOD
    argo.notice(share=20)
    seen = shop.provider.observe(shop.access, back)
    assert (seen.seen, seen.under_way) == (Seen.OTHER, True)
    assert seen.summary.endswith("It goes there step by step.")
    assert shop.apply(back).kind is OutcomeKind.SUCCEEDED
    assert argo.read()["status"]["promoteFull"] is True
    waiting = shop.provider.verify(shop.access, back, shop.sending)
    assert waiting.proof is Proof.NOT_YET
    assert "CanaryPauseStep" in waiting.message
    argo.notice()
    shop.proven(back)


def test_a_rollout_is_paused_and_restarted_by_its_own_fields(shop: Shop, rollouts: None) -> None:
    argo = Controller(shop)
    assert {one.level for one in shop.provider.check(shop.access)} <= {"ok", "warning"}
    assert "rollout/web" in [one.settings["workload"] for one in shop.provider.places(shop.access)]
    for action, field, value in (("pause_rollout", "paused", True), ("resume_rollout", "paused", False)):
        assert shop.apply(Call(action, {})).kind is OutcomeKind.SUCCEEDED
        assert argo.read()["spec"][field] is value
        shop.proven(Call(action, {}))
    restart = Call("restart", {})
    assert shop.apply(restart).kind is OutcomeKind.SUCCEEDED
    found = argo.read()
    assert found["spec"]["restartAt"].endswith("Z")
    assert "annotations" not in found["spec"]["template"]["metadata"], "the pods are replaced, and nothing is released"
    assert shop.provider.verify(shop.access, restart, shop.sending).proof is Proof.NOT_YET
    argo.notice()
    shop.proven(restart)
