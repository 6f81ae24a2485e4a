"""The portal and `helm rollback` roll back two copies of a generated release, and must leave the same objects.

Set HELM_SEEDS to a range, such as 1-50, to run more.
"""

from __future__ import annotations

import base64
import difflib
import json
import os
import shutil
import subprocess
from dataclasses import dataclass, replace
from pathlib import Path
from random import Random
from typing import Any

import pytest

from rollback_portal.adapters.kubernetes.helm import merge, parser
from rollback_portal.instance.binaries import ensure_installed
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.privileges import DatabaseUser
from rollback_portal.instance.terminal import LauncherError
from rollback_portal.sdk.contract import ActionCall, ObservedState, OutcomeKind
from tests.adapters.cluster.conftest import Shop
from tests.adapters.cluster.control_plane import Cluster
from tests.adapters.support.helm import HELM_ROLE, write_chart
from tests.adapters.support.helm_charts import Chart, generate_chart
from tests.adapters.support.yaml_documents import generate_mapping

FIRST_SEED, _, LAST_SEED = os.environ.get("HELM_SEEDS", "1-5").partition("-")
SEEDS = range(int(FIRST_SEED), int(LAST_SEED or FIRST_SEED) + 1)
# The Helm version and apply method of the target revision, and of everything after it.
HISTORIES = {
    "helm-3": (("3", "csa"), ("3", "csa")),
    "helm-4": (("4", "ssa"), ("4", "ssa")),
    "helm-3-then-4": (("3", "csa"), ("4", "ssa")),
    "helm-4-then-client-side": (("4", "ssa"), ("4", "csa")),
}
COLLECTIONS = {
    "api/v1": ("configmaps", "secrets", "serviceaccounts", "services"),
    "apis/apps/v1": ("deployments",),
    "apis/example.test/v1": ("widgets",),
}
INJECTED_VARIABLE = {"name": "INJECTED", "value": "1"}
REJECTED_OBJECT = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: malformed}
spec: {template: {spec: {containers: {name: not-a-list}}}}
"""


@pytest.fixture(scope="module")
def programs(cluster: Cluster) -> dict[str, Path]:
    """Helm by major version."""
    try:
        prefix = ensure_installed(ROOT / "locks/programs-helm3.lock", "Helm 3", DatabaseUser(), ROOT / ".data-test")
    except LauncherError as error:
        pytest.skip(f"Helm 3 is unavailable: {error}")
    return {"3": prefix / "bin/helm", "4": cluster.bin / "helm"}


@pytest.fixture(scope="module")
def widgets(cluster: Cluster) -> None:
    """Install a custom resource that stores any content."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "example.test",
        "scope": "Namespaced",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    definition = {"metadata": {"name": "widgets.example.test"}, "spec": spec}
    cluster.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    cluster.kubectl("wait", "--for=condition=Established", "crd/widgets.example.test")


@dataclass
class Release:
    """One copy of the release."""

    cluster: Cluster
    namespace: str
    directory: Path

    def run(self, program: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
        environment = {"KUBECONFIG": str(self.cluster.kubeconfig), "HOME": str(self.cluster.folder)}
        command = [str(program), "--namespace", self.namespace, *arguments]
        return subprocess.run(command, env=environment, capture_output=True, text=True)

    def deploy(self, program: Path, files: dict[str, str], *flags: str) -> str:
        """Install or upgrade the release. Return Helm's error, or "" on success."""
        shutil.rmtree(self.directory, ignore_errors=True)
        write_chart(self.directory, files)
        process = self.run(program, "upgrade", "shop", str(self.directory), "--install", "--create-namespace", *flags)
        return process.stderr if process.returncode else ""

    def edit(self, *, changes_chart_fields: bool) -> None:
        """Change the Deployment as an operator or a person does."""
        container: dict[str, object] = {"name": "web", "env": [INJECTED_VARIABLE]}
        if changes_chart_fields:
            container["image"] = "registry.example/shop/web:hotfix"
        pod = {"containers": [container, {"name": "agent", "image": "agent:1"}]}
        patch = {"metadata": {"labels": {"owner": "operator"}}, "spec": {"template": {"spec": pod}}}
        path = f"/apis/apps/v1/namespaces/{self.namespace}/deployments/web?fieldManager=operator"
        self.cluster.request("PATCH", path, patch, "application/strategic-merge-patch+json")

    def read_objects(self) -> dict[str, Any]:
        """Return the release's objects without what the cluster assigns, and with the way that Helm manages each."""
        objects = {}
        for api, plurals in COLLECTIONS.items():
            for plural in plurals:
                path = f"/{api}/namespaces/{self.namespace}/{plural}?labelSelector=app.kubernetes.io/managed-by=Helm"
                for item in self.cluster.request("GET", path)["items"]:
                    objects[f"{plural}/{item['metadata']['name']}"] = _normalise(item)
        return objects

    def read_history(self, program: Path) -> list[tuple[int, str, str]]:
        rows = json.loads(self.run(program, "history", "shop", "--output=json").stdout)
        return [(row["revision"], row["status"], row["description"] if row is rows[-1] else "") for row in rows]


def _normalise(item: dict[str, Any]) -> dict[str, Any]:
    metadata = item["metadata"]
    for name in ("deployment.kubernetes.io/revision", "meta.helm.sh/release-namespace"):
        metadata["annotations"].pop(name, None)
    spec = item.get("spec", {})
    for mapping, name in (
        (spec, "clusterIP"),
        (spec, "clusterIPs"),
        *((port, "nodePort") for port in spec.get("ports", [])),
    ):
        if name in mapping:
            mapping[name] = "allocated"
    operations = sorted(entry["operation"] for entry in metadata["managedFields"] if entry["manager"] == "helm")
    kept_metadata = {"labels": metadata["labels"], "annotations": metadata["annotations"], "operations": operations}
    return {**item, "metadata": kept_metadata, "status": None}


def pop_variables(objects: dict[str, Any]) -> list[tuple[str, str]]:
    """Remove the main container's variables from the objects, and return those that come from the chart."""
    containers = objects["deployments/web"]["spec"]["template"]["spec"]["containers"]
    variables = next(container for container in containers if container["name"] == "web").pop("env", [])
    return [(variable["name"], variable.get("value", "")) for variable in variables if variable != INJECTED_VARIABLE]


def grant_helm_access(shop: Shop) -> None:
    role, binding = parser.parse_objects(HELM_ROLE.read_text())
    role["rules"].append({"apiGroups": ["example.test"], "resources": ["widgets"], "verbs": ["*"]})
    for plural, resource in (("roles", role), ("rolebindings", binding)):
        shop.cluster.request(
            "POST", f"/apis/rbac.authorization.k8s.io/v1/namespaces/{shop.namespace}/{plural}", resource
        )
    shop.access = replace(shop.access, settings={"namespace": shop.namespace, "workload": "helm/shop"})


@pytest.mark.usefixtures("widgets")
@pytest.mark.parametrize("history", HISTORIES)
@pytest.mark.parametrize("seed", SEEDS)
def test_rollback_matches_helm(shop: Shop, programs: dict[str, Path], tmp_path: Path, seed: int, history: str) -> None:
    random = Random(f"{seed} {history}")
    (first_version, first_method), (version, method) = HISTORIES[history]
    helm = programs[version]
    flags = [f"--server-side={str(method == 'ssa').lower()}"] if version == "4" else []
    target = generate_chart(random, "1.0", is_client_side=first_method == "csa")
    bad, fix = (generate_chart(random, tag, is_client_side=method == "csa") for tag in ("2.0", "3.0"))
    is_edited, has_failed_upgrade = random.random() < 0.5, random.random() < 0.3
    print(
        f"HELM_SEEDS={seed}",
        f"{is_edited=} {has_failed_upgrade=}",
        *target.files.values(),
        *bad.files.values(),
        sep="\n---\n",
    )

    grant_helm_access(shop)
    portal, reference = (
        Release(shop.cluster, name, tmp_path / "chart") for name in (shop.namespace, f"{shop.namespace}-helm")
    )
    for release in (portal, reference):
        assert not release.deploy(programs[first_version], target.files)
        if error := release.deploy(helm, bad.files, *flags):
            pytest.skip(f"Helm cannot upgrade to this chart: {error}")
        if has_failed_upgrade:
            assert release.deploy(helm, {**bad.files, "templates/z.yaml": REJECTED_OBJECT}, *flags)
        if is_edited:  # Helm's server-side apply stops at a conflict, which the portal overrides
            release.edit(changes_chart_fields=first_method == "csa")

    plan = shop.provider.resolve_parameters(shop.access, ActionCall("rollback", {"deployment": "1"}))
    helm_rollback = reference.run(helm, "rollback", "shop", "1")
    if helm_rollback.returncode:
        pytest.skip(f"Helm cannot roll back this release: {helm_rollback.stderr}")
    assert (list(plan.refusals), list(plan.risks)) == ([], [])
    call = ActionCall("rollback", {"deployment": "1", **plan.parameters})
    outcome = shop.apply(call)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    assert shop.provider.observe(shop.access, call).state is ObservedState.DESIRED
    assert portal.read_history(helm) == reference.read_history(helm)
    assert_same_objects(portal, reference, restored=target, replaced=bad)

    # The team deploys the fix with the release's own apply method.
    fix = fix if first_method == method else generate_chart(random, "3.0", is_client_side=False)
    error, reference_error = (release.deploy(helm, fix.files) for release in (portal, reference))
    assert reference_error or not error, error


def assert_same_objects(portal: Release, reference: Release, restored: Chart, replaced: Chart) -> None:
    objects, expected = portal.read_objects(), reference.read_objects()
    if restored.repeats_variable or replaced.repeats_variable:
        # Helm's patch drops or reorders variables that share a name. The portal restores the manifest's list.
        pop_variables(expected)
        assert pop_variables(objects) == [
            (variable["name"], variable.get("value", "")) for variable in restored.variables
        ]
    lines, expected_lines = (json.dumps(value, indent=1, sort_keys=True).splitlines() for value in (objects, expected))
    assert lines == expected_lines, "\n".join(difflib.unified_diff(expected_lines, lines, "helm", "portal", n=8))


@pytest.mark.parametrize("version", ["3", "4"])
def test_parser_reads_the_same_values_as_helm(
    cluster: Cluster, programs: dict[str, Path], tmp_path: Path, version: str
) -> None:
    documents = [generate_mapping(Random(seed), indent=0).text for seed in range(SEEDS.stop * 50)]
    template = "{{ range .Values.documents }}\n---\nvalue: {{ fromYaml . | toJson | b64enc }}\n{{ end }}"
    files = {"Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}", "templates/values.yaml": template}
    write_chart(tmp_path, {**files, "values.yaml": json.dumps({"documents": documents})})
    output = cluster.run(str(programs[version]), "template", str(tmp_path))
    for document, rendered in zip(documents, parser.parse_objects(output), strict=True):
        # `fromYaml` holds every number as a float.
        expected = json.loads(base64.b64decode(rendered["value"]), parse_int=float)
        assert json.loads(json.dumps(parser.parse_objects(document)), parse_int=float) == [expected], document


def test_merge_keys_match_the_api_schema(cluster: Cluster) -> None:
    definitions = cluster.request("GET", "/openapi/v2")["definitions"]
    merge_keys, sets, unions = set(), set(), set()
    for type_name, definition in definitions.items():
        # A status is not applied, and a CRD's schema is inside a list that is replaced.
        if type_name.endswith(("Status", "JSONSchemaProps")):
            continue
        for name, field in definition.get("properties", {}).items():
            strategies = field.get("x-kubernetes-patch-strategy", "").split(",")
            if "retainKeys" in strategies:
                unions.add(name)
            if key := field.get("x-kubernetes-patch-merge-key"):
                merge_keys.add((name, key))
            elif "merge" in strategies:
                sets.add(name)
    assert merge_keys == {(name, key) for name, keys in merge.MERGE_KEYS.items() for key in keys}
    assert (sets, unions) == (set(merge.MERGED_SETS), set(merge.UNION_FIELDS))
