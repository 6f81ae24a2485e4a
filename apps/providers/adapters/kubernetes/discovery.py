"""Discover the workloads that a token can access, each with its public ingress URL."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from urllib.parse import quote

from apps.providers.adapters.kubernetes import client, credentials
from apps.providers.adapters.kubernetes.groups import discovery as group_discovery
from apps.providers.adapters.kubernetes.helm import manifests
from apps.providers.adapters.kubernetes.workloads import images
from apps.providers.adapters.kubernetes.workloads.resources import HELM, ROLLOUT, WORKLOAD_KINDS, WorkloadKind
from rollback_portal.sdk.capabilities.discovery import MAX_DISCOVERED_RESOURCES, DiscoveredResource
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig

SYSTEM_NAMESPACES = ("kube-system", "kube-public", "kube-node-lease")
NETWORKING_API, CORE_API = "/apis/networking.k8s.io/v1", "/api/v1"


def discover_workloads(access: ConnectionConfig) -> Sequence[DiscoveredResource]:
    """List the Helm releases and workloads of the cluster, or of the token's namespace. Raises ProviderError.

    The namespace in `access.settings` comes first, and a Helm release or a group comes before its workloads.
    """
    all_workloads = [(kind, workload) for kind in WORKLOAD_KINDS for workload in _list_workloads(access, kind)]
    user_workloads = [
        (kind, workload)
        for kind, workload in all_workloads
        if dig(workload, "metadata", "namespace") not in SYSTEM_NAMESPACES
    ]
    namespaces = {str(dig(workload, "metadata", "namespace")) for _, workload in user_workloads}
    endpoints = {
        namespace: _list_public_endpoints(access, namespace)
        for namespace in sorted(namespaces)[:MAX_DISCOVERED_RESOURCES]
    }
    resources = [
        _build_resource(kind, workload, endpoints.get(str(dig(workload, "metadata", "namespace")), []))
        for kind, workload in user_workloads
    ]
    groups = group_discovery.discover_groups(access, user_workloads, resources)
    resources += [*_build_helm_releases(access, [workload for _, workload in user_workloads], resources), *groups]
    resources.sort(
        key=lambda resource: (
            resource.settings["namespace"] != access.settings.get("namespace"),
            not resource.url,
            not resource.settings["workload"].startswith(f"{HELM.name}/"),
            resource not in groups,
            resource.name,
            resource.qualifier,
        )
    )
    return resources[:MAX_DISCOVERED_RESOURCES]


def _build_helm_releases(
    access: ConnectionConfig, workloads: Sequence[Mapping[str, object]], resources: Sequence[DiscoveredResource]
) -> list[DiscoveredResource]:
    """Return a resource for each Helm release that owns a workload, with the first public URL among its workloads."""
    urls: dict[tuple[str, str], str] = {}
    for workload, resource in zip(workloads, resources, strict=True):
        if name := _get_release_name(workload):
            namespace = dig(workload, "metadata", "annotations", manifests.RELEASE_NAMESPACE_ANNOTATION)
            key = (namespace or resource.settings["namespace"], name)
            urls[key] = urls.get(key) or resource.url
    has_helm_role = {
        namespace: client.is_allowed(access, namespace, "list", "", "secrets") for namespace in {key[0] for key in urls}
    }
    return [
        DiscoveredResource(
            name,
            {"namespace": namespace, "workload": f"{HELM.name}/{name}"},
            url,
            f"{namespace}, {HELM.title}, {'recommended' if has_helm_role[namespace] else 'needs role-for-helm.yaml'}",
        )
        for (namespace, name), url in urls.items()
    ]


def _get_release_name(workload: Mapping[str, object]) -> str:
    return str(dig(workload, "metadata", "annotations", manifests.RELEASE_NAME_ANNOTATION) or "")


def _list_workloads(access: ConnectionConfig, kind: WorkloadKind) -> Sequence[Mapping[str, object]]:
    """List the workloads of one kind. Rollouts are empty if the CRD is missing or the Role does not cover it."""
    query = {"limit": MAX_DISCOVERED_RESOURCES}
    cluster_response = client.send_read(access, f"{kind.api_path}/{kind.plural}", query)
    if cluster_response.ok:
        return list(dig(cluster_response.json(), "items") or [])
    try:
        if cluster_response.status != 403:
            raise client.API.build_read_error(client.resolve_config(access), cluster_response, "The workload list")
        return client.list_items(
            access, f"{kind.api_path}/namespaces/{_get_token_namespace(access)}/{kind.plural}", query
        )
    except ProviderError:
        if kind is ROLLOUT:
            return []
        raise


def _get_token_namespace(access: ConnectionConfig) -> str:
    """Return the namespace that the kubeconfig selects, else the service account's. Raises ProviderError."""
    claims = credentials.read_claims(str(client.resolve_config(access).credentials.get("token") or ""))
    name = dig(claims, "kubernetes.io", "namespace") or dig(claims, "kubernetes.io/serviceaccount/namespace")
    if access.settings.get("namespace") not in (None, "default") or not name:
        name = access.settings.get("namespace")
    if not name:
        raise ProviderError(
            "This token cannot list the cluster's workloads and is not a service account token. Add the "
            "connection under Connections and enter the namespace and workload manually."
        )
    return client.require_valid_name(name, "a namespace")


def _list_public_endpoints(access: ConnectionConfig, namespace: str) -> list[tuple[dict[str, str], str]]:
    """Return (pod selector, URL) for each Service behind an Ingress, or nothing if they cannot be listed."""
    try:
        services = client.list_items(access, f"{CORE_API}/namespaces/{namespace}/services")
        ingresses = client.list_items(access, f"{NETWORKING_API}/namespaces/{namespace}/ingresses")
    except ProviderError:
        return []  # the URL can be entered manually
    selectors = {str(dig(service, "metadata", "name")): dig(service, "spec", "selector") or {} for service in services}
    return [
        (selectors[name], url)
        for ingress in ingresses
        for name, url in _iter_ingress_urls(ingress)
        if selectors.get(name)
    ]


def _iter_ingress_urls(ingress: Mapping[str, object]) -> Iterable[tuple[str, str]]:
    """Yield (service name, URL) for each path of an Ingress, shortest path first."""
    tls_hosts = {host for tls in dig(ingress, "spec", "tls") or [] for host in dig(tls, "hosts") or []}
    for rule in dig(ingress, "spec", "rules") or []:
        host = str(dig(rule, "host") or "")
        if not host or "*" in host:
            continue
        scheme = "https" if host in tls_hosts else "http"
        for path in sorted(dig(rule, "http", "paths") or [], key=lambda entry: len(str(dig(entry, "path") or ""))):
            raw_path = str(dig(path, "path") or "/")
            url_path = "" if raw_path == "/" or dig(path, "pathType") == "ImplementationSpecific" else quote(raw_path)
            yield str(dig(path, "backend", "service", "name")), f"{scheme}://{host}{url_path}"


def _build_resource(
    kind: WorkloadKind, workload: Mapping[str, object], endpoints: Sequence[tuple[dict[str, str], str]]
) -> DiscoveredResource:
    name, namespace = (str(dig(workload, "metadata", field)) for field in ("name", "namespace"))
    labels = dig(workload, "spec", "template", "metadata", "labels") or {}
    public_url = next((url for selector, url in endpoints if selector.items() <= labels.items()), "")
    release_name = _get_release_name(workload)
    kind_title = f"{kind.title} in Helm release {release_name}" if release_name else kind.title
    qualifiers = (namespace, kind_title, images.get_version(dig(workload, "spec", "template"), name))
    settings = {"namespace": namespace, "workload": f"{kind.name}/{name}"}
    return DiscoveredResource(name, settings, public_url, ", ".join(filter(None, qualifiers)))
