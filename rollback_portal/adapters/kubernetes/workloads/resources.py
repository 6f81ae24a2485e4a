"""Identify a connection's workload and read it from the cluster."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from rollback_portal.adapters.kubernetes import client
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp


@dataclass(frozen=True)
class WorkloadKind:
    """A workload kind, with its kubectl names and API path."""

    name: str
    title: str
    plural: str
    short_name: str
    api_path: str = "/apis/apps/v1"

    @property
    def api_group(self) -> str:
        """The API group name, as used in Roles and manifests."""
        return self.api_path.split("/")[2]  # /apis/<group>/<version>


DEPLOYMENT = WorkloadKind("deployment", "Deployment", "deployments", "deploy")
STATEFUL_SET = WorkloadKind("statefulset", "StatefulSet", "statefulsets", "sts")
DAEMON_SET = WorkloadKind("daemonset", "DaemonSet", "daemonsets", "ds")
ROLLOUT = WorkloadKind("rollout", "Rollout", "rollouts", "ro", "/apis/argoproj.io/v1alpha1")  # Argo Rollouts
WORKLOAD_KINDS = (DEPLOYMENT, STATEFUL_SET, DAEMON_SET, ROLLOUT)
HELM = WorkloadKind("helm", "Helm release", "releases", "release")  # not an API kind; stored as Secrets


@dataclass(frozen=True)
class WorkloadRef:
    """A reference to a workload by kind, namespace and name."""

    kind: WorkloadKind
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind.name}/{self.name}"

    @property
    def path(self) -> str:
        return f"{self.kind.api_path}/namespaces/{self.namespace}/{self.kind.plural}/{self.name}"

    def get_collection_path(self, plural: str, api_path: str = "/apis/apps/v1") -> str:
        """Return the API path of another resource collection in the same namespace."""
        return f"{api_path}/namespaces/{self.namespace}/{plural}"


def get_workload_ref(access: ConnectionConfig) -> WorkloadRef:
    """Parse the configured workload, in any notation that kubectl accepts. Raises ProviderError."""
    reference = str(access.settings.get("workload") or "").strip()
    reference = reference.replace(" ", "/", 1)  # "deployment web" means "deployment/web"
    kind_name, slash, name = reference.rpartition("/")
    namespace = client.require_valid_name(access.settings.get("namespace"), "a namespace")
    kind = parse_kind(kind_name) if slash else DEPLOYMENT
    return WorkloadRef(kind, namespace, client.require_valid_name(name, "a workload name"))


def parse_kind(name: str) -> WorkloadKind:
    """Parse a kind such as deployment, Deployments, deploy or deployment.apps. Raises ProviderError."""
    normalised, _, _api_group = name.strip().lower().partition(".")
    kinds = (*WORKLOAD_KINDS, HELM)
    for kind in kinds:
        if normalised in (kind.name, kind.plural, kind.short_name):
            return kind
    examples = ", ".join(f"{kind.name}/NAME" for kind in kinds)
    raise ProviderError(f"Unsupported workload kind “{sanitise_text(name)}”. Use one of: {examples}.")


@dataclass(frozen=True)
class Workload:
    """A workload as returned by the API server.

    `template_source` is the Deployment that supplies the pod template, if Argo's `workloadRef` is used.
    """

    ref: WorkloadRef
    body: dict[str, Any]
    template_source: Workload | None = None

    @property
    def uid(self) -> str:
        """The UID, which differs between recreated workloads of the same name."""
        return str(dig(self.body, "metadata", "uid") or "")

    @property
    def created_at(self) -> datetime | None:
        return parse_timestamp(str(dig(self.body, "metadata", "creationTimestamp")))

    @property
    def template(self) -> dict[str, Any]:
        return dig(self.template_owner.body, "spec", "template") or {}

    @property
    def template_owner(self) -> Workload:
        """The workload that holds the pod template: this one, or the Deployment it references."""
        return self.template_source or self

    @property
    def is_observed(self) -> bool:
        """Whether the controller has observed the latest generation, including that of a referenced Deployment."""
        if not self._has_observed(self, "observedGeneration"):
            return False
        return self.template_source is None or self._has_observed(self.template_source, "workloadObservedGeneration")

    def _has_observed(self, workload: Workload, status_field: str) -> bool:
        observed_generation = int(dig(self.body, "status", status_field) or 0)
        latest_generation = int(dig(workload.body, "metadata", "generation") or 0)
        return observed_generation >= latest_generation

    @property
    def annotations(self) -> dict[str, str]:
        return dig(self.body, "metadata", "annotations") or {}

    @property
    def labels(self) -> dict[str, str]:
        return dig(self.body, "metadata", "labels") or {}

    @property
    def paused(self) -> bool:
        """Whether the rollout is paused, so that template changes are not rolled out."""
        return dig(self.body, "spec", "paused") is True

    @property
    def replicas(self) -> int:
        """The desired number of pods. For a DaemonSet, one per eligible node."""
        if self.ref.kind is DAEMON_SET:
            return int(dig(self.body, "status", "desiredNumberScheduled") or 0)
        spec_replicas = dig(self.body, "spec", "replicas")
        return 1 if spec_replicas is None else int(spec_replicas)

    @property
    def selector(self) -> str:
        """The label selector for its pods and revisions, in query syntax."""
        # An Argo Rollout without a selector uses that of the Deployment that holds its template.
        selector = dig(self.body, "spec", "selector") or dig(self.template_owner.body, "spec", "selector") or {}
        labels = selector.get("matchLabels") or {}
        expressions = selector.get("matchExpressions") or []
        terms = [f"{name}={value}" for name, value in labels.items()]
        terms += [_format_selector_expression(expression) for expression in expressions]
        return ",".join(terms)


def fetch_workload(access: ConnectionConfig) -> Workload:
    """Fetch the connection's workload. Raises ProviderError."""
    return fetch_by_ref(access, get_workload_ref(access))


def fetch_by_ref(access: ConnectionConfig, ref: WorkloadRef) -> Workload:
    """Fetch the referenced workload. Raises ProviderError."""
    if ref.kind is HELM:
        raise ProviderError(
            f"This action needs a single workload, but {ref} is a Helm release. Use a deployment/NAME connection."
        )
    response = client.send_read(access, ref.path)
    if response.status == 404:
        raise ProviderError(
            f"{ref} not found in namespace {ref.namespace}. Check the workload and namespace in the connection."
        )
    body = response.json() if response.ok else None
    if not isinstance(body, dict):
        raise client.API.build_read_error(
            client.resolve_config(access), response, f"{ref} in namespace {ref.namespace}"
        )
    # An Argo Rollout can take its pod template from a Deployment.
    template_source = _fetch_template_source(access, ref, dig(body, "spec", "workloadRef"))
    return Workload(ref, body, template_source)


def _fetch_template_source(access: ConnectionConfig, ref: WorkloadRef, source_ref: object) -> Workload | None:
    """Fetch the Deployment in a Rollout's `workloadRef`, or return None. Raises ProviderError."""
    if not source_ref:
        return None
    kind = str(dig(source_ref, "kind"))
    name = client.require_valid_name(dig(source_ref, "name"), "a workload name")
    if kind != DEPLOYMENT.title:
        raise ProviderError(
            f"{ref} gets its pod template from {sanitise_text(kind)}/{name}. Only Deployment references are supported."
        )
    return fetch_by_ref(access, WorkloadRef(DEPLOYMENT, ref.namespace, name))


def _format_selector_expression(expression: dict[str, Any]) -> str:
    key = expression.get("key", "")
    values = ",".join(expression.get("values") or [])
    by_operator = {"In": f"{key} in ({values})", "NotIn": f"{key} notin ({values})", "DoesNotExist": f"!{key}"}
    return by_operator.get(str(expression.get("operator")), str(key))  # a bare key means Exists
