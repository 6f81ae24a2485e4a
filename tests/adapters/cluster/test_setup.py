"""Connecting with a kubeconfig, and the dry run of a Helm rollback."""

from __future__ import annotations

import base64
import json
from dataclasses import replace
from pathlib import Path

import pytest

from apps.getting_started.forms import ConnectResourceForm
from apps.getting_started.provisioning import connect_production
from apps.providers.connections.credentials import load_config
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters.kubernetes import credentials
from rollback_portal.sdk.contract import ConnectionConfig, OutcomeKind
from tests.adapters.cluster.conftest import GOOD_IMAGE, Shop, build_workload
from tests.adapters.cluster.next_deployment import assert_next_upgrade_succeeds
from tests.adapters.support.helm import helm_shop, run_helm
from tests.adapters.support.helm_deletions import list_object_names, upgrade_with
from tests.rollbacks.conftest import Scenario, scenario

__all__ = ["helm_shop", "scenario"]

ROLE = "{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: chart}}"


def test_kubeconfig_offers_the_helm_release_first_and_is_not_stored(scenario: Scenario, helm_shop: Shop) -> None:
    kubeconfig = helm_shop.cluster.kubectl("config", "view", "--minify", "--flatten")
    token = helm_shop.access.credentials["token"]
    place = f"namespace={helm_shop.namespace} workload=helm/shop"
    values = {"provider": "kubernetes", "kubeconfig": kubeconfig, "token": token, "resource": place}
    form = ConnectResourceForm("hosting", {**values, "is_continuous": "True"})
    assert form.is_valid()
    choice = form.get_choice()
    assert choice, form.errors
    assert [resource.settings["workload"] for resource in form.resources] == ["helm/shop", "deployment/web"]
    environment = connect_production(scenario.organisation, choice, by=SYSTEM, is_continuous=True).environment
    connection = environment.connections.get().connection
    assert (connection.base_url, connection.check_ok) == (helm_shop.cluster.address, True)
    assert load_config(connection).credentials == {"token": token, "certificate": helm_shop.cluster.authority.strip()}


def test_missing_permission_fails_the_check_and_the_plan(helm_shop: Shop) -> None:
    upgrade_with(helm_shop, ROLE)
    findings = helm_shop.provider.check_connection(helm_shop.access)
    assert [finding.code for finding in findings if finding.level == "error"] == ["rights"]
    run_helm(helm_shop, "upgrade", "shop", helm_shop.chart, "--set=tag=2.33.0")
    assert helm_shop.provider.resolve_parameters(helm_shop.access, helm_shop.build_call("rollback", "3")).refusals


def test_objects_of_a_failed_upgrade_are_deleted_but_not_by_the_dry_run(helm_shop: Shop) -> None:
    valid = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "added"}}
    invalid = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "no-ports"}}
    with pytest.raises(AssertionError, match="UPGRADE FAILED"):
        upgrade_with(helm_shop, f"{json.dumps(valid)}\n---\n{json.dumps(invalid)}")
    call = helm_shop.plan_call("rollback", deployment="1")
    assert list_object_names(helm_shop) == {"web", "banner", "added"}
    assert helm_shop.apply(call).kind is OutcomeKind.SUCCEEDED
    assert list_object_names(helm_shop) == {"web"}
    (Path(helm_shop.chart) / "templates/z.yaml").unlink()
    assert_next_upgrade_succeeds(helm_shop)


def test_helm_upgrade_succeeds_after_its_deployment_alone_was_rolled_back(helm_shop: Shop) -> None:
    helm_shop.access = replace(helm_shop.access, settings={**helm_shop.access.settings, "workload": "deployment/web"})
    assert helm_shop.apply(helm_shop.plan_call("rollback", deployment="1")).kind is OutcomeKind.SUCCEEDED
    assert_next_upgrade_succeeds(helm_shop)


def test_client_side_release_keeps_its_apply_method_and_main_workload(helm_shop: Shop) -> None:
    cache = json.dumps(build_workload("Deployment", "memcached:1.6.21", 0, "shop-memcached"))
    (Path(helm_shop.chart) / "templates/a.yaml").write_text(cache)
    for tag in ("2.32.0", "2.33.0"):
        run_helm(helm_shop, "upgrade", "shop", helm_shop.chart, f"--set=tag={tag}", "--server-side=false")
    assert helm_shop.provider.deployments(helm_shop.access).deployments[0].version == "2.33.0"
    assert helm_shop.apply(helm_shop.plan_call("rollback", deployment="3")).kind is OutcomeKind.SUCCEEDED
    assert json.loads(run_helm(helm_shop, "get", "metadata", "shop", "--output=json"))["applyMethod"] == "csa"
    assert_next_upgrade_succeeds(helm_shop)


def test_client_certificate_from_a_kubeconfig_authenticates(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE)
    shop.kubectl("create", "rolebinding", "certificate", "--role=rollback-portal", "--user=kube-apiserver")
    document = json.loads(shop.cluster.kubectl("config", "view", "--flatten", "--output=json"))
    document["users"][0]["user"] = {  # the cluster's CA signed its serving certificate, so that works for a client too
        f"client-{field}-data": base64.b64encode((shop.cluster.folder / name).read_bytes()).decode()
        for field, name in (("certificate", "server.pem"), ("key", "key.pem"))
    }
    entered = ConnectionConfig("", shop.access.settings, {"kubeconfig": json.dumps(document)})
    access = shop.provider.import_config_file(entered)
    credentials.validate_client_certificate(access.credentials["client_certificate"])
    findings = shop.provider.check_connection(access)
    assert [finding.code for finding in findings if finding.level != "ok"] == ["deployments", "credentials_expiry"]
