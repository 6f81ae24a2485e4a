"""A rollback is verified only once the Services that it does not restore reach the restored pods."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from rollback_portal.adapters.kubernetes.workloads.services import UNCHECKED_MESSAGE
from rollback_portal.sdk.contract import ResolvedParameters, VerificationStatus
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop, build_workload
from tests.adapters.support.helm import helm_shop, run_helm
from tests.support.waiting import wait_until

__all__ = ["helm_shop"]

APPLY = "application/apply-patch+yaml"
CHART_SERVICE = """
apiVersion: v1
kind: Service
metadata: {name: chart}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: {{ .Values.port }} }]}
"""


def apply_service(shop: Shop, port: int) -> None:
    spec = {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": port}]}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec}
    shop.cluster.request("PATCH", f"/api/v1/namespaces/{shop.namespace}/services/web?fieldManager=ci", service, APPLY)


def move_port(shop: Shop, kind: str = "Deployment") -> None:
    """Deploy revision 1 on port 3117, then revision 2 and the Service on port 4229."""
    shop.deploy(kind=kind)
    for image, port in ((GOOD_IMAGE, 3117), (BAD_IMAGE, 4229)):
        workload = build_workload(kind, image, 1)
        workload["spec"]["template"]["spec"]["containers"][0]["ports"] = [{"containerPort": port}]
        shop.cluster.request("PATCH", f"{shop.build_path(kind, 'web')}?fieldManager=ci", workload, APPLY)
        shop.wait_for_rollout()
    apply_service(shop, 4229)


def plan(shop: Shop, revision: str = "1") -> ResolvedParameters:
    return shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", revision))


def assert_verified_only_once_corrected(shop: Shop, revision: str = "1") -> None:
    (mismatch,) = plan(shop, revision).mismatches
    assert all(text in mismatch for text in ("Service web", "4229", "3117"))
    call = shop.plan_call("rollback", deployment=revision)
    shop.apply(call)

    def is_held_by_service() -> bool:
        verification = shop.provider.verify(shop.access, call, shop.attempt_context)
        assert verification.status is VerificationStatus.NOT_YET
        return "Service web" in verification.message

    wait_until(is_held_by_service, timeout=30, description="the Service in the verification")
    apply_service(shop, 3117)
    shop.wait_for_verification(call)


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_moved_port_is_named_in_the_plan_and_holds_up_verification(shop: Shop, kind: str) -> None:
    move_port(shop, kind)
    assert_verified_only_once_corrected(shop)


def test_moved_port_of_a_group_member_is_named(shop: Shop) -> None:
    move_port(shop)
    shop.kubectl("label", "deployment/web", "team=shop")
    shop.access = replace(shop.access, settings={**shop.access.settings, "workload": "team=shop"})
    assert_verified_only_once_corrected(shop)


def test_helm_rollback_checks_only_services_outside_the_chart(helm_shop: Shop) -> None:
    shop, templates = helm_shop, Path(helm_shop.chart, "templates")
    (templates / "service.yaml").write_text(CHART_SERVICE)
    web = templates / "web.yaml"
    web.write_text(
        web.read_text().replace("name: web, image", "name: web, ports: [{containerPort: {{ .Values.port }} }], image")
    )
    run_helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.32.1,port=3117")
    run_helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.32.2,port=4229")
    assert not plan(shop, "3").mismatches
    apply_service(shop, 4229)
    assert_verified_only_once_corrected(shop, "3")


def test_rollback_without_access_to_services_proceeds_and_says_so(shop: Shop) -> None:
    move_port(shop)
    role_path = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{shop.namespace}/roles/rollback-portal"
    role = shop.cluster.request("GET", role_path)
    role["rules"] = [rule for rule in role["rules"] if "services" not in rule["resources"]]
    shop.cluster.request("PUT", role_path, role)
    wait_until(lambda: ("warning", UNCHECKED_MESSAGE) in plan(shop).notes, description="the narrower Role")

    resolved = plan(shop)
    assert [*resolved.mismatches, *resolved.risks, *resolved.refusals] == []
    problems = [finding for finding in shop.provider.check_connection(shop.access) if finding.code == "services"]
    assert [(finding.level, finding.category) for finding in problems] == [("warning", None)]
    call = shop.plan_call("rollback", deployment="1")
    shop.apply(call)
    assert UNCHECKED_MESSAGE in shop.wait_for_verification(call).message
