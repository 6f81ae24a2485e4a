"""The names and types of the Argo CD, Argo Rollouts and Flux fields that the adapter and its tests use.

They are checked against the published CRDs (all Apache-2.0), which are not part of this repository:

- argoproj/argo-cd v3.5.1 and argoproj/argo-rollouts v1.9.1, `manifests/crds/`
- fluxcd/helm-controller v1.6.3, kustomize-controller v1.9.4 and source-controller v1.9.1, `config/crd/bases/`

Set PUBLISHED_CRDS to a directory with those files, named like `applications.yaml`, to run the tests on them instead.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import yaml

PUBLISHED_DIR = os.environ.get("PUBLISHED_CRDS", "")
TYPE_NAMES = {str: "string", int: "integer", bool: "boolean"}

# A field is a type, a list of one field, or a dict of fields. `dict` is an object with any content.
SOURCE = {"repoURL": str, "path": str, "chart": str, "targetRevision": str, "helm": dict}
REVISIONS = {"revision": str, "revisions": [str]}
IGNORE_RULE = {"name": str, "jsonPointers": [str], "jqPathExpressions": [str]}
SOURCE_REF = {"kind": str, "name": str, "namespace": str}
FLUX_STATUS = {
    "observedGeneration": int,
    "lastAttemptedRevision": str,
    "lastHandledReconcileAt": str,
    "conditions": [
        {
            "type": str,
            "status": str,
            "reason": str,
            "message": str,
            "lastTransitionTime": str,
            "observedGeneration": int,
        }
    ],
}
ARTIFACT_STATUS = {"artifact": {"revision": str, "digest": str, "path": str, "url": str, "lastUpdateTime": str}}
APPLICATION = {
    "spec": {
        "project": str,
        "destination": {"server": str, "namespace": str},
        "source": SOURCE,
        "sources": [SOURCE],
        "syncPolicy": {"automated": {"enabled": bool, "prune": bool, "selfHeal": bool}, "syncOptions": [str]},
        "ignoreDifferences": [{**IGNORE_RULE, "group": str, "kind": str, "namespace": str}],
    },
    "operation": {"sync": REVISIONS},
    "status": {
        "sync": {"status": str, **REVISIONS},
        "resources": [{"kind": str, "namespace": str, "name": str, "status": str}],
        "operationState": {
            "operation": {"sync": REVISIONS},
            "phase": str,
            "message": str,
            "startedAt": str,
            "finishedAt": str,
            "syncResult": {**REVISIONS, "source": SOURCE, "sources": [SOURCE]},
        },
    },
}
APPLICATION_SET = {
    "spec": {
        "generators": [dict],
        "template": dict,
        "ignoreApplicationDifferences": [IGNORE_RULE],
        "preservedFields": {"annotations": [str]},
    }
}
ROLLOUT = {
    "spec": {
        "replicas": int,
        "paused": bool,
        "restartAt": str,
        "selector": dict,
        "strategy": dict,
        "template": dict,
        "workloadRef": {"apiVersion": str, "kind": str, "name": str},
    },
    "status": {
        **dict.fromkeys(("observedGeneration", "workloadObservedGeneration", "currentPodHash", "stableRS"), str),
        **dict.fromkeys(("phase", "message", "restartedAt"), str),
        **dict.fromkeys(("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"), int),
        "abort": bool,
        "promoteFull": bool,
        "canary": dict,
        "blueGreen": dict,
        "conditions": [dict],
        "pauseConditions": [dict],
    },
}
HELM_RELEASE = {
    "spec": {
        "interval": str,
        "suspend": bool,
        "chart": {"spec": {"chart": str, "version": str, "sourceRef": SOURCE_REF}},
        "chartRef": SOURCE_REF,
        "values": dict,
        "valuesFrom": [{"kind": str, "name": str}],
        "upgrade": {"remediation": {"retries": int, "remediateLastFailure": bool, "strategy": str}, "strategy": dict},
    },
    "status": {**FLUX_STATUS, "helmChart": str},
}
KUSTOMIZATION = {
    "spec": {"interval": str, "prune": bool, "suspend": bool, "sourceRef": SOURCE_REF, "postBuild": dict},
    "status": {**FLUX_STATUS, "lastAppliedRevision": str},
}
GIT_REPOSITORY = {"spec": {"interval": str, "url": str}, "status": ARTIFACT_STATUS}
HELM_CHART = {
    "spec": {"interval": str, "chart": str, "sourceRef": {"kind": str, "name": str}},
    "status": ARTIFACT_STATUS,
}
CRDS: dict[str, tuple[str, str, Any]] = {  # plural: (API version, kind, fields)
    "applications": ("argoproj.io/v1alpha1", "Application", APPLICATION),
    "applicationsets": ("argoproj.io/v1alpha1", "ApplicationSet", APPLICATION_SET),
    "rollouts": ("argoproj.io/v1alpha1", "Rollout", ROLLOUT),
    "helmreleases": ("helm.toolkit.fluxcd.io/v2", "HelmRelease", HELM_RELEASE),
    "kustomizations": ("kustomize.toolkit.fluxcd.io/v1", "Kustomization", KUSTOMIZATION),
    "gitrepositories": ("source.toolkit.fluxcd.io/v1", "GitRepository", GIT_REPOSITORY),
    "helmcharts": ("source.toolkit.fluxcd.io/v1", "HelmChart", HELM_CHART),
}


def load_definition(plural: str) -> dict[str, Any]:
    """Return the published CRD if there is a copy, after checking the field list against it. Otherwise build one."""
    api_version, kind, fields = CRDS[plural]
    group, _, version_name = api_version.partition("/")
    subresources = {} if kind == "Application" else {"status": {}}
    if PUBLISHED_DIR:
        published: dict[str, Any] = yaml.load(Path(PUBLISHED_DIR, f"{plural}.yaml").read_text(), yaml.CSafeLoader)
        (version,) = (version for version in published["spec"]["versions"] if version["name"] == version_name)
        assert ("status" in version["subresources"]) == bool(subresources)
        _assert_subset(_build_schema(fields), version["schema"]["openAPIV3Schema"], kind)
        return published
    schema = {"openAPIV3Schema": _build_schema(fields)}
    version = {"name": version_name, "served": True, "storage": True, "schema": schema, "subresources": subresources}
    spec = {"group": group, "scope": "Namespaced", "names": {"plural": plural, "kind": kind}, "versions": [version]}
    return {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}


def _build_schema(field: Any) -> dict[str, Any]:
    if isinstance(field, dict):
        return {"type": "object", "properties": {name: _build_schema(child) for name, child in field.items()}}
    if isinstance(field, list):
        return {"type": "array", "items": _build_schema(field[0])}
    return (
        {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        if field is dict
        else {"type": TYPE_NAMES[field]}
    )


def _assert_subset(schema: dict[str, Any], published: dict[str, Any], path: str) -> None:
    assert schema["type"] == published.get("type", "object"), path
    if "items" in schema:
        _assert_subset(schema["items"], published["items"], path)
    for name, child in schema.get("properties", {}).items():
        assert name in published["properties"], f"{path}.{name}"
        _assert_subset(child, published["properties"][name], f"{path}.{name}")
