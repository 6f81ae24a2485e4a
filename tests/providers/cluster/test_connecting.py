"""A token is enough to find the workloads of a cluster; within it, not even that is needed."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from apps.providers.adapters.kubernetes import client
from rollback_portal.sdk.capabilities.discovery import Place
from rollback_portal.sdk.contract import Access
from tests.providers.cluster.conftest import BAD, GOOD, Shop

DOOR = """
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  tls: [{hosts: [shop.example]}]
  rules:
    - host: shop.example
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
"""


def test_the_check_says_what_a_rollback_can_rely_on(shop: Shop) -> None:
    shop.deploy(GOOD, BAD)
    assert [(one.level, one.message) for one in shop.provider.check(shop.access)] == [
        ("ok", "Signed in; deployment/web is there."),
        ("ok", "The service account may change deployment/web."),
        ("ok", "deployment/web serves revision 2."),
        ("ok", "The cluster keeps 1 other revision to go back to."),
    ]
    wrong = replace(shop.access, settings={"namespace": shop.namespace, "workload": "deploy/wbe"})
    assert [one.message for one in shop.provider.check(wrong)] == [
        f"There is no deployment/wbe in the namespace {shop.namespace}. Look at both names in the connection."
    ]


def test_a_token_finds_the_workloads_with_their_public_address(shop: Shop) -> None:
    shop.deploy(GOOD)
    shop.kubectl("apply", "--filename=-", given=DOOR)
    assert shop.provider.places(replace(shop.access, settings={})) == [
        Place(
            "web",
            {"namespace": shop.namespace, "workload": "deployment/web"},
            "https://shop.example",
            f"{shop.namespace}, Deployment, 2.30.4",
        )
    ]


def test_within_the_cluster_nothing_has_to_be_entered(
    shop: Shop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.deploy(GOOD)
    host, _, port = shop.cluster.address.removeprefix("https://").partition(":")
    (tmp_path / "token").write_text(shop.access.credentials["token"])
    (tmp_path / "ca.crt").write_text(shop.cluster.authority)
    monkeypatch.setattr(client, "POD_FILES", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", host)
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", port)
    monkeypatch.delenv("OUTBOUND_ALLOW")  # the cluster's own address is open for this alone
    within = Access("", shop.access.settings, {})
    assert shop.provider.signs_in_as_portal(within)
    assert shop.provider.live(within).reference == "1"
    elsewhere = Access(shop.cluster.address, shop.access.settings, {"token": "mine"})
    assert "is not on the public internet" in shop.provider.check(elsewhere)[0].message
