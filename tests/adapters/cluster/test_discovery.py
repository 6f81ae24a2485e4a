"""Workload discovery with only a token, and in-cluster authentication without one."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from rollback_portal.adapters.kubernetes import client
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.contract import ConnectionConfig
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop

INGRESS_MANIFEST = """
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


def test_preflight_reports_access_and_revisions(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    assert [(finding.level, finding.message) for finding in shop.provider.check_connection(shop.access)][:-1] == [
        ("ok", "Authenticated. Found deployment/web."),
        ("ok", "The service account has permission to update deployment/web."),
        ("ok", "deployment/web is serving revision 2."),
        ("ok", "1 other revision available for rollback."),
    ]
    expiry = shop.provider.check_connection(shop.access)[-1]
    assert (expiry.level, expiry.code) == ("warning", "credentials_expiry"), "the token lasts an hour"
    misspelled = replace(shop.access, settings={"namespace": shop.namespace, "workload": "deploy/wbe"})
    assert [finding.message for finding in shop.provider.check_connection(misspelled)][:1] == [
        f"deployment/wbe not found in namespace {shop.namespace}. Check the workload and namespace in the connection."
    ]


def test_token_discovers_workloads_with_public_url(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE)
    shop.kubectl("apply", "--filename=-", stdin=INGRESS_MANIFEST)
    # places() lists the workloads that the token can see: name, connection settings, public URL and description.
    assert shop.provider.discover_resources(replace(shop.access, settings={})) == [
        DiscoveredResource(
            "web",
            {"namespace": shop.namespace, "workload": "deployment/web"},
            "https://shop.example",
            f"{shop.namespace}, Deployment, 2.30.4",
        )
    ]


def test_in_cluster_config_needs_no_credentials(shop: Shop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.deploy(GOOD_IMAGE)
    host, _, port = shop.cluster.address.removeprefix("https://").partition(":")
    (tmp_path / "token").write_text(shop.access.credentials["token"])
    (tmp_path / "ca.crt").write_text(shop.cluster.authority)
    monkeypatch.setattr(client, "SERVICE_ACCOUNT_DIR", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", host)
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", port)
    monkeypatch.delenv("OUTBOUND_ALLOW")  # only in-cluster config may reach the cluster
    in_cluster = ConnectionConfig("", shop.access.settings, {})
    assert shop.provider.signs_in_as_portal(in_cluster)
    assert shop.provider.live(in_cluster).reference == "1"
    explicit_access = ConnectionConfig(shop.cluster.address, shop.access.settings, {"token": "mine"})
    assert "is not a public host" in shop.provider.check_connection(explicit_access)[0].message
