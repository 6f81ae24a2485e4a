"""Discover the workloads that a token can access, each with its public ingress URL."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from urllib.parse import quote

from rollback_portal.adapters.kubernetes import client, credentials
from rollback_portal.adapters.kubernetes.groups import discovery as group_discovery
from rollback_portal.adapters.kubernetes.helm import manifests
from rollback_portal.adapters.kubernetes.workloads import images
from rollback_portal.adapters.kubernetes.workloads.resources import HELM, ROLLOUT, WORKLOAD_KINDS, WorkloadKind
from rollback_portal.sdk.capabilities.discovery import MAX_DISCOVERED_RESOURCES, DiscoveredResource
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig

SYSTEM_NAMESPACES = ("kube-system", "kube-public", "kube-node-lease")
NETWORKING_API, CORE_API = "/apis/networking.k8s.io/v1", "/api/v1"


def discover_workloads(access: ConnectionConfig) -> Sequence[DiscoveredResource]:
    """List what the token could roll back, with the most likely choices first. Raises ProviderError.

    That includes single workloads, Helm releases, and groups of workloads that share an application label.
    """
    kinds_and_workloads = []
    for kind in WORKLOAD_KINDS:
        for workload in _list_workloads(access, kind):
            if _get_namespace(workload) not in SYSTEM_NAMESPACES:
                kinds_and_workloads.append((kind, workload))
    workloads = [workload for _, workload in kinds_and_workloads]

    namespaces = sorted({_get_namespace(workload) for workload in workloads})
    endpoints = {
        namespace: _list_public_endpoints(access, namespace) for namespace in namespaces[:MAX_DISCOVERED_RESOURCES]
    }
    workload_resources = []
    for kind, workload in kinds_and_workloads:
        namespace_endpoints = endpoints.get(_get_namespace(workload), [])
        workload_resources.append(_build_resource(kind, workload, namespace_endpoints))

    groups = group_discovery.discover_groups(access, kinds_and_workloads, workload_resources)
    helm_releases = _build_helm_releases(access, workloads, workload_resources)
    resources = [*workload_resources, *helm_releases, *groups]

    def get_preference(resource: DiscoveredResource) -> list[bool]:
        """Return a sort key of the traits that make a resource a likely choice, most important first."""
        is_in_configured_namespace = resource.settings["namespace"] == access.settings.get("namespace")
        is_helm_release = resource.settings["workload"].startswith(f"{HELM.name}/")
        return [is_in_configured_namespace, bool(resource.url), is_helm_release, resource in groups]

    resources.sort(key=lambda resource: (resource.name, resource.qualifier))
    resources.sort(key=get_preference, reverse=True)  # stable, so ties stay in alphabetical order
    return resources[:MAX_DISCOVERED_RESOURCES]


def _get_namespace(workload: Mapping[str, object]) -> str:
    return str(dig(workload, "metadata", "namespace"))


def _build_helm_releases(
    access: ConnectionConfig, workloads: Sequence[Mapping[str, object]], resources: Sequence[DiscoveredResource]
) -> list[DiscoveredResource]:
    """Return a resource for each Helm release that owns a workload, with the first public URL among its workloads.

    `resources` describes each of the `workloads`, in the same order.
    """
    url_by_release: dict[tuple[str, str], str] = {}  # keyed by (namespace, name); "" if the release has no URL
    for workload, resource in zip(workloads, resources, strict=True):
        if name := _get_release_name(workload):
            namespace = dig(workload, "metadata", "annotations", manifests.RELEASE_NAMESPACE_ANNOTATION)
            key = (namespace or resource.settings["namespace"], name)
            url_by_release[key] = url_by_release.get(key) or resource.url

    # Helm stores releases in Secrets, so the service account must be able to list them.
    namespaces = {namespace for namespace, _ in url_by_release}
    can_list_secrets = {
        namespace: client.is_allowed(access, namespace, verb="list", group="", resource="secrets")
        for namespace in namespaces
    }

    releases = []
    for (namespace, name), url in url_by_release.items():
        settings = {"namespace": namespace, "workload": f"{HELM.name}/{name}"}
        advice = "recommended" if can_list_secrets[namespace] else "needs role-for-helm.yaml"
        releases.append(DiscoveredResource(name, settings, url, qualifier=f"{namespace}, {HELM.title}, {advice}"))
    return releases


def _get_release_name(workload: Mapping[str, object]) -> str:
    return str(dig(workload, "metadata", "annotations", manifests.RELEASE_NAME_ANNOTATION) or "")


def _list_workloads(access: ConnectionConfig, kind: WorkloadKind) -> Sequence[Mapping[str, object]]:
    """List the workloads of one kind in the cluster or, if that is forbidden, in the token's namespace."""
    query = {"limit": MAX_DISCOVERED_RESOURCES}
    cluster_response = client.send_read(access, f"{kind.api_path}/{kind.plural}", query)
    if cluster_response.ok:
        return list(dig(cluster_response.json(), "items") or [])
    try:
        if cluster_response.status != 403:
            raise client.API.build_read_error(client.resolve_config(access), cluster_response, "The workload list")
        namespace = _get_token_namespace(access)
        return client.list_items(access, f"{kind.api_path}/namespaces/{namespace}/{kind.plural}", query)
    except ProviderError:
        if kind is ROLLOUT:  # Argo Rollouts is optional: the CRD may be missing, or the Role may not cover it
            return []
        raise


def _get_token_namespace(access: ConnectionConfig) -> str:
    """Return the namespace that the kubeconfig selects, else the service account's. Raises ProviderError."""
    token = str(client.resolve_config(access).credentials.get("token") or "")
    claims = credentials.read_claims(token)
    token_namespace = dig(claims, "kubernetes.io", "namespace") or dig(claims, "kubernetes.io/serviceaccount/namespace")
    name = access.settings.get("namespace")
    may_be_fallback = name in (None, "default")  # a kubeconfig without a namespace is imported as "default"
    if token_namespace and may_be_fallback:
        name = token_namespace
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
    endpoints = []
    for ingress in ingresses:
        for service_name, url in _iter_ingress_urls(ingress):
            if selector := selectors.get(service_name):
                endpoints.append((selector, url))
    return endpoints


def _iter_ingress_urls(ingress: Mapping[str, object]) -> Iterable[tuple[str, str]]:
    """Yield (service name, URL) for each path of an Ingress, shortest path first."""
    tls_hosts: set[str] = set()
    for tls in dig(ingress, "spec", "tls") or []:
        tls_hosts.update(dig(tls, "hosts") or [])

    for rule in dig(ingress, "spec", "rules") or []:
        host = str(dig(rule, "host") or "")
        if not host or "*" in host:
            continue
        scheme = "https" if host in tls_hosts else "http"
        paths = dig(rule, "http", "paths") or []
        for path in sorted(paths, key=lambda entry: len(str(dig(entry, "path") or ""))):
            service_name = str(dig(path, "backend", "service", "name"))
            yield service_name, f"{scheme}://{host}{_get_url_path(path)}"


def _get_url_path(ingress_path: object) -> str:
    """Return the URL path of an Ingress path, or "" if it is the root or may be a pattern."""
    path = str(dig(ingress_path, "path") or "/")
    if path == "/" or dig(ingress_path, "pathType") == "ImplementationSpecific":
        return ""
    return quote(path)


def _build_resource(
    kind: WorkloadKind, workload: Mapping[str, object], endpoints: Sequence[tuple[dict[str, str], str]]
) -> DiscoveredResource:
    """Describe a workload, with the URL of the first endpoint whose selector is a subset of its pod labels."""
    name = str(dig(workload, "metadata", "name"))
    namespace = _get_namespace(workload)
    labels = dig(workload, "spec", "template", "metadata", "labels") or {}
    public_url = next((url for selector, url in endpoints if selector.items() <= labels.items()), "")

    release_name = _get_release_name(workload)
    kind_title = f"{kind.title} in Helm release {release_name}" if release_name else kind.title
    version = images.get_version(dig(workload, "spec", "template"), name)
    qualifier = ", ".join(text for text in (namespace, kind_title, version) if text)
    settings = {"namespace": namespace, "workload": f"{kind.name}/{name}"}
    return DiscoveredResource(name, settings, public_url, qualifier)
